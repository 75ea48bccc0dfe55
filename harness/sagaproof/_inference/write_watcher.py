"""Watch a test without changing its requests, and attribute each external write to the code that made it."""

import asyncio
import inspect
import os
import re
import threading
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from functools import lru_cache, partial
from itertools import dropwhile
from pathlib import Path
from types import CodeType, FrameType, FunctionType
from typing import Any, Final, NamedTuple, NoReturn
from urllib.parse import unquote

import pytest
from greenlet import getcurrent

from sagaproof._api.pytest_compat import fixture_caller_name
from sagaproof._drivers.saga_call import address_of, is_recursive, request_line, watching_test_clients
from sagaproof._intercept.failures import Client
from sagaproof._intercept.interceptors import intercepting
from sagaproof._intercept.socket_addresses import is_loopback
from sagaproof._sandbox.call_sites import is_foreign, is_in_foreign_module, stacks
from sagaproof._sandbox.patching import hooked
from sagaproof._wire.declarations import Route
from sagaproof._wire.messages import AWS, Effect, Request, Target
from sagaproof._wire.suggestions import address_for, route_for
from sagaproof._words import is_reading_path
from sagaproof.errors import UsageError

COMMIT: Final = Target.call("db", "database commit")

_FIXTURE_CALLS: Final = frozenset({fixture_caller_name(), "_callSetUp", "_callTearDown", "_callCleanup"})
_AWS_WITHOUT_EFFECT: Final = (
    "kms.Decrypt",
    "kms.Encrypt",
    "kms.GenerateDataKey",
    "sqs.ReceiveMessage",
    "sts.",
)
"""Operations that leave nothing behind, although they are not named like reads."""

_TASK_RUNNERS: Final = (
    "celery.app.trace",
    "django.tasks.backends.immediate",
    "django_q.",
    "huey.api",
    "rq.job",
)
_MIDDLEWARE_NAMES: Final = frozenset({"call_next", "get_response", "receive", "start_response"})
_SECRET_NAME: Final = re.compile(r"secret|token|passw|key|credential|auth", re.IGNORECASE)
_RANDOM_TEXT: Final = re.compile(r"(?=.*[A-Z].*[A-Z].*[A-Z].*[A-Z]).{16,}|[a-z]{24,}")
_CAMEL_CASE: Final = re.compile(r"([A-Z][a-z]{2,})+|[a-z]+\.[a-z]+([A-Z]++[a-z]{2,}+)+")
_SECRET_MIN: Final = 6
_TEST_FILE: Final = re.compile(r"(conftest|tests|test_.*|.*_tests?)\.py")
_LITERAL_ITEMS: Final = 10_000
_LITERAL_DEPTH: Final = 5


class Caller(NamedTuple):
    """A function on the stack of a write."""

    module: str
    code: CodeType
    line: int

    @property
    def is_wrapper(self) -> bool:
        """Whether the function is middleware, or the inner function of a decorator."""
        code = self.code
        is_decorator = bool(code.co_freevars and code.co_flags & inspect.CO_VARKEYWORDS)
        return is_decorator or not _MIDDLEWARE_NAMES.isdisjoint(
            (*code.co_varnames, *code.co_freevars, *code.co_names)
        )


@dataclass(eq=False)
class ClientRequest:
    """A request of a test client to the application under test. `number` counts those of its route."""

    address: tuple[str, int] | None
    route: str = ""
    number: int = 1


class SeenWrite(NamedTuple):
    """A write, the functions that led to it (outermost first), and the request that was being handled.

    `test_line` is the line of the test at the time. `arguments` tells a retry from a different write.
    `numbers` says how often each counted function had been called.
    """

    target: Target
    callers: tuple[Caller, ...]
    request: ClientRequest | None
    test_line: int = 0
    arguments: int = 0
    numbers: Mapping[FunctionType, int] = {}

    @property
    def description(self) -> str:
        """The route with its host, or the name of the operation. It has no ids or credentials."""
        target = self.target
        if not target.method:
            return f"{target.host} {target.path}" if target.is_mock else target.path
        address, prefix = address_for(target, is_loopback=is_loopback(target.host))
        return safe_route(target.method, target.path.removeprefix(prefix)).replace(" ", f" {address}", 1)

    @property
    def places(self) -> tuple[tuple[str, int], ...]:
        """The files and lines that led to the write, outermost first, without wrappers on the way."""
        callers = [*(caller for caller in self.callers[:-1] if not caller.is_wrapper), *self.callers[-1:]]
        return tuple((caller.code.co_filename, caller.line) for caller in callers)


def is_guessed_write(target: Target) -> bool:
    """Whether a call to a mock counts as a write only because nothing shows that it is none."""
    return target.scheme == Effect.UNKNOWN


def is_plain_read(target: Target) -> bool:
    """Whether a call needs no declaration."""
    return target.is_read and not is_guessed_write(target)


def looks_like_read(target: Target) -> bool:
    """Whether a request probably changes nothing, like `POST /search`."""
    if target.method != "POST":
        return is_plain_read(target) or (target.host == AWS and target.path.startswith(_AWS_WITHOUT_EFFECT))
    return is_reading_path(target.path)


def is_in_queued_task() -> bool:
    """Whether the caller runs in the task of a queue. Tests often run one at once, where it is enqueued."""
    return any(map(_runs_task, _frames(inspect.currentframe())))


def _runs_task(frame: FrameType) -> bool:
    return str(frame.f_globals.get("__name__")).startswith(_TASK_RUNNERS)


def is_secret(text: str) -> bool:
    """Whether a text looks like a token, or contains a credential from the environment."""
    if len(text) < _SECRET_MIN:
        return False
    secrets = (os.environ.get(name, "") for name in _secret_names(tuple(os.environ)))
    is_random = _RANDOM_TEXT.fullmatch(text) and not _CAMEL_CASE.fullmatch(text)
    return bool(is_random) or any(len(s) >= _SECRET_MIN and s in text for s in secrets)


@lru_cache(maxsize=4)
def _secret_names(names: tuple[str, ...]) -> list[str]:
    return list(filter(_SECRET_NAME.search, names))


def safe_route(method: str, path: str, ids: tuple[str, ...] = ()) -> str:
    """Return the route of a path, with parameters in place of ids and credentials."""
    return route_for(method, path, [*ids, *filter(is_secret, map(unquote, path.split("/")))])


class WriteWatcher:
    """A handler that handles nothing and notes the writes of one test."""

    def __init__(self, item: pytest.Function) -> None:
        self._item = item
        self._body = getattr(inspect.unwrap(item.function), "__code__", None)
        self._files: dict[str, bool] = {}
        self._calls: Counter[FunctionType] = Counter()
        self._request_lines: list[tuple[str, str]] = []
        self._thread = threading.get_ident()
        self._request: ClientRequest | None = None
        self._targets: dict[int, Target] = {}
        self.has_random_data = False
        """Whether the test has drawn from a random generator, if whoever runs it knows."""
        self.of_application: list[SeenWrite] = []
        self.of_fixtures: list[SeenWrite] = []
        """The writes that the application makes for a fixture."""
        self.assumed_reads: set[str] = set()
        """The requests of the application that count as reads only because of their paths."""
        self.unknown_calls: dict[str, None] = {}
        """The calls of the application to mocks that may or may not stand for a write."""
        self._of_test_module: list[SeenWrite] = []

    @property
    def writes(self) -> list[SeenWrite]:
        """The writes of the application, or else those of functions that the test module defines."""
        return self.of_application or self._of_test_module

    @property
    def external_writes(self) -> list[SeenWrite]:
        """The same, without the commits that were noted."""
        of_application, of_test_module = (
            [write for write in writes if write.target != COMMIT]
            for writes in (self.of_application, self._of_test_module)
        )
        return of_application or of_test_module

    @property
    def has_committed(self) -> bool:
        """Whether a commit was noted."""
        return any(write.target == COMMIT for write in (*self.of_application, *self._of_test_module))

    @contextmanager
    def watching(self, counted: Iterable[FunctionType] = ()) -> Iterator[None]:
        """Note writes until the block ends, or until the test itself starts to intercept requests."""
        with ExitStack() as stack:
            stack.enter_context(intercepting(self, on_conflict=stack.close))
            stack.enter_context(watching_test_clients(self._send, self._send_async))
            for function in counted:
                stack.enter_context(hooked(function, partial(self._count, function)))
            yield

    def _count(self, function: FunctionType, original: FunctionType, /, *args: Any, **kwargs: Any) -> Any:
        self._calls[function] += not is_recursive(original)
        return original(*args, **kwargs)

    def wants(
        self,
        target: Target,
        endpoint: str = "",  # noqa: ARG002
        *,
        is_own_app: bool = False,  # noqa: ARG002
        is_mock: bool = False,  # noqa: ARG002
    ) -> bool:
        """Note a write, and leave the request to its client."""
        request = self._request
        if is_plain_read(target) or (request and request.address == (target.host, target.port)):
            return False
        if not looks_like_read(target):
            self.note(target)
        elif target.method and self.application_callers():
            self.assumed_reads.add(SeenWrite(target, (), None).description)
        return False

    def note(self, target: Target) -> None:
        """Note a write that the caller is making, unless the test itself makes it."""
        own = _frames(inspect.currentframe())
        if any(self._has_recorded(frame) for frame in own):
            return
        frames = self._with_waiting_frames(own)
        if any(frame.f_code.co_name in _FIXTURE_CALLS for frame in frames):
            if callers := tuple(map(_caller_of, filter(self.is_application, frames))):
                self.of_fixtures.append(SeenWrite(target, callers, None))
                self._targets[id(target)] = target
            return
        self._note_write(target, frames)
        if is_guessed_write(target) and any(map(self.is_application, frames)):
            self.unknown_calls[f"{target.host} {target.path}"] = None

    def _note_write(self, target: Target, frames: list[FrameType]) -> None:
        request = self._request
        application = [frame for frame in frames if self.is_application(frame)]
        local = [frame for frame in frames if self._is_in_test_module(frame)]
        # A mock that a library calls by itself, such as a receiver of signals, is no write of the handler.
        if not (application or local or (request and not target.is_mock)):
            return
        callers = tuple(map(_caller_of, application or local))
        test_line = next((frame.f_lineno for frame in frames if frame.f_code is self._body), 0)
        # The frame below the user's innermost one has the arguments that the client was called with.
        below = frames[frames.index((application or local)[-1]) + 1] if callers else frames[-1]
        arguments = hash(repr(_literals(dict(below.f_locals))))
        writes = self.of_application if application or request else self._of_test_module
        writes.append(SeenWrite(target, callers, request, test_line, arguments, dict(self._calls)))
        self._targets[id(target)] = target

    def application_callers(self) -> tuple[Caller, ...]:
        """Return the functions of the application on the stack, innermost first."""
        frames = filter(self.is_application, reversed(_frames(inspect.currentframe())))
        return tuple(map(_caller_of, frames))

    def is_in_enqueued_task(self) -> bool:
        """Whether the application itself has enqueued the task in which the caller runs."""
        frames = _frames(inspect.currentframe())
        return any(map(_runs_task, dropwhile(lambda frame: not self.is_application(frame), frames)))

    def failing(self, target: Target, client: Client) -> NoReturn:
        """Never called, because `wants` is always false."""
        raise NotImplementedError

    def clock_hook(self) -> None:
        """Return None, since a scan has real time."""

    def handle(self, request: Request) -> NoReturn:
        """Never called, because `wants` is always false."""
        raise NotImplementedError

    async def handle_async(self, request: Request) -> NoReturn:
        """Never called, because `wants` is always false."""
        raise NotImplementedError

    def _has_recorded(self, frame: FrameType) -> bool:
        """Whether a frame is the interceptor of a higher layer, such as botocore above urllib3."""
        is_interceptor = str(frame.f_globals.get("__name__")).startswith("sagaproof._intercept.")
        if not is_interceptor or frame.f_code.co_name == "handler_for":
            return False
        return id(frame.f_locals.get("target")) in self._targets

    def _with_waiting_frames(self, own: list[FrameType]) -> list[FrameType]:
        """Prepend the stack of the test if the write comes from a thread or task that it waits for."""
        frames = own
        if threading.get_ident() != self._thread:
            frames = [*_frames(stacks().get(self._thread), greenlets=False), *own]
        if any(frame.f_code is self._body for frame in frames):
            return _with_main_task(frames)
        loops = (frame.f_locals.get("self") for frame in frames if frame.f_code.co_name == "run_forever")
        for loop in (one for one in loops if isinstance(one, asyncio.AbstractEventLoop)):
            for task in asyncio.all_tasks(loop):
                awaiting = list(_awaiting(task.get_coro()))
                if any(frame.f_code is self._body for frame in awaiting):
                    return [*awaiting, *frames]
        return frames

    def is_application(self, frame: FrameType) -> bool:
        """Whether a frame runs the project's code, as opposed to its tests or a library."""
        if is_in_foreign_module(frame):
            return False
        code = frame.f_code
        if code.co_filename not in self._files:
            self._files[code.co_filename] = self._is_application_file(code.co_filename)
        if not self._files[code.co_filename] or code.co_name == "<module>":
            return False
        return frame.f_globals.get("__name__") not in {"__main__", "_sagaproof_pytest"}

    def _is_application_file(self, name: str) -> bool:
        if is_foreign(name):
            return False
        path = Path(name)
        if path == self._item.path or _TEST_FILE.fullmatch(path.name):
            return False
        root = self._item.config.rootpath
        return not (path.is_relative_to(root) and {"test", "tests"} & set(path.relative_to(root).parts))

    def _is_in_test_module(self, frame: FrameType) -> bool:
        code, cls = frame.f_code, self._item.cls
        is_test = code is self._body or code.co_qualname.startswith(
            (f"{cls.__qualname__}." if cls else f"{self._item.originalname}.", "<")
        )
        return not is_test and code.co_filename == str(self._item.path)

    def _send(self, original: Callable[..., Any], client: Any, /, *args: Any, **kwargs: Any) -> Any:
        with self._sending(client, args) as responses:
            responses.append(original(client, *args, **kwargs))
        return responses[0]

    async def _send_async(
        self, original: Callable[..., Any], client: Any, /, *args: Any, **kwargs: Any
    ) -> Any:
        with self._sending(client, args) as responses:
            responses.append(await original(client, *args, **kwargs))
        return responses[0]

    @contextmanager
    def _sending(self, client: Any, args: tuple[Any, ...]) -> Iterator[list[Any]]:
        """Track a request if the test sends it to an application in this process."""
        responses: list[Any] = []
        transport = getattr(client, "_transport", None)
        is_in_process = transport is None or hasattr(transport, "app")
        frames = self._with_waiting_frames(_frames(inspect.currentframe())) if is_in_process else []
        if self._request or not is_in_process or any(map(self.is_application, frames)):
            yield responses
            return
        request = self._request = ClientRequest(address_of(args))
        try:
            yield responses
        finally:
            self._request = None
        with suppress(AttributeError, KeyError, UsageError):  # a mocked client may return anything
            self._request_lines.append(request_line(responses[0]))
            request.route = safe_route(*self._request_lines[-1])
            route = Route.parse(request.route)
            request.number = sum(route.match(*line) is not None for line in self._request_lines)


def _with_main_task(frames: list[FrameType]) -> list[FrameType]:
    """Insert the coroutine that `asyncio.run` waits for, if the write comes from another task."""
    for index, frame in enumerate(frames):
        if frame.f_code is asyncio.BaseEventLoop.run_until_complete.__code__:
            task = frame.f_locals.get("future")
            awaiting = list(_awaiting(task.get_coro())) if isinstance(task, asyncio.Task) else []
            if awaiting and awaiting[0] not in frames:
                return [*frames[:index], *awaiting, *frames[index:]]
    return frames


def _caller_of(frame: FrameType) -> Caller:
    module = frame.f_globals.get("__name__", "")
    return Caller(module, frame.f_code, frame.f_lineno)


def _frames(frame: FrameType | None, *, greenlets: bool = True) -> list[FrameType]:
    """Return a stack, outermost frame first. The stack of a greenlet continues in its parent."""
    frames, parent = [], getcurrent().parent if greenlets else None
    while frame is not None:
        frames.append(frame)
        frame = frame.f_back
        if frame is None and parent is not None:
            frame, parent = parent.gr_frame, parent.parent
    return frames[::-1]


def _literals(value: object, depth: int = _LITERAL_DEPTH) -> object:
    """Return the plain data in a value. Looking at any other object could run the user's code."""
    if type(value) in {str, bytes, int, float, bool}:
        return value
    if depth and type(value) is dict:
        return [(_literals(name, 0), _literals(inner, depth - 1)) for name, inner in value.items()]
    if depth and (type(value) is list or type(value) is tuple):
        # This only has to tell a retry from another write, and a long list would take seconds.
        sample = value[:: 1 + len(value) // _LITERAL_ITEMS]
        return [len(value), *(_literals(inner, depth - 1) for inner in sample)]
    return None


def _awaiting(coroutine: Any) -> Iterator[FrameType]:
    while getattr(coroutine, "cr_frame", None) is not None:
        yield coroutine.cr_frame
        coroutine = coroutine.cr_await
