"""What other tests have shown about the failures of a function, as lines that a person can edit.

`503 returns False` and `timeout raises shop.errors.Down` were seen when its request failed. `503 logs and
returns None` adds that it reported the failure itself. `raises shop.errors.Down` is a mock's `side_effect`.
"""

import pkgutil
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Final

from sagaproof._intercept.failures.failed_call import FailedCall
from sagaproof._intercept.failures.source import error_classes
from sagaproof._wire.declarations import EVIDENCE_LINE
from sagaproof._wire.messages import Failure

OF_SUITE: Final[dict[str, list[str]]] = {}
"""The lines of the audited suite, by the dotted name of the function."""


def occasion_of(failed: FailedCall) -> str:
    """Return the word for a failure. A client tells a 404 from a 409, but hardly a 500 from a 503."""
    if failed.failure is not None:
        return "timeout" if failed.failure is Failure.TIMEOUT else "connection"
    return "503" if failed.status >= 500 else "422" if failed.status == 400 else str(failed.status)


def seen_on(occasion: str | None, lines: Iterable[str]) -> list[tuple[str, str]]:
    """Return the verb and the value of each line about an occasion. A `side_effect` has none."""
    matches = filter(None, map(EVIDENCE_LINE.fullmatch, lines))
    return [(match["verb"], match["value"]) for match in matches if match["occasion"] == occasion]


def classes_in(seen: Iterable[tuple[str, str]]) -> Iterator[type[Exception]]:
    """Yield the classes that were raised, if they still exist."""
    for verb, value in seen:
        if verb == "raises":
            with suppress(ImportError, AttributeError, ValueError):
                yield from error_classes(pkgutil.resolve_name(value))
