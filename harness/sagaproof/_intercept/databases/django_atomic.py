"""Find the commits of a Django application in a test that Django wraps in `atomic` blocks of its own.

The end of the application's outermost block is a commit, and so is each statement outside its blocks.
"""

import logging
import sys
from collections.abc import Callable, Hashable, Iterator
from contextlib import ExitStack, contextmanager
from types import ModuleType
from typing import Any

from sagaproof._intercept.databases.transactions import Connections
from sagaproof._sandbox.patching import Patches, require
from sagaproof.errors import SagaproofError


def django_connections() -> list[Any]:
    """Return Django's connections of the calling thread, without importing Django."""
    if "django.db" not in sys.modules or not sys.modules["django.conf"].settings.configured:
        return []
    connections = sys.modules["django.db"].connections
    # A test may put a proxy of one connection in place of its replica. An attribute that is set on the
    # proxy would hide that of the connection for good.
    wrappers = (getattr(one.set_rollback, "__self__", one) for one in connections.all(initialized_only=True))
    return list(dict.fromkeys(wrappers))


def close_thread_connections() -> None:
    """Close the connections that Django has opened for the calling thread."""
    for wrapper in django_connections():
        if not wrapper.in_atomic_block:
            wrapper.close()


class _TestBlocks:
    """The blocks that a test has opened on a connection. The first `hooks` hooks are not the saga's."""

    def __init__(self, wrapper: Any) -> None:
        self.wrapper = wrapper
        self.depth = len(require(wrapper, "atomic_blocks"))
        self.block = wrapper.atomic_blocks[-1]
        self.hooks = 0

    def is_autocommit(self) -> bool:
        return len(self.wrapper.atomic_blocks) <= self.depth

    def take_hooks(self) -> list[Any]:
        """Remove and return the `on_commit` hooks of the saga."""
        registered = self.wrapper.run_on_commit
        self.wrapper.run_on_commit = registered[: self.hooks]
        return list(registered[self.hooks :])


class DjangoBlocks:
    """Commits, and runs `on_commit` hooks, as production would. `has_run_hooks` is about the current run."""

    def __init__(self, connections: Connections) -> None:
        self.has_run_hooks = False
        self._connections = connections
        self._tests: list[_TestBlocks] = []
        self._earlier: list[Any] = []
        self._broken_hooks: set[Hashable] = set()
        self._captures = 0

    def install(self, library: ModuleType, stack: ExitStack) -> None:
        """Intercept `django.db.transaction`, or `django.test.testcases`."""
        patches = Patches()
        stack.callback(patches.restore)
        if library.__name__ == "django.test.testcases":
            original = vars(library.TestCase)["captureOnCommitCallbacks"]
            library.TestCase.captureOnCommitCallbacks = classmethod(self._capturing(original.__func__))
            stack.callback(setattr, library.TestCase, "captureOnCommitCallbacks", original)
            return
        from django.db.backends.base.base import BaseDatabaseWrapper  # noqa: PLC0415  # optional

        patches.wrap(library.Atomic, "__enter__", self._enter)
        patches.wrap(library.Atomic, "__exit__", self._exit)
        patches.wrap(BaseDatabaseWrapper, "on_commit", self._on_commit)
        patches.wrap(BaseDatabaseWrapper, "validate_no_broken_transaction", self._validate)

    def begin_test(self) -> None:
        """Note which blocks the fixtures have opened."""
        self.has_run_hooks = False
        self._earlier = [test.block for test in self._tests]
        self._tests = [_TestBlocks(wrapper) for wrapper in django_connections() if wrapper.in_atomic_block]

    def leave_hooks_to_test(self) -> None:
        """Never run the hooks that are registered so far."""
        for test in self._tests:
            test.hooks = len(test.wrapper.run_on_commit)

    def end_process(self) -> None:
        """Drop the hooks that Django keeps if a crash interrupts a commit."""
        for test in self._tests:
            if test.is_autocommit() and self._connections.is_declared(test.wrapper.connection):
                test.wrapper.needs_rollback = False
        for wrapper in django_connections():
            if not wrapper.in_atomic_block:
                wrapper.run_on_commit = []

    def autocommit_of(self, connection: object) -> Callable[[], bool] | None:
        """For a driver's connection inside the blocks of a test, return whether it would be in autocommit."""
        for test in self._tests:
            if test.wrapper.connection is connection:
                if test.block in self._earlier:
                    self._connections.refuse_shared_transaction()
                return test.is_autocommit
        return None

    def _outside_blocks(self, wrapper: Any) -> _TestBlocks | None:
        """Return the blocks of the test if the saga is running, and has none of its own open."""
        for test in self._tests:
            if test.wrapper is wrapper and test.is_autocommit() and self._connections.is_watching():
                return test if self._connections.is_declared(wrapper.connection) else None
        return None

    def _validate(self, original: Callable[..., Any], wrapper: Any) -> Any:
        # In production, an error outside a block breaks no transaction.
        if wrapper.needs_rollback and self._outside_blocks(wrapper) is not None:
            wrapper.needs_rollback = False
        return original(wrapper)

    def _enter(self, original: Callable[..., Any], block: Any) -> Any:
        if self._tests:
            wrapper = _wrapper_of(block)
            if self._outside_blocks(wrapper) is not None:
                wrapper.needs_rollback = False
        return original(block)

    def _exit(self, original: Callable[..., Any], block: Any, *exc_info: Any) -> Any:
        if not self._tests:
            return original(block, *exc_info)
        wrapper = _wrapper_of(block)
        is_commit = exc_info[0] is None and not wrapper.needs_rollback
        try:
            return original(block, *exc_info)
        except BaseException:
            is_commit = False
            raise
        finally:
            if (test := self._outside_blocks(wrapper)) is not None:
                self._end_transaction(test, is_commit=is_commit)

    def _end_transaction(self, test: _TestBlocks, *, is_commit: bool) -> None:
        wrapper = test.wrapper
        wrapper.needs_rollback = False
        hooks = test.take_hooks()
        watched = self._connections.known(wrapper.connection)
        if watched is not None:
            with wrapper.wrap_database_errors:
                if is_commit:
                    watched.commit_inner()
                else:
                    watched.roll_back()
        if is_commit and self._captures:
            wrapper.run_on_commit += hooks
            test.hooks += len(hooks)
            return
        for _, hook, *robust in hooks if is_commit else ():
            self._run_hook(hook, is_robust=any(robust))

    # Hooks

    def _on_commit(
        self, original: Callable[..., Any], wrapper: Any, func: Any, *args: Any, **kwargs: Any
    ) -> None:
        original(wrapper, func, *args, **kwargs)
        test = self._outside_blocks(wrapper)
        if test is not None and self._captures:
            test.hooks += 1
        elif test is not None:
            _, hook, *robust = wrapper.run_on_commit.pop()
            self._run_hook(hook, is_robust=any(robust))

    def _run_hook(self, hook: Callable[[], object], *, is_robust: bool) -> None:
        function = getattr(hook, "func", hook)
        identity: Any = getattr(function, "__code__", type(function))
        self.has_run_hooks = True
        if identity in self._broken_hooks:
            return
        try:
            hook()
        except SagaproofError:
            raise
        except Exception as error:
            name = getattr(function, "__qualname__", type(function).__qualname__)
            if is_robust:
                logging.getLogger("django.db.backends.base").exception(
                    "Error calling %s in on_commit()", name
                )
            elif self._connections.is_fault_free():
                # The test never ran this hook, so it has not mocked what the hook needs.
                self._broken_hooks.add(identity)
                self._connections.note(
                    f"the on_commit hook {name} raised {type(error).__name__} without any fault, so it is "
                    "skipped. Mock what it calls",
                    "commit hooks",
                )
            else:
                raise

    def _capturing(self, original: Callable[..., Any]) -> Callable[..., Any]:
        """If the saga itself calls `captureOnCommitCallbacks`, it is a test body that runs the hooks."""

        @contextmanager
        def capture(*args: Any, **kwargs: Any) -> Iterator[Any]:
            step = int(self._connections.is_watching())
            self._captures += step
            try:
                with original(*args, **kwargs) as callbacks:
                    yield callbacks
            finally:
                self._captures -= step

        return capture


def _wrapper_of(block: Any) -> Any:
    return sys.modules["django.db.transaction"].get_connection(block.using)
