"""Run a Celery task as the saga, as a worker would, but without a broker or a result backend.

Messages are caught where they would leave the process, and are handled by Celery's own tracer. Celery is
imported only after the user has named one of its tasks.
"""

import copy
import inspect
import sys
import time
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass, replace
from datetime import datetime
from functools import cache, partial
from importlib import import_module
from types import FunctionType
from typing import Any, Final, NoReturn, cast
from unittest import mock

from sagaproof._drivers.existing_test import HostedSaga, TestRuns
from sagaproof._drivers.protocol import MessageLost
from sagaproof._drivers.saga_call import EntryPoint
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.claim import Claim
from sagaproof._sandbox.patching import Patches, require
from sagaproof._signatures import signature_of
from sagaproof._versions import require_supported
from sagaproof.errors import UsageError

_HOSTNAME: Final = "celery@sagaproof"
_POOLS_WITHOUT_PROCESSES: Final = ("solo", "threads", "gevent", "eventlet")


@dataclass(frozen=True, slots=True, eq=False)
class CeleryTask:
    """A task, its class or its proxy. A proxy is evaluated only in the test, since that binds the task."""

    given: Any

    def resolve(self) -> Any:
        """Return the task itself. Raises `UsageError`."""
        require_supported("celery")
        found, base = self.given, import_module("celery").Task
        while issubclass(type(found), import_module("celery.local").Proxy):
            found = require(found, "_get_current_object")()
        if inspect.isclass(found) and issubclass(found, base):
            registered = cast("Any", found)().app.tasks.values()
            found = next((task for task in registered if type(task) is found), found)
        if not isinstance(found, base):
            raise UsageError(
                f"saga={found!r} is not a registered Celery task",
                advice="Pass a function decorated with @app.task or @shared_task, or the result of "
                "app.register_task().",
            )
        if inspect.iscoroutinefunction(inspect.unwrap(found.run)) and type(found).__call__ is base.__call__:
            raise UsageError(
                f"the task {found.name} is an `async def`, which a Celery worker does not await",
                advice="Write it with `def`, and call asyncio.run() in it.",
            )
        return found


def task_of(saga: object) -> CeleryTask | None:
    """Return the Celery task that `saga=` names, or None if it names something else."""
    local, tasks = sys.modules.get("celery.local"), sys.modules.get("celery.app.task")
    if local is not None and issubclass(type(saga), local.Proxy):  # `isinstance` would evaluate it
        return CeleryTask(saga)
    is_task = tasks is not None and issubclass(saga if inspect.isclass(saga) else type(saga), tasks.Task)
    return CeleryTask(saga) if is_task else None


@dataclass(frozen=True, slots=True)
class _Message:
    """A request to run the task. `options` are those of `apply_async`.

    The `body` holds the positional and the keyword arguments. Unless it `is_serialized`, it comes from a call
    within the process and may hold any object.
    """

    id: str
    body: Any
    options: Mapping[str, Any]
    is_serialized: bool
    due: float = 0.0
    is_redelivered: bool = False

    @property
    def retries(self) -> int:
        """How many tries of the task came before this message."""
        return int(self.options.get("retries") or 0)

    def arguments(self) -> Any:
        """Return a fresh copy of the body."""
        return copy.deepcopy(self.body) if self.is_serialized else _copy_containers(self.body)

    def request(self, task: Any) -> dict[str, Any]:
        """Return the fields of `task.request`."""
        option, as_list = self.options.get, import_module("celery.utils.functional").maybe_list
        return {
            "id": self.id,
            "task": task.name,
            "correlation_id": self.id,
            "root_id": option("root_id") or self.id,
            "parent_id": option("parent_id"),
            "retries": self.retries,
            "hostname": _HOSTNAME,
            "callbacks": as_list(option("link")),
            "errbacks": as_list(option("link_error")),
            "chain": option("chain"),
            "headers": _copy_containers(option("headers")),
            "timelimit": [option("time_limit"), option("soft_time_limit")],
            "delivery_info": {
                "exchange": "",
                "routing_key": option("queue") or task.app.conf.task_default_queue,
                "priority": option("priority"),
                "redelivered": self.is_redelivered,
            },
        }


def _copy_containers(value: Any) -> Any:
    """Copy the plain data of a value. Other objects, such as clients and mocks, keep their identity."""
    if type(value) is dict:
        return {key: _copy_containers(inner) for key, inner in value.items()}
    return type(value)(map(_copy_containers, value)) if type(value) in {list, tuple, set} else value


def _due(task: Any, options: Mapping[str, Any]) -> float:
    """Return the time before which a worker does not start a message."""
    if options.get("countdown"):
        return time.time() + float(options["countdown"])
    eta = options.get("eta")
    if not eta:
        return 0.0
    moment = datetime.fromisoformat(eta) if isinstance(eta, str) else eta
    return float(import_module("celery.utils.time").maybe_make_aware(moment, task.app.timezone).timestamp())


def _has_pool_processes(task: Any) -> bool:
    """Whether the task runs in a child process, whose death its worker survives."""
    return task.app.conf.worker_pool not in _POOLS_WITHOUT_PROCESSES


def _retries_lost_process(task: Any) -> bool:
    return bool(task.retry_on_worker_lost) and _has_pool_processes(task)


def _survives_crash(task: Any, retries: int) -> bool:
    """Whether a running task is run again both if its whole worker dies and if only its pool process does."""
    if not task.acks_late:
        return False
    if not _has_pool_processes(task):
        return True
    if _retries_lost_process(task):
        return task.max_retries is None or retries < task.max_retries
    # `acks_on_failure_or_timeout=False` does not help: the worker then rejects without requeueing.
    return bool(task.reject_on_worker_lost)


class _Queue:
    """One message and its retries. Like a broker, it outlives a crash of the worker.

    `running` is the message that a worker has started and not finished.
    """

    def __init__(self, task: Any, message: _Message, own_arguments: Any) -> None:
        self.task = task
        self.waiting = deque([message])
        self.running: _Message | None = None
        self.last = message
        self.own_arguments = own_arguments
        """The caller's objects, which the first delivery of a call within the process receives."""

    def resume(self) -> None:
        """Requeue what the broker would deliver after a crash, or else after a lost acknowledgement."""
        if self.running is None:
            if not self.waiting:
                self.requeue(self.last)
        elif not _survives_crash(self.task, self.running.retries):
            if not self.waiting:
                raise MessageLost
        elif _retries_lost_process(self.task):
            options = {**self.running.options, "retries": self.running.retries + 1}
            due = time.time() + self.task.default_retry_delay
            self.waiting.append(replace(self.running, options=options, due=due, is_redelivered=False))
        else:
            self.requeue(self.running)

    def requeue(self, message: _Message) -> None:
        """Put a message back, with the retry count that it has."""
        self.waiting.appendleft(replace(message, is_redelivered=True))


class _Worker:
    """Takes the place of the broker and the worker during one call of the test.

    Each call of the task goes through `handle`, with a function that delivers its message.
    """

    def __init__(
        self, task: Any, handle: Callable[[Callable[[], Any]], Any], raise_if_dead: Callable[[], None]
    ) -> None:
        self.survives_crash: bool | None = None
        """Whether the first message would be delivered again after a crash."""
        self._task = task
        self._handle = handle
        self._raise_if_dead = raise_if_dead
        self._active: list[tuple[_Queue, _Message]] = []
        self._refusal: UsageError | None = None

    @contextmanager
    def installed(self) -> Iterator[None]:
        """Catch the messages of all apps, and disable their result backends."""
        celery, task, patches = import_module("celery"), self._task, Patches()
        require(celery.Task, "apply", "args", "kwargs", "task_id", "throw")
        require(celery.Celery, "send_task", "name", "args", "kwargs", "task_id")
        vars(task).pop("override_max_retries", None)  # `retry(max_retries=...)` leaves it for the next run
        backend_of = cache(self._no_backend)
        with ExitStack() as stack:
            stack.callback(patches.restore)
            stack.enter_context(mock.patch.object(celery.Celery, "backend", property(backend_of)))
            for owner in (celery.Task, type(task)):
                of_app = property(lambda one: one.app.backend, lambda _one, _backend: None)
                stack.enter_context(mock.patch.object(owner, "backend", of_app))
            patches.wrap(celery.Celery, "send_task", self._on_send)
            patches.wrap(celery.Task, "apply_async", self._on_apply_async)
            patches.wrap(celery.Task, "apply", self._on_apply)
            patches.wrap(type(task), "__call__", self._on_call)
            patches.wrap(task, "run", self._on_run)
            try:
                yield
            finally:
                self._raise_refusal()

    def _no_backend(self, app: Any) -> Any:
        backend = import_module("celery.backends.base").DisabledBackend(app)
        backend.persistent = False  # or `worker_deduplicate_successful_tasks` would query it
        backend.ensure_chords_allowed = partial(self._refuse, "celery.chord", is_known=True)
        return backend

    # Where messages come from

    def _on_send(self, original: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        options = _by_name(original, args, kwargs)
        app, name, body = options.pop("self"), options.pop("name"), _pop_body(options)
        task = app.tasks.get(name)
        if task is not None and self._takes(task, options):
            body = _through_serializer(body, options.get("serializer") or task.serializer)
            return self._enqueue(task, body, options, is_serialized=True, throw=False)
        if task is None or not app.conf.task_always_eager:
            self._refuse(name, is_known=task is not None)
        return task.apply(*body, **options)

    def _on_apply_async(self, original: Callable[..., Any], task: Any, /, *args: Any, **kwargs: Any) -> Any:
        """Keep the retry of a call within the process from being serialized."""
        if not self._is_retry(task, kwargs) or self._active[-1][1].is_serialized:
            return original(task, *args, **kwargs)
        options = _by_name(original, (task, *args), kwargs)
        return self._enqueue(task, _pop_body(options), options, is_serialized=False, throw=False)

    def _on_apply(self, original: Callable[..., Any], task: Any, /, *args: Any, **kwargs: Any) -> Any:
        options = _by_name(original, (task, *args), kwargs)
        if not self._takes(task, options):
            return original(task, *args, **kwargs)
        throw = task.app.conf.task_eager_propagates if options.get("throw") is None else options["throw"]
        is_serialized = "serializer" in options  # an eager `apply_async` passes it on
        return self._enqueue(task, _pop_body(options), options, is_serialized=is_serialized, throw=throw)

    def _on_call(self, original: Callable[..., Any], task: Any, /, *args: Any, **kwargs: Any) -> Any:
        if task is not self._task:
            return original(task, *args, **kwargs)
        return self._on_run(partial(original, task), *args, **kwargs)

    def _on_run(self, original: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        if self._active:
            return original(*args, **kwargs)
        return self._enqueue(self._task, (args, kwargs), {}, is_serialized=False, throw=True).result

    def _takes(self, task: Any, options: Mapping[str, Any]) -> bool:
        """Whether a message is for the saga. A new one that the task sends to itself is like any other."""
        return self._is_retry(task, options) if self._active else bool(task.name == self._task.name)

    def _is_retry(self, task: Any, options: Mapping[str, Any]) -> bool:
        if not self._active or task.name != self._task.name:
            return False
        return options.get("task_id") == self._active[-1][1].id

    def _refuse(self, name: str, *, is_known: bool) -> NoReturn:
        """Raise the error for a message that needs a broker. It is kept, because the caller may catch it."""
        self._refusal = self._refusal or UsageError(
            f"the Celery task {name} is enqueued, but there is no broker while {self._task.name} is explored",
            advice="Set task_always_eager=True in the test to run it as a part of the saga, or mock the call "
            "that enqueues it."
            if is_known
            else "It is not registered in this app, so mock the call that enqueues it.",
        )
        raise self._refusal

    def _raise_refusal(self) -> None:
        if self._refusal is not None:
            raise self._refusal

    def _enqueue(
        self, task: Any, body: Any, options: Mapping[str, Any], *, is_serialized: bool, throw: bool
    ) -> Any:
        """Queue a retry, or handle a new message at once. Returns an `EagerResult`."""
        task_id = options.get("task_id") or import_module("celery").uuid()
        message = _Message(task_id, _copy_containers(body), options, is_serialized)
        result = partial(import_module("celery.result").EagerResult, task_id)
        if self._active:
            self._raise_if_dead()
            self._active[-1][0].waiting.append(replace(message, due=_due(task, options)))
            return result(None, "PENDING")
        queue, failures = _Queue(task, message, None if is_serialized else body), []
        if self.survives_crash is None:
            self.survives_crash = _survives_crash(task, message.retries)

        def deliver() -> Any:
            try:
                return self._deliver(queue)
            except Exception as error:
                failures.append(error)
                raise

        try:
            return result(self._handle(deliver), "SUCCESS")
        except Exception as error:
            if throw or error is self._refusal or all(error is not one for one in failures):
                raise
            return result(error, "FAILURE")

    # What a worker does

    def _deliver(self, queue: _Queue) -> Any:
        """Handle messages until none is left, and return or raise the outcome of the last."""
        queue.resume()
        while True:
            message = queue.running = queue.waiting.popleft()
            if (seconds := message.due - time.time()) > 0:
                time.sleep(round(seconds, 3))
            traced = self._trace(queue, message)
            queue.running, queue.last = None, message
            state = "SUCCESS" if traced.info is None else traced.info.state
            if state == "REJECTED" and traced.info.retval.requeue and queue.task.acks_late:
                queue.requeue(message)
            if not queue.waiting:
                break
        if state not in {"SUCCESS", "IGNORED"}:
            raise traced.info.retval
        return traced.retval if state == "SUCCESS" else None

    def _trace(self, queue: _Queue, message: _Message) -> Any:
        task = queue.task
        build = require(import_module("celery.app.trace"), "build_tracer", "hostname", "eager", "app")
        tracer = build(task.name, task, hostname=_HOSTNAME, eager=True, app=task.app)
        (args, kwargs), queue.own_arguments = queue.own_arguments or message.arguments(), None
        self._active.append((queue, message))
        try:
            traced = tracer(message.id, args, kwargs, message.request(task))
        finally:
            self._active.pop()
        self._raise_if_dead()  # the task may have swallowed the crash
        self._raise_refusal()
        return traced


def _by_name(method: Callable[..., Any], args: tuple[Any, ...], kwargs: Mapping[str, Any]) -> dict[str, Any]:
    """Return the arguments of a call by their names."""
    return {**dict(zip(signature_of(method).parameters, args, strict=False)), **kwargs}


def _pop_body(options: dict[str, Any]) -> Any:
    return tuple(options.pop("args", None) or ()), dict(options.pop("kwargs", None) or {})


def _through_serializer(body: Any, serializer: str) -> Any:
    serialization = import_module("kombu.serialization")
    content_type, encoding, data = serialization.dumps(body, serializer)
    return serialization.loads(data, content_type, encoding, accept=[content_type])


class HostedTask(HostedSaga):
    """A test that calls or enqueues the Celery task which `saga=` names."""

    def __init__(
        self,
        body: Callable[..., Any],
        runs: TestRuns,
        saga: CeleryTask,
        claim: Callable[[Any], object] | None,
        recover: Callable[[WorldHandle], Any] | None,
        *,
        redeliver: bool | Callable[[WorldHandle], Any] = False,
    ) -> None:
        def handle(deliver: Callable[[], Any]) -> Any:
            """The function that is hooked as the saga."""
            return deliver()

        self._handle = cast("FunctionType", handle)
        super().__init__(body, runs, self._handle, claim, recover, redeliver=redeliver)
        self._entry = EntryPoint(self._handle, may_be_handler=False)
        self._task = saga
        self._worker: _Worker | None = None
        self._world: WorldHandle | None = None
        self._follows_acks = redeliver is True and recover is None
        self.driver.recovers_at_rest = not self._follows_acks
        self.driver.repeats_failures = callable(redeliver)  # Celery acknowledges a task that has failed

    def prepare(self, adopt_thread: Callable[[], None]) -> None:
        """Also find out whether a crash is followed by a redelivery."""
        super().prepare(adopt_thread)
        if self._follows_acks:
            assert self._worker is not None
            self.driver.recovers = not self._worker.survives_crash

    def claim(self, result: Any) -> object:
        """Also read the result of a task that `recover=` or `redeliver=` has enqueued."""
        if not isinstance(result, import_module("celery.result").EagerResult):
            return super().claim(result)
        return super().claim(result.result) if result.successful() else Claim.RAISED

    def _call_saga(self, world: WorldHandle) -> Any:
        self._world = world
        return super()._call_saga(world)

    def _raise_if_dead(self) -> None:
        if self._world is not None:
            self._world.gate.actor.process.raise_if_dead()

    def _call_body(
        self, hook: AbstractContextManager[None], args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> None:
        __tracebackhide__ = True
        task = self._task.resolve()
        self._entry.name = task.name or type(task).__qualname__
        self._worker, self._world = _Worker(task, self._handle, self._raise_if_dead), None
        with self._worker.installed():
            super()._call_body(hook, args, kwargs)
