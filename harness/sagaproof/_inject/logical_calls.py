"""Logical calls: which arrivals mean one and the same thing, and what each is meant to undo."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Hashable

from sagaproof._inject.requested_calls import Wish, Wishes
from sagaproof._model.effect import Binding
from sagaproof._model.operation import EffectClass, Operation
from sagaproof._model.plan import Injection
from sagaproof._model.point import Phase
from sagaproof._model.timestamps import Drift, same_request, volatile_fields
from sagaproof._world.active_effects import Standing
from sagaproof._world.delivery import Delivery
from sagaproof._world.world import World

__all__ = ["LogicalCall", "LogicalCalls"]


def _current_caller() -> str:
    """The name of the running task, or else of the thread."""
    try:
        task = asyncio.current_task()
    except RuntimeError:
        task = None
    return threading.current_thread().name if task is None else task.get_name()


class LogicalCall:
    """One logical call of an operation, by its full name.

    `left` is how many arrivals more its `injection` will meet. `wishes` are what the agent
    had asked for when it first arrived. `caller` is the thread or task of its latest attempt, with the
    number of changes of caller in the run up to then; `overtaken` is as in `Called`.
    """

    __slots__ = (
        "args",
        "attempts",
        "caller",
        "index",
        "injection",
        "learnt_ok",
        "left",
        "n",
        "operation",
        "overtaken",
        "phase",
        "target_key",
        "undoes",
        "wishes",
    )

    def __init__(
        self, index: int, n: int, operation: str, delivery: Delivery, wishes: frozenset[Wish]
    ) -> None:
        self.index = index
        self.n = n
        self.operation = operation
        self.args = delivery.args
        self.target_key = delivery.target_key
        self.attempts = 0
        self.caller = ("", 0)
        self.overtaken = False
        self.learnt_ok = False
        self.injection: Injection | None = None
        self.left = 0
        self.undoes: Binding | None = None
        self.phase = Phase.FORWARD
        self.wishes = wishes


class LogicalCalls:
    """The logical calls of a run, in the order of their first arrival."""

    __slots__ = ("_by_key", "_caller", "_counts", "_open", "_unwinding", "calls", "wishes")

    def __init__(self) -> None:
        self.calls: list[LogicalCall] = []
        self._counts: dict[str, int] = {}
        self._open: dict[str, list[LogicalCall]] = {}
        self._by_key: dict[tuple[str, str], LogicalCall] = {}
        self._unwinding = False
        self._caller = ("", 0)
        self.wishes = Wishes()

    def identify(self, operation: Operation, delivery: Delivery, world: World, restart: int) -> LogicalCall:
        """The logical call of an arrival: same key, else same arguments while no success was learnt.

        What an agent was told is done, and asks for once more, is another call all the same, whatever the
        answer to the first was: the saga may have found out otherwise. A new one is bound to what it undoes
        before it is applied; what stands is asked for that.
        """
        name, key = operation.full, delivery.key
        logical = None if key is None else self._by_key.get((name, key))
        if logical is None and self._open.get(name):
            logical = self._repeated(operation, delivery, world)
        if logical is None:
            logical = self._new(operation, delivery, world.standing)
        if key is not None:
            self._by_key.setdefault((name, key), logical)
        logical.attempts += 1
        caller = f"{_current_caller()}@{restart}"  # a forked process uses the same names again
        if caller != self._caller[0]:
            self._caller = (caller, self._caller[1] + 1)
        logical.overtaken = logical.caller[0] == caller and logical.caller != self._caller
        logical.caller = self._caller
        return logical

    def learnt(self, call: int) -> None:
        """Note that the caller of a call has learnt its success: what looks like it is another one now."""
        logical = self.calls[call]
        if not logical.learnt_ok:
            logical.learnt_ok = True
            self._open[logical.operation].remove(logical)

    def _new(self, operation: Operation, delivery: Delivery, standing: Standing) -> LogicalCall:
        name = operation.full
        n = self._counts[name] = self._counts.get(name, 0) + 1
        logical = LogicalCall(len(self.calls), n, name, delivery, self.wishes.now)
        if operation.undoes or operation.restores is not None or delivery.target_key is not None:
            logical.undoes = self._binding(operation, delivery, standing)
        logical.phase = self._phase(operation, logical.undoes)
        self.calls.append(logical)
        self._open.setdefault(name, []).append(logical)
        return logical

    def open(self, *, keyed_too: bool) -> Hashable:
        """Whether an unwind has begun, and the calls that a repetition would be taken for.

        Those with a key are left out unless `keyed_too`: whoever repeats them does it under their key.
        """
        keyed = set() if keyed_too else set(map(id, self._by_key.values()))
        return (
            self._unwinding,
            tuple(
                (c.index, c.n, tuple(sorted(c.wishes & self.wishes.granted, key=repr)))
                for c in self.calls
                if not c.learnt_ok and id(c) not in keyed
            ),
        )

    def _repeated(self, operation: Operation, delivery: Delivery, world: World) -> LogicalCall | None:
        """The open call with the same arguments; else one that differs in timestamps or volatile fields."""
        candidates = [
            logical
            for logical in reversed(self._open[operation.full])
            if logical.target_key == delivery.target_key and not self.wishes.are_other_than(logical.wishes)
        ]
        for logical in candidates:
            if logical.args == delivery.args:
                return logical
        drift = Drift(world.clock.elapsed + abs(world.clock.skew), world.clock.asked)
        volatile = volatile_fields(world.tables.values(), operation.system)
        return next((c for c in candidates if same_request(c.args, delivery.args, drift, volatile)), None)

    def _binding(self, operation: Operation, delivery: Delivery, standing: Standing) -> Binding | None:
        if delivery.target_key is None:
            binding = standing.bind(operation, delivery.args)
            # What an agent sets back it wants so; what a saga sets back by itself it undoes.
            is_wanted = binding and not binding.certain and self.wishes.say(delivery.args.values())
            return None if is_wanted else binding
        for target in operation.undoes:
            forward = self._by_key.get((f"{operation.system}.{target}", delivery.target_key))
            if forward is not None:
                effect = standing.of_call(forward.index)
                return Binding(forward.index, None if effect is None else effect.id)
        return Binding(None, None)

    def _phase(self, operation: Operation, undoes: Binding | None) -> Phase:
        if undoes is not None:
            self._unwinding = True
            return Phase.UNDO
        if operation.escalates:
            return Phase.ESCALATE
        if operation.cls is EffectClass.READ and self._unwinding:
            return Phase.QUERY
        return Phase.FORWARD
