"""Decide what a response proves about its call. The checks and the search share this rule.

An error is definite exactly where it is for the runtime (see docs/runtime/reference.md).
"""

from enum import StrEnum
from typing import Final

from sagaproof._model.event import Responded
from sagaproof._model.fault import Application, Fault, Observed
from sagaproof._model.fault_table import FAULTS

IS_FINAL: Final = "is_final"
"""The field that marks the response to an undo if its mock has raised because of the request."""


class Certainty(StrEnum):
    """What the caller knows from one attempt."""

    SUCCESS = "success"
    DEFINITE = "not applied"
    INDEFINITE = "may have been applied, or may still be"
    API_SPECIFIC = "only the API can tell"
    """A 409, a 503, or an exception of the called code. No check requires or forbids either reading."""


_API_SPECIFIC_STATUSES: Final = frozenset({409, 503})
"""A service's 503 means that it did not take the request (RFC 9110, 15.6.4); a proxy's may not."""

_CUT_SHORT_STATUSES: Final = frozenset({408, 444, 460, 499})
"""A server or a proxy has given up on the request, perhaps after its work was done."""

_WITHOUT_STATUS: Final[dict[str, Certainty]] = {
    **dict.fromkeys(
        (Observed.ANSWER, Observed.BARE, Observed.RENAMED, Observed.NULLS, Observed.STALE), Certainty.SUCCESS
    ),
    **dict.fromkeys((Observed.OTHER_REF, Observed.OTHER_AMOUNT), Certainty.SUCCESS),
    **dict.fromkeys((Observed.REFUSED, Observed.SOFT), Certainty.DEFINITE),
    **dict.fromkeys((Observed.RAISED, "raised"), Certainty.API_SPECIFIC),
}


def certainty_of(observed: str, status: int | None) -> Certainty:
    """Classify what a caller saw. Any `Observed` that is not listed here is indefinite.

    An error that follows a redirect therefore needs a `Observed` of its own, not `STATUS` or `REFUSED`.
    """
    if observed != Observed.STATUS:
        return _WITHOUT_STATUS.get(observed, Certainty.INDEFINITE)
    if status in _API_SPECIFIC_STATUSES:
        return Certainty.API_SPECIFIC
    is_refusal = status is not None and 400 <= status < 500 and status not in _CUT_SHORT_STATUSES
    return Certainty.DEFINITE if is_refusal else Certainty.INDEFINITE


def is_definite(response: Responded) -> bool:
    """Whether an error proves that this attempt was not applied."""
    return certainty_of(response.learnt, response.status) is Certainty.DEFINITE


def may_be_definite(response: Responded) -> bool:
    """Whether a saga may take an error to mean that this attempt was not applied."""
    return certainty_of(response.learnt, response.status) in {Certainty.DEFINITE, Certainty.API_SPECIFIC}


def is_inconclusive(response: Responded) -> bool:
    """Whether a response leaves the outcome of this attempt unknown."""
    return certainty_of(response.learnt, response.status) is Certainty.INDEFINITE


def says_not_applied(fault: Fault) -> bool:
    """Whether a fault applies nothing and gives its caller a definite error."""
    return fault.applied is Application.NO and certainty_of(fault.learnt, fault.status) is Certainty.DEFINITE


SILENT_FAULTS: Final = frozenset(
    name for name, fault in FAULTS.items() if certainty_of(fault.learnt, fault.status) is Certainty.INDEFINITE
)
"""The faults that leave the outcome of their call unknown."""


def is_final_rejection(status: int) -> bool:
    """Return whether a status says that the same request will be rejected again."""
    return 400 <= status < 500 and status not in {408, 423, 425, 429}
