"""Predicates that classify faults for the sometimes properties."""

from collections.abc import Callable
from typing import Final

from sagaproof._model.fault import Application, Fault
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import History


def _names(fits: Callable[[Fault], bool]) -> frozenset[str]:
    return frozenset(name for name, fault in FAULTS.items() if fits(fault))


AUTH: Final = _names(lambda fault: fault.family == "auth" and fault.status == 401)
DUPLICATES: Final = _names(lambda fault: fault.applied is Application.TWICE)
FORGETTING: Final = _names(lambda fault: fault.outlasts_key)
LATE: Final = _names(lambda fault: fault.applied is Application.LATE)
MAIL_LOST: Final = _names(lambda fault: fault.trait == "mail" and fault.applied is Application.YES)
OTHER_WRITERS: Final = _names(lambda fault: fault.family == "other writer")
RATE_LIMITS: Final = _names(lambda fault: fault.retry_after is not None)
REFUSALS: Final = _names(
    lambda fault: fault.family == "rejection" and fault.status is not None and 400 <= fault.status < 500
)
UNSENT: Final = _names(lambda fault: fault.applied is Application.NO)


def has_met(history: History, kinds: frozenset[str]) -> bool:
    """Return whether the plan has one of these faults. Every planned fault of a valid run is injected."""
    return any(injection.fault in kinds for injection in history.plan)
