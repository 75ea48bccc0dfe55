"""Parse the `executor` setting: a Dask address or the name of an executor factory."""

from __future__ import annotations

import re
from concurrent.futures import Executor
from pkgutil import resolve_name
from typing import Final
from urllib.parse import urlsplit

from sagaproof.errors import UsageError

__all__ = ["executor_of", "is_factory", "scheduler_of"]

_SCHEME: Final = "dask"
_FACTORY: Final = re.compile(r"[\w.]+:(?!\d)[\w.]+")


def is_factory(name: str) -> bool:
    """Return whether a string has the form `MODULE:FUNCTION`."""
    return _FACTORY.fullmatch(name) is not None


def executor_of(factory: str) -> Executor:
    """Call `MODULE:FUNCTION` for a new executor. Raise `UsageError` if it returns something else."""
    advice = (
        "Name a function without arguments that returns a concurrent.futures.Executor, and can be imported."
    )
    try:
        made = resolve_name(factory)()
    except Exception as error:  # user code can raise anything
        what = f"the executor {factory} cannot be made: {type(error).__name__}: {error}"
        raise UsageError(what, advice=advice) from error
    if not isinstance(made, Executor):
        raise UsageError(f"{factory} gave {made!r}, which is no executor", advice=advice)
    return made


def scheduler_of(url: str) -> str:
    """Return the `HOST:PORT` of `dask://HOST:PORT`. Raise `UsageError` if it is malformed."""
    scheme, _, _ = url.partition("://")
    if scheme != _SCHEME:
        known = f"{url!r} names an executor that is not known" if "://" in url else f"{url!r} is no executor"
        raise UsageError(
            known, advice=f"{_ADVICE} Any other goes by MODULE:FUNCTION; --saga-workers=N needs no cluster."
        )
    parts = urlsplit(url)
    try:
        port = parts.port
    except ValueError:
        port = None
    if not parts.hostname or not port or f"{_SCHEME}://{parts.netloc}" != url.rstrip("/"):
        raise UsageError(f"{url!r} names no scheduler of Dask", advice=_ADVICE)
    return parts.netloc


_ADVICE: Final = f"Write {_SCHEME}://HOST:PORT."
