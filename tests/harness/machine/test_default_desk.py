"""A case that the runtime's default desk logs is an escalation, at every level."""

import logging

import pytest

from sagaproof import AgentMachine, Script, ToolCall
from sagaproof._model.plan import Plan
from sagaproof.saga import CallableDesk, LogDesk, Runtime, Saga
from sagaproof_scenarios.credit_ticket_reply.on_runtime import issue_credit, reply

CREDIT = ToolCall("issue_credit", {"customer": "cus_7", "amount": 100, "order": "4921"}, "c1")
REPLY = ToolCall("reply", {"to": "ada@example.com", "subject": "Done", "text": "Done."}, "c2")
AFTER_PIVOT = Script("gives up", (CREDIT, REPLY), give_up_after=2)
RUNS = {
    "a compensation fails": (
        Script("gives up", (CREDIT,), give_up_after=1),
        "billing.reverse_credit.1=422",
        ["failed-compensation"],
    ),
    "the agent gives up after the pivot": (AFTER_PIVOT, "", []),
    "it does so after an earlier failure was resolved": (AFTER_PIVOT, "billing.issue_credit.1=lost/all", []),
}


def trial_of(script, plan, level, desk_of=lambda _world: None):
    def start(world) -> Saga:
        world.billing.add_customer("cus_7")
        return Runtime([issue_credit, reply], journal=world.journal, desk=desk_of(world)).start("s")

    machine = type("Support", (AgentMachine,), {"agent": start, "options": {"level": level}})
    with machine._trials() as trials:
        return trials.of(script, Plan.parse(plan))


@pytest.mark.parametrize("level", ["basic", "standard", "strict"])
@pytest.mark.parametrize("name", RUNS)
def test_the_default_desk_passes_and_a_silent_one_fails(name, level):
    script, plan, warnings = RUNS[name]
    logged = trial_of(script, plan, level)
    assert (logged.violated, [one.kind for one in logged.verdicts.caveats]) == (
        {},
        [] if level == "strict" else warnings,
    )
    assert (
        "no-silent-residue" in trial_of(script, plan, level, lambda _: CallableDesk(lambda *_: None)).violated
    )


def test_a_disabled_logger_escalates_nothing():
    disabled = logging.getLogger("disabled desk")
    disabled.disabled = True
    assert "no-silent-residue" in trial_of(AFTER_PIVOT, "", "strict", lambda _: LogDesk(disabled)).violated


def test_an_escalation_after_the_pivot_that_omits_an_effect_is_blamed_for_that_effect():
    def vague(world):
        return CallableDesk(lambda *_: world.direct.desk.open_case(title="msg_1", package={}))

    _, cause = next(iter(trial_of(AFTER_PIVOT, "", "strict", vague).problems.values()))
    assert (cause.mistake, cause.operation) == ("incomplete-escalation", "billing.issue_credit")
