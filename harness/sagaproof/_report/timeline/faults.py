"""Number the faults of a plan in the order in which the run met them, and describe them."""

from typing import Final

from sagaproof._model.event import AtPoint, Choice, StoreWrite
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import History
from sagaproof._model.operation import Operation
from sagaproof._model.plan import ALL, Injection, Plan
from sagaproof._report.schema import FaultPart

_CRASH_TEXTS: Final = {
    ("crash-before", False): "the process crashes before the call is sent",
    ("crash-before", True): "the process crashes before the write",
    ("crash-after", True): "the process crashes right after the write",
}
"""Descriptions by (fault, whether the point is a store write)."""

_COMMIT_TEXTS: Final = {
    "crash-before": "the process crashes before the commit",
    "crash-after": "the process crashes right after the commit",
}


class FaultIndex:
    """Maps calls, store writes and events to the number of the fault they met."""

    def __init__(self, plan: Plan, history: History | None) -> None:
        self.order: list[Injection] = _in_order(plan, history)

    def number_at(self, called: AtPoint | Choice) -> int | None:
        """Return the 1-based number of the fault injected here, if any."""
        if called.fault is None:
            return None
        point = called.point
        found = None
        for number, injection in enumerate(self.order, start=1):
            if injection.fault != called.fault:
                continue
            at = injection.point
            same_call = (at.operation, at.n) == (point.operation, point.n) and at.attempt <= point.attempt
            fault = FAULTS[injection.fault]
            macro = fault.macro and fault.reaches(at.operation, point.operation)
            if same_call or (macro and found is None):
                found = number
        return found


def meaning_of(name: str) -> str:
    """Describe a kind of fault, or return "" if this version does not know it."""
    return FAULTS[name].meaning if name in FAULTS else ""


def fault_parts(plan: Plan, history: History | None) -> tuple[FaultPart, ...]:
    """Return the numbered and described faults of a plan."""
    writes = None if history is None else {event.point for event in history.of(StoreWrite)}
    commits = () if history is None else {one.first.point for one in history.calls if one.operation.is_commit}
    return tuple(
        FaultPart(
            number=number,
            point=str(injection.point),
            fault=injection.fault,
            text=_describe(
                injection,
                None if history is None else history.operations.get(injection.point.operation),
                at_write=None if writes is None else injection.point in writes,
                at_commit=injection.point in commits,
            ),
        )
        for number, injection in enumerate(FaultIndex(plan, history).order, start=1)
    )


def _in_order(plan: Plan, history: History | None) -> list[Injection]:
    met: dict[object, int] = {}
    for position, event in enumerate(() if history is None else history.events):
        if isinstance(event, AtPoint | Choice):
            met.setdefault(event.point, position)
    return sorted(plan, key=lambda injection: (met.get(injection.point, len(met)), injection))


def _describe(
    injection: Injection, operation: Operation | None, *, at_write: bool | None, at_commit: bool
) -> str:
    fault = FAULTS[injection.fault]
    words = fault.meaning if operation is None else fault.meaning_at(operation)
    if at_write is not None:
        words = _CRASH_TEXTS.get((fault.name, at_write), words)
    if at_commit:
        words = _COMMIT_TEXTS.get(fault.name, words)
    if injection.times == ALL and fault.can_last:
        words += ", on every attempt"
    elif injection.times > 1:
        words += f", {injection.times} times"
    if injection.point.attempt > 1 and not fault.is_choice:
        words += f", at attempt {injection.point.attempt}"
    if injection.point.restart:
        words += f", after restart {injection.point.restart}"
    return words
