"""Run copies of a test and record the calls of its saga, without faults and with one call failing."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Generator, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass, field
from enum import Enum, auto
from functools import partial
from typing import Any, Final, NamedTuple

import pytest

from sagaproof._api.pytest_compat import run_copy
from sagaproof._drivers.saga_call import EntryPoint
from sagaproof._intercept.forwarding import forward
from sagaproof._intercept.interceptors import Result, intercepting
from sagaproof._intercept.network_guard import LeakGuard
from sagaproof._intercept.socket_addresses import is_loopback
from sagaproof._plugin.write_watcher import WriteWatcher, safe_route
from sagaproof._sandbox.greenlet_bridge import bridged
from sagaproof._sandbox.virtual_time import VirtualTime
from sagaproof._scaffold.saga_choice import Saga, choose_saga
from sagaproof._wire.dialect import json_response
from sagaproof._wire.messages import Failure, Request, Response, Target
from sagaproof._wire.observed import CANNED, NotMocked
from sagaproof._wire.suggestions import address_for
from sagaproof._world.clock import Clock
from sagaproof.errors import UsageError

__all__ = ["Call", "Recorder", "Recording", "Run"]

_MAX_FAILURES: Final = 25
"""A fault ends after this many requests, so that code which retries forever still returns."""


class Call(NamedTuple):
    """A request of the saga. `address` is the target for `observed`, and `path` is relative to it.

    `response` is that of the backend; None if the request did not reach it.
    """

    address: str
    path: str
    request: Request
    response: Response | None = None
    is_mocked: bool = True

    @property
    def endpoint(self) -> tuple[str, str]:
        """The address and the route."""
        return self.address, safe_route(self.request.target.method, self.path)


@dataclass
class Run:
    """The calls of one run, and the return value of the saga unless it raised."""

    calls: list[Call] = field(default_factory=list)
    returned: list[Any] = field(default_factory=list)


class Recording(NamedTuple):
    """What was learned about a test. `is_request` says that the saga returns a test client's response."""

    saga: Saga
    is_request: bool
    fault_free: Run
    faulted: list[Run]


class _Fault(Enum):
    REJECTION = auto()
    OUTAGE = auto()
    LOST_RESPONSE = auto()
    FAILING_COMPENSATIONS = auto()


class _SagaFinished(Exception):
    """Skips the rest of a test whose saga met a fault."""


class Recorder:
    """A pytest plugin that runs copies of one test under the leak guard."""

    def __init__(self, item: pytest.Function, loaded_modules: frozenset[str]) -> None:
        self._item = item
        self._loaded_modules = loaded_modules
        self._guard = LeakGuard()
        self._around_call: AbstractContextManager[None] = nullcontext()

    def record(self) -> Recording:
        """Find the saga, record it, and fail each of its calls in turn. Raises `UsageError`."""
        self._item.config.pluginmanager.register(self)
        with self._guard:
            watcher = WriteWatcher(self._item, keep_frames=True)
            self._require_pass(self._run(watcher.watching()))
            if not watcher.writes:
                raise UsageError(
                    "the code under test makes no external writes in this test",
                    advice="List the tests that do with `pytest --saga-scan`. If the test replaces a client "
                    "with a fake object, declare that object with observed() by hand.",
                )
            saga = choose_saga(watcher.writes, self._loaded_modules)
            entry = EntryPoint(saga.entry)
            self._require_pass(self._run(entry.discovering()), is_repeat=True)
            with VirtualTime() as time:
                return Recording(saga, entry.is_request, *self._record_runs(entry, time))

    def _record_runs(self, entry: EntryPoint, time: VirtualTime) -> tuple[Run, list[Run]]:
        fault_free = _SagaRun(entry, time)
        self._require_pass(self._run(fault_free.recording()), is_repeat=True)
        calls = fault_free.run.calls
        services = {call.address for call in calls if not call.request.target.is_read}
        if not services:
            raise UsageError(
                f"the first call of {entry.name} in the test makes no writes, and only that one is explored",
                advice="Choose a test that calls it once, or move the earlier calls into a fixture.",
            )
        faulted = []
        for index, call in enumerate(calls):
            # Of the repeated calls of a loop, the first two and the last are enough.
            same = [i for i, other in enumerate(calls) if other.endpoint == call.endpoint]
            if call.address in services and index in {*same[:2], same[-1]}:
                for fault in _Fault:
                    run = _SagaRun(entry, time, (index, fault))
                    self._run(run.recording())
                    faulted.append(run.run)
        return fault_free.run, faulted

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtest_call(self) -> Generator[None, object, object]:
        __tracebackhide__ = True
        with self._around_call:
            return (yield)

    def _run(self, around_call: AbstractContextManager[None]) -> list[pytest.TestReport]:
        self._around_call = around_call
        return run_copy(self._item)

    def _require_pass(self, reports: list[pytest.TestReport], *, is_repeat: bool = False) -> None:
        for leak in self._guard.leaks:
            raise UsageError(
                f"the test tried to connect to {leak.host}, which was blocked",
                where=leak.site,
                advice="Mock that service, or serve it on loopback.",
            )
        for report in reports:
            if report.skipped or hasattr(report, "wasxfail"):
                reason = report.longrepr[2] if isinstance(report.longrepr, tuple) else "expected to fail"
                raise UsageError(f"the test is skipped ({reason})", advice="Choose a test that passes.")
            if report.failed and is_repeat:
                raise UsageError(
                    "the test passed at first, but failed when it was run again",
                    advice="Only function-scoped fixtures are rebuilt for each run. Reset other state in "
                    f"one of them.\n\n{report.longreprtext}",
                )
            if report.failed:
                raise UsageError(
                    f"the test fails in its {report.when} phase",
                    advice=f"Fix it, or choose a test that passes.\n\n{report.longreprtext}",
                )


class _SagaRun:
    """Handles the requests that the saga makes in one run. `fault` applies from the call with that index."""

    def __init__(self, entry: EntryPoint, time: VirtualTime, fault: tuple[int, _Fault] | None = None) -> None:
        self.run = Run()
        self._entry = entry
        self._time = time
        self._fault = fault
        self._failures = 0
        self._in_saga = False

    @contextmanager
    def recording(self) -> Iterator[None]:
        with intercepting(self), self._entry.entering(self):
            yield

    def enter(self, call: Callable[[], Any]) -> Any:
        with self._saga():
            self.run.returned.append(call())
        return self.run.returned[0]

    async def enter_async(self, call: Callable[[], Awaitable[Any]]) -> Any:
        with self._saga():
            self.run.returned.append(await call())
        return self.run.returned[0]

    def adopt_thread(self) -> None:
        self._time.adopt()

    @contextmanager
    def _saga(self) -> Iterator[None]:
        self._in_saga = True
        self._time.begin(Clock(), lambda _: None)
        try:
            yield
        finally:
            self._time.pause()
            self._in_saga = False
        if self._fault is not None:
            raise _SagaFinished

    def wants(self, target: Target, endpoint: str = "", *, is_own_app: bool = False) -> bool:  # noqa: ARG002
        return self._in_saga and (target.host, target.port) != self._entry.address

    async def handle_async(self, request: Request) -> Result:
        return await bridged(partial(self.handle, request))

    def webhook_hook(self) -> None:
        """Return None, since a recording has no events."""

    def handle(self, request: Request) -> Result:
        target, calls = request.target, self.run.calls
        address, prefix = address_for(target, is_loopback=is_loopback(target.host))
        call, index = Call(address, target.path.removeprefix(prefix), request), len(calls)
        calls.append(call)
        failure = self._failure(index)
        if failure is not None and (failure is not Failure.TIMEOUT or self._failures > 1):
            return Result(failure)
        try:
            outcome = forward(request.send, request)
        except NotMocked:
            calls[index] = call._replace(is_mocked=False)
            # Some mocks respond only once.
            earlier = (one.response for one in calls if one.request.target == target and one.response)
            outcome = next(earlier, CANNED)
        else:
            calls[index] = call._replace(response=outcome if isinstance(outcome, Response) else None)
        return Result(failure or outcome)

    def _failure(self, index: int) -> Response | Failure | None:
        if self._fault is None or index < self._fault[0] or self._failures >= _MAX_FAILURES:
            return None
        first, fault = self._fault
        is_retry = self.run.calls[index].endpoint == self.run.calls[first].endpoint
        if not is_retry and fault is not _Fault.FAILING_COMPENSATIONS:
            return None
        self._failures += 1
        if fault is _Fault.LOST_RESPONSE:
            return Failure.TIMEOUT
        status = 503 if fault is _Fault.OUTAGE else 422
        message = "injected by sagaproof"
        return json_response(status, {"error": {"code": "injected", "message": message}, "message": message})
