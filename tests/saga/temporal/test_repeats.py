"""A workflow follows the rule for repeats, and one that made its repeat before that rule still replays."""

import pytest
from temporalio import workflow
from temporalio.worker import Replayer
from tests.saga.temporal.driver import WORKFLOWS, driving
from tests.saga.temporal.record import DOUBTS, REPEATS

from sagaproof.saga._engine import compensation, delivery, order, outcomes, shared_fields, unsent

pytestmark = [pytest.mark.integration, pytest.mark.asyncio]

PATCHES = {module.PATCH for module in (compensation, delivery, order, outcomes, unsent)} | {
    shared_fields.ANY_TOOLS
}

each_story = pytest.mark.parametrize("story", REPEATS + DOUBTS)


@pytest.mark.sampled(2)
@each_story
async def test_story_ends_as_it_should(address, story):
    async with driving(address) as driver:
        await story(driver)


@pytest.mark.sampled(2)
@each_story
async def test_workflow_from_before_the_rule_keeps_its_path(address, monkeypatch, story):
    patched = workflow.patched
    with monkeypatch.context() as patch:
        patch.setattr(workflow, "patched", lambda name: name not in PATCHES and patched(name))
        async with driving(address) as driver:
            with pytest.raises(AssertionError):
                await story(driver)
            history = await driver.handle.fetch_history()
    assert history.events[-1].HasField("workflow_execution_completed_event_attributes")
    await Replayer(workflows=WORKFLOWS, build_id="test").replay_workflow(history)
