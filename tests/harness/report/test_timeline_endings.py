"""A timeline shows where the saga gave up or ended, and what came after."""

import asyncio

import pytest
from tests.campaigns import explored, text_of

from sagaproof import Script, ToolCall, explore, observed, write
from sagaproof._report.build.scenario import build_scenario
from sagaproof._report.formatting import PathShortener
from sagaproof._report.timeline.rows import timeline
from sagaproof._search.expected_findings import Outcome


class Depot:
    async def count(self):
        return 4

    async def ship(self):
        return "parcel_1"


DEPOT = observed(Depot, writes=[write("ship")], reads=["count"])


def rows(campaign):
    steps = timeline(campaign.replayed, PathShortener(stable=True))
    return [step.what.split(" at ")[0].split(":")[0] for step in steps if step.kind != "slept"]


def test_call_of_a_leftover_task_follows_the_end():
    async def saga():
        async def ship_soon():
            await asyncio.sleep(1)
            await Depot().ship()

        await asyncio.gather(Depot().count(), ship_soon())

    campaign = explored(explore(systems=[DEPOT])(saga), "depot.count.1=refused")
    assert rows(campaign) == ["depot.count", "raised ConnectionRefusedError", "depot.ship"]
    text = text_of(campaign)
    assert text.index("= raised") < text.index("2 depot.ship")
    kinds = [step.kind for step in build_scenario(Outcome(campaign)).findings[0].timeline]
    assert kinds[-1] == "call"


def test_retry_of_a_leftover_task_has_its_own_row():
    tasks = []

    async def ship_patiently():
        try:
            await Depot().ship()
        except OSError:
            await asyncio.sleep(5)
            await Depot().ship()

    async def saga():
        tasks.append(asyncio.create_task(ship_patiently()))
        await asyncio.sleep(1)

    campaign = explored(explore(systems=[DEPOT])(saga), "depot.ship.1=refused")
    assert rows(campaign) == ["depot.ship", "returned", "depot.ship"]


@pytest.mark.parametrize(("result", "row"), [(None, "returned"), ("completed", "reported 'completed'")])
def test_saga_that_claims_nothing_only_returns(result, row):
    async def saga():
        await Depot().ship()
        return result

    assert rows(explored(explore(systems=[DEPOT])(saga), "")) == ["depot.ship", row]


class Dispatcher:
    async def call(self, tool, _args, _call_id):
        return await getattr(Depot(), tool)()

    async def finish(self):
        return "completed"

    async def give_up(self):
        return "compensated"


@pytest.mark.parametrize(
    ("give_up_after", "ending"),
    [(1, ["agent gives up", "reported 'compensated'"]), (None, ["reported 'completed'"])],
)
def test_tool_call_after_the_end(give_up_after, ending):
    count, ship = ToolCall("count", {}, "c1"), ToolCall("ship", {}, "c2")
    script = Script("late", (count,), give_up_after=give_up_after, afterwards=(ship,))

    @explore(agent=Dispatcher, scripts=[script], systems=[DEPOT])
    def test():
        pass

    assert rows(explored(test, "")) == [
        "agent, step 1",
        "depot.count",
        *ending,
        "agent, step 2, after the end",
        "depot.ship",
    ]
