"""An escalation must mention a failed lookup, unless recovery continued without it."""

import pytest

from sagaproof import AfterRestart, AgentMachine, Script, ToolCall
from sagaproof._model.plan import Plan
from sagaproof.saga import ABSENT, CallableDesk, Runtime, Saga, tool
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
