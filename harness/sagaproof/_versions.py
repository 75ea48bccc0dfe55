"""Check the version of a library for a feature that needs a newer one than sagaproof itself."""

import re

from sagaproof.errors import UsageError


def require_version(feature: str, library: str, installed: str, oldest: str) -> None:
    """Raise `UsageError` if the `installed` version is older than the `oldest` that the feature supports."""
    if _release(installed) < _release(oldest):
        raise UsageError(
            f"{feature} needs {library}>={oldest}, but {installed} is installed",
            advice=f"Run: pip install '{library}>={oldest}'. The other features work without it.",
        )


def _release(version: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", version)]
