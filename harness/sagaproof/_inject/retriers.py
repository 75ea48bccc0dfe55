"""Find out who repeated a request: the deepest function that was running during both attempts."""

import sys
from enum import Enum, auto
from functools import lru_cache
from typing import Final, NamedTuple

from sagaproof._inject.logical_calls import LogicalCall
from sagaproof._model.event import RetriedBy
from sagaproof._sandbox.activations import Activation, Activations
from sagaproof._sandbox.call_sites import is_foreign
from sagaproof._world.delivery import Delivery

_FRAMEWORKS: Final = (
    *("tenacity", "backoff", "stamina", "retry", "retrying"),
    *("celery", "dbos", "dramatiq", "langchain_core", "langgraph", "prefect", "temporalio"),
    *("sagaproof.saga", "sagaproof._drivers.celery_task", "sagaproof._drivers.engines"),
)
"""Packages that retry any callable. Their names matter only if that is a client's method, not user code."""

_TRANSPORTS: Final = (
    *("aiohttp", "aiohttp_retry", "httpx", "httpx2", "httpx_retries", "requests"),
    "sagaproof._intercept.clients",  # stands in for the connection retries of httpx
)
"""Packages that retry a request only if their caller asks for it."""

_CONFIGURABLE: Final = ("botocore", "urllib3")
"""Packages whose interceptors know whether their retries are the default ones."""

_SCHEDULERS: Final = frozenset({"asyncio.events", "concurrent.futures.thread", "threading"})
"""The modules in which the stack of a task, a job or a thread begins."""


class _Code(Enum):
    USER = auto()
    FRAMEWORK = auto()
    TRANSPORT = auto()
    CONFIGURABLE = auto()
    LIBRARY = auto()  # any other installed package
    NEUTRAL = auto()  # the standard library and the harness, which retry nothing


class _Attempt(NamedTuple):
    call: LogicalCall
    stack: Activation


class Retriers:
    """Keeps the stack of the latest attempt of each request. It belongs to one operating system process."""

    def __init__(self) -> None:
        self._activations = Activations()
        self._latest: dict[tuple[str, int, int], list[_Attempt]] = {}

    def identify(self, call: LogicalCall, delivery: Delivery, restart: int, above: int) -> RetriedBy:
        """Record an attempt, and return its `Called.retried_by`. Skips `above` frames of the gate."""
        stack = self._activations.capture(above)
        attempts = self._latest.setdefault((call.operation, restart, call.saga), [])
        for position, (earlier, earlier_stack) in enumerate(attempts):
            if earlier is call or (earlier.args == call.args and earlier.target_key == call.target_key):
                attempts[position] = _Attempt(call, stack)
                return _retrier(earlier_stack, stack, has_default_retries=delivery.has_default_retries)
        attempts.append(_Attempt(call, stack))
        return ""

    def forget(self) -> None:
        """Forget all attempts so far."""
        self._latest.clear()
        self._activations.release()


def _retrier(earlier: Activation, current: Activation, *, has_default_retries: bool) -> RetriedBy:
    shared = set(earlier.outwards())
    stack = list(current.outwards())
    depth = next((at for at, activation in enumerate(stack) if activation in shared), len(stack))
    retrier = _kind_of(stack[depth].module, stack[depth].file) if depth < len(stack) else _Code.NEUTRAL
    if retrier is _Code.USER:
        return ""
    kinds = [_kind_of(activation.module, activation.file) for activation in stack]
    repeated, running = kinds[:depth], kinds[depth:]
    if retrier is _Code.NEUTRAL:
        # Each attempt may have had a task or a thread of its own, whose stack omits who started it.
        outermost = next((kind for kind in reversed(repeated) if kind is not _Code.NEUTRAL), None)
        is_new_task = any(activation.module in _SCHEDULERS for activation in stack[:depth])
        return "framework" if is_new_task and outermost is _Code.FRAMEWORK else ""
    if retrier is _Code.CONFIGURABLE:
        return "sdk" if has_default_retries else "transport"
    if _Code.USER in repeated:
        return "transport" if retrier is _Code.TRANSPORT else "framework"
    if not _has_user_caller(stack[depth:]):
        return ""  # the saga itself is installed, and cannot be distinguished from an SDK
    return _library_retrier(running[: running.index(_Code.USER)])


def _library_retrier(running: list[_Code]) -> RetriedBy:
    """Return who retried below the user's innermost function, from the kinds of code in between."""
    # An SDK may be built on a retry library or an HTTP client, so what counts is which one the user called.
    called = next((kind for kind in reversed(running) if kind not in {_Code.NEUTRAL, _Code.FRAMEWORK}), None)
    if called is None:
        return "framework"
    return "transport" if called is _Code.TRANSPORT else "sdk"


def _has_user_caller(stack: list[Activation]) -> bool:
    """Return whether the user's code is on a stack, within the saga and not in the test that started it."""
    for activation in stack:
        if _kind_of(activation.module, activation.file) is _Code.USER:
            return True
        if activation.module.startswith("sagaproof._run."):
            break
    return False


@lru_cache(maxsize=1024)
def _kind_of(module: str, file: str) -> _Code:
    if not is_foreign(file):
        return _Code.USER
    known = (
        (_FRAMEWORKS, _Code.FRAMEWORK),
        (_TRANSPORTS, _Code.TRANSPORT),
        (_CONFIGURABLE, _Code.CONFIGURABLE),
    )
    for packages, kind in known:
        if any(module == package or module.startswith(f"{package}.") for package in packages):
            return kind
    package = module.partition(".")[0]
    is_neutral = package in sys.stdlib_module_names or package in {"", "sagaproof"}
    return _Code.NEUTRAL if is_neutral else _Code.LIBRARY
