"""Connect the SDK to the stand-in. All patches of the SDK's private names are here."""

import asyncio
import gc
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import Executor, Future, ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from types import SimpleNamespace
from typing import Any, NoReturn

from temporalio import activity, service, workflow
from temporalio.api.failure.v1 import Failure
from temporalio.bridge import client as bridge_client
from temporalio.bridge import testing as bridge_testing
from temporalio.bridge import worker as bridge_worker
from temporalio.client import Client
from temporalio.common import RawValue
from temporalio.converter import DefaultFailureConverter
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

from sagaproof._drivers.engines.temporal.server import worker as stand_in
from sagaproof._drivers.engines.temporal.server.activity import CALL_SOURCE
from sagaproof._drivers.engines.temporal.server.server import Server
from sagaproof._intercept.tagging import tagged
from sagaproof._model.claim import CallTag
from sagaproof._sandbox.asyncio_compat import set_running_loop
from sagaproof._sandbox.patching import Patches, require
from sagaproof._signatures import signature_of
from sagaproof.errors import UsageError

type Respond = Callable[[str, Any, Any], Awaitable[None]]
"""Takes the name of an RPC, its request, and the response to fill in."""

type Configure = Callable[[Client, dict[str, Any]], None]
"""Takes the client and the keyword arguments of a new worker, and may change the latter."""


def workflow_definition(cls: type) -> Any:
    """Return the SDK's description of a workflow, with its `name` and `ret_type`."""
    return require(require(workflow, "_Definition"), "must_from_class")(cls)


def activity_name(function: Callable[..., Any]) -> str | None:
    """Return the name of an activity, or None for a dynamic one."""
    name: str | None = require(require(activity, "_Definition"), "must_from_callable")(function).name
    return name


def dynamic_activity(function: Callable[..., Any]) -> Callable[..., Any]:
    """Define a dynamic activity. Each version of the SDK accepts only its own `Sequence` as the type."""
    [parameter] = signature_of(function).parameters
    function.__annotations__[parameter] = require(activity, "Sequence")[RawValue]
    return activity.defn(dynamic=True)(function)


def real_workers() -> list[Worker]:
    """Return the workers that poll a real server, as from a session-scoped fixture."""
    # They were created before anything could be patched, and the SDK keeps no list of them.
    workers = [one for one in gc.get_objects() if issubclass(type(one), Worker)]
    real = [one for one in workers if isinstance(vars(one).get("_bridge_worker"), bridge_worker.Worker)]
    # A worker that was just entered may not be running yet.
    started = [one for one in real if one.is_running or vars(one).get("_async_context_run_task")]
    return sorted((one for one in started if not one.is_shutdown), key=lambda one: one.task_queue)


@contextmanager
def connected(server: Server, respond: Respond, configure: Configure | None = None) -> Iterator[None]:
    """Make all clients, and the workers and test environments that are created meanwhile, use the stand-in.

    A client that is already connected, as from a session-scoped fixture, sends nothing to its server.
    """

    async def rpc_call(
        _original: Any, _self: Any, rpc: str, req: Any, resp_type: type, **_options: Any
    ) -> Any:
        response = resp_type()
        await respond(rpc, req, response)
        return response

    def create_worker(
        original: Callable[..., None], worker: Worker, /, client: Client, **options: Any
    ) -> None:
        if not isinstance(options.get("activity_executor"), ThreadPoolExecutor | None):
            server.lacks("activities that run in other processes")
        server.allow_one(f"worker version on the queue {options.get('task_queue')!r}", _version_of(options))
        if configure is not None:
            configure(client, options)
        # Temporal's sandbox would import the workflow's module again for each run, hiding it from coverage.
        options.update(workflow_runner=UnsandboxedWorkflowRunner(), workflow_task_executor=_InlineExecutor())
        if not options.get("build_id") and not options.get("deployment_config"):
            options["build_id"] = "sagaproof"  # the default is a hash of all loaded modules
        original(worker, client, **options)
        if (workflows := vars(worker).get("_workflow_worker")) is not None:
            # A blocking call in a parallel activity advances the clock, which would look like a deadlock.
            vars(workflows)["_deadlock_timeout_seconds"] = None

    replacements: list[tuple[type, str, Callable[..., Any]]] = [
        (bridge_client.Client, "connect", _connect),
        (bridge_worker.Worker, "create", lambda _client, config: stand_in.Worker(server, config)),
        (bridge_testing.EphemeralServer, "start_dev_server", _start_server),
        (bridge_testing.EphemeralServer, "start_test_server", _start_server),
    ]
    patches = Patches()
    with ExitStack() as stack:
        stack.callback(patches.restore)
        stack.callback(server.timers.disarm)
        for owner, name, function in replacements:
            require(owner, name)
            stack.callback(setattr, owner, name, vars(owner)[name])
            setattr(owner, name, staticmethod(function))
        patches.wrap(require(service, "_BridgeServiceClient"), "_rpc_call", rpc_call)
        patches.wrap(Worker, "__init__", create_worker)
        patches.wrap(DefaultFailureConverter, "from_failure", _from_failure)
        yield


def _version_of(options: dict[str, Any]) -> str:
    """Return the version by which the real server would route tasks to a worker with these arguments."""
    deployment = options.get("deployment_config")
    if deployment is not None and deployment.use_worker_versioning:
        return f"{deployment.version.deployment_name}.{deployment.version.build_id}"
    if options.get("use_worker_versioning"):
        return str(options.get("build_id"))
    return "unversioned"


class _Connection:
    """Takes the place of a connection. Requests are intercepted before they would use it."""

    def update_metadata(self, _value: object) -> None:
        """The stand-in needs no credentials."""

    update_api_key = update_metadata

    def __getattr__(self, name: str) -> NoReturn:
        if not name.startswith("call_"):
            raise AttributeError(name)
        raise UsageError(
            "this Temporal client was created in an explored test, and has no real connection",
            advice="Clear the cache that holds it in a function-scoped fixture.",
        )


async def _connect(runtime: Any, _config: object) -> bridge_client.Client:
    connection: Any = _Connection()
    return bridge_client.Client(runtime, connection)


async def _start_server(_runtime: object, config: object) -> Any:
    """Download and start nothing."""
    skips_time = isinstance(config, bridge_testing.TestServerConfig)
    return SimpleNamespace(
        target="127.0.0.1:0", has_test_service=skips_time, shutdown=lambda: asyncio.sleep(0)
    )


def _from_failure(
    original: Callable[..., BaseException], converter: object, failure: Failure, *args: Any, **kwargs: Any
) -> Any:
    """Link an activity's failure to the call that caused it, as the exception in the activity was."""
    error = original(converter, failure, *args, **kwargs)
    if failure.source.startswith(CALL_SOURCE):
        tagged(error, CallTag.parse(failure.source.removeprefix(CALL_SOURCE)))
    return error


class _InlineExecutor(Executor):
    """Runs activations on the event loop. In threads, their order would differ from run to run."""

    def submit(self, fn: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Future[Any]:
        """Run the function as a callback, since a workflow cannot enter its tasks inside another task."""
        loop, future = asyncio.get_running_loop(), Future[Any]()

        def run() -> None:
            if not future.set_running_or_notify_cancel():
                return
            try:
                try:
                    result = fn(*args, **kwargs)
                finally:
                    set_running_loop(loop)  # a workflow is an event loop of its own
            except BaseException as error:  # noqa: BLE001  # passed on, as by any executor
                future.set_exception(error)
            else:
                future.set_result(result)

        loop.call_soon(run)
        return future
