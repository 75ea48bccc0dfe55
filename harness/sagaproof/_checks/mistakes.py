"""The mistakes that a history can reveal, with the impact of each and its title in reports."""

from enum import Enum, StrEnum
from typing import Final, Literal, NamedTuple

Severity = Literal["critical", "high", "medium", "low"]
SEVERITIES: Final[tuple[Severity, ...]] = ("critical", "high", "medium", "low")


class Mistake(StrEnum):
    """A kind of mistake. The values are the ids of problems, which baselines store: never rename one."""

    SILENT_COMPENSATION_FAILURE = "silent-compensation-failure"
    DUPLICATE_WRITE = "duplicate-write"
    UNKNOWN_OUTCOME = "unknown-outcome"
    COMPENSATION_AFTER_PIVOT = "compensation-after-pivot"
    MISSING_COMPENSATION = "missing-compensation"
    DOUBLE_COMPENSATION = "double-compensation"
    IGNORED_FAILURE = "ignored-failure"
    UNCHECKED_RESPONSE = "unchecked-response"
    MALFORMED_RESPONSE = "malformed-response"
    ROLLBACK_STOPS = "rollback-stops"
    INCOMPLETE_COMPENSATION = "incomplete-compensation"
    WRONG_TARGET = "wrong-compensation-target"
    OVERWRITTEN_UPDATE = "overwritten-update"
    RESUMED_AFTER_ROLLBACK = "resumed-after-rollback"
    FORGOTTEN_AFTER_CRASH = "forgotten-after-crash"
    REPEATED_RECOVERY = "repeated-recovery"
    DAMAGED_JOURNAL = "damaged-journal"
    STALE_PROCESS = "stale-process"
    UNHANDLED_CANCELLATION = "unhandled-cancellation"
    LATE_EFFECT = "late-effect"
    LATE_EVENT = "late-event"
    EXPIRED_KEY = "expired-key"
    MISSING_ESCALATION = "missing-escalation"
    NO_END = "no-end"
    BROKEN_INVARIANT = "broken-invariant"
    FAILED_ASSERTION = "failed-assertion"
    FALSE_OUTCOME = "false-outcome"
    AGENT_MISINFORMED = "agent-misinformed"
    WRONG_ORDER = "wrong-compensation-order"
    LOST_ESCALATION = "lost-escalation"
    INCOMPLETE_ESCALATION = "incomplete-escalation"
    TWO_PIVOTS = "two-pivots-in-one-step"
    REUSED_KEY = "reused-key"
    ORIGINAL_ERROR_LOST = "original-error-lost"
    WEAK_COMPENSATION_RETRY = "weak-compensation-retry"
    NEEDLESS_ESCALATION = "needless-escalation"
    NEEDLESS_COMPENSATION = "needless-compensation"
    RETRY_COUNT = "retry-count"
    BLIND_RETRY = "blind-retry"
    EARLY_RETRY = "early-retry"
    ROWS_LEFT = "rows-left-behind"
    PIVOT_BEFORE_COMMIT = "pivot-before-commit"
    REDELIVERY = "mishandled-redelivery"
    LOST_MESSAGE = "lost-message"
    EARLY_EVENT = "early-event"
    LOST_EVENT = "lost-event"
    RACE = "race"
    DEADLOCK = "deadlock"
    UNRECORDED_CALL = "unrecorded-call"
    FALSE_FAILURE = "false-failure"
    WRITE_AFTER_FAILURE = "write-after-failure"
    NO_ROLLBACK = "no-rollback"
    INEFFECTIVE_COMPENSATION = "ineffective-compensation"
    LOST_DATA = "lost-data"
    REPEATED_TOOL_CALL = "repeated-tool-call"
    CUT_CALL_EXECUTED = "cut-off-call-executed"
    WRONG_TOOL_HINT = "wrong-tool-hint"


class _Impact(Enum):
    EFFECT = "an effect is duplicated, lost or left behind"
    SILENCE = "the saga fails and nobody learns of it"
    REPORT = "the state is recoverable, but what the saga reports or does next is wrong"
    CONDUCT = "the saga is hard on its services or its operators"


class _Entry(NamedTuple):
    impact: _Impact
    title: str


_M = Mistake
_EFFECT, _SILENCE, _REPORT, _CONDUCT = _Impact.EFFECT, _Impact.SILENCE, _Impact.REPORT, _Impact.CONDUCT
_ENTRIES: Final[dict[str, _Entry]] = {
    mistake: _Entry(impact, title)
    for mistake, impact, title in (
        (_M.NO_ROLLBACK, _EFFECT, "a tool can fail for good, and nothing is undone"),
        (_M.INEFFECTIVE_COMPENSATION, _EFFECT, "the compensation of {} cannot work: wrong id, value or call"),
        (_M.SILENT_COMPENSATION_FAILURE, _EFFECT, "the compensation of {} can fail unnoticed"),
        (_M.COMPENSATION_AFTER_PIVOT, _EFFECT, "{} is irreversible, but the saga compensates after it"),
        (_M.WRONG_ORDER, _REPORT, "the compensation of {} begins too early"),
        (_M.DUPLICATE_WRITE, _EFFECT, "{} can be applied twice"),
        (_M.UNKNOWN_OUTCOME, _EFFECT, "{} can take effect although the saga treats the call as failed"),
        (_M.MISSING_COMPENSATION, _EFFECT, "{} is not compensated when the saga fails"),
        (_M.DOUBLE_COMPENSATION, _EFFECT, "{} can be compensated twice"),
        (_M.IGNORED_FAILURE, _EFFECT, "the saga reports success although {} failed"),
        (_M.UNCHECKED_RESPONSE, _EFFECT, "a 2xx response is taken for success although {} had no effect"),
        (_M.MALFORMED_RESPONSE, _EFFECT, "an unexpected response to {} bypasses the compensations"),
        (_M.ROLLBACK_STOPS, _EFFECT, "a failure to compensate {} leaves earlier steps uncompensated"),
        (_M.INCOMPLETE_COMPENSATION, _EFFECT, "the compensation of {} leaves some or all of its effect"),
        (_M.WRONG_TARGET, _EFFECT, "the compensation of {} hits an object that the saga did not write"),
        (_M.OVERWRITTEN_UPDATE, _EFFECT, "the compensation of {} overwrites someone else's change"),
        (_M.RESUMED_AFTER_ROLLBACK, _EFFECT, "the saga goes forward again after its rollback or its end"),
        (_M.FORGOTTEN_AFTER_CRASH, _EFFECT, "{} is forgotten after a crash"),
        (_M.REPEATED_RECOVERY, _EFFECT, "recovering a finished saga changes {} again"),
        (_M.DAMAGED_JOURNAL, _EFFECT, "a damaged journal goes unnoticed, and {} is left behind"),
        (_M.STALE_PROCESS, _EFFECT, "a paused process keeps writing after another one has taken over"),
        (_M.UNHANDLED_CANCELLATION, _EFFECT, "cancelling the saga leaves its effects behind"),
        (_M.LATE_EFFECT, _EFFECT, "{} can arrive late and take effect after the saga has moved on"),
        (_M.LATE_EVENT, _EFFECT, "a late event changes a saga that has ended or is rolling back"),
        (_M.EXPIRED_KEY, _EFFECT, "{} is applied twice if it is retried after its idempotency key expired"),
        (_M.RACE, _EFFECT, "sagas that overlap end differently than they would one after the other"),
        (_M.PIVOT_BEFORE_COMMIT, _EFFECT, "{} is irreversible, but its transaction can still roll back"),
        (_M.ROWS_LEFT, _EFFECT, "committed rows stay changed when the saga fails"),
        (_M.REDELIVERY, _EFFECT, "a request that is delivered again takes effect twice or not at all"),
        (_M.LOST_MESSAGE, _EFFECT, "a crash loses the task, because its message is acknowledged too early"),
        (_M.EARLY_EVENT, _EFFECT, "an event that overtakes the saga is lost or overwritten"),
        (_M.UNRECORDED_CALL, _EFFECT, "a failure between {} and its record repeats or loses the call"),
        (_M.WRITE_AFTER_FAILURE, _EFFECT, "a task that outlives the failed saga still calls {}"),
        (_M.FALSE_FAILURE, _EFFECT, "the saga reports a failure although {} succeeded"),
        (_M.LOST_DATA, _EFFECT, "a failure around {} loses data"),
        (_M.CUT_CALL_EXECUTED, _EFFECT, "{} is called for a tool call that was cut off"),
        (_M.REPEATED_TOOL_CALL, _EFFECT, "{} is applied twice if the model repeats its tool call"),
        (_M.LOST_EVENT, _SILENCE, "an event is lost, and the work of its handler is never done"),
        (_M.DEADLOCK, _SILENCE, "a saga can wait for a lock forever"),
        (_M.MISSING_ESCALATION, _SILENCE, "{} can be left behind without an escalation that names it"),
        (_M.LOST_ESCALATION, _SILENCE, "the escalation is lost if {} fails"),
        (_M.NO_END, _SILENCE, "the saga can hang or loop forever"),
        (_M.BROKEN_INVARIANT, _SILENCE, "an invariant is violated"),
        (_M.FAILED_ASSERTION, _REPORT, "an assertion of the test fails"),
        (_M.FALSE_OUTCOME, _REPORT, "the reported outcome does not match what happened"),
        (_M.AGENT_MISINFORMED, _REPORT, "the agent receives a wrong result for {}"),
        (_M.WRONG_TOOL_HINT, _REPORT, "{} contradicts the annotations of its MCP tool"),
        (_M.INCOMPLETE_ESCALATION, _REPORT, "the log record or alert does not say enough about {}"),
        (_M.TWO_PIVOTS, _REPORT, "one tool call makes two irreversible writes"),
        (_M.REUSED_KEY, _REPORT, "the idempotency key of {} is used for two different requests"),
        (_M.ORIGINAL_ERROR_LOST, _CONDUCT, "the error from {} is lost during compensation"),
        (_M.WEAK_COMPENSATION_RETRY, _CONDUCT, "the compensation of {} gets fewer attempts than the step"),
        (_M.NEEDLESS_ESCALATION, _CONDUCT, "the saga escalates the rejection of {} although nothing is left"),
        (_M.NEEDLESS_COMPENSATION, _CONDUCT, "the saga keeps compensating {}, which never took effect"),
        (_M.RETRY_COUNT, _CONDUCT, "{} gets the wrong number of attempts"),
        (_M.BLIND_RETRY, _CONDUCT, "{} is retried when that cannot help"),
        (_M.EARLY_RETRY, _CONDUCT, "{} is retried before its Retry-After time"),
    )
}  # fmt: skip
_OF_THE_ROLLBACK: Final = frozenset(
    {
        _M.INEFFECTIVE_COMPENSATION,
        _M.SILENT_COMPENSATION_FAILURE,
        _M.COMPENSATION_AFTER_PIVOT,
        _M.WRONG_ORDER,
    }
)
"""Mistakes in the rollback itself. The fixes of most other problems rely on it, so these are listed first."""

_ORDER: Final = {mistake: position for position, mistake in enumerate(_ENTRIES)}


def severity_of(mistake: str, *, is_costly: bool) -> Severity:
    """Return the severity of a mistake. `is_costly` says that money or an irreversible effect is at stake."""
    impact = _ENTRIES[mistake].impact if mistake in _ENTRIES else _REPORT
    if impact is _EFFECT:
        return "critical" if is_costly else "high"
    return "high" if impact is _SILENCE else "medium" if impact is _REPORT else "low"


def severity_text(mistake: Mistake) -> str:
    """Return the severities that a mistake can have, such as `critical or high`."""
    return " or ".join(dict.fromkeys(severity_of(mistake, is_costly=costly) for costly in (True, False)))


def is_specific(mistake: str) -> bool:
    """Return whether a mistake says something about this code. Nearly every agent lacks a rollback."""
    return mistake != _M.NO_ROLLBACK


def impact_order(mistake: str, severity: Severity) -> tuple[bool, bool, int, int, str]:
    """Return the sort key that puts a broken rollback first, and then the most harmful problem."""
    return (
        not is_specific(mistake),
        mistake not in _OF_THE_ROLLBACK,
        SEVERITIES.index(severity),
        _ORDER.get(mistake, len(_ORDER)),
        mistake,
    )


def title_of(mistake: str, step: str, operation: str = "") -> str:
    """Return the title of a problem at a step. Any other name is taken for the slug of a check.

    `operation` is the call at fault: the step itself or its compensation.
    """
    if mistake in {_M.BLIND_RETRY, _M.EARLY_RETRY, _M.UNCHECKED_RESPONSE}:
        step = operation or step
    if mistake not in _ENTRIES:
        return f"the check {mistake} is violated"
    return _ENTRIES[mistake].title.format(step or "a step")
