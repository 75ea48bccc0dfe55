"""Find the actions of a test: its calls into the application that make writes."""

import inspect
import sys
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from types import FunctionType
from typing import Any, Final

import pytest

from sagaproof._drivers.existing_test import complete, described, failure_of, not_repeatable
from sagaproof._drivers.saga_call import WRAPPED_AS, saga_of
from sagaproof._inference.repeated_test import RepeatedTest
from sagaproof._inference.write_watcher import COMMIT, Caller, SeenWrite, WriteWatcher, is_guessed_write
from sagaproof._intercept.databases.discovery import watching_commits
from sagaproof._intercept.network_guard import LeakGuard
from sagaproof._sandbox.seeded_data import SeededData
from sagaproof._wire.declarations import Route
from sagaproof.errors import SagaproofError, UsageError

_MAX_WRAPPERS: Final = 20


@dataclass(frozen=True)
class Action:
    """One call of a function with its module and qualified name, or of a route, which has no module.

    `value` is what that name refers to, and `entry` the function or the route behind it. `number` counts the
    test's calls of it from 1. `label` selects the action in commands, and is empty for the test's main one.
    """

    value: Any
    entry: Any
    module: str
    name: str
    number: int = 1
    writes: tuple[SeenWrite, ...] = ()
    label: str = ""
    may_commit: bool = False


def find_actions(
    test: RepeatedTest, loaded: Collection[str], expected: frozenset[FunctionType] = frozenset()
) -> list[Action]:
    """Watch a test and return its actions, the main one first. Raises `UsageError`.

    `loaded` are the modules imported during collection. Only the calls of known functions can be counted, so
    the test runs twice unless its actions are among the `expected` ones.
    """
    watcher = _watch(test, expected)
    functions = functions_of(watcher.external_writes, loaded)
    if not functions <= expected:
        watcher = _watch(test, functions)
    if not watcher.external_writes:
        raise UsageError(
            "the code under test makes no external writes in this test",
            advice="List the tests that do with `pytest --saga-scan`. If the test replaces a client "
            "with a fake object, declare that object with observed() by hand.",
        )
    actions = _actions_of(watcher.external_writes, loaded)
    if not actions:
        raise UsageError(
            "the writes are made in no function that can be imported",
            advice="Move the code that makes them into a module-level function or a method.",
        )
    if watcher.has_random_data and any(isinstance(action.entry, Route) for action in actions):
        others = _actions_of(_watch(test, functions, is_seeded=False).external_writes, loaded)
        if len(others) == len(actions):
            actions = list(map(_with_parameters, actions, others, strict=False))
    return [replace(action, may_commit=watcher.has_committed) for action in _labelled(actions)]


def _with_parameters(action: Action, other: Action) -> Action:
    """Put a parameter into a route wherever a run with other random data has another word, such as a slug."""
    own, others = action.name.split("/"), other.name.split("/")
    if not isinstance(action.entry, Route) or len(own) != len(others):
        return action
    route = "/".join(word if word == others[at] else f"{{name_{at}}}" for at, word in enumerate(own))
    return replace(action, value=route, entry=Route.parse(route), name=route)


def select_action(actions: Sequence[Action], label: str) -> Action:
    """Return the action with a label, or without one the main action. Raises `UsageError`."""
    # After a change to the code, another action may have become the main one.
    by_label = {_label_of(action, actions): action for action in actions}
    if label and label not in by_label:
        raise UsageError(
            f"the test has no action {label!r}, but only {', '.join(by_label)}", advice="Name one of these."
        )
    return by_label.get(label, actions[0])


def functions_of(writes: Sequence[SeenWrite], loaded: Collection[str]) -> frozenset[FunctionType]:
    """Return the functions through which a test makes these writes."""
    entries = (action.entry for action in _actions_of(writes, loaded))
    return frozenset(entry for entry in entries if isinstance(entry, FunctionType))


def _watch(test: RepeatedTest, counted: Iterable[FunctionType], *, is_seeded: bool = True) -> WriteWatcher:
    """Run the test without faults, and with the random data that its explored runs will have."""
    watcher, data = WriteWatcher(test.item), SeededData()
    data.is_enabled = is_seeded

    def call(args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
        __tracebackhide__ = True
        with watcher.watching(counted), watching_commits(partial(watcher.note, COMMIT)):
            result = test.body(*args, **kwargs)
            if inspect.isawaitable(result):
                complete(result, test.loop())

    with LeakGuard(discards_mail=True) as guard, data.seeded():
        failure = failure_of(partial(test.run, call))
    for leak in guard.leaks:
        raise UsageError(
            f"the test tried to connect to {leak.host}, which was blocked",
            where=leak.site,
            advice="Mock that service, or serve it on loopback.",
        )
    if isinstance(failure, SagaproofError):
        raise failure
    watcher.has_random_data = bool(data.draws) or not is_seeded
    if data.draws and (failure is not None or not watcher.external_writes):
        return _watch(test, counted, is_seeded=False)
    if isinstance(failure, pytest.skip.Exception):
        raise UsageError(f"the test is skipped ({failure})", advice="Choose a test that passes.")
    if failure is not None and test.count > 1:
        raise not_repeatable(f"failed with {described(failure)}") from failure
    if failure is not None:
        raise UsageError(
            f"the test fails with {described(failure)}", advice="Fix it, or choose a test that passes."
        )
    return watcher


def _actions_of(writes: Sequence[SeenWrite], loaded: Collection[str]) -> list[Action]:
    """Group writes by the request, the `with` block or the call of the test that makes them."""
    groups: dict[object, list[SeenWrite]] = {}
    for write, block in zip(writes, _blocks(writes), strict=True):
        outermost = next(filter(None, map(_importable, write.callers)), None)
        call = None if outermost is None else (outermost.entry, write.numbers.get(outermost.entry))
        groups.setdefault(write.request or block or call, []).append(write)
    return [action for group in groups.values() if (action := _action_of(group, loaded))]


def _action_of(writes: list[SeenWrite], loaded: Collection[str]) -> Action | None:
    first = writes[0]
    shared = set.intersection(*({caller.code for caller in write.callers} for write in writes))
    common = [caller for caller in first.callers if caller.code in shared]
    if first.request is not None:
        handler = next((caller for caller in common if not caller.is_wrapper), None)
        action = _importable(handler) if handler and handler.module in loaded else None
        if action is None and (route := first.request.route):
            return Action(route, Route.parse(route), "", route, first.request.number, tuple(writes))
    else:
        # For a `with` block, this is the call that begins it.
        action = next(filter(None, map(_importable, first.callers)), None)
        if action is not None and action.name.endswith(".__exit__"):
            action = _start_of_block(action)
    if action is None:
        return None
    return replace(action, number=first.numbers.get(action.entry, 1), writes=tuple(writes))


def _labelled(actions: list[Action]) -> list[Action]:
    """Put the main action first, and label the others. Older replay lines and baselines have no label."""

    def rank(action: Action) -> tuple[bool, int]:
        is_first = next(other for other in actions if other.entry == action.entry) is action
        return is_first, sum(not is_guessed_write(write.target) for write in action.writes)

    # Of equal calls the last is chosen, because a test often uses the earlier ones for its set-up.
    main = max(reversed(actions), key=rank)
    return [main, *(replace(one, label=_label_of(one, actions)) for one in actions if one is not main)]


def _label_of(action: Action, actions: Sequence[Action]) -> str:
    is_ambiguous = any(other.name == action.name and other.module != action.module for other in actions)
    name = f"{action.module}.{action.name}" if is_ambiguous else action.name
    return name if action.number == 1 else f"{name}:{action.number}"


def _blocks(writes: Sequence[SeenWrite]) -> list[object]:
    """Return for each write the `with` block that it belongs to, if leaving that block makes a write.

    While a block is entered and left, the test is at the line of its `with` statement.
    """
    blocks: list[object] = [None] * len(writes)
    for end, write in enumerate(writes):
        if write.callers and write.callers[0].code.co_name == "__exit__":
            start = next(index for index, other in enumerate(writes) if other.test_line == write.test_line)
            block = blocks[start] or object()
            blocks[start : end + 1] = [block] * (end + 1 - start)
    return blocks


def _start_of_block(end: Action) -> Action:
    """Return the `__enter__` that belongs to an `__exit__`, so that the saga covers the whole block."""
    name = end.name.removesuffix("__exit__") + "__enter__"
    found = _lookup(end.module, name)
    return Action(found, found, end.module, name) if inspect.isfunction(found) else end


def _lookup(module: str, qualified_name: str) -> Any:
    found: Any = sys.modules.get(module)
    for name in qualified_name.split("."):
        found = getattr(found, name, None)
    return found


def _importable(caller: Caller) -> Action | None:
    """Return the function of a frame if its qualified name leads to it, possibly through decorators."""
    found = inner = _lookup(caller.module, caller.code.co_qualname)
    for _ in range(_MAX_WRAPPERS):
        if getattr(inner, "__code__", None) is caller.code:
            try:
                return Action(found, saga_of(found), caller.module, caller.code.co_qualname)
            except UsageError:  # a generator
                return None
        inner = next(filter(callable, (getattr(inner, name, None) for name in WRAPPED_AS)), None)
    return None
