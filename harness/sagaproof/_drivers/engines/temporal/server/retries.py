"""Temporal's rules for retrying an activity or a workflow, and the failures that the server creates."""

import re
from typing import Final

from temporalio.api.common.v1 import RetryPolicy
from temporalio.api.enums.v1 import RetryState, TimeoutType
from temporalio.api.failure.v1 import CanceledFailureInfo, Failure, TimeoutFailureInfo

from sagaproof._drivers.engines.temporal.server.timers import seconds
from sagaproof._sandbox.call_sites import is_foreign

START_TO_CLOSE: Final = TimeoutType.TIMEOUT_TYPE_START_TO_CLOSE
SCHEDULE_TO_START: Final = TimeoutType.TIMEOUT_TYPE_SCHEDULE_TO_START
SCHEDULE_TO_CLOSE: Final = TimeoutType.TIMEOUT_TYPE_SCHEDULE_TO_CLOSE
HEARTBEAT: Final = TimeoutType.TIMEOUT_TYPE_HEARTBEAT

_TIMEOUT_NAMES: Final = {
    START_TO_CLOSE: "StartToClose",
    SCHEDULE_TO_START: "ScheduleToStart",
    SCHEDULE_TO_CLOSE: "ScheduleToClose",
    HEARTBEAT: "Heartbeat",
}


def with_defaults(given: RetryPolicy) -> RetryPolicy:
    """Return a policy with the server's defaults. `maximum_attempts` stays 0, which means no limit."""
    policy = RetryPolicy()
    policy.CopyFrom(given)
    policy.backoff_coefficient = given.backoff_coefficient or 2.0
    if not seconds(given.initial_interval):
        policy.initial_interval.FromSeconds(1)
    if not seconds(given.maximum_interval):
        policy.maximum_interval.FromNanoseconds(100 * policy.initial_interval.ToNanoseconds())
    return policy


def backoff(policy: RetryPolicy, attempt: int, failure: Failure) -> float:
    """Return the seconds between a failed attempt and the next one."""
    if requested := seconds(failure.application_failure_info.next_retry_delay):
        return requested
    exponent = min(attempt - 1, 100)  # a float would overflow
    grown = seconds(policy.initial_interval) * policy.backoff_coefficient**exponent
    return min(grown, seconds(policy.maximum_interval))


def retry_state(
    policy: RetryPolicy, attempt: int, failure: Failure, time_left: float
) -> RetryState.ValueType:
    """Return why a failed attempt is the last one, or `RETRY_STATE_IN_PROGRESS` if another follows."""
    if not _is_retryable(policy, failure):
        return RetryState.RETRY_STATE_NON_RETRYABLE_FAILURE
    if 0 < policy.maximum_attempts <= attempt:
        return RetryState.RETRY_STATE_MAXIMUM_ATTEMPTS_REACHED
    if backoff(policy, attempt, failure) >= time_left:
        return RetryState.RETRY_STATE_TIMEOUT
    return RetryState.RETRY_STATE_IN_PROGRESS


def _is_retryable(policy: RetryPolicy, failure: Failure) -> bool:
    match failure.WhichOneof("failure_info"):
        case "canceled_failure_info" | "terminated_failure_info":
            return False
        case "timeout_failure_info":
            name = _TIMEOUT_NAMES.get(failure.timeout_failure_info.timeout_type)
            return f"TemporalTimeout:{name}" not in policy.non_retryable_error_types
        case "application_failure_info":
            info = failure.application_failure_info
            return not info.non_retryable and info.type not in policy.non_retryable_error_types
        case _:
            return True


def timed_out(kind: TimeoutType.ValueType, cause: Failure | None = None, *, of: str = "activity") -> Failure:
    """Return the failure for a timeout. Its cause is the failure of the attempt before."""
    info = TimeoutFailureInfo(timeout_type=kind)
    return Failure(message=f"{of} {_TIMEOUT_NAMES[kind]} timeout", cause=cause, timeout_failure_info=info)


def cancelled() -> Failure:
    """Return the failure for a cancellation."""
    return Failure(message="Cancelled", canceled_failure_info=CanceledFailureInfo())


def summary(failure: Failure) -> str:
    """Return the type and the first line of a failure, and the place in the user's code that raised it."""
    message = failure.message.partition("\n")[0]
    frames = re.findall(r'File "(.+)", line (\d+)', failure.stack_trace)
    if places := [f"{file}:{line}" for file, line in frames if not is_foreign(file)]:
        message += f", at {places[-1]}"
    kind = failure.application_failure_info.type
    return f"{kind}: {message}" if kind else message
