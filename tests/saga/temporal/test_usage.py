"""Mistakes in setting up the runtime on Temporal are reported with their remedy."""

import asyncio
import importlib
import sys

import pytest
from temporalio import workflow
from temporalio.worker.workflow_sandbox import SandboxedWorkflowRunner
from tests.messages import raises_message

from sagaproof.saga import Decision, SagaMisuse, _temporal
from sagaproof.saga._temporal.guard import Guard
from sagaproof.saga._temporal.limits import Limits
from sagaproof.saga.temporal import TemporalRuntime, decide

ONE_FILE = """
from temporalio import workflow
with workflow.unsafe.imports_passed_through():
    from sagaproof.saga.temporal import TemporalRuntime

runtime = TemporalRuntime([])

@workflow.defn
class Order:
    @workflow.run
    async def run(self): ...
"""


@pytest.mark.parametrize(
    ("option", "value"),
    [
        ("timeout_s", 0),
        ("timeout_s", "5"),
        ("timeout_s", float("inf")),
        ("decision_timeout_s", -1),
        ("name", ""),
    ],
)
def test_bad_option(option, value):
    with pytest.raises(SagaMisuse, match=f"^{option}={value!r}: pass"):
        TemporalRuntime([], **{option: value})


def test_start_outside_a_workflow():
    with raises_message(SagaMisuse, "@workflow.run"):
        TemporalRuntime([]).start()


@pytest.mark.parametrize(
    ("saga", "decision", "named"),
    [
        ("order-1", Decision.retry(), ["'order-1'", "case.saga"]),
        ("order-1:run", "retry", ["'retry'", "Decision"]),
    ],
)
def test_bad_decision_is_not_sent(saga, decision, named):
    with raises_message(SagaMisuse, *named):
        asyncio.run(decide(None, saga, decision, by="ana"))


@pytest.mark.asyncio
async def test_runtime_in_the_sandbox_stops_the_worker_from_starting(pytester):
    pytester.makepyfile(one_file=ONE_FILE)
    pytester.syspathinsert()
    definition = workflow._Definition.must_from_class(importlib.import_module("one_file").Order)
    with pytest.raises(SagaMisuse, match="imports_passed_through"):
        SandboxedWorkflowRunner().prepare_workflow(definition)


@pytest.mark.asyncio
async def test_sdk_whose_commands_cannot_be_reached_is_refused():
    with raises_message(SagaMisuse, "Upgrade sagaproof", varying=r"\d+\.\d+\.\w+"):
        Guard(Limits())  # on an ordinary event loop, which has no commands either


def test_missing_sdk(monkeypatch):
    monkeypatch.setitem(sys.modules, "temporalio", None)
    with pytest.raises(ModuleNotFoundError, match=r"pip install 'temporalio>=1\.30'"):
        importlib.reload(_temporal)


def test_old_sdk(monkeypatch):
    monkeypatch.setattr("temporalio.__version__", "1.16.0")
    with pytest.raises(ImportError, match="pip install 'temporalio>="):
        importlib.reload(_temporal)
