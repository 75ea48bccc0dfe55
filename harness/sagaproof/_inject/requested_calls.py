"""What an agent has asked its saga for: which of it it was told is done, and what it asks for now."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import NamedTuple

__all__ = ["NOTHING", "Wish", "Wishes"]


class Wish(NamedTuple):
    """One thing that an agent wants done. `who` is its call id, or its step where it has none.

    To ask for the same under another id or in another step is another wish.
    """

    who: str | int
    tool: str
    args: str

    @property
    def what(self) -> tuple[str, str]:
        """What is to be done, whoever asks for it."""
        return self.tool, self.args

    def says(self, values: Collection[object]) -> bool:
        """Whether each of these values stands in what is asked for."""
        return all(repr(value) in self.args for value in values)


NOTHING: frozenset[Wish] = frozenset()


class Wishes:
    """The wishes of the turn that is under way, in `now`, and all that were `granted` so far in a run."""

    __slots__ = ("_asked", "granted", "now")

    def __init__(self) -> None:
        self.now: frozenset[Wish] = NOTHING
        self.granted: set[Wish] = set()
        self._asked: set[Wish] = set()

    def begin(self, wishes: Iterable[Wish]) -> None:
        """Begin a turn."""
        self.now = frozenset(wishes)
        self._asked |= self.now

    def end(self) -> None:
        """End it: until the next one the agent asks for nothing."""
        self.now = NOTHING

    def grant(self, wish: Wish) -> None:
        """Note that the agent was told that this is done."""
        self.granted.add(wish)

    def say(self, values: Collection[object]) -> bool:
        """Whether the agent asks for just these values now."""
        return any(wish.says(values) for wish in self.now)

    def are_other_than(self, earlier: frozenset[Wish]) -> bool:
        """Whether what the agent wants now, it wants once more: `earlier` it had it granted.

        Where the turn has a wish in common with `earlier`, or nothing that is like one of those, it has not.
        Between turns it still wants what it was not granted: a person may have that made up for.
        """
        wishes = self.now or self._asked - self.granted
        if not earlier or not wishes.isdisjoint(earlier):
            return False
        wanted = {wish.what for wish in wishes}
        return any(wish.what in wanted for wish in earlier & self.granted)
