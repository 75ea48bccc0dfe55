"""The events of a history.

`at` is the virtual time in seconds since the run began, and `call` is the number of a logical call.
"""

from decimal import Decimal
from typing import Any, Final, Literal, NamedTuple

from sagaproof._model.changes import FieldChange
from sagaproof._model.claim import Claim, Ending, ErrorLink
from sagaproof._model.effect import Binding, Change, Effect, Record
from sagaproof._model.point import Phase, Point

type Hint = Literal["readOnlyHint", "idempotentHint", "destructiveHint"]
"""An annotation that makes a promise. The last one does so by being false."""
type RetriedBy = Literal["", "sdk", "transport", "framework"]
type Shown = int | float | Decimal | str | None
"""A value in the state of `state=`: a number, the text of anything else, or None if it is missing."""


class Called(NamedTuple):
    """An attempt was intercepted. `site` is the user's file:line, and `fault` the injected fault.

    `overtaken` marks a retry by the thread or task of the previous attempt, after another one made a call.
    `uncommitted` names the tables, as `db.orders`, in which the saga had uncommitted writes at that moment.

    If an attempt repeats an earlier request, `retried_by` says which library repeated it: an `sdk` by its own
    default, a `transport` or SDK that the user configured to retry, or a `framework` that ran the user's code
    again. It is empty if the user's own code did, or if that is unknown.

    `credentials` has the paths of the arguments that reports redact because of their place. The history
    keeps their values, since a `key` in a query may also tell two calls apart.

    In an agent's turn with several tools, `tool` is the one whose function made the call, if that is known.
    In a workflow, `activity` names the scheduled activity that made it, whatever the attempt.

    Every commit is a call of its own. If it repeats one that had a fault, `retried_commit` is that call.

    `callers` continues the `site` with the lines further out in the user's code, for reports only.

    `resembles` has the `n` of each unconfirmed call with the same arguments that this call does not retry.
    `formerly` is the operation under which the plans of 0.3.0 have the call, if that is another one.

    `sets` has the values that an update or a commit asks for. In the phase `undo`, one without `undoes` is a
    mark (see `updates/judge.py`).

    `beside` has the first attempts of the earlier calls in other tasks or jobs for which nothing has waited.
    `cancelled` has those of them whose tasks had been cancelled by then.
    """

    at: float
    call: int
    point: Point
    phase: Phase
    args: Record
    key: str | None
    undoes: Binding | None
    site: str
    fault: str | None
    over_http: bool = False
    overtaken: bool = False
    uncommitted: tuple[str, ...] = ()
    retried_by: RetriedBy = ""
    credentials: tuple[str, ...] = ()
    tool: str = ""
    activity: str = ""
    retried_commit: int | None = None
    callers: tuple[str, ...] = ()
    resembles: tuple[int, ...] = ()
    sets: tuple[FieldChange, ...] = ()
    beside: tuple[Point, ...] = ()
    cancelled: tuple[Point, ...] = ()
    formerly: str = ""

    @property
    def is_keyed_by_activity(self) -> bool:
        """Whether it is a declared activity that is assumed to be idempotent. The saga never sees its key."""
        return self.key == self.activity

    def repeats(self, failed: Called) -> bool:
        """Return whether this is a retry of an earlier attempt, by the same process."""
        return failed.call in (self.call, self.retried_commit) and self.point.restart == failed.point.restart


class Applied(NamedTuple):
    """An effect was committed: `late` after its caller got a response, or `again` by a duplicate.

    For an update or an undo of several objects, `takes_back` has the ids of the effects that it has undone.
    """

    at: float
    effect: Effect
    late: bool
    again: bool
    takes_back: tuple[int, ...] = ()


class Rejected(NamedTuple):
    """The system rejected a call, and applied nothing."""

    at: float
    call: int
    status: int
    code: str
    late: bool


class Landed(NamedTuple):
    """A delayed call arrived. `outcome` is applied, fenced, absorbed (by its key) or refused."""

    at: float
    call: int
    outcome: str


class Responded(NamedTuple):
    """The caller received the result of an attempt. `ok` means that it saw a success.

    `status` is None if no status line reached the caller. `raised` is the text of a database driver's error.
    `doubt` says why the rest of the run rests on a guess about the way in which a mock fails.
    """

    at: float
    call: int
    point: Point
    ok: bool
    learnt: str
    status: int | None
    body: Any
    raised: str = ""
    doubt: str = ""


class InvariantFailed(NamedTuple):
    """An invariant was violated. `system` is empty for an invariant of the test."""

    at: float
    system: str
    invariant: str
    detail: str


class Wrote(NamedTuple):
    """A row was written outside a call: by the set-up, by another writer, or by the service itself.

    Only the last has a `cause`, such as "the customer pays cs_1". It is an expected part of the saga's story.
    """

    at: float
    system: str
    change: Change
    cause: str = ""


class Shift(NamedTuple):
    """A change at one `path` of the state. For an `item` of a list or a set, the values are its counts."""

    path: str
    item: str
    before: Shown
    after: Shown


class StateChanged(NamedTuple):
    """The state of `state=` changed: during a call, or between two if `call` is None.

    It `is_foreign` if the saga is not to blame, as for another writer or a duplicate by the network.
    """

    at: float
    call: int | None
    shifts: tuple[Shift, ...]
    is_foreign: bool = False


class ConcurrentWrite(NamedTuple):
    """Another writer changes the object of a call, as a fault of this `kind`. Its writes follow."""

    at: float
    call: int
    kind: str


class Slept(NamedTuple):
    """The saga slept, in virtual time."""

    at: float
    seconds: float


class StoreWrite(NamedTuple):
    """The saga wrote `record` to a durable store. `kept` says whether the store has it."""

    at: float
    point: Point
    record: Any
    kept: bool
    site: str
    fault: str | None

    @property
    def phase(self) -> Phase:
        """The phase of this write."""
        return Phase.JOURNAL


class RecordDamaged(NamedTuple):
    """The record written at `point` was lost or corrupted. `harm` is a value of `Damage`."""

    at: float
    point: Point
    harm: str


class Sent(NamedTuple):
    """A system sent an event to which the saga subscribes. `body` is what a handler receives."""

    at: float
    point: Point
    type: str
    body: Record
    fault: str | None

    @property
    def phase(self) -> Phase:
        """The phase of this event."""
        return Phase.EVENT


class Notified(NamedTuple):
    """An event was delivered to a handler. `late` means after the end of the saga."""

    at: float
    point: Point
    type: str
    late: bool


class HandlerReturned(NamedTuple):
    """A handler returned a new outcome for the saga, or raised an error.

    An error `is_final` if the sender does not try again after it.
    """

    at: float
    point: Point
    claim: Claim | None
    error: str
    is_final: bool = False


class Died(NamedTuple):
    """The process crashed. Only its durable writes survive."""

    at: float
    point: Point


class Restarted(NamedTuple):
    """Process number `restart` began.

    `at_rest` marks the extra recovery after the end of the saga, which has no faults. If the saga has no
    declared store, `on_disk` has the ids of the effects whose objects its files name.
    """

    at: float
    restart: int
    at_rest: bool
    on_disk: tuple[int, ...] = ()


class Paused(NamedTuple):
    """Process number `restart` was paused, without noticing."""

    at: float
    point: Point
    restart: int


class Woke(NamedTuple):
    """A paused process resumed, after another one had taken its saga over and finished it."""

    at: float
    restart: int


class ToolRequested(NamedTuple):
    """The agent made tool call number `step` of its script, counted from 1, perhaps `after_end`.

    It `can_roll_back` if it has a `give_up`: the method of a dispatcher, or a tool that the model is offered.
    `rerun` is above 0 if the model repeats the step under a new id, because the application has started its
    conversation again that many times. `hints` are what the annotations of an MCP tool promise.
    """

    at: float
    step: int
    tool: str
    args: Record
    call_id: str
    after_end: bool = False
    can_roll_back: bool = True
    rerun: int = 0
    hints: tuple[Hint, ...] = ()


class ToolReturned(NamedTuple):
    """The agent received the result of a tool call: ok, failed (not applied) or unknown.

    An exception counts as unknown, unless it has an `outcome` attribute. An outcome `is_inferred` if it is a
    model's reading of a free-form message. Then ok only means that it does not look like an error. A failure
    `is_unmarked` if an MCP server returns it without `isError`. `troubles` identifies the parts of a success
    that read like a failure. Without a fault they are data, such as an old payment that has failed.
    """

    at: float
    step: int
    outcome: str
    text: str
    is_inferred: bool = False
    is_unmarked: bool = False
    troubles: tuple[int, ...] = ()


class Relayed(NamedTuple):
    """The result of a tool call that wrote something was on its way to the agent's model.

    `was_resent` marks one that a fault held up, and that a later request delivered. If the agent failed
    after the fault, `caller_tried_again` says that it then got the same message again. `cut_tool` is the tool
    whose call a fault has cut off in the model's response.
    """

    at: float
    point: Point
    fault: str | None
    was_resent: bool = False
    caller_tried_again: bool = False
    cut_tool: str = ""

    @property
    def phase(self) -> Phase:
        """The phase of this point."""
        return Phase.MODEL


class GaveUp(NamedTuple):
    """The agent gave up, and so asks the saga to roll back."""

    at: float


class Choice(NamedTuple):
    """The run could take the `option` here: switch to another saga, redeliver, or hold a response back.

    `fault` is the option if the plan takes it. A switch `preempts` if the saga was running and could go on;
    `site` is the user's line at which it did.
    """

    at: float
    point: Point
    option: str
    fault: str | None
    preempts: bool = False
    site: str = ""


class Together(NamedTuple):
    """`world.together` started this many sagas. `preemptions` is the most to explore, or None for any."""

    at: float
    sagas: int
    preemptions: int | None


class Switched(NamedTuple):
    """Saga number `saga`, counted from 1, runs from here on. 0 is the test or an event handler."""

    at: float
    saga: int


class Blocked(NamedTuple):
    """A saga or an event handler has to wait for `what`, such as a lock, at the user's line `site`."""

    at: float
    saga: int
    what: str
    site: str


class Finished(NamedTuple):
    """One of the sagas of `world.together` ended."""

    at: float
    saga: int
    ending: Ending


class Redelivered(NamedTuple):
    """The request is delivered again. `ending` is that of the previous delivery, or None if it crashed."""

    at: float
    ending: Ending | None


class Ended(NamedTuple):
    """The saga ended. Delayed calls may still arrive.

    If the `ending` that counts is that of an earlier delivery, `last` is that of the last one.
    """

    at: float
    ending: Ending
    last: Ending | None = None


class Rested(NamedTuple):
    """All delayed calls have arrived, and the run is over."""

    at: float


PRINTED: Final = "printed"
"""The level of text that was written to standard output or error. Its argument `by` names the function."""


class Logged(NamedTuple):
    """The user's code logged `text` at WARNING or above, or printed it, after the first `position` events.

    `args` has the extra fields, and `errors` the exceptions that the record carries. Log records are kept in
    `History.logs` and `History.remarks`. They are no `Event`, because their text may vary between equal runs.
    """

    at: float
    position: int
    level: str
    text: str
    args: Record
    errors: tuple[ErrorLink, ...]
    site: str


AtPoint = Called | StoreWrite | Sent | Relayed
"""The events at which a fault can be injected."""

Event = (
    Called
    | Applied
    | Rejected
    | Landed
    | Responded
    | InvariantFailed
    | Wrote
    | StateChanged
    | ConcurrentWrite
    | StoreWrite
    | RecordDamaged
    | Sent
    | Notified
    | HandlerReturned
    | Died
    | Restarted
    | Paused
    | Woke
    | ToolRequested
    | ToolReturned
    | Relayed
    | GaveUp
    | Slept
    | Choice
    | Together
    | Switched
    | Blocked
    | Finished
    | Redelivered
    | Ended
    | Rested
)
