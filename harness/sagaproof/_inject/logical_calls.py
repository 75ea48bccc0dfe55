"""Group attempts into logical calls, and find the effect that each call is meant to undo."""

import asyncio
import threading
from collections import Counter
from collections.abc import Collection, Hashable, Iterable, Iterator, Sequence
from itertools import takewhile
from typing import NamedTuple

from sagaproof._model.effect import Binding, Record
from sagaproof._model.event import (
    Called,
    Died,
    Event,
    GaveUp,
    Relayed,
    Responded,
    ToolRequested,
    ToolReturned,
)
from sagaproof._model.operation import COUNTER, EffectClass, Operation
from sagaproof._model.plan import Injection
from sagaproof._model.point import Phase
from sagaproof._model.timestamps import Drift, same_request, volatile_fields
from sagaproof._sandbox.call_sites import call_path, running_functions
from sagaproof._world.delivery import Delivery
from sagaproof._world.world import World


class RequestedCall(NamedTuple):
    """A tool call that the agent requests. `call` is its call id, or its step number if it has none."""

    call: str | int
    tool: str
    args: str

    @property
    def request(self) -> tuple[str, str]:
        """The tool and its arguments."""
        return self.tool, self.args

    def mentions(self, values: Collection[object]) -> bool:
        """Return whether all of these values occur in the arguments."""
        return all(repr(value) in self.args for value in values)


_NONE: frozenset[RequestedCall] = frozenset()


class RequestedCalls:
    """The requests of the `current` turn, and all that have `succeeded` in this run."""

    __slots__ = ("_seen", "current", "succeeded")

    def __init__(self) -> None:
        self.current: frozenset[RequestedCall] = _NONE
        self.succeeded: set[RequestedCall] = set()
        self._seen: set[RequestedCall] = set()

    def begin(self, requested: Iterable[RequestedCall]) -> None:
        """Begin a turn."""
        self.current = frozenset(requested)
        self._seen |= self.current

    def end(self) -> None:
        """End the turn."""
        self.current = _NONE

    def mark_succeeded(self, request: RequestedCall) -> None:
        """Record that the agent received a successful result."""
        self.succeeded.add(request)

    def tool_on_stack(self) -> str:
        """Return which of the turn's tools is running, if there are several and its function has its name."""
        if len(self.current) < 2:
            return ""
        running = {request.tool for request in self.current} & running_functions()
        return running.pop() if len(running) == 1 else ""

    def mention(self, values: Collection[object]) -> bool:
        """Return whether a current request has all of these values in its arguments."""
        return any(request.mentions(values) for request in self.current)

    @property
    def most_repeated(self) -> int:
        """The largest number of equal requests in the current turn."""
        return max(Counter(request.request for request in self.current).values(), default=0)

    def repeat_succeeded(self, earlier: frozenset[RequestedCall]) -> bool:
        """Return whether the agent now repeats, as a new request, one of `earlier` that succeeded.

        Between turns, the requests that have not succeeded count as current, because a person may have them
        retried.
        """
        requested = self.current or self._seen - self.succeeded
        if not earlier or not requested.isdisjoint(earlier):
            return False
        wanted = {request.request for request in requested}
        return any(request.request in wanted for request in earlier & self.succeeded)


def _current_caller() -> str:
    """Return the name of the running task, or else of the thread."""
    try:
        task = asyncio.current_task()
    except RuntimeError:
        task = None
    return threading.current_thread().name if task is None else task.get_name()


class LogicalCall:
    """One intended call of an operation, with any number of attempts.

    `left` is the number of further attempts that its `injection` will hit. `requested` holds the agent's
    requests at its first attempt. `caller` is the thread or task of its latest attempt, with the number of
    caller changes in the run so far. `overtaken` is as in `Called`. `saga` is as in `Switched`. `path` is the
    `call_path` of an update that is a step, although it sets an earlier value again. After a failure, such
    an update `may_restore`, even if it is bound to no step. `resembles` is as in `Called`.
    """

    __slots__ = (
        "args",
        "attempts",
        "caller",
        "index",
        "injection",
        "left",
        "may_restore",
        "n",
        "objects",
        "operation",
        "overtaken",
        "path",
        "phase",
        "requested",
        "resembles",
        "saga",
        "succeeded",
        "target_key",
        "undoes",
    )

    def __init__(
        self, index: int, n: int, operation: str, delivery: Delivery, requested: frozenset[RequestedCall]
    ) -> None:
        self.index = index
        self.n = n
        self.operation = operation
        self.args = delivery.args
        self.target_key = delivery.target_key
        self.objects = delivery.objects
        self.attempts = 0
        self.caller = ("", 0)
        self.overtaken = False
        self.succeeded = False
        self.injection: Injection | None = None
        self.left = 0
        self.undoes: Binding | None = None
        self.phase = Phase.FORWARD
        self.requested = requested
        self.resembles: tuple[int, ...] = ()
        self.saga = 0
        self.may_restore = False
        self.path: frozenset[str] | None = None


def _has_tool_just_failed(log: Sequence[Event]) -> bool:
    """Return whether a tool of this turn has returned its failure, so that further calls are another's."""
    turn = takewhile(lambda event: not isinstance(event, ToolRequested), reversed(log))
    return any(isinstance(event, ToolReturned) and event.outcome != "ok" for event in turn)


def _has_just_given_up(log: Sequence[Event]) -> bool:
    """Return whether the agent has given up, and has requested no tool since."""
    decisions = (event for event in reversed(log) if isinstance(event, GaveUp | ToolRequested))
    return isinstance(next(decisions, None), GaveUp)


def _first_attempts_in_flight(log: Sequence[Event]) -> set[int]:
    """Return the calls that still wait for their first result. They have neither succeeded nor failed."""
    waiting: set[int] = set()
    answered: set[int] = set()
    for event in log:
        if isinstance(event, Called):
            waiting.add(event.call)
        elif isinstance(event, Responded):
            answered.add(event.call)
        elif isinstance(event, Died):
            answered |= waiting
    return waiting - answered


def _is_restore(update: LogicalCall) -> bool:
    return update.phase is Phase.UNDO or update.may_restore


class LogicalCalls:
    """The logical calls of one saga, in the order of their first attempts.

    `set_up_turns` are the numbers of the turns of its script whose set-up method has been called.
    """

    __slots__ = (
        "_by_key",
        "_caller",
        "_counts",
        "_open",
        "_saga",
        "_unwinding",
        "all",
        "requested",
        "set_up_turns",
    )

    def __init__(self) -> None:
        self.all: list[LogicalCall] = []
        self._counts: dict[str, int] = {}
        self._open: dict[str, list[LogicalCall]] = {}
        self._by_key: dict[tuple[int, str, str], LogicalCall] = {}
        self._saga = 0
        self._unwinding: set[int] = set()
        self._caller = ("", 0)
        self.requested = RequestedCalls()
        self.set_up_turns: set[int] = set()

    def identify(
        self, operation: Operation, delivery: Delivery, world: World, restart: int, saga: int = 0
    ) -> LogicalCall:
        """Return the logical call with the same key, else an open one with the same arguments.

        If the agent repeats a request that succeeded, that is a new call whatever the response to the first
        was, because the saga may have looked its result up. A new call is bound to the effect that it undoes
        before it is applied. No call repeats one of another `saga`, and every commit is a call of its own.
        """
        name, key, self._saga = operation.full, delivery.key, saga
        logical = None if key is None else self._by_key.get((saga, name, key))
        resembles: tuple[int, ...] = ()
        if logical is None and self._open.get(name) and not operation.is_commit:
            for alike in self._open_alike(operation, delivery, world):
                if self._is_retry(alike, operation, delivery, world):
                    logical = alike
                    break
                resembles += (alike.n,)
        if logical is None:
            logical = self._new(operation, delivery, world)
            logical.resembles = resembles
        if key is not None:
            self._by_key.setdefault((saga, name, key), logical)
        logical.attempts += 1
        caller = f"{_current_caller()}@{restart}"  # a forked process uses the same names again
        if caller != self._caller[0]:
            self._caller = (caller, self._caller[1] + 1)
        logical.overtaken = logical.caller[0] == caller and logical.caller != self._caller
        logical.caller = self._caller
        return logical

    def has_given_up(self, log: Iterable[Event]) -> bool:
        """Return whether the agent has given up, and requests nothing at the moment."""
        return not self.requested.current and GaveUp in map(type, log)

    def is_failing(self, log: Sequence[Event]) -> bool:
        """Return whether the saga may be rolling back: a call or its model has failed, or it has given up."""
        if any(self._open.values()) or self.has_given_up(log):
            return True
        return any(isinstance(event, Relayed) and event.fault and not event.was_resent for event in log)

    def is_open(self, operation: Operation, args: Record) -> bool:
        """Return whether the caller has not seen a call with these arguments succeed."""
        return any(call.args == args for call in self._open.get(operation.full, ()))

    def with_arguments(self, operation: Operation, args: Record) -> list[int]:
        """Return the indexes of the calls with these arguments."""
        return [call.index for call in self.all if (call.operation, call.args) == (operation.full, args)]

    def latest(self, operation: Operation) -> int:
        """Return the index of the latest call of an operation."""
        return next(call.index for call in reversed(self.all) if call.operation == operation.full)

    def forget_unlogged(self, log: Iterable[Event]) -> None:
        """Take back an attempt that an exception kept out of the log, however far `identify` had got."""
        attempts = Counter(event.call for event in log if isinstance(event, Called))
        del self.all[len(attempts) :]
        self._by_key = {key: call for key, call in self._by_key.items() if call.index in attempts}
        self._counts, self._open = {}, {}
        for call in self.all:
            call.attempts = attempts[call.index]
            self._counts[call.operation] = call.n
            if not call.succeeded:
                self._open.setdefault(call.operation, []).append(call)

    def mark_succeeded(self, call: int) -> None:
        """Record that the caller saw a call succeed. An identical attempt now starts a new call."""
        logical = self.all[call]
        if not logical.succeeded:
            logical.succeeded = True
            self._open[logical.operation].remove(logical)

    def _new(self, operation: Operation, delivery: Delivery, world: World) -> LogicalCall:
        name = operation.full
        n = self._counts[name] = self._counts.get(name, 0) + 1
        logical = LogicalCall(len(self.all), n, name, delivery, self.requested.current)
        logical.saga = self._saga
        if delivery.reverts is not None:
            logical.undoes = Binding(delivery.reverts, None)
        elif operation.undoes or operation.restores or delivery.undoes or delivery.target_key is not None:
            logical.undoes = self._binding(operation, delivery, world)
        if world.standing.had_value(operation, delivery.args):
            logical.may_restore = self.is_failing(world.log)
            logical.path = None if logical.may_restore else call_path()
        if operation.restores and logical.undoes and logical.undoes.effect is not None:
            world.standing.note_restore(logical.undoes.effect)
        logical.phase = self._phase(operation, logical.undoes)
        self.all.append(logical)
        self._open.setdefault(name, []).append(logical)
        return logical

    def open(self, *, keyed_too: bool) -> Hashable:
        """Describe whether compensation has begun, and the calls that a new attempt could belong to.

        Calls with a key are omitted unless `keyed_too`, since a retry would use the same key.
        """
        keyed = set() if keyed_too else set(map(id, self._by_key.values()))
        return (
            bool(self._unwinding),
            tuple(
                (c.index, c.n, tuple(sorted(c.requested & self.requested.succeeded, key=repr)))
                for c in self.all
                if not c.succeeded and id(c) not in keyed
            ),
        )

    def _open_alike(self, operation: Operation, delivery: Delivery, world: World) -> Iterator[LogicalCall]:
        """Yield the open calls with the same arguments, then those that differ only in volatile fields.

        Released plans count an attempt as a retry of the first of these. Put a new rule into `_is_retry`.
        """
        candidates = [
            logical
            for logical in reversed(self._open[operation.full])
            if logical.target_key == delivery.target_key
            and logical.saga == self._saga
            and not self.requested.repeat_succeeded(logical.requested)
        ]
        if self._saga in self._unwinding:
            candidates = [call for call in candidates if not self._had_other_key(call, operation, delivery)]
        yield from (call for call in candidates if call.args == delivery.args)
        drift = Drift(world.clock.elapsed + abs(world.clock.skew), world.clock.asked)
        volatile = volatile_fields(world.tables.values(), operation.system)
        for call in candidates:
            if call.args != delivery.args and same_request(call.args, delivery.args, drift, volatile):
                yield call

    def _is_retry(self, failed: LogicalCall, operation: Operation, delivery: Delivery, world: World) -> bool:
        """Return whether an attempt repeats an open call with its arguments. An update need not."""
        if failed.objects - delivery.objects and delivery.objects - failed.objects:
            return False  # they are for different objects, whose random ids are masked
        if self._had_other_key(failed, operation, delivery) and _has_just_given_up(world.log):
            return False
        if operation.field_to_restore is not None and self._is_replaced(failed, operation):
            return False
        # Released plans number the undos of a counter as restores, if they have the reference of a step.
        is_counted = COUNTER in operation.traits and world.standing.bind(operation, failed.args) is not None
        if not operation.is_update and not is_counted:
            return True
        if self._is_of_an_equal_request(operation, delivery):
            return False
        return not self._is_other_restore(failed, operation)

    def _had_other_key(self, failed: LogicalCall, operation: Operation, delivery: Delivery) -> bool:
        """Return whether a failed step had another key than this update, which may be its restore.

        An old value may equal the one that the step tried to set. In a rollback, only the key then tells.
        """
        if operation.restores is None or delivery.key is None:
            return False
        return failed.phase is not Phase.UNDO and failed in self._by_key.values()

    def _is_replaced(self, failed: LogicalCall, operation: Operation) -> bool:
        """Return whether the turn of a failed update is over, and another update has since set its field.

        The same value is then a new step, or the undo of that other update.
        """
        if failed.phase is not Phase.FORWARD or failed.requested == self.requested.current:
            return False
        ref = operation.ref or ""
        return any(
            (later.operation, later.args.get(ref)) == (failed.operation, failed.args.get(ref))
            for later in self.all[failed.index + 1 :]
            if later.succeeded and later.args != failed.args
        )

    def _is_of_an_equal_request(self, operation: Operation, delivery: Delivery) -> bool:
        """Return whether an update with a new key belongs to another of several equal parallel tool calls."""
        if delivery.key is None:
            return False
        turn = (call for call in self.all if call.requested == self.requested.current)
        sent = sum((call.operation, call.args) == (operation.full, delivery.args) for call in turn)
        return 0 < sent < self.requested.most_repeated

    def _is_other_restore(self, failed: LogicalCall, operation: Operation) -> bool:
        """Return whether the same request as that of a failed update is now the undo of an earlier one."""
        if failed.path is not None:
            return failed.path != call_path()
        if not _is_restore(failed) or (operation.restores and not operation.field_to_restore):
            return False  # a restore of several fields may take two calls, and start over
        # The rollback has gone on to an earlier value of the same object.
        ref = operation.ref or ""
        return any(
            _is_restore(call)
            and (call.operation, call.args.get(ref)) == (failed.operation, failed.args.get(ref))
            and call.args.keys() == failed.args.keys()
            for call in self.all[failed.index + 1 :]
        )

    def _binding(self, operation: Operation, delivery: Delivery, world: World) -> Binding | None:
        if delivery.target_key is None:
            binding = world.bind(operation, delivery)
            if operation.restores and not self._targets_step(binding) and self._is_agent_rolling_back(world):
                binding = self._open_no_op(self.all, operation, delivery, world) or binding
            # Restoring a value is an undo only if the agent did not request it.
            is_wanted = binding and not binding.certain and self._is_requested(operation, delivery, world.log)
            owner = self._saga if binding is None or binding.call is None else self.all[binding.call].saga
            if is_wanted or owner != self._saga or binding is None:
                return None
            if binding.certain:
                return binding
            later = self.all[(binding.call or 0) + 1 :]
            no_op = self._open_no_op(later, operation, delivery, world)
            no_op = no_op or self._unapplied_update(later, operation, delivery, world)
            if no_op is not None:
                return no_op
            # The value may also be that of an earlier step which changed nothing, and whose turn it is now.
            due = self._open_no_op(self._due_beyond_unconfirmed(binding), operation, delivery, world)
            return binding if due is None else due._replace(effect=binding.effect)
        for target in operation.undoes:
            forward = self._by_key.get((self._saga, f"{operation.system}.{target}", delivery.target_key))
            if forward is not None:
                effect = world.standing.of_call(forward.index)
                return Binding(forward.index, None if effect is None else effect.id)
        return Binding(None, None)

    def _is_requested(self, operation: Operation, delivery: Delivery, log: Sequence[Event]) -> bool:
        """Return whether the current tool call names these values, or set them when it succeeded before."""
        own_calls = [call for call in self.all if call.requested & self.requested.current]
        unconfirmed = {call.index for call in own_calls if not call.succeeded}
        has_failed = bool(unconfirmed and unconfirmed - _first_attempts_in_flight(log))
        targets = [call.undoes.call for call in own_calls if call.undoes and call.undoes.call is not None]
        if (
            has_failed
            and len(self.requested.current) == 1
            and any(self.all[at] not in own_calls for at in targets)
        ):
            return False  # the failure of this tool call has begun a rollback of the earlier ones
        if self.requested.mention(delivery.args.values()):
            return True
        # A tool may know its object without being told, and then it is given only the value.
        field = operation.field_to_restore or ""
        is_first_try = not targets and (
            not has_failed or self._has_other_tool_failed(delivery.args.get(field), log)
        )
        if field in delivery.args and is_first_try and self.requested.mention([delivery.args[field]]):
            return True
        repeated = self.requested.current & self.requested.succeeded
        earlier = (call for call in self.all if call.phase is Phase.FORWARD and call.requested & repeated)
        return any((call.operation, call.args) == (operation.full, delivery.args) for call in earlier)

    def _has_other_tool_failed(self, value: object, log: Sequence[Event]) -> bool:
        """Return whether a failure in this turn is not that of the tool which now sets this value."""
        running = self.requested.tool_on_stack()
        if any(one.tool == running and one.mentions([value]) for one in self.requested.current):
            return True
        return _has_tool_just_failed(log)

    def _targets_step(self, binding: Binding | None) -> bool:
        target = None if binding is None else binding.call
        return target is not None and self.all[target].phase is Phase.FORWARD

    def _due_beyond_unconfirmed(self, binding: Binding) -> list[LogicalCall]:
        """If a rollback has passed a step that the saga never saw succeed, return the calls ahead of it."""
        if binding.call is None or self.all[binding.call].succeeded:
            return []
        targets = (call.undoes.call for call in self.all[binding.call :] if call.undoes is not None)
        passed = [target for target in targets if target is not None and target < binding.call]
        return self.all[: min(passed, default=0)]

    def _is_agent_rolling_back(self, world: World) -> bool:
        """Return whether an agent with finished steps has given up, or has begun to compensate them."""
        if not self.requested.succeeded:
            return False
        return self._saga in self._unwinding or any(isinstance(event, GaveUp) for event in world.log)

    def _open_no_op(
        self, calls: list[LogicalCall], operation: Operation, delivery: Delivery, world: World
    ) -> Binding | None:
        """Bind to the last of `calls` that set the same values and changed nothing: its undo repeats it."""
        undone = {call.undoes.call for call in self.all if call.undoes is not None}
        for call in reversed(calls):
            is_same = (call.operation, call.args, call.saga) == (operation.full, delivery.args, self._saga)
            is_open = call.phase is Phase.FORWARD and call.succeeded and call.index not in undone
            if is_same and is_open and world.standing.of_call(call.index) is None:
                return Binding(call.index, None, certain=False)
        return None

    def _unapplied_update(
        self, calls: list[LogicalCall], operation: Operation, delivery: Delivery, world: World
    ) -> Binding | None:
        """Bind to the last of `calls` that has failed to update this field: its undo changes nothing."""
        if not (self._is_agent_rolling_back(world) and world.standing.has_value(operation, delivery.args)):
            return None
        ref = operation.ref or ""
        undone = {call.undoes.call for call in self.all if call.undoes is not None}
        for call in reversed(calls):
            is_same_field = (call.operation, call.args.get(ref)) == (operation.full, delivery.args.get(ref))
            is_open = call.phase is Phase.FORWARD and not call.succeeded and call.index not in undone
            if is_same_field and is_open and world.standing.of_call(call.index) is None:
                return Binding(call.index, None, certain=False)
        return None

    def _phase(self, operation: Operation, undoes: Binding | None) -> Phase:
        if undoes is not None:
            if not operation.is_commit:
                self._unwinding.add(self._saga)
            return Phase.UNDO
        if operation.escalates:
            return Phase.ESCALATE
        if operation.cls is EffectClass.READ and self._saga in self._unwinding:
            return Phase.QUERY
        return Phase.FORWARD
