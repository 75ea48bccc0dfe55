import gc
import logging
from pathlib import Path

import pytest
from temporalio.worker.workflow_sandbox import SandboxRestrictions
from tests.saga.temporal.driver import FAST_TIMERS
from tests.temporal_server import development_server

# Once a test has imported FastMCP, beartype's import hook is installed. Each sandbox would then import
# beartype anew, which wraps `typing.Generic` once more, until some 800 sandboxes cause a RecursionError.
SandboxRestrictions.default.passthrough_modules.add("beartype")


@pytest.fixture(scope="module")
def address():
    with development_server(*FAST_TIMERS) as address:
        yield address


@pytest.fixture(autouse=True)
def importable_workflows(monkeypatch):
    """Temporal's sandbox imports a workflow's module again, by name."""
    monkeypatch.syspath_prepend(Path(__file__).parents[3])


@pytest.fixture
def no_failed_task_or_leak(caplog):
    yield
    gc.collect()
    records = [*caplog.get_records("call"), *caplog.records]
    ours = ("sagaproof", "temporalio.activity")
    assert [one for one in records if one.levelno >= logging.WARNING and not one.name.startswith(ours)] == []
