"""The runtime passes its own harness with every default, including the desk that only logs."""

import pytest
from hypothesis import seed, settings
from tests.seeds import soak_seeds

from sagaproof import AgentMachine, Script, ToolCall, explore
from sagaproof._api.machine_results import RESULTS
from sagaproof._machine.profiles import PROFILES
from sagaproof._model.plan import Plan
from sagaproof.machine import IfFailed
from sagaproof.saga import Runtime
from sagaproof_scenarios.credit_ticket_reply.on_runtime import issue_credit, read_order, reply, set_status
from sagaproof_scenarios.credit_ticket_reply.scenarios import set_up

TOOLS = [read_order, issue_credit, set_status, reply]
CREDIT = ToolCall("issue_credit", {"customer": "cus_7", "amount": 100, "order": "4921"}, "c1")
REPLY = ToolCall("reply", {"to": "ada@example.com", "subject": "Done", "text": "Done."}, "c2")


def start(world):
    return Runtime(TOOLS, journal=world.journal).start("ticket-9104")


def resume(world):
    return Runtime(TOOLS, journal=world.journal).resume("ticket-9104")


def support_machine(**attributes):
    # No schema says which statuses the service accepts.
    tools = {
        "read_order": {},
        "issue_credit": {},
        "set_status": {"status": ["solved", "pending"]},
        "reply": {},
    }
    return type("Support", (AgentMachine,), {"agent": start, "set_up": set_up, "tools": tools, **attributes})


@pytest.mark.soak
def test_it_passes_a_machine_at_level_basic():
    seed(1)(support_machine(options={"level": "basic"})).run(settings(max_examples=20, database=None))
    result = RESULTS.pop().as_json()
    assert (result["level"], result["unchecked"]) == ("basic", {})


@pytest.mark.parametrize("seeded", soak_seeds(4))
@pytest.mark.parametrize("recover", [None, resume], ids=["one process", "with crashes"])
def test_it_passes_a_default_machine(recover, seeded):
    machine = support_machine(recover=recover)
    seed(seeded)(machine).run(settings(**PROFILES["default"], database=None, derandomize=False))
    result = RESULTS.pop().as_json()
    assert (result["level"], result["unchecked"]) == ("strict", {})


@pytest.mark.parametrize("crash", ["journal.append.3=crash-before", "mail.send.1=crash-before"])
def test_a_failed_lookup_is_not_the_cause_of_a_case_if_the_call_then_succeeds(crash):
    """It makes no difference whether the call had already succeeded in the process that crashed."""
    attributes = {"agent": start, "recover": resume, "set_up": set_up, "tools": {"reply": {}}}
    machine = type("Support", (AgentMachine,), attributes)
    script = Script("gives up after the reply", (REPLY,), give_up_after=1)
    machine.replay(script, f"{crash},mail.lookup.1@1=503/all", level="strict")


def status(value, call_id, if_failed=IfFailed.GIVE_UP):
    return ToolCall("set_status", {"ticket": "9104", "status": value}, call_id, if_failed)


BOUNCE = REPLY._replace(args={**REPLY.args, "to": "nobody"})
JOURNAL_FAULTS = {
    "a value is set again over an update whose record was lost": (
        (status("solved", "c1"), status("pending", "c2", IfFailed.GO_ON), status("solved", "c3")),
        "crm.set_ticket_status.2:2@1=422,journal.append.4=lost-record",
    ),
    "the record of a retry is lost after a rejection": (
        (status("solved", "c1"), BOUNCE._replace(if_failed=(BOUNCE._replace(call_id="c3"),))),
        "journal.append.6=lost-record",
    ),
    "a rejection cannot be recorded": (
        (status("solved", "c1"), BOUNCE._replace(if_failed=IfFailed.GO_ON)),
        "journal.append.5=write-fails",
    ),
    "a fence cannot be recorded, and its repetition after a crash needs retries": (
        (BOUNCE._replace(if_failed=IfFailed.GO_ON),),
        "journal.append.3=disk-full,mail.undo_send.2@1=503/4",
    ),
    "a fence cannot be recorded, and its repetition in the same process keeps failing": (
        (BOUNCE._replace(if_failed=IfFailed.GO_ON), REPLY._replace(call_id="c3", if_failed=IfFailed.GO_ON)),
        "journal.append.3=disk-full,mail.undo_send.2=503/all",
    ),
}


@pytest.mark.parametrize("case", JOURNAL_FAULTS)
def test_it_is_not_blamed_for_what_its_journal_kept_from_it(case):
    calls, plan = JOURNAL_FAULTS[case]
    attributes = {"agent": start, "recover": resume, "set_up": set_up, "tools": {"reply": {}}}
    with type("Support", (AgentMachine,), attributes)._trials() as trials:
        assert trials.of(Script(case, calls), Plan.parse(plan)).violated == {}


@pytest.mark.parametrize(
    "options", [{"faults": 1}, pytest.param({}, marks=pytest.mark.soak)], ids=["singles", "pairs"]
)
def test_it_passes_a_default_exploration(options):
    @explore(agent=start, scripts=[Script("credit, reply", (CREDIT, REPLY))], **options)
    def support(world):
        set_up(world)

    support()
