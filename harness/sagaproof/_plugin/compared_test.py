"""Apply the rules of the audit to a test with `compare_runs=True`."""

from collections.abc import Mapping

import pytest

from sagaproof._api.explored_test import Exploration
from sagaproof._drivers.celery_task import CeleryTask
from sagaproof._drivers.existing_test import TestRuns
from sagaproof._drivers.saga_call import saga_of
from sagaproof._inference.comparison import Comparison
from sagaproof._inference.recorded_runs import Recorded
from sagaproof._inference.recorder import Recorder
from sagaproof._intercept.databases.system import Database
from sagaproof._model.plan import EMPTY, Plan
from sagaproof._sandbox import real_time
from sagaproof._search.settings import Settings
from sagaproof._wire.declarations import ObservedService
from sagaproof._wire.observed import ObservedSystem
from sagaproof._world.system import System
from sagaproof.errors import UsageError


def compare(
    item: pytest.Function,
    exploration: Exploration,
    runs: TestRuns,
    systems: Mapping[str, System],
    *,
    settings: Settings,
    plan: str | None,
) -> Comparison:
    """Record the saga as the audit does, and judge it by the test's declarations. Raises `UsageError`."""
    others = [system for system in systems.values() if not isinstance(system, Database)]
    services = [_service_of(system, item) for system in others]
    saga = exploration.saga
    recorded = Recorded(
        item,
        exploration.body,
        runs,
        entry=saga_of(saga.given) if isinstance(saga, CeleryTask) else saga,
        number=exploration.saga_call or 1,
        name="the saga",
        may_commit=len(others) < len(systems),
        services=services,
        claim=exploration.claim,
    )
    replayed = None if plan is None else Plan.parse(plan)
    recorder = Recorder(recorded, real_time.monotonic() + (settings.seconds_max or float("inf")))
    recording = recorder.record(
        lambda one: Comparison(one, services, settings).examples(), replayed or EMPTY, lambda _: True
    )
    return Comparison(recording, services, settings, replayed)


def _service_of(system: System, item: pytest.Function) -> ObservedService:
    if isinstance(system, ObservedSystem):
        spec = system.spec
        if isinstance(spec.target, str) and spec.app is None and not (spec.is_object or spec.lent):
            return spec
    raise UsageError(
        f"compare_runs= cannot record the system {system.name!r}",
        where=item.nodeid,
        advice="It works with database(), and with observed() for an address without app= or undo_on=. "
        "Remove it.",
    )
