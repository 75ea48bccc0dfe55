"""Workflows that an earlier release started replay on this one. A failure here: see CONTRIBUTING.md."""

import base64
import json
import re

import pytest
from temporalio import workflow
from temporalio.client import WorkflowHistory
from temporalio.testing import ActivityEnvironment
from temporalio.worker import Interceptor, Replayer, WorkflowInboundInterceptor, WorkflowOutboundInterceptor
from tests.saga.temporal.driver import WORKFLOWS
from tests.saga.temporal.record import HISTORIES
from tests.saga.temporal.shop import ACTIVITIES
from tests.saga.temporal.workflows import Order

from sagaproof.saga._engine import compensation

# Folders 2, 6 and 8 are from the engine before a patch, on the paths that it changes.
each_history = pytest.mark.parametrize(
    "path", sorted(HISTORIES.glob("*/*.json")), ids=lambda path: f"{path.parent.name}/{path.stem}"
)


def load(path):
    history = json.loads(path.read_text())
    started = history["events"][0]["workflowExecutionStartedEventAttributes"]
    return WorkflowHistory.from_json(started["workflowId"], history)


def scheduled(history):
    for event in history.events:
        if event.HasField("activity_task_scheduled_event_attributes"):
            task = event.activity_task_scheduled_event_attributes
            yield task.activity_type.name, json.loads(task.input.payloads[0].data)


def without_wording(activities):
    return [(name, request | {"case": None}) for name, request in activities]


class Spy(Interceptor):
    """Collects activity inputs. Temporal's replay does not compare them, but the keys are in them."""

    def __init__(self):
        self.activities = []

    def workflow_interceptor_class(self, _):
        activities = self.activities

        class Outbound(WorkflowOutboundInterceptor):
            def start_activity(self, given):
                activities.append((given.activity, json.loads(json.dumps(given.args[0]))))
                return super().start_activity(given)

        class Inbound(WorkflowInboundInterceptor):
            def init(self, outbound):
                super().init(Outbound(outbound))

        return Inbound


@each_history
@pytest.mark.asyncio
async def test_history_replays_silently_with_the_same_keys_and_arguments(path, caplog):
    caplog.set_level("DEBUG", "sagaproof")
    history, spy = load(path), Spy()
    await Replayer(workflows=WORKFLOWS, interceptors=[spy], build_id="test").replay_workflow(history)
    assert without_wording(spy.activities) == without_wording(scheduled(history))
    assert caplog.records == []


@each_history
@pytest.mark.asyncio
async def test_activities_that_were_scheduled_before_an_upgrade_still_run(path):
    activities = {getattr(one, "__temporal_activity_definition").name: one for one in ACTIVITIES}
    for name, request in scheduled(load(path)):
        assert await ActivityEnvironment().run(activities[name], request)


@pytest.mark.asyncio
async def test_change_to_the_engine_is_noticed(monkeypatch):
    monkeypatch.setattr(compensation, "_is_undo_pending", lambda _: False)
    with pytest.raises(workflow.NondeterminismError):
        await Replayer(workflows=[Order], build_id="test").replay_workflow(load(HISTORIES / "1/waiting.json"))


@each_history
def test_history_names_no_host_or_file(path):
    text = path.read_text()
    payloads = [base64.b64decode(data).decode() for data in re.findall(r'"data":"(.*?)"', text)]
    assert set(re.findall(r'"identity":"(.*?)"', text)) == {"test"}
    assert re.findall(r"\.py\b|@", " ".join([text, *payloads])) == []
