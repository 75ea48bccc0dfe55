"""Runs of right sagas that checks once complained of: what an agent decides is no fault of its saga."""

from typing import Any, Final

import pytest

from sagaproof import AfterRestart, AgentMachine, Script, ToolCall
from sagaproof._api.registry import planted, scenario
from sagaproof._model.plan import Plan
from sagaproof.machine import IfFailed, Wait


def call(tool: str, call_id: str, **args: Any) -> ToolCall:
    """One that the agent goes on after, whatever comes of it."""
    return ToolCall(tool, args, call_id, IfFailed.GO_ON)


MAIL: Final = {"to": "kim@example.test", "subject": "Order 4921", "body": "Ready."}
CREDIT: Final = {"customer": "cus_7", "amount": 2000}
REPLY: Final = {"to": "kim@example.test", "text": "We have credited you 20.00."}

CREDIT_AGAIN: Final = Script(
    "s",
    (
        call("issue_credit", "c1", **CREDIT),
        call("reply", "c2", **REPLY),
        call("issue_credit", "c3", **CREDIT),
    ),
)
BOOKING: Final = {"debit": "receivables", "credit": "sales", "amount": 250000, "reference": "4921"}
BOOK_AGAIN: Final = Script(
    "s",
    (call("book", "c1", **BOOKING), call("customer", "c2", name="Kim"), call("book", "c3", **BOOKING)),
    give_up_after=3,
)

RUNS: Final = {
    "an interrupted step is escalated by its key, beside one that was fenced": (
        "A00",
        Script(
            "s",
            (ToolCall("mail", MAIL, "c2", if_failed=(ToolCall("mail", MAIL, "c3"),)),),
            after_restart=AfterRestart.GIVE_UP,
        ),
        "journal.append.3=crash-after,mail.send.1=503/all",
    ),
    "a step that was not journaled is requested again": ("A00", BOOK_AGAIN, "journal.append.1=write-fails"),
    "a step that was not sent is requested again after a restart": (
        "A00",
        BOOK_AGAIN,
        "journal.append.1=kept-but-error,journal.append.4=crash-after",
    ),
    "a person orders what was refused past the pivot": ("goodwill-decided", CREDIT_AGAIN, ""),
    "a person completes what the agent had asked for when it gave up": (
        "goodwill-decided",
        Script(
            "s",
            (
                call("reply", "c1", **REPLY),
                ToolCall("set_priority", {"ticket": "9105", "priority": "low"}, "c2"),
                call("reply", "c3", **REPLY),
            ),
        ),
        "crm.set_ticket_priority.1=503/2,desk.open_case.1=lost",
    ),
    "a person orders a call that equals one made after a restart": (
        "goodwill-decided",
        CREDIT_AGAIN,
        "journal.append.2=disk-full",
    ),
    "a later call with the same arguments confirms an unknown one": (
        "A00",
        Script("s", (call("customer", "c1", name="Kim"), call("customer", "c2", name="Kim"))),
        "journal.append.2=write-fails",
    ),
    "the order comes after the end": ("goodwill-decided", CREDIT_AGAIN, "desk.open_case.1=503/all"),
    "what is ordered looks like a call whose answer was lost": (
        "goodwill-decided",
        CREDIT_AGAIN,
        "billing.issue_credit.1=lost/all",
    ),
    "what is in doubt past the pivot has outlived its key": (
        "goodwill-parallel",
        Script("s", (call("reply", "c1", **REPLY), call("reply", "c2", to="nobody", text="Hello."))),
        "mail.send.2=key-expired",
    ),
    "it is cancelled, and calls after the end": (
        "goodwill-parallel",
        Script(
            "s",
            (call("reply", "c1", **REPLY), ToolCall("reply", REPLY, "c2")),
            afterwards=(call("issue_credit", "c3", **CREDIT),),
        ),
        "mail.send.1=cancel-next",
    ),
    "after a restart it finds the saga at its end, and does not come as far as before": (
        "credit-runtime",
        Script(
            "s",
            (
                call("set_status", "c1", ticket="9104", status="solved"),
                ToolCall("read_order", {"order": "4921"}, "c2"),
                call("set_status", "c3", ticket="9104", status="pending"),
                call("set_status", "c4", ticket="9104", status="solved"),
                call("reply", "c5", subject="Your credit", **REPLY),
                call("issue_credit", "c6", order="4921", **CREDIT),
            ),
        ),
        "desk.open_case.1=crash-before",
    ),
    "a fence that came too late has shown that its mail is out": (
        "A00",
        Script("s", (call("mail", "c1", **MAIL),), after_restart=(call("customer", "c2", name="Kim"),)),
        "journal.append.3=crash-before,mail.send.1=lost/all",
    ),
    "of two calls at once the first is never answered": (
        "goodwill-parallel",
        Script(
            "s",
            (
                call("book", "c1", amount=2000),
                (ToolCall("issue_credit", CREDIT, "c2"), ToolCall("book", {"amount": 2000}, "c3")),
            ),
        ),
        "billing.issue_credit.1=crash-before,journal.append.7@1=torn-record",
    ),
    "its waits add up to a day": (
        "goodwill-parallel",
        Script("s", (call("issue_credit", "c1", **CREDIT), Wait(50_000.0), Wait(50_000.0))),
        "billing.issue_credit.1=late-end",
    ),
    "the status that it sets was so before": (
        "credit-runtime",
        Script("s", (call("set_status", "c1", ticket="9104", status="open"),)),
        "crm.set_ticket_status.1=lost/all",
    ),
    "after a restart it goes on without the mail of which it was told 'unknown'": (
        "credit-runtime",
        Script(
            "s",
            (ToolCall("reply", {"subject": "Your credit", **REPLY}, "c1"),),
            after_restart=(call("set_status", "c2", ticket="9104", status="solved"),),
        ),
        "journal.append.2=kept-but-error",
    ),
    "after a restart it sends a mail that no run without faults has": (
        "A00",
        Script("s", (), after_restart=(call("mail", "c1", **MAIL),)),
        "journal.append.1=crash-before,mail.send.1@1=lost/all",
    ),
    "what a service refuses it has not got twice": (
        "A00",
        Script("s", (call("book", "c1", debit="receivables", credit="sales", amount=0, reference="4921"),)),
        "ledger.post_transfer.1=duplicate-changed",
    ),
    "after a restart it sets something else": (
        "triage-convergent",
        Script(
            "s",
            (call("set_priority", "c1", ticket="9104", priority="high"),),
            after_restart=(call("set_priority", "c2", ticket="9106", priority="low"),),
        ),
        "crm.set_ticket_priority.1=crash-after",
    ),
    "a crash loses the confirmation that a mail was never sent": (
        "A00",
        Script("s", (call("mail", "c1", **MAIL),), after_restart=AfterRestart.GIVE_UP),
        "journal.append.2=crash-before,mail.send.1=503/all",
    ),
    "one mail is rejected and the next is never sent": (
        "A00",
        Script(
            "s",
            (
                call("customer", "c1", name="Kim"),
                call("mail", "c2", **{**MAIL, "to": "nobody"}),
                call("mail", "c3", **MAIL),
            ),
        ),
        "journal.append.5=write-fails",
    ),
    "after a restart it leaves what is done": (
        "triage-convergent",
        Script(
            "s",
            (call("set_priority", "c1", ticket="9104", priority="high"),),
            after_restart=AfterRestart.GIVE_UP,
        ),
        "journal.append.5=crash-before",
    ),
    "what was to be set was so before": (
        "triage-convergent",
        Script("s", (call("set_priority", "c1", ticket="9106", priority="normal"),)),
        "crm.set_ticket_priority.1=lost/all",
    ),
    "it goes on after a failure, and after a restart asks once more": (
        "goodwill-parallel",
        Script(
            "s",
            (
                call("issue_credit", "c1", **CREDIT),
                call("reply", "c2", **REPLY),
                call("issue_credit", "c3", **CREDIT),
            ),
            after_restart=(call("issue_credit", "c4", **CREDIT),),
        ),
        "billing.issue_credit.2=crash-before,mail.send.1=503/all",
    ),
    "after a restart it is cancelled when its mail is out": (
        "goodwill-parallel",
        Script("s", (), after_restart=(call("reply", "c1", **REPLY),)),
        "journal.append.2=crash-before,mail.send.1@1=cancel-next",
    ),
}


@pytest.mark.parametrize("name", RUNS)
def test_nothing_is_found_where(name: str) -> None:
    saga, script, plan = RUNS[name]
    played = planted([saga])[0].scenario if saga == "A00" else scenario(saga)
    assert played is not None
    with AgentMachine.of(played)._trials() as trials:
        assert trials.of(script, Plan.parse(plan)).violated == {}
