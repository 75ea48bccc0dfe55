"""The fixes that are different in a Temporal workflow, where the engine retries, resumes and cancels."""

from collections.abc import Iterator
from typing import Final

from sagaproof._checks.fate.record import Repeat
from sagaproof._checks.fate.window import takes_key
from sagaproof._checks.mistakes import Mistake
from sagaproof._model.operation import EffectClass, Operation
from sagaproof._problems.cause import Cause, Conduct

_GENERAL: Final[dict[str, str]] = {
    Mistake.SILENT_COMPENSATION_FAILURE: """
        Do not discard the ActivityError of {operations}, and do not report a clean rollback after it.
        {report}""",
    Mistake.ROLLBACK_STOPS: """
        Catch the ActivityError of {operations}, log it with workflow.logger.exception, and go on with the
        remaining compensations. Afterwards, do not report a clean rollback. {report}""",
    Mistake.UNHANDLED_CANCELLATION: """
        Cancelling a workflow raises ActivityError at the activity that it awaits, while that attempt goes on;
        to learn its result, pass cancellation_type=WAIT_CANCELLATION_COMPLETED or await it under
        asyncio.shield. At a timer or a wait_condition it raises asyncio.CancelledError. Compensate after
        both, under asyncio.shield, and then re-raise.""",
    Mistake.WRITE_AFTER_FAILURE: """
        An attempt goes on after it has timed out or its workflow has closed. Await all parallel activities
        before you compensate, as with asyncio.gather(..., return_exceptions=True), and give {operations} a
        shorter timeout than the start_to_close_timeout of its activity.""",
    Mistake.NO_END: """
        If an activity is retried forever, let it raise ApplicationError(..., non_retryable=True) for a
        rejection. If a workflow task fails, prevent its exception, or raise ApplicationError to fail the
        workflow. If the workflow waits, give the wait a timeout or alert a person first.""",
    Mistake.LOST_ESCALATION: """
        Give the activity that calls {operations} no maximum_attempts, and await it before the workflow
        closes.""",
    Mistake.ORIGINAL_ERROR_LOST: """
        Name the original error in any escalation. If you raise, use `raise ApplicationError(...) from
        original`, because Temporal ignores a new cause of an ActivityError.""",
    Mistake.BLIND_RETRY: """
        For a rejection, raise ApplicationError(..., non_retryable=True) in the activity, or list the error in
        non_retryable_error_types of its RetryPolicy.""",
    Mistake.EARLY_RETRY: """
        After a 429, raise ApplicationError(..., next_retry_delay=...) with the time in its Retry-After
        header.""",
    Mistake.WEAK_COMPENSATION_RETRY: """
        Give the activity that calls {operations} at least the maximum_attempts of the forward activity.""",
    Mistake.EXPIRED_KEY: """
        Give the activity that calls {operations} a schedule_to_close_timeout that ends before the service
        forgets the key. {report}""",
}


def temporal_advice(cause: Cause, operation: Operation | None) -> str:
    """Return the fix for a cause, or an empty string if the general one applies."""
    if operation is not None:
        if cause.mistake in {Mistake.UNKNOWN_OUTCOME, Mistake.FORGOTTEN_AFTER_CRASH}:
            return " ".join(_unknown_outcome(operation))
        is_repeated_below = cause.conduct.repeat in {Repeat.TRANSPORT, Repeat.NETWORK}
        if cause.mistake in {Mistake.DUPLICATE_WRITE, Mistake.UNRECORDED_CALL} and not is_repeated_below:
            return " ".join(_duplicate_write(operation, cause.conduct))
    return _GENERAL.get(cause.mistake, "")


def _unknown_outcome(operation: Operation) -> Iterator[str]:
    yield """An ActivityError does not prove that the activity had no effect: it is also raised after a
        timeout, and when the workflow is cancelled during an attempt."""
    if operation.cls is EffectClass.IRREVERSIBLE:
        yield """Compensate after the irreversible {operations} only if the cause of that error is a
            rejection; otherwise keep the earlier steps."""
    else:
        yield """Register the compensation of {operations} before you execute its activity, drop it if the
            call is rejected, and let it succeed if there is nothing to undo."""
    yield "{report}"


def _duplicate_write(operation: Operation, conduct: Conduct) -> Iterator[str]:
    yield "Temporal runs a whole activity again after an error, a timeout or the crash of a worker."
    if not takes_key(operation):
        yield """If the service accepts an idempotency key for {operations}, send one and declare it with
            key=; if a repetition changes nothing, declare idempotent=True in write().
            Otherwise give {operations} an activity of its own with RetryPolicy(maximum_attempts=1)."""
        return
    if conduct.sent_key:
        yield "The idempotency key of {operations} changes when the request is repeated."
    else:
        yield "Send an idempotency key with {operations}."
    yield """Derive it from the activity's arguments or from activity.info().workflow_id and the step, never
        from the attempt or a random value."""
