"""Refuse a library that is older than the table of the runtime allows."""

from sagaproof.errors import UsageError
from sagaproof.saga._versions import version_problem


class OldLibrary(UsageError):
    """A library is too old. In a run, this stops the saga, which could otherwise catch it."""


def require_supported(package: str) -> None:
    """Raise `OldLibrary` if a package, such as `urllib3`, is too old."""
    if problem := version_problem(package):
        raise OldLibrary(problem)
