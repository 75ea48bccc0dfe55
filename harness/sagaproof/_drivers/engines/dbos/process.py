"""Launch DBOS for one process of a run, wait for its workflows, and destroy it."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from typing import Any, Final

from dbos import DBOS, SetWorkflowID

from sagaproof._drivers.engines.dbos import compat
from sagaproof._drivers.engines.dbos.clock import POLL_S, own_clock, real_sleep
from sagaproof._drivers.engines.dbos.database import VERSION, Database, database
from sagaproof._drivers.engines.dbos.writes import launch_with_crash_points, lost
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.fault_table import FAULTS
from sagaproof._sandbox.idle_threads import polling
from sagaproof._sandbox.interrupts import SagaStopped
from sagaproof.errors import UsageError

__all__ = ["database", "last_workflow", "launched", "start", "wait"]

_CONFIG: Final[Mapping[str, Any]] = {
    "name": "sagaproof",
    # The default is a hash of the source, so an edit would prevent recovery.
    "application_version": VERSION,
    "executor_id": "sagaproof",
    "log_level": "CRITICAL",
}

_UNFINISHED: Final = ["PENDING", "ENQUEUED"]
_JOIN_S: Final = 1.0


@contextmanager
def launched(world: WorldHandle, made: Callable[[], Database], config: Mapping[str, Any]) -> Iterator[None]:
    """Launch DBOS for the current run. None of its threads survives the block."""
    _refuse_pauses(world)
    _require_not_launched()
    with own_clock(lambda: _raise_if_stopped(world)):
        database = made()
        database.prepare(world.path)
        engine: Any = DBOS(config=_config(database, config))
        try:
            if world.gate.actor.process.restarts:
                compat.set_poll_interval(engine, POLL_S)
            launch_with_crash_points(world)
            yield
        finally:
            _destroy(engine)
            if database.engine is not None:
                database.engine.dispose()


def _config(database: Database, given: Mapping[str, Any]) -> Any:
    whole: dict[str, Any] = {**_CONFIG, "system_database_url": database.url, **given}
    if database.engine is not None and "db_engine_kwargs" not in given:
        whole.setdefault("system_database_engine", database.engine)
    return whole


def start(workflow: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
    """Start a workflow and return its handle."""
    with ExitStack() as stack:
        if not compat.has_workflow_id():
            stack.enter_context(SetWorkflowID(getattr(workflow, "__name__", "workflow")))
        return DBOS.start_workflow(workflow, *args, **kwargs)


def wait(handle: Any) -> Any:
    """Return the result of a workflow. Raises if the process dies meanwhile."""
    with polling():
        return handle.get_result()


def last_workflow(world: WorldHandle) -> Any:
    """Wait until no workflow is unfinished, and return the handle of the last one started, or None."""
    with polling():
        while DBOS.list_workflows(status=_UNFINISHED, limit=1, load_input=False, load_output=False):
            _raise_if_stopped(world)
            real_sleep()
    started = DBOS.list_workflows(has_parent=False, sort_desc=True, limit=1)
    return DBOS.retrieve_workflow(started[0].workflow_id) if started else None


def _raise_if_stopped(world: WorldHandle) -> None:
    """Raise if the awaited workflow was stopped, since it will never finish."""
    if world.gate.closed:
        raise SagaStopped(world.gate.closed)
    world.gate.actor.process.raise_if_dead()
    if lost:
        raise lost[0]


def _refuse_pauses(world: WorldHandle) -> None:
    """Reject a pause in advance. Inside a step, DBOS would retry the error."""
    if any(FAULTS[injection.fault].pauses for injection in world.gate.plan):
        raise UsageError(
            "a process that runs DBOS cannot be paused",
            advice="The takeover would need a second DBOS instance in this process, and DBOS "
            "allows only one. "
            "Remove pause from families=.",
        )


def _require_not_launched() -> None:
    if compat.is_launched():
        raise UsageError(
            "DBOS has already been launched",
            advice="Dbos launches it for each run with its own database. Call DBOS() and DBOS.launch() where "
            "the program starts, not where the workflows are defined. DBOS.destroy() stops a running "
            "instance.",
        )


def _destroy(engine: Any) -> None:
    """Destroy DBOS and join its workers, which would otherwise be reported as threads of the saga."""
    workers = compat.worker_threads(engine)
    DBOS.destroy()
    for thread in workers():
        thread.join(_JOIN_S)
