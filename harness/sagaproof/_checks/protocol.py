"""The interface of a check: from a history to a verdict of held, violated or not reached.

A check whose precondition never occurred has proved nothing, and must not report that it held.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final, Protocol, runtime_checkable

from sagaproof._checks.fate.record import Fate
from sagaproof._model.history import History
from sagaproof._model.plan import Plan

RunName = tuple[str, Plan]
"""Identifies a run by the name of its script and its plan."""


class State(StrEnum):
    """The result of a check."""

    HELD = "held"
    VIOLATED = "violated"
    NOT_REACHED = "not reached"


@dataclass(frozen=True, slots=True)
class Verdict:
    """The result of a check for one run, or for all runs of a campaign.

    `claim` is one sentence that contrasts what the saga reported or did with the state of the world.
    `because` names the event that proves it. `calls` are the logical calls concerned, the most relevant
    first. For a campaign check, `run` is the run that shows the violation and `beside` the run to compare it
    with. A built-in check attaches the `fates` to which it objects, from the history that it has judged.
    """

    state: State
    claim: str = ""
    because: str = ""
    calls: tuple[int, ...] = ()
    run: RunName | None = None
    beside: RunName | None = None
    fates: tuple[Fate, ...] = field(default=(), compare=False, repr=False)


HELD: Final = Verdict(State.HELD)
NOT_REACHED: Final = Verdict(State.NOT_REACHED)


def violated(
    claim: str,
    *,
    because: str = "",
    calls: Sequence[int] = (),
    run: RunName | None = None,
    beside: RunName | None = None,
) -> Verdict:
    """Return the verdict for a violation. See `Verdict` for the arguments."""
    return Verdict(State.VIOLATED, claim, because, tuple(calls), run, beside)


def verdict_of(result: object) -> Verdict:
    """Validate the result of a user's check. Raises `TypeError` for anything else, such as a bool."""
    if isinstance(result, Verdict):
        return result
    msg = f"it returned {result!r}; return HELD, NOT_REACHED or violated(...)"
    raise TypeError(msg)


@dataclass(frozen=True, slots=True)
class Facts:
    """What a campaign has observed of the saga so far. Checks use it to decide whether they apply.

    `called` has the full names of the called operations, `undos` those that were used as an undo, and
    `undone` those that were the target of one (fencing an irreversible call does not count). `classes` has
    the effect classes of the forward calls in the fault-free run, `claims` the reported outcomes and `faults`
    the injected faults.

    The flags say whether any call was `retried`; whether an undo was made by key (`undone_by_key`); whether
    two undone calls ran one after the other (`undone_in_order`); whether the fault-free run writes after an
    irreversible call (`past_pivot`); whether an agent requests the calls (`steps`); whether the saga writes
    to a store that outlives its process (`durable`); and whether a crash is left to the delivery of the
    request instead of a recovery (`redelivered`).
    """

    called: frozenset[str]
    undos: frozenset[str]
    classes: frozenset[int]
    claims: frozenset[str]
    faults: frozenset[str]
    escalates: bool
    amounts: bool
    keys: bool
    retried: bool
    undone: frozenset[str] = frozenset()
    undone_by_key: bool = False
    undone_in_order: bool = False
    past_pivot: bool = False
    steps: bool = False
    durable: bool = False
    redelivered: bool = False


@runtime_checkable
class RunCheck(Protocol):
    """A check of one run. `slug` names it in output, docs and settings.

    If it `applies` and no run reaches its precondition, the campaign is incomplete. A check whose
    precondition needs several faults says so in an attribute `faults_needed`; a campaign with fewer only gets
    a note.
    """

    slug: str

    def applies(self, facts: Facts) -> bool:
        """Return whether the check is relevant to this saga."""

    def judge(self, history: History) -> Verdict:
        """Return the verdict for one run."""
