"""Checks of the runtime with a lookup that is not the built-in one of the fakes."""

import httpx
import pytest

from sagaproof import AfterRestart, AgentMachine, Script, ToolCall, observed, write
from sagaproof._model.plan import Plan
from sagaproof.saga import ABSENT, CallableDesk, Found, Runtime, Saga, tool
from sagaproof_scenarios.keyed_api import KeyedApi

API = KeyedApi()
REPLY = (ToolCall("reply", {}, "c1"),)
PLAN = Plan.parse("mail.send.1=crash-before,crm.get_contact.1@1=503/all")


def search(_step):
    API.get("crm", "/contacts/cus_7")
    return ABSENT


@tool(effect="irreversible", lookup=search)
def reply(*, key: str):
    """Mail the customer."""
    return API.send("POST", "mail", "/messages", {"to": "ada@example.com", "subject": "s", "body": "b"}, key)


def open_vague_case(_case, key):
    return API.send("POST", "desk", "/cases", {"title": "see s/c1", "package": {}}, key)["id"]


@pytest.mark.parametrize(
    ("after_restart", "open_case", "violated"),
    [
        (AfterRestart.GIVE_UP, API.open_case, []),
        (AfterRestart.GIVE_UP, open_vague_case, ["full-picture"]),
        (AfterRestart.GO_ON, API.open_case, []),
    ],
)
def test_a_lookup_fails_after_a_crash(after_restart, open_case, violated):
    def resume(world) -> Saga:
        return Runtime([reply], journal=world.journal, desk=CallableDesk(open_case)).resume("s")

    machine = type("Support", (AgentMachine,), {"agent": resume, "recover": resume})
    with machine._trials() as trials:
        trial = trials.of(Script("s", REPLY, give_up_after=1, after_restart=after_restart), PLAN)
    assert (trial.history.claim.value, list(trial.violated)) == ("escalated", violated)


@pytest.mark.parametrize(("has_lookup", "violated"), [(True, False), (False, True)])
def test_an_effect_that_an_observed_lookup_found_before_a_crash_is_not_forgotten(
    respx_mock, has_lookup, violated
):
    url = "https://shop.test/holds"
    respx_mock.post(url).respond(json={"id": "hold_1"})
    respx_mock.get(url).respond(json=[{"id": "hold_1"}])

    def find(step):
        if not has_lookup:
            return Found({"id": "a guess"})
        return Found(httpx.get(url, params={"key": step.key}).json()[0])

    @tool(effect="compensable", undo=lambda step: httpx.delete(f"{url}/{step.ref}"), ref="id", lookup=find)
    def hold(*, key: str):
        """Hold an item."""
        return httpx.post(url, headers={"Idempotency-Key": key}).raise_for_status().json()

    def resume(world) -> Saga:
        return Runtime([hold], journal=world.journal).resume("s")

    shop = observed(
        "https://shop.test", key="Idempotency-Key", writes=[write("POST /holds", undo="DELETE /holds/{id}")]
    )
    machine = type("Shop", (AgentMachine,), {"agent": resume, "recover": resume, "systems": [shop]})
    script = Script("s", (ToolCall("hold", {}, "c1"),), after_restart=(ToolCall("hold", {}, "c2"),))
    with machine._trials() as trials:
        trial = trials.of(script, Plan.parse("shop.post_holds.1=lost/all,journal.append.4=crash-before"))
    assert ("nothing-forgotten" in trial.violated) is violated
