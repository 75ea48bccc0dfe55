"""The definition of a fault: whether the effect is applied, and what the caller observes."""

from dataclasses import dataclass
from enum import StrEnum

from sagaproof._model.operation import COMMIT, MODEL_REQUEST, EffectClass, Operation
from sagaproof._model.point import Phase


class Application(StrEnum):
    """Whether and how the effect is applied."""

    NO = "not applied"
    YES = "applied"
    LATE = "applied late"
    TWICE = "applied twice"
    TWICE_CHANGED = "applied twice, the second time with other parameters"
    PARTLY = "applied in part"
    OFF = "applied, a hundredth off"


class Observed(StrEnum):
    """The result that the caller observes.

    Custom checks read the values from `Responded.learnt`, so they are fixed. Messages use `response_text`.
    """

    ANSWER = "answer"
    STATUS = "error status"
    REFUSED = "connection refused"
    TIMEOUT = "timeout"
    RESET = "connection reset"
    TORN = "answer torn off"
    GARBAGE = "garbage"
    EMPTY = "an empty answer"
    SOFT = "200 with an error inside"
    ACCEPTED = "202, not done yet"
    REDIRECT_DOWN = "303 to a page that is down"
    REDIRECT_FORBIDDEN = "303 to a forbidden page"
    BARE = "the answer without its reference"
    RENAMED = "the answer with its fields renamed"
    NULLS = "the answer with nothing in its fields"
    STALE = "the answer of a moment ago"
    OTHER_REF = "the reference of something else"
    OTHER_AMOUNT = "another amount"
    CANCELLED = "it is cancelled"
    RAISED = "an exception of its own"
    DEATH = "the process dies"


class Lands(StrEnum):
    """When a delayed call or a concurrent write arrives."""

    NEXT_CALL = "before the next call"
    UNDO = "after the first undo"
    END = "after the end"
    NEXT_EVENT = "after the next event"
    BEFORE_RESPONSE = "before the response"
    BEFORE_COMMIT = "before the next commit"


class Scope(StrEnum):
    """The calls that a fault affects: one, or all later ones of the operation or of the system."""

    CALL = "call"
    OPERATION = "operation"
    SYSTEM = "system"


class Damage(StrEnum):
    """The damage to a record whose write was acknowledged."""

    LOST = "gone"
    TORN = "there in part"
    CORRUPT = "not what was written"
    FOREIGN = "of another version"


REDIRECTS = frozenset({Observed.REDIRECT_DOWN, Observed.REDIRECT_FORBIDDEN})
"""The results that only an HTTP call can have."""

ERROR_PAGE = "error page"
"""The family of the faults in which a proxy responds in place of the service."""

ACTIVITY = "activity"
"""The family of the faults that only a call in an activity of a workflow engine can have."""

CALLS = frozenset(Phase) - {Phase.JOURNAL, Phase.EVENT, Phase.MODEL}


@dataclass(frozen=True, slots=True)
class Fault:
    """One kind of fault. `number` is its position in the public fault table.

    `representative` names the fault that replaces this one unless all statuses are requested. `code` is the
    error code in the response body. `retry_after` is the header of a rate limit: seconds, "date" for an HTTP
    date two seconds ahead, or None. `spans` says whether a duration (`/3` or `/all`) applies. A fault that
    affects other calls lasts by itself, for `lasts_s` virtual seconds if that is set. The operation must have
    the `trait`, and with `needs_key` the call must have an idempotency key.

    `slow`: the response arrives just before the caller's timeout. `outlasts_key`: it takes longer than the
    service remembers a key. `stored`: the service stores the error under the key. `meanwhile` is the
    concurrent write that follows, and `jump_s` the jump of the saga's wall clock. `cancels_next`: the next
    await is cancelled. `pauses`: the process is paused until another one has taken over. `harm` is the damage
    to an acknowledged record, after which the process crashes. `errno` is that of a store's error. `opt_in`:
    used only if its family is requested. A pattern in the settings that names the fault of which this one is
    a `variant_of` covers it too.
    """

    name: str
    number: int
    family: str
    applied: Application
    learnt: Observed
    meaning: str
    status: int | None = None
    code: str | None = None
    retry_after: str | None = None
    lands: Lands | None = None
    representative: str | None = None
    spans: bool = True
    scope: Scope = Scope.CALL
    lasts_s: float | None = None
    phases: frozenset[Phase] = CALLS
    writes_only: bool = False
    reads_only: bool = False
    trait: str | None = None
    needs_key: bool = False
    slow: bool = False
    outlasts_key: bool = False
    stored: bool = False
    meanwhile: str | None = None
    jump_s: float = 0.0
    cancels_next: bool = False
    pauses: bool = False
    harm: Damage | None = None
    errno: int | None = None
    opt_in: bool = False
    variant_of: str = ""

    @property
    def macro(self) -> bool:
        """Whether it affects other calls too."""
        return self.scope is not Scope.CALL

    @property
    def can_last(self) -> bool:
        """Whether it can hit the retries of a call, of a transaction or of a request to the model."""
        return self.spans or (self.trait in {COMMIT, MODEL_REQUEST.name} and self.applied is Application.NO)

    @property
    def is_choice(self) -> bool:
        """Whether it is a switch, a redelivery or a held response, which does not count against `faults`."""
        return not self.phases

    @property
    def needs_http(self) -> bool:
        """Whether only a call over HTTP can have it."""
        return self.learnt in REDIRECTS or self.family == ERROR_PAGE

    @property
    def is_early(self) -> bool:
        """Whether it delivers an event earlier than usual."""
        return self.lands in {Lands.BEFORE_RESPONSE, Lands.BEFORE_COMMIT}

    @property
    def delays(self) -> bool:
        """Whether the caller waits for about as long as its timeout."""
        return self.slow or self.learnt is Observed.TIMEOUT

    @property
    def may_kill(self) -> bool:
        """Whether it crashes the process, or may: the error of a store can end it."""
        return self.learnt is Observed.DEATH or self.harm is not None or self.errno is not None

    @property
    def wake(self) -> tuple[object, ...]:
        """The delayed consequences. Faults that differ in these are never equivalent."""
        goes_on = (self.learnt, self.status) if self.macro else None
        return (
            goes_on, self.lands, self.scope, self.lasts_s, self.stored, self.outlasts_key, self.meanwhile,
            self.jump_s, self.cancels_next, self.pauses, self.harm, self.errno,
        )  # fmt: skip

    def status_at(self, operation: Operation) -> int | None:
        """Return the status of its response. A vendor rejects a request with a status of its own."""
        return operation.vendor.rejection if operation.vendor and self.status == 422 else self.status

    def meaning_at(self, operation: Operation) -> str:
        """Return the `meaning` with the status that the fault has at this operation."""
        return self.meaning.replace(str(self.status), str(self.status_at(operation)))

    def reaches(self, at: str, operation: str) -> bool:
        """Return whether a fault injected at operation `at` also affects another operation."""
        if self.scope is Scope.SYSTEM:
            return at.partition(".")[0] == operation.partition(".")[0]
        return at == operation


def applicable(fault: Fault, operation: Operation, phase: Phase) -> bool:
    """Return whether the fault can occur at a call of this operation in this phase."""
    if NEVER_FAILS in operation.traits:
        return False
    if phase not in fault.phases or (fault.trait and fault.trait not in operation.traits):
        return False
    if operation.is_commit:
        return fault.trait == COMMIT or fault.pauses or (fault.learnt is Observed.DEATH and not fault.lands)
    reads = operation.cls is EffectClass.READ
    return not (
        (fault.writes_only and reads)
        or (fault.reads_only and not reads)
        or (fault.needs_key and not operation.keyed)
        or (fault.trait != _SINK and _SINK in operation.traits)
        or (fault.trait != _EVENT and _EVENT in operation.traits)
        # An awaited callable cannot be run later by somebody else.
        or (fault.applied is Application.LATE and "immediate" in operation.traits)
        # What is read where it was written is never behind.
        or (fault.learnt is Observed.STALE and "primary" in operation.traits)
        # In the unwind it is called `again`.
        or (fault.name.startswith("duplicate") and phase is Phase.UNDO)
        or not can_forward(fault, operation)
        or (operation.vendor is not None and fault.name not in operation.vendor.faults)
    )


def can_forward(fault: Fault, operation: Operation) -> bool:
    """Whether the fault is possible without knowing more about an observed service than its declaration."""
    if FORWARDED not in operation.traits:
        return True
    is_unreadable = fault.learnt in {Observed.TORN, Observed.GARBAGE, Observed.EMPTY}
    if (is_unreadable or fault.retry_after is not None or fault.needs_http) and NO_HTTP in operation.traits:
        return False
    key_policy = fault.outlasts_key or fault.stored
    return (
        fault.learnt not in _API_SPECIFIC
        and fault.applied is not Application.TWICE_CHANGED
        and not key_policy
    )


FORWARDED = "forwarded"
"""The trait of an operation that the user's own backend carries out."""

NO_HTTP = "no-http"
"""The trait of an operation whose caller gets a result object instead of an HTTP body."""

BATCH = "batch"
"""The trait of an observed operation that can refuse single entries inside a successful response."""

CALLABLE = "callable"
"""The trait of a function that `world.tool` wraps."""

NEVER_FAILS = "never-fails"
"""The trait of an operation that gets no faults, such as writing to the log."""

RAISES = "raises"
"""The trait of such a function that is known to report failures with exceptions."""

_API_SPECIFIC = frozenset(
    {
        *(Observed.SOFT, Observed.ACCEPTED, Observed.STALE, Observed.BARE, Observed.RENAMED, Observed.NULLS),
        *(Observed.OTHER_REF, Observed.OTHER_AMOUNT),
    }
)


_SINK = "sink"
_EVENT = "event"
