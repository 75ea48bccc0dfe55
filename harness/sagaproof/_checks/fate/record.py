"""The record of one effect. It states facts of the run, and is the same at every level."""

from enum import Enum, IntEnum, auto
from typing import NamedTuple

from sagaproof._model.diff import Difference
from sagaproof._model.effect import Effect
from sagaproof._model.history import Call
from sagaproof._model.shown_state import Leftover


class State(Enum):
    """The state of an effect when the run is over."""

    WANTED = auto()  # it belongs to a completed saga, or needs no compensation
    UNDONE = auto()
    REMAINING = auto()  # the saga failed or gave the step up, or the fault-free run undoes the effect
    EXTRA = auto()  # the saga completed with it, but the fault-free run does not have it
    DUPLICATE = auto()  # it is one of several effects of the same request
    MISSING = auto()  # the saga completed without this effect of the fault-free run


class Reason(Enum):
    """Why an effect is still in place."""

    NEVER_TRIED = auto()  # the saga knew of it and could have compensated it
    UNDO_FAILED = auto()
    UNDO_INCOMPLETE = auto()  # its compensation left some or all of it, although no fault got in its way
    UNDO_INEFFECTIVE = auto()  # its compensation names another object, or is always rejected
    UNDO_EXCESSIVE = auto()  # commits have given back more of a counter than its steps took
    UNDO_MISDIRECTED = auto()  # a commit has given back an amount that no step has taken from its counter
    RESTORED_TOO_EARLY = auto()  # its field got its first value back, and then that of a later step again
    OVERWROTE = auto()  # it restores a step that changed nothing, and has replaced another writer's value
    HARMLESS_VALUE = auto()  # its field ends with a value that names the failure, or with false for NULL
    ROLLBACK_STOPPED = auto()  # another compensation failed, and its own was not tried
    ARRIVED_LATE = auto()  # it was applied after its compensation
    OUTCOME_UNKNOWN = auto()  # of its own call, or of one that decides whether to compensate
    FELL_BACK = auto()  # the saga went another way although it did not know the outcome of the first
    NO_WAY_BACK = auto()  # the pivot was passed, or the step has no compensation
    NOTHING_FAILED = auto()  # as above, but the saga gave up although every call succeeded
    HANDED_OVER = auto()  # the saga chose to escalate after the pivot
    UNRECORDED = auto()  # the commit after it failed, and an earlier row is there to resume from
    LOST_IN_CRASH = auto()
    INTERRUPTED = auto()  # a fault cut the agent off from its model, and nothing else could compensate it
    AFTER_THE_END = auto()  # a leftover task or the agent made the call after the saga had failed


class Visibility(IntEnum):
    """Who can know of an effect. A level is the least visibility that it accepts."""

    SILENT = 0
    RAISED = 1  # the failure reached the caller, or a WARNING names the compensation that failed
    LOGGED = 2  # an ERROR record or an alert followed the failure
    NAMED = 3  # such a record, or a committed row, lets a person find the effect
    ESCALATED = 4  # an open escalation names it, or a person ordered it


class Repeat(Enum):
    """Who repeated a request. Of several, the first in this order counts, because it repeats the most."""

    REDELIVERY = auto()
    RESUME = auto()  # the recovery after a crash
    RESEND = auto()  # the caller of an agent sent its message again after an error
    RERUN = auto()  # the application ran its agent again after a request to the model had failed
    LOST_RESULT = auto()  # the model called an MCP server again, because it had received no result
    AGENT = auto()
    OWN_CODE = auto()
    FRAMEWORK = auto()  # a library ran the user's code again
    TRANSPORT = auto()  # a client that the user configured to retry
    NETWORK = auto()
    SDK = auto()  # a client's default


class Marker(Enum):
    """A key that is set only if it is absent, as a guard against a repeated request."""

    EXPIRING = auto()  # it removes itself, so that no irreversible effect can rely on it
    LASTING = auto()  # it may also be a reservation, such as that of a user name


class Fate(NamedTuple):
    """The record of one effect.

    Attributes:
        effect: The effect. If it is missing, it is that of the fault-free run.
        state: Its state at the end.
        reason: Why it is still in place, unless it is wanted.
        cause: The call that the reason refers to, such as the failed compensation. For a missing effect, its
            own call, if the saga made one.
        visibility: Who can know of it.
        is_raised: Whether the cause reached the caller, whatever else was done.
        trace: The changed row, for a commit, a mark, and an effect of which nothing else is left.
        copies: For a duplicate, the effects of its request that count, in order.
        repeat: For a duplicate, who repeated the request.
        is_forced: Whether the service has no key, and the saga could have avoided this duplicate only by
            risking a loss, or this loss only by risking a duplicate.
        marker: For an effect that only guards against a repeated request, its kind.
        is_abandoned: Whether the model left its task unfinished and the agent has no rollback, so that the
            effect would remain whatever its `reason`.
        shown: The paths at which the state of `state=` shows it.
        compounds: For a duplicate whose request builds on the effect of the first, what it has done.
    """

    effect: Effect
    state: State
    reason: Reason | None = None
    cause: Call | None = None
    visibility: Visibility = Visibility.SILENT
    is_raised: bool = False
    trace: Difference | None = None
    copies: tuple[Effect, ...] = ()
    repeat: Repeat | None = None
    is_forced: bool = False
    marker: Marker | None = None
    is_abandoned: bool = False
    shown: tuple[Leftover, ...] = ()
    compounds: str = ""

    @property
    def was_compensation_tried(self) -> bool:
        """Whether the saga called the compensation of this effect."""
        return self.reason in {
            Reason.UNDO_FAILED,
            Reason.UNDO_INCOMPLETE,
            Reason.UNDO_INEFFECTIVE,
            Reason.RESTORED_TOO_EARLY,
            Reason.ARRIVED_LATE,
        }


class Fates(NamedTuple):
    """The records of one run.

    Attributes:
        applied: The record of each effect, by its id.
        left: Those of the steps that are in place although the outcome does not account for them.
        traces: Those of other effects that left a row changed, such as a compensation with a side effect,
            and those of the changes in the state of `state=` that belong to no step.
        rows: Those of the commits whose rows remain after a failure.
        missing: Those of the effects that a completed saga lacks.
    """

    applied: tuple[Fate, ...]
    left: tuple[Fate, ...] = ()
    traces: tuple[Fate, ...] = ()
    rows: tuple[Fate, ...] = ()
    missing: tuple[Fate, ...] = ()

    def of(self, effect: Effect) -> Fate:
        """Return the record of an effect of this run."""
        return self.applied[effect.id]

    @property
    def duplicates(self) -> list[Fate]:
        """The records of the effects that are in place more than once."""
        return [fate for fate in self.applied if len(fate.copies) > 1]
