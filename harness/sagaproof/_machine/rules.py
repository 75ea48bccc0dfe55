"""The rules of the state machine. Each appends an action of the agent or the environment to a draft.

The draft runs when Hypothesis tears the machine down: once without faults, and once more per armed fault to
find its point. A failure is therefore an ordinary script and plan that `Runner.run` reproduces. Stepping
through a live saga would mean drawing inside its virtual time and event loop, which is a second way of
running. The cost is that rules cannot see responses: such an argument is written as `Answer(call id, field)`.
A run takes about as long as one Hypothesis step.

At least one of the rules that every example has is always enabled, so there is always a next step.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import product
from typing import Any, Final, TypeVar

from sagaproof._machine.script_draft import THE_END, Asking, Draft
from sagaproof._model.script import AfterRestart, IfFailed

__all__ = ["RULES", "Rule", "Rules", "swarm"]


Apply = TypeVar("Apply", bound=Callable[..., None])
_WAITS_MAX: Final = 3
"""No more, so that keys live: of what an agent did longer ago than that no undo by key can be sure."""

_TOGETHER_MAX: Final = 3


@dataclass(frozen=True, slots=True, eq=False)
class Rule:
    """`draws` names the choices of the machine that its values come from, in the order of `apply`.

    `can` says whether it is possible as the draft stands; `cuts_short`, whether it often ends a script before
    much has come about.
    """

    name: str
    apply: Callable[..., None]
    draws: tuple[str, ...]
    can: Callable[[Draft], object]
    cuts_short: bool

    def do(self, draft: Draft, values: tuple[Any, ...]) -> None:
        """Append to a draft, which notes by which rule."""
        draft.rules.append(self.name)
        self.apply(draft, *values)


RULES: Final[dict[str, Rule]] = {}
"""All rules by name, in the order in which they are written down: the simplest first."""


def rule(*draws: str, can: Callable[[Draft], object], cuts_short: bool = False) -> Callable[[Apply], Apply]:
    """Make a rule of a function that takes the draft and what is drawn."""

    def made(apply: Apply) -> Apply:
        RULES[apply.__name__] = Rule(apply.__name__, apply, draws, can, cuts_short)
        return apply

    return made


def _is_open(draft: Draft) -> bool:
    return not draft.given_up


def _has_last(draft: Draft) -> bool:
    return draft.last is not None


def _has_called(draft: Draft) -> bool:
    return not draft.given_up and bool(draft.calls)


# Calls ----------------------------------------------------------------------------------------------


@rule("turns", can=lambda draft: _is_open(draft) and draft.coming)
def go_on_as_known(draft: Draft, turns: int) -> None:
    """The next turns of a script that is known."""
    draft.follow(turns)


@rule("usual", can=_is_open)
def call_a_tool(draft: Draft, asking: Asking) -> None:
    """One call, as sensible as can be."""
    draft.append(draft.call(asking))


@rule("call", can=_is_open, cuts_short=True)
def call_otherwise(draft: Draft, asking: Asking) -> None:
    """One call with other arguments from the world, or from nowhere."""
    draft.append(draft.call(asking))


@rule("back", "anew", can=_has_called, cuts_short=True)
def repeat_a_call(draft: Draft, back: int, anew: bool) -> None:  # noqa: FBT001  # drawn
    """An earlier call again, as a new one or under the same id."""
    calls = draft.calls
    call = calls[-1 - back % len(calls)]
    again = draft.call((call.tool, call.args), "" if anew else call.call_id, IfFailed.GO_ON)
    draft.append(again)


@rule("call", "call", "tolerant", can=_is_open, cuts_short=True)
def call_at_once(draft: Draft, one: Asking, other: Asking, tolerant: bool) -> None:  # noqa: FBT001  # drawn
    """Two calls in one turn; who asks for the same twice there has made one call."""
    then = IfFailed.GO_ON if tolerant else IfFailed.GIVE_UP
    calls = [draft.call(asking, if_failed=then) for asking in (one, other)]
    is_same = calls[0][:2] == calls[1][:2]
    draft.append(calls[0] if is_same else tuple(calls))


@rule("irreversible", can=_is_open, cuts_short=True)
def call_what_is_final(draft: Draft, asking: Asking) -> None:
    """An irreversible call, wherever the agent is."""
    draft.append(draft.call(asking))


# If a call fails ------------------------------------------------------------------------------------


def _let_last_fail(draft: Draft, failure: tuple[str, int] | None) -> None:
    if failure is not None and draft.may_arm:
        draft.arm(*failure, 0, len(draft.turns) - 1)


@rule("failure", can=_has_last)
def tolerate(draft: Draft, failure: tuple[str, int] | None) -> None:
    """Go on if the latest call fails."""
    _let_last_fail(draft, failure)
    draft.if_last_fails(IfFailed.GO_ON)


@rule("failure", can=_has_last)
def ask_again_if_it_fails(draft: Draft, failure: tuple[str, int] | None) -> None:
    """Make the latest call once more under a new id if it fails."""
    _let_last_fail(draft, failure)
    last = draft.last
    assert last is not None
    again = draft.call((last.tool, last.args), if_failed=IfFailed.GO_ON)
    draft.if_last_fails((again,))


@rule("failure", "call", can=_has_last)
def decide_otherwise_if_it_fails(draft: Draft, failure: tuple[str, int] | None, asking: Asking) -> None:
    """Make another call if the latest one fails."""
    _let_last_fail(draft, failure)
    other = draft.call(asking, if_failed=IfFailed.GO_ON)
    draft.if_last_fails((other,))


# Endings --------------------------------------------------------------------------------------------


@rule(can=_has_called, cuts_short=True)
def give_up(draft: Draft) -> None:
    """End here, and have all taken back."""
    draft.given_up = True


@rule("call", can=lambda draft: draft.given_up)
def call_after_the_end(draft: Draft, asking: Asking) -> None:
    """Make a call although all was given up."""
    if len(draft.afterwards) < _TOGETHER_MAX:
        draft.afterwards.append(draft.call(asking))


@rule("crash", "nth", "call", "coin", can=lambda draft: draft.may_arm)
def restart(
    draft: Draft,
    crash: tuple[str, int],
    nth: int,
    asking: Asking,
    goes_on: bool,  # noqa: FBT001  # drawn
) -> None:
    """Let the process die at one of the next points; then give up, or make another call."""
    draft.arm(*crash, nth)
    other = draft.call(asking, if_failed=IfFailed.GO_ON)
    draft.after_restart = (other,) if goes_on else AfterRestart.GIVE_UP


# The world ------------------------------------------------------------------------------------------


@rule("write", can=_is_open)
def another_writes(draft: Draft, write: Asking) -> None:
    """Somebody else changes something."""
    draft.other_write(*write)


@rule("seconds", can=lambda draft: _is_open(draft) and draft.waits < _WAITS_MAX)
def let_time_pass(draft: Draft, seconds: float) -> None:
    """Nothing happens for a while."""
    draft.wait(seconds)


@rule("fault", "nth", can=lambda draft: draft.may_arm)
def arm(draft: Draft, fault: tuple[str, int], nth: int) -> None:
    """Put a fault on one of the next arrivals."""
    draft.arm(*fault, nth)


@rule("fault", "nth", can=lambda draft: draft.may_arm)
def arm_the_end(draft: Draft, fault: tuple[str, int], nth: int) -> None:
    """Put a fault on what comes once the agent has said its last word: the undos, if it gave up."""
    draft.arm(*fault, nth, THE_END)


@rule("cancel", "nth", can=lambda draft: draft.may_arm)
def cancel(draft: Draft, fault: tuple[str, int], nth: int) -> None:
    """Cancel the agent during one of the next calls."""
    draft.arm(*fault, nth)


Rules = Sequence[Rule]
"""The rules of an example, simplest first."""


def swarm(rules: Rules) -> Sequence[Rules]:
    """Select the rules of an example. Most examples omit some of the rules that often end a script early.

    Omitting a rule leaves room for others (Groce et al., "Swarm Testing", ISSTA 2012). Rare states need
    several rules together, so only rules that prevent long scripts are omitted, such as those that send a
    mail too early or make a call that is rejected.
    """
    short = [one for one in rules if one.cuts_short]
    left_out = [
        {one for one, is_in in zip(short, chosen, strict=True) if not is_in}
        for chosen in product((True, False, False), repeat=len(short))
    ]
    return [[one for one in rules if one not in out] for out in left_out]
