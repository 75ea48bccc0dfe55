"""Run the saga inside a test whose fixtures are rebuilt for each run.

The runner does its work where the test reaches the saga. Late calls, recovery and invariants therefore see
the test's fixtures and mocks while they are still active.
"""

import asyncio
import dis
import inspect
import traceback
from collections.abc import Awaitable, Callable, Mapping
from contextlib import AbstractContextManager, nullcontext, suppress
from functools import partial
from itertools import pairwise
from types import FunctionType
from typing import Any, Protocol

from sagaproof._drivers.callable import CallableDriver
from sagaproof._drivers.reported_outcome import NO_CLAIM, is_result, values_in
from sagaproof._drivers.saga_call import EntryPoint
from sagaproof._intercept.object_names import TestScope
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.claim import Claim
from sagaproof._sandbox.call_sites import is_foreign
from sagaproof._sandbox.greenlet_bridge import bridged
from sagaproof._signatures import signature_of
from sagaproof._wire.declarations import Route
from sagaproof._wire.url_credentials import redact_urls
from sagaproof.errors import SagaproofError, UsageError
from sagaproof.saga.redaction import redact_text

TestCall = Callable[[tuple[Any, ...], dict[str, Any]], None]
"""Is called in place of the test function, with its arguments."""


class TestRuns(Protocol):
    """Sets a test up and tears it down, any number of times."""

    @property
    def reads_output(self) -> bool:
        """Whether the test looks at what is printed or logged."""

    def run(self, call: TestCall) -> None:
        """Set up, `call`, and tear down. Raises the first error of these."""

    def fixture(self, name: str) -> Any:
        """Return the value of a fixture in the current run."""

    def loop(self) -> asyncio.AbstractEventLoop | None:
        """Return the event loop of the async fixtures, if there are any."""

    def keep_output(self) -> None:
        """Report what the last run printed and logged, and not the output of later runs."""


class DirectCall:
    """A test that is called as a function, so that all runs share its arguments."""

    reads_output = False

    def __init__(self, arguments: Mapping[str, Any]) -> None:
        self._arguments = arguments

    def run(self, call: TestCall) -> None:
        """Call the test."""
        call((), dict(self._arguments))

    def fixture(self, name: str) -> Any:
        """Return an argument."""
        if name not in self._arguments:
            raise UsageError(f"the test has no argument {name!r}", advice="Run it with pytest, or pass one.")
        return self._arguments[name]

    def loop(self) -> None:
        """There are no fixtures."""

    def keep_output(self) -> None:
        """Nothing is captured."""


class RunFinished(Exception):
    """Skips the rest of the test body once a run with faults is over."""


class HostedTest:
    """A test that the runner sets up for each run."""

    is_strict = False
    """Whether a write to a host that is not observed is an error."""

    world: WorldHandle
    """The world of the runs, which the runner sets."""

    def __init__(self, body: Callable[..., Any], runs: TestRuns) -> None:
        self.runs = runs
        self.notes: dict[str, None] = {}
        self.around_body: Callable[[], AbstractContextManager[None]] = nullcontext
        """Encloses each call of the test function, inside its fixtures."""
        self.scope = TestScope(body)
        self._body = body
        self._call: Callable[[], Any] = lambda: None
        self._saga: Callable[[], None] | None = None
        self._error: BaseException | None = None
        self._has_passed = self._fault_free = False

    @property
    def address(self) -> tuple[str, int] | None:
        """The host and port of the application under test, if it is called over HTTP."""
        return None

    def returned(self) -> frozenset[tuple[str, str]]:
        """Return the `History.returned` of the run that has just ended. A body only returns its outcome."""
        return frozenset()

    def prepare(self, adopt_thread: Callable[[], None]) -> None:
        """Do what is needed once before the first run."""

    def run(self, saga: Callable[[], None], *, fault_free: bool) -> None:
        """Run the test, calling `saga` where it reaches the saga. Under faults its own outcome is ignored."""
        self._saga, self._error, self._fault_free = saga, None, fault_free
        failure = failure_of(lambda: self._run_test(self._call_test))
        reached, self._saga, self._call = self._saga is None, None, lambda: None
        if self._error is not None:
            raise self._error
        if failure is not None and (not reached or self._fault_free):
            if not self._has_passed or isinstance(failure, SagaproofError):
                raise failure
            raise not_repeatable(f"failed with {described(failure)}") from failure
        if not reached:
            raise not_repeatable("did not call the saga")
        self._has_passed = True

    def _run_test(self, call: TestCall) -> None:
        __tracebackhide__ = True

        def enclosed(args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
            __tracebackhide__ = True
            try:
                with self.around_body():
                    call(args, kwargs)
            except SagaproofError as error:
                self._error = self._error or error
                raise
            finally:
                self.scope.forget_frame()

        self.runs.run(enclosed)

    def _call_test(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
        raise NotImplementedError

    def _run_saga(self, call: Callable[[], Any]) -> None:
        """Hand over to the runner. Its errors are kept aside, because the test might catch them."""
        saga, self._saga, self._call = self._saga, None, call
        assert saga is not None
        try:
            saga()
        except BaseException as error:  # noqa: BLE001  # raised again once the test is torn down
            self._error = error


class HostedBody(HostedTest):
    """A test whose whole body is the saga."""

    def call_body(self) -> Any:
        """Call the body with the fixtures of the current run."""
        return self._call()

    def _call_test(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
        def run() -> None:
            self._run_saga(lambda: self._body(*args, **kwargs))

        loop = self.runs.loop() if inspect.iscoroutinefunction(inspect.unwrap(self._body)) else None
        if loop is None:
            run()
        else:
            complete(bridged(run), loop)


class HostedSaga(HostedTest):
    """A test that calls the saga which `saga=` names."""

    is_strict = True

    def __init__(
        self,
        body: Callable[..., Any],
        runs: TestRuns,
        saga: FunctionType | Route,
        claim: Callable[[Any], object] | None,
        recover: Callable[[WorldHandle], Any] | None,
        *,
        redeliver: bool | Callable[[WorldHandle], Any] = False,
    ) -> None:
        super().__init__(body, runs)
        again = self._call_saga if redeliver is True else redeliver or None
        self.driver = CallableDriver(self._call_saga, recover, again)
        self.adopt_thread: Callable[[], None] = lambda: None
        self._entry = EntryPoint(saga)
        self._claim = claim
        self._claimed_arguments = keyword_only_parameters(claim)
        self._is_constant = isinstance(saga, FunctionType) and _returns_one_constant(saga)
        self._outcome: Callable[[], Any] | None = None
        self._result: object = None
        self._usual_status: object = None
        self._is_call_chosen = False

    def choose_call(self, number: int) -> None:
        """Explore this call of the saga, counted from 1."""
        self._entry.number, self._is_call_chosen = number, True

    @property
    def address(self) -> tuple[str, int] | None:
        """The host and port that the test client sends to."""
        return self._entry.address

    def prepare(self, adopt_thread: Callable[[], None]) -> None:
        """Run the test as it is, to see that it passes and how it calls the saga."""
        self.adopt_thread = adopt_thread
        entry = self._entry

        async def deliver_events() -> None:
            # As in the explored runs, since the test may assert on what its handlers have done.
            await self.world.gate.actor.events.drain()

        self._run_test(partial(self._call_body, entry.discovering(deliver_events)))
        self._has_passed = True
        self.driver.asynchronous = entry.is_async
        if not entry.calls:
            seen = f"; it requests {', '.join(entry.seen_requests[:8])}" if entry.seen_requests else ""
            raise UsageError(
                f"the test never calls the saga {entry.name}{seen}",
                advice="Name a function that the test body calls, or a route that its test client requests.",
            )
        if entry.calls < entry.number:
            raise UsageError(
                f"saga_call={entry.number}, but the test's last call of {entry.name} is number {entry.calls}",
                advice="Count the calls from 1.",
            )
        if self._claimed_arguments and entry.is_request:
            raise UsageError(
                f"claim= takes the argument {self._claimed_arguments[0]!r}, but the saga is a request",
                advice="Let it take the response.",
            )
        if entry.calls > 1 and not self._is_call_chosen:
            self.notes.setdefault(
                f"the test calls {entry.name} {entry.calls} times and only the first call was explored; "
                "choose another with saga_call=, or pass a function that makes all of them as saga="
            )

    def claim(self, result: Any) -> object:
        """Return the outcome that a result reports."""
        if self._claimed_arguments and self._outcome is not None:
            return self._claim_of_arguments()
        return self._claim_of_result(result)

    def returned(self) -> frozenset[tuple[str, str]]:
        """Return the `History.returned` of the run that has just ended."""
        return values_in(self._result)

    def _claim_of_result(self, result: Any) -> object:
        if isinstance(result, Claim) and (self._claim is None or self._entry.is_request):
            return result
        is_own_result = self._outcome is not None  # and not that of `recover`
        if self._claim is not None and is_own_result:
            return self._claim(result)
        code = http_status(result) if is_own_result else None
        status = _status_of(result) if code is None else (code, _status_in_body(result))
        if self._fault_free:
            self._usual_status = status
        if code is not None:
            # Another success status, such as that of an error page in place of a redirect, is no claim.
            return NO_CLAIM if code < 400 and status != self._usual_status else code < 400
        with suppress(ValueError):
            return Claim(str(status))
        if status != self._usual_status and is_own_result:
            self.notes.setdefault(
                f"under faults the saga returned {status!r} instead of {self._usual_status!r}, which counts "
                "as success unless the failure is logged; pass claim= if it means failure"
            )
            return NO_CLAIM
        return NO_CLAIM if result is None or (is_own_result and self._is_constant) else Claim.COMPLETED

    def _claim_of_arguments(self) -> object:
        """Return the outcome that the saga has left in its arguments."""
        arguments = self._entry.arguments
        for name in self._claimed_arguments:
            if name not in arguments:
                raise UsageError(
                    f"claim= takes {name!r}, which is no parameter of {self._entry.name}",
                    advice=f"Its parameters are: {', '.join(arguments) or 'none'}.",
                )
        claim: Any = self._claim
        return claim(**{name: arguments[name] for name in self._claimed_arguments})

    def enter(self, call: Callable[[], Any]) -> Any:
        """Run a synchronous saga."""
        self._outcome = None
        self._run_saga(call)
        return self._continue_test()

    async def enter_async(self, call: Callable[[], Awaitable[Any]]) -> Any:
        """Run an async saga on the event loop of its caller."""
        self._outcome = None
        self.scope.find_frame()
        await bridged(lambda: self._run_saga(call))
        return self._continue_test()

    def _continue_test(self) -> Any:
        outcome, self._outcome = self._outcome, None
        if outcome is None or self._error is not None or not self._fault_free:
            self._fault_free = False  # the rest of the test says nothing about a saga that was stopped
            raise RunFinished
        return outcome()

    def _call_saga(self, _world: WorldHandle) -> Any:
        self._outcome = self._result = self._entry.status = None
        return self._call_async() if self._entry.is_async else self._call_sync()

    def _call_sync(self) -> Any:
        try:
            result = self._call()
        except (Exception, SystemExit) as error:
            if (result := self._result_despite(error)) is not None:
                return result
            raise
        self._outcome, self._result = lambda: result, result
        return result

    async def _call_async(self) -> Any:
        try:
            result = await self._call()
        except (Exception, SystemExit) as error:
            if (result := self._result_despite(error)) is not None:
                return result
            raise
        self._outcome, self._result = lambda: result, result
        return result

    def _result_despite(self, error: BaseException) -> object:
        """Keep an exception for the test. Return the result of the saga, or None if it has failed."""
        self._outcome = _raiser(error)
        if isinstance(error, SagaproofError):
            return None
        if self._entry.status is not None and self._entry.status < 400:
            return Claim.COMPLETED  # the client had been sent a success before
        if is_result(error) or (self._claimed_arguments and self._claim_of_arguments() is True):
            return error
        return None

    def _call_test(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
        self._call_body(self._entry.entering(self), args, kwargs)

    def _call_body(
        self, hook: AbstractContextManager[None], args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> None:
        __tracebackhide__ = True
        with hook:
            result = self.scope.coroutine = self._body(*args, **kwargs)
            if inspect.isawaitable(result):
                complete(result, self.runs.loop())


def complete(test: Awaitable[Any], loop: asyncio.AbstractEventLoop | None) -> None:
    """Run an async test on the loop of its fixtures, or on a new one."""
    __tracebackhide__ = True

    async def main() -> None:
        __tracebackhide__ = True
        await test

    if loop is None:
        with asyncio.Runner(loop_factory=asyncio.new_event_loop) as runner:
            runner.run(main())
        return
    task = loop.create_task(main())
    try:
        loop.run_until_complete(task)
    finally:
        if not task.done():  # the loop was interrupted, and the runner has yet to end the run
            task.cancel()
            loop.run_until_complete(asyncio.gather(task, return_exceptions=True))


def failure_of(test: Callable[[], None]) -> BaseException | None:
    """Run a test and return the exception that it ends with, if any."""
    try:
        test()
    except KeyboardInterrupt, GeneratorExit:
        raise
    except BaseException as error:  # noqa: BLE001  # pytest's outcomes and a stopped saga are no Exception
        return error
    return None


def _raiser(error: BaseException) -> Callable[[], Any]:
    def raise_again() -> None:
        raise error

    return raise_again


def keyword_only_parameters(claim: Callable[..., object] | None) -> list[str]:
    """Return the names of the saga's arguments that a claim takes in place of its result."""
    parameters = signature_of(claim).parameters.values() if inspect.isfunction(claim) else ()
    names = [parameter.name for parameter in parameters if parameter.kind is parameter.KEYWORD_ONLY]
    return names if len(names) == len(parameters) else []


def _returns_one_constant(function: FunctionType) -> bool:
    """Return whether every return statement of a function has the same literal."""
    returned = set()
    for previous, instruction in pairwise(dis.get_instructions(inspect.unwrap(function))):
        if instruction.opname == "RETURN_VALUE":
            if previous.opname not in {"LOAD_CONST", "LOAD_SMALL_INT"} or instruction.is_jump_target:
                return False
            returned.add(repr(previous.argval))
    return len(returned) == 1


def http_status(result: Any) -> int | None:
    """Return the status code of a result that is an HTTP response, of any framework or an AWS Lambda."""
    if isinstance(result, dict):
        code = result.get("statusCode")
    else:
        code = getattr(result, "status_code", getattr(result, "status", None))
    return int(code) if isinstance(code, int) and 100 <= code < 600 else None


def _status_in_body(response: Any) -> object:
    """Return the status in the body of a test client's response, if that is JSON."""
    try:
        is_method = callable(response.json) and not inspect.iscoroutinefunction(response.json)
        body = response.json() if is_method else response.json
    except Exception:  # noqa: BLE001  # each client has its own error for a body that is not JSON
        return None
    return _status_of(body) if isinstance(body, Mapping) else None


def _status_of(result: object) -> object:
    """Return the part of a result that probably says how it went."""
    if isinstance(result, Mapping):
        result = next((result[name] for name in ("status", "ok", "success") if name in result), "a result")
    elif isinstance(result, str):
        return result if result in set(Claim) else "a result"
    else:
        result = getattr(result, "status", result)
    result = getattr(result, "value", result)
    return result if result is None or isinstance(result, str | bool) else "a result"


def described(error: BaseException) -> str:
    """Return the first line of an exception, and the place in the user's code that raised it."""
    frames = [one for one in traceback.extract_tb(error.__traceback__) if not is_foreign(one.filename)]
    place = f" at {frames[-1].filename}:{frames[-1].lineno}" if frames else ""
    line = redact_urls(redact_text(next(iter(str(error).splitlines()), "")))
    return f"{type(error).__name__}: {line}{place}"


def not_repeatable(what: str) -> UsageError:
    """Return the error for a test that behaves differently when it is repeated."""
    return UsageError(
        f"the test passed at first, but when it was run again it {what}",
        advice="Only function-scoped fixtures are rebuilt for each run. Reset other state in one of them.",
    )
