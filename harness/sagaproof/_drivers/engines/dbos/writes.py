"""Turn the writes of DBOS to its system database into points for crashes and storage faults."""

import time
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, Final

from sagaproof._drivers.engines.dbos.compat import launch
from sagaproof._inject.storage_faults import Store
from sagaproof._intercept.world_handle import WorldHandle

Record = Callable[..., dict[str, Any]]

_WAITS_S: Final = (1.0, 2.0, 4.0, 8.0)
"""The waits between attempts to write. DBOS itself would retry for ever."""


class DatabaseAway(BaseException):
    """The database stayed unavailable, so the process has to be restarted."""


class _WriteFailed(Exception):
    """One attempt to write has failed."""


lost: Final[list[DatabaseAway]] = []
"""Why the awaited workflow stopped without an outcome. A process has only one DBOS."""


def launch_with_crash_points(world: WorldHandle) -> None:
    """Launch DBOS, and make its writes crash points."""
    lost.clear()
    launch(partial(_intercepted, world=world))


def _intercepted(write: Callable[..., Any], name: str, world: WorldHandle) -> Callable[..., Any]:
    record = _RECORDS[name]
    store = Store(fails=lambda error: _WriteFailed(str(error)))

    def intercepted(*args: Any, **kwargs: Any) -> Any:
        if name == _STEP:  # DBOS recognizes a repeated write by this timestamp
            kwargs["completed_at_epoch_ms"] = kwargs.get("completed_at_epoch_ms") or int(time.time() * 1000)
        # The record must be the same in each run, so it has no times or tokens.
        durable = world.durable(lambda _: write(*args, **kwargs), name=name, store=store)
        return _retry_until_stored(lambda: durable(record(*args, **kwargs)))

    world.durable(write, name=name, store=store)  # so that plans may name it before it is first written
    return intercepted


def _retry_until_stored(write: Callable[[], Any]) -> Any:
    """Retry a write, as DBOS does when it loses its database connection."""
    for wait_s in _WAITS_S:
        try:
            return write()
        except _WriteFailed:
            time.sleep(wait_s)
    lost.append(DatabaseAway("DBOS waits for its database"))
    raise lost[0]


def _started(status: Mapping[str, Any], *_: Any, **__: Any) -> dict[str, Any]:
    return {"workflow": status["workflow_uuid"], "function": status["name"]}


def _step(result: Mapping[str, Any], *_: Any, **__: Any) -> dict[str, Any]:
    kind = "error" if result["error"] is not None else "result"
    return {"step": result["function_id"], "function": result["function_name"], "is": kind}


def _outcome(workflow: str, status: str, *_: Any, **__: Any) -> dict[str, Any]:
    return {"workflow": workflow, "status": status}


_STEP: Final = "dbos.step"
_RECORDS: Final[Mapping[str, Record]] = {"dbos.child": _started, _STEP: _step, "dbos.outcome": _outcome}
"""For each write, the function that extracts its record for the history.

The write that registers a workflow is no crash point. A crash before it leaves nothing to recover, and one
after it is a crash before the first call.
"""
