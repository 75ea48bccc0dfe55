"""`sagaproof.engines.Dbos`: run an unmodified DBOS workflow as the saga under test."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from importlib.util import find_spec
from types import ModuleType
from typing import Any

from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.claim import Claim
from sagaproof.errors import UsageError


class Dbos:
    """Launches DBOS in each process of each run, with a database that starts empty.

    `url` names a PostgreSQL database that is only for tests. It is created if it is missing and emptied for
    each run; one that holds other workflows is refused. Without a URL, a SQLite file in `world.path` is used.
    `config` is passed to DBOS and overrides sagaproof's settings.

    DBOS allows one instance per process, so none may be running when a run begins.
    """

    def __init__(self, url: str = "", *, config: Mapping[str, Any] | None = None) -> None:
        self.url = url
        self._config = dict(config or {})
        self._database: Any = None

    def run(self, world: WorldHandle, workflow: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
        """Start a workflow, wait for it, and return its result or raise its exception.

        The workflow id is that of an enclosing `SetWorkflowID`, or else the workflow's name.
        """
        with self.launched(world):
            engine = _process_module()
            return engine.wait(engine.start(workflow, args, kwargs))

    def recover(self, world: WorldHandle) -> Any:
        """Launch DBOS as a restarted process would, and wait until it has finished the pending workflows.

        Returns the result, or raises the exception, of the last top-level workflow. Returns `Claim.REFUSED`
        if the process died before DBOS had registered one.
        """
        with self.launched(world):
            engine = _process_module()
            found = engine.last_workflow(world)
            return Claim.REFUSED if found is None else engine.wait(found)

    @contextmanager
    def launched(self, world: WorldHandle) -> Iterator[None]:
        """Launch DBOS for the duration of the block, for a test that does more than start one workflow."""
        with _process_module().launched(world, self._get_database, self._config):
            yield

    def _get_database(self) -> Any:
        """Return the database, creating it on first use."""
        if self._database is None:
            self._database = _process_module().database(
                self.url, self._config.get("dbos_system_schema", "dbos")
            )
        return self._database


def _process_module() -> ModuleType:
    """Import the module that needs DBOS."""
    if find_spec("dbos") is None:
        raise UsageError(
            "this saga runs on DBOS, which is not installed",
            advice='Install it: pip install "dbos>=3.4"',
        )
    from sagaproof._drivers.engines.dbos import process as dbos_process  # noqa: PLC0415  # imports DBOS

    return dbos_process
