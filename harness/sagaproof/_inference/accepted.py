"""Guess from recorded runs which failures a saga accepts on purpose."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import Final, NamedTuple

from sagaproof._inference.outcomes import ClaimGuess, looks_successful
from sagaproof._inference.recording import LOST, Call, Recording, Run
from sagaproof._words import removals_of

COMMIT: Final = "db.commit"

_TIMEOUTS: Final = ("timeout", LOST)


class Accepted(NamedTuple):
    """The failures that the saga handles without reporting them to its caller, each with the reason.

    It carries on after those of the `best_effort` operations. After those in `exclude`, given as
    `operation=fault`, it reports the failure by other means, which only the user can put into words.
    """

    best_effort: dict[str, str]
    exclude: dict[str, str]


def guess_accepted(
    recording: Recording, claim: ClaimGuess | None, operation_of: Callable[[Call], str]
) -> Accepted:
    """Sort the runs that met a fault and still look like a success by what the code did about it."""
    fault_free = recording.fault_free
    carries_on: dict[str, list[str]] = {}
    exclude: dict[str, str] = {}
    for run in recording.faulted:
        if not run.fault:
            continue
        failed = run.failed_call
        operation = COMMIT if failed is None else operation_of(failed)
        is_success = looks_successful(run, claim)
        handling = _handling(run) if is_success else ""
        if failed is not None and failed.is_write:
            optional = _why_optional(failed, fault_free)
            if is_success and _has_made_all_writes(run, fault_free):
                carries_on.setdefault(operation, []).append(handling or optional)
            # An optional write stays so if another form of failure, such as a timeout, ends the saga.
            elif is_success or not optional:
                carries_on.setdefault(operation, []).append("")
        if handling and not _is_understood(run, fault_free):
            exclude |= {f"{operation}={name}": handling for name in _alike(run.fault)}
    best_effort = {operation: reasons[0] for operation, reasons in carries_on.items() if all(reasons)}
    exclude = {cell: why for cell, why in exclude.items() if cell.partition("=")[0] not in best_effort}
    return Accepted(best_effort, exclude)


def _alike(fault: str) -> tuple[str, ...]:
    """Return the faults that the caller cannot tell from this one."""
    return _TIMEOUTS if fault in _TIMEOUTS else (fault,)


def _writes_of(run: Run) -> Counter[tuple[str, str]]:
    return Counter(call.endpoint for call in run.calls if call.is_write)


def _has_made_all_writes(run: Run, fault_free: Run) -> bool:
    return _writes_of(fault_free) <= _writes_of(run)


def _is_understood(run: Run, fault_free: Run) -> bool:
    """Whether the checks find no fault with a handled failure, so that it need not be excluded.

    That holds for a read that no write depends on, and for a job that logs an error and gives up.
    """
    failed = run.failed_call
    if _has_made_all_writes(run, fault_free):
        return failed is not None and not failed.is_write
    usual = _writes_of(fault_free)
    later = [] if run.failed_index is None else run.calls[run.failed_index + 1 :]
    has_given_up = not any(call.endpoint in usual and call.response for call in later)
    return has_given_up and bool(run.history.logs) and run.returned[0] is None


def unrecorded_faults(recording: Recording, operation_of: Callable[[Call], str]) -> set[str]:
    """Return the faults, as `operation=fault`, of which it is not known whether the saga accepts them."""
    cells: set[str] = set()
    calls = {call.point: call for call in recording.fault_free.calls}
    for point, fault, _ in recording.skipped:
        operation = operation_of(calls[point]) if point in calls else COMMIT
        cells.update(f"{operation}={name}" for name in _alike(fault))
    return cells


def _handling(run: Run) -> str:
    """Say what became of the failure in a run. The text is empty if it was ignored."""
    if run.reaction:
        file, line = min(run.reaction)
        return f"handled at {file.rpartition('/')[2]}:{line}"
    return f"passed to {run.passed_to}" if run.passed_to else ""


def _why_optional(call: Call, fault_free: Run) -> str:
    """Return why the saga may do without a write, even if it does not notice the failure."""
    others = [other for other in fault_free.calls if other.is_write and other.endpoint != call.endpoint]
    if call.is_notification and (fault_free.commits or any(not other.is_notification for other in others)):
        return "a notification about other work"
    endpoints = [other.endpoint for other in fault_free.calls]
    later = fault_free.calls[endpoints.index(call.endpoint) + 1 :] if call.endpoint in endpoints else []
    if any(_is_removed_by(other, call) for other in later):
        return "a removal of what is then created again"
    return ""


def _is_removed_by(creation: Call, removal: Call) -> bool:
    if creation.address != removal.address:
        return False
    if removal.request.target.method == "DELETE":
        return creation.request.target.method in {"POST", "PUT"} and removal.path.startswith(creation.path)
    return removal.path in removals_of(creation.path)
