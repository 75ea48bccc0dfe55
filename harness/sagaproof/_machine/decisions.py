"""Decode a drawn integer into an enabled rule and its arguments.

Hypothesis draws one integer per step. Drawing the rule and each argument separately is several times slower,
and takes longer than a run.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final, NamedTuple, TypeVar

from sagaproof._machine.choices import Choices
from sagaproof._machine.rules import RULES, Rule, Rules, swarm
from sagaproof._machine.script_draft import Draft

__all__ = ["Decisions", "Number"]

T = TypeVar("T")


class Number:
    """A number that was drawn: choices are taken off it, one after the other."""

    BYTES: Final = 6
    """So long that whatever there is to choose is as likely as the rest."""

    __slots__ = ("_left",)

    def __init__(self, drawn: bytes) -> None:
        self._left = int.from_bytes(drawn, "big")

    def one_of(self, these: Sequence[T]) -> T:
        """Choose; the first if the number is 0."""
        self._left, which = divmod(self._left, len(these))
        return these[which]


class Decision(NamedTuple):
    """A rule, and the values that were chosen for it."""

    rule: Rule
    values: tuple[Any, ...]


class Decisions:
    """All that the examples of one machine can decide. `swarm` are the sets of rules that one may have."""

    def __init__(self, choices: Choices) -> None:
        lists = {one: choices.lists(one.draws) for one in RULES.values()}
        self._lists = {one: these for one, these in lists.items() if all(these)}
        self.swarm = swarm(tuple(self._lists))

    def of(self, number: Number, on: Rules, draft: Draft) -> Decision:
        """What a number means as the draft stands."""
        rule = number.one_of([one for one in on if one.can(draft)])
        return Decision(rule, tuple(map(number.one_of, self._lists[rule])))
