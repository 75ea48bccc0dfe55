"""Report the exceptions of late calls. Nobody waits for such a call, so its exception counts as a refusal."""

from collections.abc import Callable, Iterable

from sagaproof._inject.delivery_faults import LateError
from sagaproof._model.history import Call, History
from sagaproof.errors import UsageError


def report_late_errors(
    errors: Iterable[LateError], history: History, note: Callable[[str, str], None], *, is_test_active: bool
) -> None:
    """Raise for an exception that the end of the test body explains, and name a gap for any other in doubt.

    `is_test_active`: late calls arrive before the test goes on, so its set-up is still in place.
    """
    for error in errors:
        if error.is_deliberate:
            continue
        call = history.calls[error.call]
        what = f"a late call to {call.operation.full} raised {error.text}"
        remedy = "If it is meant to be refused, raise an exception class of your own"
        if error.is_after_end and not is_test_active and _succeeds_in_time(call, history):
            raise UsageError(
                f"{what}, after the test body had returned",
                advice=f"If the body sets up what the call needs, use a fixture or pass saga=. {remedy}.",
            )
        note(f"{what}, and counts as refused. {remedy}", "late calls that raised")


def _succeeds_in_time(call: Call, history: History) -> bool:
    """Whether a call succeeds in the fault-free run, and no later write to its system explains a refusal."""
    usual = () if history.twin is None else history.twin.calls
    later = history.calls[call.index + 1 :]
    return (
        len(call.arrivals) == 1
        and any(one.first.point == call.first.point and one.ok for one in usual)
        and not any(one.operation.system == call.operation.system and one.operation.writes for one in later)
    )
