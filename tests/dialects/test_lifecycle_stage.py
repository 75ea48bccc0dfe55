"""HubSpot's lifecycle stage moves only forward, so its compensation takes two calls."""

import logging

import httpx
import pytest
from tests.campaigns import explored, fixes_of, problems, text_of
from tests.dialects.support import hubspot, speaking
from tests.messages import assert_any_message

from sagaproof import explore
from sagaproof.errors import UsageError
from sagaproof_fakes.crm.dialects.hubspot import HubSpot

log = logging.getLogger(__name__)
OBJECTS = "https://api.hubapi.com/crm/v3/objects"
REJECTED = "crm.create_deal.1=422"


def move(stage, **more):
    return hubspot("contacts").update("7", {"properties": {"lifecyclestage": stage, **more}}).properties


def test_a_stage_moves_back_only_after_it_was_cleared():
    with speaking(crm="hubspot") as world:
        world.crm.add_contact("7")
        stages = [move(stage)["lifecyclestage"] for stage in ("customer", "lead", "", "lead")]
        mixed = move("subscriber", plan="pro")

    assert stages == ["customer", "customer", None, "lead"]
    assert (mixed["lifecyclestage"], mixed["plan"]) == ("lead", "pro")


def test_a_custom_stage_needs_its_position():
    class Ours(HubSpot):
        lifecycle_stages = ("lead", "4711", "customer")

    with speaking(crm=Ours) as world:
        world.crm.add_contact("7")
        assert [move(stage)["lifecyclestage"] for stage in ("4711", "lead")] == ["4711", "4711"]
    with pytest.raises(UsageError, match="lifecycle_stages"), speaking(crm="hubspot") as world:  # noqa: PT012
        world.crm.add_contact("7")
        move("4711")


def update(properties):
    httpx.patch(f"{OBJECTS}/contacts/7", json={"properties": properties}, timeout=5).raise_for_status()


def upsert(properties):
    inputs = [{"id": "ada@example.com", "idProperty": "email", "properties": properties}]
    httpx.post(f"{OBJECTS}/contacts/batch/upsert", json={"inputs": inputs}, timeout=5).raise_for_status()


def campaign_of(steps, undos, plan=REJECTED, *, write=update, level="strict", attempts=1, is_logged=True):
    def write_all(values):
        for value in values:
            write(value if isinstance(value, dict) else {"lifecyclestage": value})

    def compensate(values):
        for _ in range(attempts):
            try:
                return write_all(values)
            except httpx.HTTPError:
                if is_logged:
                    log.exception("the stage of contact 7 is not restored")
        return None

    @explore(systems=["crm"], dialects={"crm": "hubspot"}, level=level)
    def test(world):
        world.crm.add_contact("7", email="ada@example.com")
        write_all(steps)
        try:
            httpx.post(f"{OBJECTS}/deals", json={"properties": {}}, timeout=5).raise_for_status()
        except httpx.HTTPError:
            for values in undos:
                compensate(values)
            raise

    return explored(test, plan)


def ids(campaign):
    return {one.partition(":")[0] for one in problems(campaign)}


PRO = {"lifecyclestage": "customer", "plan": "pro"}


@pytest.mark.parametrize("write", [update, upsert])
@pytest.mark.parametrize(
    ("steps", "undo"),
    [
        (["customer"], ["", "lead"]),
        (["", "customer"], ["", "lead"]),
        (["", "subscriber"], ["lead"]),
        (["opportunity", "customer"], ["", "lead"]),
        (["opportunity", "customer"], ["", "opportunity", "", "lead"]),
        (["customer", "", "opportunity"], ["", "lead"]),
        ([PRO], ["", {"lifecyclestage": "lead", "plan": ""}]),
        ([PRO], [{"lifecyclestage": "", "plan": ""}, "lead"]),
        ([PRO], ["", "lead", {"plan": ""}]),
    ],
)
def test_a_restored_stage_is_clean(steps, undo, write):
    campaign = campaign_of(steps, [undo], write=write)

    assert not campaign.findings, text_of(campaign)


@pytest.mark.parametrize("write", [update, upsert])
@pytest.mark.parametrize(
    ("step", "undo"),
    [
        ("customer", ["lead"]),
        ("customer", [""]),
        (PRO, [{"lifecyclestage": "lead", "plan": ""}]),
        (PRO, ["", "lead"]),
    ],
)
def test_half_a_restore_is_reported(step, undo, write):
    campaign = campaign_of([step], [undo], write=write, level="basic")

    assert ids(campaign) == {"incomplete-compensation"}
    assert_any_message(fixes_of(campaign), "clear")


@pytest.mark.parametrize("is_logged", [True, False])
@pytest.mark.parametrize("fault", ["2=503/all", "3=503/all", "2=late-end"])
def test_each_of_the_two_calls_is_a_compensation_that_must_not_fail_silently(fault, is_logged):
    plan = f"{REJECTED},crm.update_contact.{fault}"

    campaign = campaign_of(
        ["customer"], [["", "lead"]], plan, level="standard", attempts=2, is_logged=is_logged
    )

    assert ids(campaign) == (set() if is_logged else {"silent-compensation-failure"})


@pytest.mark.parametrize("fault", ["503", "lost", "again"])
@pytest.mark.parametrize("call", [1, 2])
@pytest.mark.parametrize("steps", [["customer"], ["opportunity", "customer"]])
def test_a_restore_may_start_over(steps, call, fault):
    undos = [["", stage] for stage in (*steps[:-1], "lead")]
    plan = f"{REJECTED},crm.update_contact.{len(steps) + call}={fault}"

    campaign = campaign_of(steps, undos, plan, attempts=2, is_logged=False)

    assert not campaign.findings, text_of(campaign)
