"""The lines with which `errors=` describes the failures of a function.

`503 returns False` and `timeout raises shop.errors.Down` say what it does if its request fails. `503 logs and
returns None` adds that it reports the failure itself. `raises shop.errors.Down` is for any failure.
"""

import pkgutil
from collections.abc import Iterable, Iterator
from contextlib import suppress

from sagaproof._intercept.failures.failed_call import FailedCall
from sagaproof._intercept.failures.source import error_classes
from sagaproof._wire.declarations import EVIDENCE_LINE
from sagaproof._wire.messages import Failure


def occasion_of(failed: FailedCall) -> str:
    """Return the word for a failure. A client tells a 404 from a 409, but hardly a 500 from a 503."""
    if failed.failure is not None:
        return "timeout" if failed.failure is Failure.TIMEOUT else "connection"
    return "503" if failed.status >= 500 else "422" if failed.status == 400 else str(failed.status)


def seen_on(occasion: str | None, lines: Iterable[str]) -> list[tuple[str, str]]:
    """Return the verb and the value of each line about an occasion. `raises CLASS` alone has none."""
    matches = filter(None, map(EVIDENCE_LINE.fullmatch, lines))
    return [(match["verb"], match["value"]) for match in matches if match["occasion"] == occasion]


def classes_in(seen: Iterable[tuple[str, str]]) -> Iterator[type[Exception]]:
    """Yield the classes that were raised, if they still exist."""
    for verb, value in seen:
        if verb == "raises":
            with suppress(ImportError, AttributeError, ValueError):
                yield from error_classes(pkgutil.resolve_name(value))
