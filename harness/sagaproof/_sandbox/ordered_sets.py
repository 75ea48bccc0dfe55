"""Make asyncio go through the tasks of `wait`, `as_completed` and `TaskGroup` in the same order in every run.

It keeps them in sets, whose order depends on their addresses. `as_completed` even starts them in that order.
"""

import asyncio.taskgroups
import asyncio.tasks
from collections.abc import Hashable, Iterable, Iterator
from contextlib import contextmanager
from typing import Final

_MODULES: Final = (asyncio.tasks, asyncio.taskgroups)


class _OrderedSet(set[Hashable]):
    """A set that yields its members in the order in which `add` got them, and then any others."""

    def __init__(self, members: Iterable[Hashable] = ()) -> None:
        self._order = dict.fromkeys(members)
        super().__init__(self._order)

    def add(self, member: Hashable) -> None:
        self._order[member] = None
        super().add(member)

    def discard(self, member: object) -> None:
        self._order.pop(member, None)
        super().discard(member)

    def pop(self) -> Hashable:
        for member in self:
            self.discard(member)
            return member
        return super().pop()

    def __iter__(self) -> Iterator[Hashable]:
        members = self._order | dict.fromkeys(super().__iter__())
        return iter([member for member in members if member in self])


@contextmanager
def ordered_task_sets() -> Iterator[None]:
    """Shadow the built-in `set` in the modules of asyncio that wait for tasks."""
    for module in _MODULES:
        vars(module)["set"] = _OrderedSet
    try:
        yield
    finally:
        for module in _MODULES:
            del vars(module)["set"]
