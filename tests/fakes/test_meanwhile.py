"""What others do meanwhile in the bundled systems, and calls of which a part is done."""

from collections.abc import Callable
from typing import Any, NamedTuple

import pytest

from sagaproof._inject.gate import Gate
from sagaproof._intercept.direct import ToolError
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.event import Applied, ConcurrentWrite, Wrote
from sagaproof._model.plan import Plan
from sagaproof._world.system import System
from sagaproof_fakes.billing import Billing
from sagaproof_fakes.crm import Crm
from sagaproof_fakes.desk import Desk
from sagaproof_fakes.ledger import Ledger
from sagaproof_fakes.mail import Mail

SYSTEMS: tuple[type[System], ...] = (Crm, Billing, Ledger, Mail, Desk)
MAIL = {"to": "ada@example.com", "subject": "Your credit", "body": "It is on its way."}


@pytest.fixture
def under() -> Callable[[str], WorldHandle]:
    """`under(plan)`: all bundled systems, with something in each, at the beginning of a run."""

    def under(plan: str) -> WorldHandle:
        world = WorldHandle({system.name: system() for system in SYSTEMS})
        world.begin(Gate(world.state, Plan.parse(plan)))
        world.crm.add_order("4921", total="2500.00", status="pending")
        world.crm.add_ticket("9104", order="4921")
        world.billing.add_customer("ada")
        world.billing.add_invoice("draft", status="draft")
        world.billing.add_invoice("open")
        world.billing.add_payment("held", status="authorized")
        for account in ("cash", "sales"):
            world.ledger.add_account(account)
        world.ledger.add_pending(debit="cash", credit="sales", amount=500)
        return world

    return under


class Barred(NamedTuple):
    """A call, its undo, where the undo finds its argument in the answer, and how it is refused."""

    args: dict[str, Any]
    undo: str
    by: str | None
    code: str


BARRED: dict[str, Barred] = {
    "crm.create_contact": Barred(
        {"email": "g@example.com", "name": "G"}, "delete_contact", "id", "409 contact_in_use"
    ),
    "crm.set_order_status": Barred(
        {"order_id": "4921", "status": "confirmed"}, "set_order_status", None, "409 illegal_transition"
    ),
    "crm.set_ticket_status": Barred(
        {"ticket_id": "9104", "status": "solved"}, "set_ticket_status", None, "409 ticket_closed"
    ),
    "billing.create_customer": Barred({"name": "G"}, "delete_customer", "id", "409 customer_in_use"),
    "billing.create_invoice": Barred(
        {"customer": "ada", "total": 5}, "delete_invoice", "id", "409 not_draft"
    ),
    "billing.finalize_invoice": Barred({"invoice_id": "draft"}, "void_invoice", "id", "409 invoice_paid"),
    "billing.authorize_payment": Barred(
        {"customer": "ada", "amount": 7}, "void_payment", "id", "409 captured"
    ),
    "billing.charge": Barred(
        {"customer": "ada", "amount": 7}, "refund_payment", "id", "409 already_refunded"
    ),
    "billing.capture_payment": Barred({"payment_id": "held"}, "refund_payment", "id", "409 already_refunded"),
    "billing.pay_invoice": Barred(
        {"invoice_id": "open"}, "refund_payment", "payment_id", "409 already_refunded"
    ),
    "billing.issue_credit": Barred(
        {"customer": "ada", "amount": 7}, "reverse_credit", "id", "409 credit_spent"
    ),
    "billing.issue_credits": Barred(
        {"items": [{"customer": "ada", "amount": 7}]}, "reverse_credits", "batch", "409 credit_spent"
    ),
    "ledger.create_account": Barred({"name": "new"}, "close_account", "id", "409 balance_not_zero"),
    "ledger.post_transfer": Barred(
        {"debit": "cash", "credit": "sales", "amount": 7}, "reverse_transfer", "id", "409 account_frozen"
    ),
    "ledger.post_transfers": Barred(
        {"items": [{"debit": "cash", "credit": "sales", "amount": 7}]},
        "reverse_transfers", "batch", "409 account_frozen",
    ),
    "ledger.create_pending": Barred(
        {"debit": "cash", "credit": "sales", "amount": 7}, "void_pending", "id", "409 pending_settled"
    ),
    "ledger.post_pending": Barred({"pending_id": "tr_1"}, "reverse_transfer", "id", "409 account_frozen"),
    "mail.create_draft": Barred(MAIL, "delete_draft", "id", "409 already_sent"),
    "mail.schedule_send": Barred(
        {**MAIL, "send_at": "2026-01-06T10:00:00Z"}, "cancel_scheduled", "id", "409 already_sent"
    ),
}  # fmt: skip


def with_trait(trait: str) -> set[str]:
    """The operations of the bundled systems that have a trait."""
    return {op.full for one in SYSTEMS for op in one().operations().values() if trait in op.traits}


def test_each_operation_whose_effect_is_used_up_is_here() -> None:
    assert BARRED.keys() == with_trait("consumed")


@pytest.mark.parametrize("full", BARRED)
def test_what_is_used_up_cannot_be_taken_back_and_says_why(
    under: Callable[[str], WorldHandle], full: str
) -> None:
    barred = BARRED[full]
    system, _, name = full.partition(".")
    world = under(f"{full}.1=consumed")
    direct = getattr(world.direct, system)
    answer = getattr(direct, name)(**barred.args)
    ref = str(getattr(world, system).operations()[barred.undo].ref)
    back = {**barred.args, **answer["previous"]} if barred.by is None else {ref: answer[barred.by]}
    with pytest.raises(ToolError, match=barred.code):
        getattr(direct, barred.undo)(**back)
    assert [event.kind for event in world.state.log if isinstance(event, ConcurrentWrite)] == ["consumed"]


@pytest.mark.parametrize("full", sorted(with_trait("consumed")))
def test_without_the_fault_the_same_undo_is_accepted(under: Callable[[str], WorldHandle], full: str) -> None:
    barred = BARRED[full]
    system, _, name = full.partition(".")
    world = under("")
    direct = getattr(world.direct, system)
    answer = getattr(direct, name)(**barred.args)
    ref = str(getattr(world, system).operations()[barred.undo].ref)
    back = {**barred.args, **answer["previous"]} if barred.by is None else {ref: answer[barred.by]}
    assert getattr(direct, barred.undo)(**back)


CHANGED: dict[str, dict[str, Any]] = {
    **{full: barred.args for full, barred in BARRED.items()},
    "crm.assign_ticket": {"ticket_id": "9104", "assignee": "alex"},
    "crm.add_note": {"ticket_id": "9104", "text": "called"},
    "crm.add_notes": {"ticket_ids": ["9104"], "text": "called"},
    "billing.set_customer_email": {"customer_id": "ada", "email": "moved@example.com"},
}


@pytest.mark.parametrize("full", sorted(with_trait("meddled")))
def test_what_others_change_is_valid_and_no_effect_of_the_saga(
    under: Callable[[str], WorldHandle], full: str
) -> None:
    system, _, name = full.partition(".")
    world = under(f"{full}.1=meddled")
    getattr(getattr(world.direct, system), name)(**CHANGED[full])
    mine = sum(isinstance(event, Applied) for event in world.state.log)
    seen = len(world.state.log)
    world.gate.deliver_late_calls()
    later = world.state.log[seen:]
    assert any(isinstance(event, Wrote) for event in later)
    assert sum(isinstance(event, Applied) for event in world.state.log) == mine == 1
    assert not list(getattr(world, system).broken())


def test_what_others_set_is_neither_what_is_there_nor_what_was(under: Callable[[str], WorldHandle]) -> None:
    world = under(
        "crm.set_order_status.1=meddled,crm.set_ticket_status.1=meddled,crm.assign_ticket.1=meddled"
    )
    world.direct.crm.set_order_status(order_id="4921", status="confirmed")
    world.direct.crm.set_ticket_status(ticket_id="9104", status="pending")
    world.direct.crm.assign_ticket(ticket_id="9104", assignee="alex")
    world.gate.deliver_late_calls()
    assert world.crm.orders["4921"]["status"] == "cancelled"
    assert world.crm.tickets["9104"]["status"] == "solved"
    assert world.crm.tickets["9104"]["assignee"] == "kim"


@pytest.mark.parametrize("name", ["send", "send_draft", "send_many"])
def test_a_mail_that_was_accepted_comes_back_after_the_end(
    under: Callable[[str], WorldHandle], name: str
) -> None:
    world = under(f"mail.{name}.1=bounced")
    many = {"recipients": ["a@example.com", "b@example.com"], "subject": "s", "body": "b"}
    draft = world.direct.mail.create_draft(**MAIL)["id"]
    args = {"send": MAIL, "send_draft": {"draft_id": draft}, "send_many": many}[name]
    getattr(world.direct.mail, name)(**args)
    assert not world.mail.bounces
    world.gate.deliver_late_calls()
    assert [row["message"] for row in world.mail.bounces.rows.values()] == ["msg_1"]
    assert world.mail.messages["msg_1"]["status"] == "bounced"


# Many at once -------------------------------------------------------------------------------------------


class Many(NamedTuple):
    """A call with many items, the field of its answer that says what was done, and its undo."""

    args: dict[str, Any]
    done: str
    undo: str | None


MANY: dict[str, Many] = {
    "crm.add_notes": Many({"ticket_ids": ["9104", "none", "t2"], "text": "called"}, "notes", "delete_notes"),
    "billing.issue_credits": Many(
        {"items": [{"customer": c, "amount": 1} for c in ("ada", "nobody", "ada")]},
        "credits", "reverse_credits",
    ),
    "ledger.post_transfers": Many(
        {"items": [{"debit": "cash", "credit": c, "amount": 1} for c in ("sales", "none", "sales")]},
        "transfers", "reverse_transfers",
    ),
    "mail.send_many": Many(
        {"recipients": ["a@example.com", "nobody", "b@example.com"], "subject": "s", "body": "b"},
        "messages", None,
    ),
}  # fmt: skip


def test_each_operation_with_many_items_is_here() -> None:
    assert MANY.keys() == with_trait("bulk")


@pytest.mark.parametrize("full", MANY)
@pytest.mark.parametrize(("fault", "done", "refused"), [("", 2, [1]), ("some-refused", 1, [1, 2])])
def test_each_item_is_done_or_refused_by_itself_and_all_are_taken_back_together(
    under: Callable[[str], WorldHandle], full: str, fault: str, done: int, refused: list[int]
) -> None:
    many = MANY[full]
    system, _, name = full.partition(".")
    world = under(f"{full}.1={fault}" if fault else "")
    world.crm.add_ticket("t2")
    direct = getattr(world.direct, system)
    operation = getattr(world, system).operations()[name]
    answer = getattr(direct, name)(**many.args, key="k")
    items = many.args[str(operation.bulk)]
    assert len(answer[many.done]) == done
    assert answer["refused"] == [items[i] for i in refused]
    if many.undo is None:
        with pytest.raises(ToolError, match="409 irreversible"):
            direct.undo_by_key(name, "k")
    else:
        getattr(direct, many.undo)(**{str(operation.ref): answer[str(operation.ref)]})
        with pytest.raises(ToolError, match=r"40[49]"):
            getattr(direct, many.undo)(**{str(operation.ref): answer[str(operation.ref)]})


@pytest.mark.parametrize("full", [full for full, many in MANY.items() if many.undo])
@pytest.mark.parametrize("fault", ["partial", "partial-422", "some-refused"])
def test_what_was_done_of_it_is_taken_back_by_its_key(
    under: Callable[[str], WorldHandle], full: str, fault: str
) -> None:
    system, _, name = full.partition(".")
    world = under(f"{full}.1={fault}")
    direct = getattr(world.direct, system)
    try:
        getattr(direct, name)(**MANY[full].args, key="k")
    except ToolError as error:
        assert error.code.startswith("injected_partial")  # noqa: PT017  # one of three does not raise
    assert direct.undo_by_key(name, "k")["undone"]
    assert not list(getattr(world, system).broken())
