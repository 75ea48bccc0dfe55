"""The evidence that the rules read, and what they return."""

import re
from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from typing import NamedTuple

from sagaproof._checks.fate.record import State
from sagaproof._model.fault import Application, Fault
from sagaproof._model.history import Call, History
from sagaproof._model.point import Point


class Kind(Enum):
    """The effect of a call. `WRITE` is any other change."""

    READ = auto()
    CREATION = auto()
    UPDATE = auto()
    REMOVAL = auto()
    WRITE = auto()
    COMMIT = auto()


class Frame(NamedTuple):
    """A line of the application, as `file:line`, and what identifies its function."""

    place: str
    function: object


@dataclass(frozen=True, eq=False, kw_only=True)
class TrialStep:
    """One logical call of a run.

    Attributes:
        call: The call in the history.
        name: Its name in a sentence. For a write, that is its operation.
        kind: What it does.
        state: `REMAINING` or `UNDONE`, if it is a write of the fault-free path that took effect.
        is_usual: Whether the fault-free run makes it too.
        frames: The lines that led to it, outermost first.
        has_other_sender: Whether other lines make its last attempt than its first, unlike in a retry loop.
        nouns: The words of its route that say what it is about.
        ids: The ids of what it has created or, for a removal, of what it names.
        targets: The values that may name the object to which an update gives new data.
        sent: The values of its request, or of the rows that a commit stores.
        deleted: The values of the rows that a commit deletes.
        is_message: Whether it is named like a message to a person or a queue.
        is_named_irreversible: Whether the audit takes it for a pivot by its name, like `POST /replies`.
        is_guess: Whether nothing but a guess says that it writes to another system.
        is_deferred: Whether a task that the action has enqueued makes it, and so a worker in production.
        why_nothing_new: Why a mocked creation may leave no new object, by the source of the real function.
        is_optional: Whether the test lists it in `best_effort=`.
        key: Its idempotency key, if it has one.
        keeps_state: Whether its backend remembers it, so that a second attempt can meet it.
    """

    call: Call
    name: str
    kind: Kind
    state: State | None
    is_usual: bool
    frames: tuple[Frame, ...] = ()
    has_other_sender: bool = False
    nouns: frozenset[str] = frozenset()
    ids: frozenset[str] = frozenset()
    targets: frozenset[str] = frozenset()
    sent: str = ""
    deleted: str = ""
    is_message: bool = False
    is_named_irreversible: bool = False
    is_guess: bool = False
    is_deferred: bool = False
    why_nothing_new: str = ""
    is_optional: bool = False
    key: object = None
    keeps_state: bool = False

    @property
    def service(self) -> str:
        """The name of its system."""
        return self.call.operation.system

    @property
    def is_write(self) -> bool:
        """Whether it changes a service or the database."""
        return self.kind is not Kind.READ

    @property
    def stays(self) -> bool:
        """Whether the action saw it succeed, and has left it in place."""
        return self.state is State.REMAINING and self.call.ok

    def is_named_in(self, text: str) -> bool:
        """Whether a text has one of its ids, alone or as a part of a longer name."""
        return any(re.search(rf"(?<![^\W_]){re.escape(name)}(?![^\W_])", text) for name in self.ids)


class Outcome(Enum):
    """The caller's result, compared with the fault-free run."""

    SAME = auto()
    OTHER = auto()  # the result or the state of an argument differs, but is no known form of failure
    FAILURE = auto()


class Crash(NamedTuple):
    """A programming error after the fault, which has reached the caller or the log.

    It `is_in_handler` if only an error path has it, and `is_certain` if no form of the failure avoids it.
    `doubt` says why the test's own data may be to blame.
    """

    error: str
    text: str
    place: str
    is_in_handler: bool
    is_certain: bool
    doubt: str


class Reaction(NamedTuple):
    """The application's reaction to a failure, apart from its calls and its result.

    Attributes:
        is_noticed: Whether it meets an exception or runs a line that it does not without the fault.
        is_caught: Whether it meets such an exception.
        handler: The line with the failed call, in the function that deals with the failure.
        is_logged: Whether it logs or prints something about it.
        told: Another function that it calls only because of it, such as one that shows a message.
        parser: The mock that is given the failed response.
        keeps_status: Whether the caller gets the status of the failed response.
        returns_body: Whether the caller gets its body.
        known: All that it has logged, raised, returned or stored in its arguments.
        crash: Its first programming error.
        is_traced: Whether the code that makes the failed call was traced. If not, the rest may lack anything.
        has_control: Whether the run with which it is compared is free of failures that this one lacks. If
            not, both may run the same handler, and then they do not differ.
    """

    is_noticed: bool = False
    is_caught: bool = False
    handler: str = ""
    is_logged: bool = False
    told: str = ""
    parser: str = ""
    keeps_status: bool = False
    returns_body: bool = False
    known: str = ""
    crash: Crash | None = None
    is_traced: bool = True
    has_control: bool = True

    @property
    def why_unknown(self) -> str:
        """Why it proves nothing that no reaction was seen."""
        if not self.is_traced:
            return "the call is made in a thread that cannot be traced"
        return "" if self.has_control else "the test has a failure of its own, which may run the same handler"


class Retries(NamedTuple):
    """The effect of the application's repetitions of a request: the failed one, or an earlier one.

    `copies` counts those that a service would apply. `excuse` says why that may do no harm. `emptied` names a
    field that has lost its content since the first attempt.
    """

    step: TrialStep
    copies: int = 0
    excuse: str = ""
    emptied: str = ""


class Rerun(NamedTuple):
    """A second attempt at the action: its writes, their keys, and one that a service refuses by itself."""

    outcome: Outcome
    writes: Counter[str]
    keys: Sequence[object]
    refused: str


@dataclass(frozen=True, eq=False, kw_only=True)
class Trial:
    """A run with one fault.

    Attributes:
        history: Its first attempt.
        fault: The fault.
        steps: Its calls.
        failed: The one that has the fault.
        outcome: What the caller gets.
        result: The same in words, such as "returns 0".
        stored_success: A state of an argument that means success, and that it has reached after the failure.
        reaction: What else the application does.
        retries: The writes that it repeats.
        rerun: The second attempt, if the test's mocks allow one.
        maybe_resumed: The writes of which it is unknown whether a second attempt makes them again.
        doubt: Why the run depends on a guess about the way in which a mock fails.
        form: The exception that the mock raises, if that was taken from a handler around the call.
        is_invented: Whether the application gets an error body or an exception that is not the vendor's own.
    """

    history: History
    fault: Fault
    steps: Sequence[TrialStep]
    failed: TrialStep
    outcome: Outcome
    result: str
    stored_success: str
    reaction: Reaction
    retries: Sequence[Retries]
    rerun: Rerun | None
    maybe_resumed: frozenset[str] = frozenset()
    doubt: str
    form: str
    is_invented: bool

    @property
    def before(self) -> Sequence[TrialStep]:
        """The calls before the failed one."""
        return self.steps[: self.failed.call.index]

    @property
    def after(self) -> Sequence[TrialStep]:
        """The calls after the failed one."""
        return self.steps[self.failed.call.index + 1 :]

    @property
    def error_path(self) -> list[TrialStep]:
        """The writes that only the failure brings about: undos, alerts and records of the failure."""
        return [step for step in self.after if step.is_write and not step.is_usual]

    @property
    def goes_on(self) -> bool:
        """Whether the action makes further calls of its usual work to a service."""
        return any(step.is_usual and step.is_write and step.kind is not Kind.COMMIT for step in self.after)

    @property
    def is_lost(self) -> bool:
        """Whether the failed call has neither taken effect nor succeeded later."""
        return self.fault.applied is Application.NO and not self.failed.call.ok

    @property
    def is_rejected(self) -> bool:
        """Whether the application can know that, unlike after a timeout or a 5xx."""
        return self.is_lost and (self.fault.name in {"422", "refused"} or not self.failed.is_write)


class Trials(NamedTuple):
    """The calls of an action's fault-free run, and its runs with one fault.

    It `succeeds` unless its test expects a failure, and `says_success` if its result is a status and no data.
    In the `clean_ups`, a removal in the error path fails too. Each is compared with the run in which that
    succeeds. The faults in `untried` have no run: time ran out, or it was stopped.
    """

    usual: Sequence[TrialStep]
    faulted: Sequence[Trial]
    succeeds: bool
    says_success: bool
    clean_ups: Sequence[Trial] = ()
    untried: Collection[tuple[Point, str]] = ()

    def lacks(self, step: TrialStep, fault: str) -> bool:
        """Whether it is unknown what a fault at this call leads to."""
        return (step.call.first.point, fault) in self.untried

    def failing(self, step: TrialStep) -> list[Trial]:
        """Return the runs whose fault is at this call."""
        point = step.call.first.point
        return [trial for trial in self.faulted if trial.failed.call.first.point == point]

    def missing(self, trial: Trial) -> list[TrialStep]:
        """Return the writes of the fault-free run that a run lacks."""
        lacking = _applied(self.usual) - _applied(trial.steps)
        return [step for step in self.usual if step.name in lacking]


def _applied(steps: Iterable[TrialStep]) -> Counter[str]:
    return Counter(step.name for step in steps if step.is_write and step.is_usual and step.call.ok)


class Harm(NamedTuple):
    """The finding of a rule in a run: the `step` that it is about, and the `place` to fix.

    With an `excuse` it is only a warning. `guess` is what would make it false if it were wrong. One that
    `rests_on_silence` is found because the code was not seen to react.
    """

    step: TrialStep
    says: str
    excuse: str = ""
    place: str = ""
    guess: str = ""
    rests_on_silence: bool = False


def ordering_place(step: TrialStep, other: TrialStep) -> str:
    """Return the line that leads to a step, in the innermost function that also leads to the other."""
    place = ""
    for own, others in zip(step.frames, other.frames, strict=False):
        if own.function != others.function:
            break
        place = own.place
        if own.place != others.place:
            break
    return place
