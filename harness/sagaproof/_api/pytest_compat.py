"""Everything that needs private parts of pytest, chiefly running fresh copies of a test item.

Each private name is fetched with `require`, which raises if a release of pytest has changed it.
"""

import asyncio
import inspect
import shutil
import unittest
import warnings
from collections.abc import Callable, Collection, Generator, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from functools import cache, partial
from importlib import import_module
from typing import Any, Final

import pytest

from sagaproof._drivers.existing_test import TestCall
from sagaproof._sandbox.patching import require
from sagaproof._wire.normalize import is_mock
from sagaproof.errors import UsageError

_OUTPUT_FIXTURES: Final = frozenset({"capsys", "capsysbinary", "capteesys", "capfd", "capfdbinary", "caplog"})
_COPY: Final = pytest.StashKey[bool]()

_FAILED_SUBTESTS: Final = pytest.StashKey[list[str]]()

_calls: Final[dict[object, TestCall]] = {}


def _private(module: str, name: str, *parameters: str) -> Any:
    """Return a name from a module of `_pytest`."""
    owner = import_module("_pytest")
    for part in module.split("."):
        owner = require(owner, part)
    return require(owner, name, *parameters)


def plain_failure(text: str, path: str, line: int) -> Any:
    """Return a `longrepr` that prints `text` without a traceback, and its first line in the short summary.

    pytest-xdist can serialize it.
    """
    entry = _private("_code.code", "ReprEntryNative")([f"{row}\n" for row in text.split("\n")])
    return _private("_code.code", "ReprExceptionInfo", "reprcrash", "reprtraceback")(
        reprcrash=_private("_code.code", "ReprFileLocation")(path, line, text.partition("\n")[0]),
        reprtraceback=_private("_code.code", "ReprTraceback", "style")([entry], None, style="native"),
    )


def capture_disabled(config: pytest.Config) -> AbstractContextManager[None]:
    """Return a context in which output reaches the terminal although a test is running."""
    capture = config.pluginmanager.get_plugin("capturemanager")
    return nullcontext() if capture is None else require(capture, "global_and_fixture_disabled")()


def receive_last_reports(config: pytest.Config) -> None:
    """In an interrupted controller of pytest-xdist, stop the workers and log the reports that it would drop.

    A worker that has had no signal interrupts itself five seconds after it is told to stop.
    """
    controller = config.pluginmanager.get_plugin("dsession")
    if (nodes := getattr(controller, "nodemanager", None)) is None:
        return
    require(nodes, "teardown_nodes")()
    events = require(controller, "queue")
    while not events.empty():
        name, arguments = events.get()
        if name == "testreport":
            require(controller, "worker_testreport")(**arguments)


def current_call(body: object) -> TestCall | None:
    """Return what to call in place of a test body while a copy of its item runs."""
    return _calls.get(body)


class _CopyHooks:
    """The hooks of a copy. Its subtests are not reported, since they would count as tests of the session."""

    def __init__(self, copy: pytest.Item) -> None:
        self._hooks = copy.session.gethookproxy(copy.path)
        self._failed = copy.stash.setdefault(_FAILED_SUBTESTS, [])

    def __getattr__(self, name: str) -> Any:
        return getattr(self._hooks, name)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.failed:
            self._failed.append(report.longreprtext)

    def pytest_exception_interact(self, **_: object) -> None:
        """Start no debugger."""


@cache
def _without_reports(kind: type) -> Any:
    return type(kind.__name__, (kind,), {"ihook": property(_CopyHooks)})


def is_copy(item: pytest.Item) -> bool:
    """Whether an item is the copy for one run."""
    return _COPY in item.stash


def per_test_fixtures(item: pytest.Function) -> list[str]:
    """Return the function-scoped fixtures of a test, without its parameters and sagaproof's `world`."""
    return [
        name
        for name, definition in _definitions(item).items()
        if definition.scope == "function"
        and definition.func.__module__ not in {"_pytest.python", "_sagaproof_pytest"}
    ]


def uses_our_world(item: pytest.Function) -> bool:
    """Whether the `world` of a test is sagaproof's fixture, and not one of the project."""
    definition = _definitions(item).get("world")
    return definition is not None and definition.func.__module__ == "_sagaproof_pytest"


def _definitions(item: pytest.Function) -> dict[str, Any]:
    by_name = require(require(item, "_fixtureinfo"), "name2fixturedefs")
    return {name: by_name[name][-1] for name in item.fixturenames if by_name.get(name)}


def _active_fixtures(item: pytest.Function) -> Any:
    return require(require(item, "_request"), "_fixture_defs")


class _EarlyCall:
    """A plugin that runs the test of one item before any other plugin wraps the call.

    The copies of the item go through those wrappers too, and a wrapper need not be reentrant. The item's own
    call then only has to raise the error, so that plugins see the result.
    """

    def __init__(self, item: pytest.Item, test: Callable[[], None]) -> None:
        self._item = item
        self._test = test
        self._error: BaseException | None = None

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_call(self, item: pytest.Item) -> Generator[None, object, object]:
        __tracebackhide__ = True
        if item is self._item:
            try:
                self._test()
            except BaseException as error:  # noqa: BLE001  # raised again by `raise_error`
                self._error = error
        return (yield)

    def raise_error(self) -> None:
        """Raise what the test raised, if anything."""
        __tracebackhide__ = True
        error, self._error = self._error, None
        if error is not None:
            raise error


def _reset_decorator_mocks(body: object) -> None:
    """Forget the calls of mocks that `@patch(..., return_value=Mock())` has made once for all runs."""
    for patching in getattr(body, "patchings", ()):
        for value in (patching.new, *patching.kwargs.values()):
            if is_mock(value):
                value.reset_mock()


class ItemRuns:
    """Runs copies of an item. The item itself only holds the fixtures that all runs share."""

    def __init__(self, item: pytest.Function, body: object, shared: Collection[str]) -> None:
        self.reads_output = not _OUTPUT_FIXTURES.isdisjoint(item.fixturenames)
        self._item = item
        self._body = body
        self._shared = shared
        self._copy: Any = None
        self._sections: list[Any] = []
        self._kept_sections: list[Any] | None = None

    def take_over(self, explore: Callable[[], None]) -> None:
        """Make the item set up its shared fixtures only, and call `explore` as its test."""
        item = self._item

        def set_up() -> None:
            # pytest skips the fixtures that have a value already.
            rebuilt = {name for name, one in _definitions(item).items() if one.scope == "function"}
            rebuilt.difference_update(self._shared)
            item.funcargs.update(dict.fromkeys(rebuilt))
            try:
                type(item).setup(item)
            finally:
                item.funcargs = {name: one for name, one in item.funcargs.items() if name not in rebuilt}
            # Of the wrappers that ask to be first, the one that was registered last is the outermost.
            plugins = item.config.pluginmanager
            plugins.register(early)
            item.addfinalizer(partial(plugins.unregister, early))

        def run() -> None:
            __tracebackhide__ = True
            with self._item_suspended():
                explore()

        early = _EarlyCall(item, run)
        vars(item).update(setup=set_up, runtest=early.raise_error)

    @contextmanager
    def _item_suspended(self) -> Iterator[None]:
        """Take the item off pytest's stack of set-up nodes, which has room for one test."""
        stack = require(require(self._item.session, "_setupstate"), "stack")
        entry = stack.pop(self._item)
        try:
            yield
        finally:
            stack[self._item] = entry

    def run(self, call: TestCall) -> None:
        """Set up a copy, `call` with its arguments, and tear it down. Raises the first error."""
        __tracebackhide__ = True
        errors: list[BaseException] = []

        def guarded(args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
            __tracebackhide__ = True
            try:
                call(args, kwargs)
            except BaseException as error:  # noqa: BLE001  # unittest would format it, which is slow
                errors.append(error)

        _reset_decorator_mocks(self._body)
        copy = self._copy = self._copied()
        _calls[self._body] = guarded
        try:
            self._phase("setup", errors)
            if not errors:
                self._phase("call", errors)
                errors += [
                    AssertionError(f"a subtest failed\n{text}") for text in copy.stash[_FAILED_SUBTESTS]
                ]
        finally:
            del _calls[self._body]
            self._phase("teardown", errors, nextitem=copy.parent)
            self._release()
        if errors:
            raise errors[0]

    def _copied(self) -> Any:
        """Return a new item for the same test, with a new class instance and only the shared fixtures."""
        item: Any = self._item
        copy = _without_reports(item.__class__).from_parent(
            item.parent,
            name=item.name,
            callspec=getattr(item, "callspec", None),
            fixtureinfo=require(item, "_fixtureinfo"),
            keywords=dict(item.keywords),
            originalname=item.originalname,
        )
        copy.own_markers = list(item.own_markers)
        copy.stash[_COPY] = True
        _active_fixtures(copy).update(_active_fixtures(item))
        if not issubclass(item.cls or object, unittest.TestCase):
            # Async plugins would warn that the function is not async; it runs its body itself.
            names = require(require(item, "_fixtureinfo"), "argnames")
            copy.runtest = lambda: copy.obj(**{name: copy.funcargs[name] for name in names})
        return copy

    def _phase(self, when: Any, errors: list[BaseException], **arguments: Any) -> None:
        """Run one phase. Plugins get a report of it, without the error, which would be slow to format."""
        __tracebackhide__ = True
        copy = self._copy
        info = pytest.CallInfo.from_call(
            partial(getattr(copy.ihook, f"pytest_runtest_{when}"), item=copy, **arguments), when
        )
        if info.excinfo is not None:
            errors.append(info.excinfo.value)
            info.excinfo = None
        copy.ihook.pytest_runtest_makereport(item=copy, call=info)
        if info.excinfo is not None:  # what unittest caught in setUp or tearDown
            errors.append(info.excinfo.value)

    def _release(self) -> None:
        """Drop what a run leaves behind, so that memory and disk use stay flat."""
        copy, self._copy = self._copy, None
        is_rebuilt = "tmp_path" in copy.funcargs and "tmp_path" not in (self._item.funcargs or ())
        # A project may override the fixture with a folder of its own.
        if is_rebuilt and _active_fixtures(copy)["tmp_path"].func.__module__ == "_pytest.tmpdir":
            shutil.rmtree(copy.funcargs["tmp_path"], ignore_errors=True)
        for definition in _active_fixtures(copy).values():
            finalizers = require(definition, "_finalizers")
            finalizers[:] = [one for one in finalizers if not _belongs_to(one, copy)]
        self._sections = require(copy, "_report_sections")
        vars(copy).clear()

    def keep_output(self) -> None:
        """Report what the last run printed and logged, and not the output of later runs."""
        self._kept_sections = self._sections

    def show_output(self) -> None:
        """Add the output that was kept, or else that of the last run, to the report of the item."""
        sections = self._sections if self._kept_sections is None else self._kept_sections
        require(self._item, "_report_sections").extend(sections)

    def fixture(self, name: str) -> Any:
        """Return the value of a fixture in the current run; `name` may go on with attributes."""
        first, *attributes = name.split(".")
        try:
            value = require(self._copy, "_request").getfixturevalue(first)
            for attribute in attributes:
                value = getattr(value, attribute)
        except (pytest.FixtureLookupError, AttributeError) as error:
            raise UsageError(
                f"systems= names the fixture {name!r}, which this test does not have",
                where=self._item.nodeid,
                advice=f"Its fixtures are {', '.join(n for n in self._item.fixturenames if n[0] != '_')}.",
            ) from error
        return value

    def loop(self) -> asyncio.AbstractEventLoop | None:
        """Return the loop that pytest-asyncio, anyio or unittest has set up for the async fixtures."""
        functions = [inspect.unwrap(one.func) for one in _definitions(self._item).values()]
        is_async = any(inspect.iscoroutinefunction(f) or inspect.isasyncgenfunction(f) for f in functions)
        if not is_async and not issubclass(self._item.cls or object, unittest.IsolatedAsyncioTestCase):
            return None
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", DeprecationWarning)
            return asyncio.get_event_loop()


def _belongs_to(finalizer: object, item: object) -> bool:
    """Whether a finalizer ends a function-scoped fixture of an item that has been torn down."""
    request = finalizer.keywords.get("request") if isinstance(finalizer, partial) else None
    return request is not None and request.scope == "function" and request.node is item
