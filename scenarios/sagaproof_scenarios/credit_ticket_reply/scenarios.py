"""The initial data, the agent's scripts and a scenario for each variant."""

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

from sagaproof import AfterRestart, Answer, Scenario, Script, ToolCall, World
from sagaproof.saga import Saga
from sagaproof.settings import Settings
from sagaproof_scenarios.credit_ticket_reply import after_reply, on_runtime, sagas
from sagaproof_scenarios.credit_ticket_reply.dispatcher import LatePush

__all__ = ["SCENARIOS", "set_up"]

_HERE = Path(__file__).parent
_SYSTEMS = ("crm", "billing", "mail", "desk")
TICKET = "9104"
ORDER = "4921"


def set_up(world: World) -> None:
    """Create an order of 2,500.00 with an open ticket, and an older credit for another order."""
    contact = world.crm.add_contact("cus_7")
    world.billing.add_customer("cus_7", name=contact["name"], email=contact["email"])
    world.crm.add_order(ORDER, total="2500.00", contact="cus_7", status="confirmed")
    world.crm.add_ticket(TICKET, order=ORDER)
    world.billing.add_credit("cr_old", customer="cus_7", amount="40.00")


def _body(saga: Callable[[str], Any]) -> Callable[[World], Any]:
    def body(world: World) -> Any:
        set_up(world)
        return saga(TICKET)

    return body


def _late_push(world: World) -> LatePush:
    set_up(world)
    return LatePush()


def _on_runtime(world: World) -> Saga:
    set_up(world)
    return on_runtime.start(world)


async def _on_temporal(world: World) -> str:
    from sagaproof_scenarios.credit_ticket_reply.on_temporal import handle  # noqa: PLC0415 - needs an extra

    set_up(world)
    return await handle(TICKET, ORDER)


_AGENT = Script(
    "credit, ticket, reply",
    (
        ToolCall("read_order", {"order": ORDER}, "call_1"),
        ToolCall(
            "issue_credit",
            {"customer": Answer(1, "contact"), "amount": Answer(1, "total"), "order": ORDER},
            "call_2",
        ),
        ToolCall("set_status", {"ticket": TICKET, "status": "solved"}, "call_3"),
        ToolCall("reply", {"to": Answer(1, "email"), "subject": sagas.SUBJECT, "text": sagas.TEXT}, "call_4"),
    ),
)


def _reply_and_note(world: World) -> Any:
    world.crm.add_ticket(TICKET)
    return _note_after_reply(world)


def _note_after_reply(world: World) -> Any:
    return after_reply.reply_and_note(world, TICKET, "kim@example.test")


_GIVES_UP_AFTER_A_RESTART = replace(
    _AGENT, name="credit, ticket, reply; gives up after a restart", after_restart=AfterRestart.GIVE_UP
)

_CHANGES_PLAN_AFTER_A_RESTART = replace(
    _AGENT,
    name="credit, ticket, reply; after a restart another amount",
    after_restart=(
        ToolCall("issue_credit", {"customer": "cus_7", "amount": 100_000, "order": ORDER}, "call_9"),
        ToolCall("set_status", {"ticket": TICKET, "status": "pending"}, "call_10"),
    ),
)

SCENARIOS = (
    Scenario(
        "credit-rerun",
        "Credit, ticket, reply: any failure reruns the whole saga.",
        _SYSTEMS,
        body=_body(sagas.rerun),
        expected=_HERE / "credit-rerun.expected.json",
    ),
    Scenario(
        "credit-rederive",
        "Credit, ticket, reply: compensation searches for the credit instead of recording its id.",
        _SYSTEMS,
        body=_body(sagas.rederive),
        expected=_HERE / "credit-rederive.expected.json",
    ),
    Scenario(
        "credit-mail-first",
        "Credit, reply, ticket: the customer is emailed before the last step that can fail.",
        _SYSTEMS,
        body=_body(sagas.mail_first),
        expected=_HERE / "credit-mail-first.expected.json",
    ),
    Scenario(
        "credit-late-push",
        "Credit, ticket, reply, called by an agent: each undo is registered only after the response.",
        _SYSTEMS,
        agent=_late_push,
        scripts=(_AGENT,),
        expected=_HERE / "credit-late-push.expected.json",
    ),
    Scenario(
        "credit-runtime",
        "Credit, ticket, reply, called by an agent on the runtime: correct, even with crashes.",
        _SYSTEMS,
        agent=_on_runtime,
        recover=on_runtime.recover,
        scripts=(_AGENT, _GIVES_UP_AFTER_A_RESTART, _CHANGES_PLAN_AFTER_A_RESTART),
        expected=_HERE / "credit-runtime.expected.json",
        settings=Settings(faults=1),  # pairs of faults are slow; run them with `--faults 2 --runs 1000000`
    ),
    Scenario(
        "credit-temporal",
        "Credit, ticket, reply on the runtime in a Temporal workflow: correct, even if its worker dies.",
        _SYSTEMS,
        body=_on_temporal,
        saga="sagaproof_scenarios.credit_ticket_reply.on_temporal:CreditTicketReply",
        needs="temporalio",
        expected=_HERE / "credit-temporal.expected.json",
        settings=Settings(level="standard", faults=1),
    ),
    Scenario(
        "reply-runtime",
        "Reply, then a note on the ticket, on the runtime: steps after the pivot are only retried.",
        ("crm", "mail", "desk"),
        body=_reply_and_note,
        recover=_note_after_reply,
        expected=_HERE / "reply-runtime.expected.json",
    ),
)
