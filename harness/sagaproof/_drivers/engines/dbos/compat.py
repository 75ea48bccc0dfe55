"""All uses of DBOS' private API. A name that a verdict depends on raises `InternalError` if it has moved."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from importlib import import_module
from threading import Thread
from types import ModuleType
from typing import Any, Final
from unittest import mock

import dbos
import sqlalchemy as sa

from sagaproof._sandbox.patching import require

WRITE_METHODS: Final = {
    "dbos.child": "init_child_workflow",
    "dbos.step": "record_operation_result",
    "dbos.outcome": "update_workflow_outcome",
}
"""The methods of the system database that are crash points, by their names in plans."""

_GLOBALS: Final = {
    "_context": {"time": "real_time"},
    "_core": {"time": "real_time", "uuid": "uuid"},
    "_dbos": {"generate_uuid": "generate_uuid", "asyncio": "asyncio"},
    "_enqueue_options": {"time": "real_time"},
    "_outcome": {"asyncio": "asyncio"},
    "_queue": {"random": "random", "generate_uuid": "generate_uuid"},
    # `DBOS.sleep` records when it ends, and a new process sleeps the rest: both need the virtual clock.
    "_sys_db": {"time": "real_sleep", "random": "random", "generate_uuid": "generate_uuid"},
    "_sys_db_postgres": {"time": "real_sleep"},
}
"""For each module of DBOS, the globals that `replacing_globals` replaces, and the key of each replacement."""


def _module(name: str) -> ModuleType:
    """Import a private module now. DBOS imports some of them lazily, which would be too late to patch."""
    try:
        return import_module(f"dbos.{name}")
    except ImportError:
        module: ModuleType = require(dbos, name)
        return module


@contextmanager
def replacing_globals(replacements: Mapping[str, object]) -> Iterator[None]:
    """Replace the sources of time and randomness in the modules of DBOS."""
    with ExitStack() as stack:
        for name, keys in _GLOBALS.items():
            module = _module(name)
            for attribute, key in keys.items():
                require(module, attribute)
                stack.enter_context(mock.patch.object(module, attribute, replacements[key]))
        if hasattr(scheduler := _module("_scheduler"), "random"):  # later releases draw no jitter here
            stack.enter_context(mock.patch.object(scheduler, "random", replacements["random"]))
        if hasattr(selectable := import_module("sqlalchemy.sql.selectable"), "os"):
            # SQLAlchemy 2.1 names subqueries at random, as often as the threads of DBOS happen to poll.
            stack.enter_context(mock.patch.object(selectable, "os", replacements["os"]))
        yield


def launch(wrap: Callable[[Callable[..., Any], str], Callable[..., Any]]) -> None:
    """Launch DBOS with each of `WRITE_METHODS` replaced by `wrap(method, name)`.

    That cannot wait until DBOS is launched: a thread starts to recover workflows before, and may finish one.
    """
    kind = require(_module("_sys_db"), "SystemDatabase")
    create = require(kind, "create")

    def create_wrapped(*args: Any, **kwargs: Any) -> Any:
        database = create(*args, **kwargs)
        for name, method in WRITE_METHODS.items():
            setattr(database, method, wrap(require(database, method), name))
        return database

    with mock.patch.object(kind, "create", staticmethod(create_wrapped)):
        dbos.DBOS.launch()


def is_launched() -> bool:
    """Return whether this process has an instance of DBOS."""
    module, name = _module("_dbos"), "_dbos_global_instance"
    if not hasattr(module, name):
        require(module, name)
    return getattr(module, name) is not None


def has_workflow_id() -> bool:
    """Return whether the caller is inside `SetWorkflowID`."""
    context = require(_module("_context"), "get_local_dbos_context")()
    return context is not None and bool(context.id_assigned_for_next_workflow)


# The rest only saves time, or tidies up threads that a run would report. It is skipped if DBOS has changed.


def set_poll_interval(instance: Any, seconds: float) -> None:
    """Set how often the internal queue is polled. It recovers workflows, by default once a second."""
    queue: Any = getattr(getattr(instance, "_registry", None), "get_internal_queue", lambda: None)()
    if hasattr(queue, "_polling_interval_sec"):
        queue._polling_interval_sec = seconds  # noqa: SLF001


def worker_threads(instance: Any) -> Callable[[], tuple[Thread, ...]]:
    """Return a function that lists the worker threads of an instance, even after it is destroyed."""
    executor = getattr(instance, "_executor_field", None)
    return lambda: tuple(getattr(executor, "_threads", ()))


def create_engine(url: str, schema: str | None, **options: Any) -> sa.Engine | None:
    """Create the engine that DBOS would, to share it between launches: compiling SQL is half of a run."""
    try:
        from dbos._serialization import DefaultSerializer  # noqa: PLC0415
        from dbos._sys_db import SystemDatabase  # noqa: PLC0415

        engine: sa.Engine = SystemDatabase.create(
            system_database_url=url,
            engine_kwargs={"pool_size": 20, "max_overflow": 0, "pool_timeout": 30, **options},
            engine=None,
            schema=schema,
            serializer=DefaultSerializer(),
            executor_id=None,
        ).engine
    except ImportError, AttributeError, TypeError:
        return None
    return engine
