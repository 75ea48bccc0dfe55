"""`reverse-order` on small sagas: values and amounts that fit several steps, turns, and resumed steps."""

import asyncio
import re
from contextlib import suppress

import httpx
import pytest
from tests.campaigns import explored
from tests.messages import assert_message
from tests.stories import told, told_by_agent, with_wallet

from sagaproof import Script, ToolCall, ToolError, explore, observed, rest, write
from sagaproof._checks.builtin.reverse_order import ReverseOrder
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.fate.record import Reason
from sagaproof._checks.protocol import HELD, State
from sagaproof._model.event import Called
from sagaproof._world.delivery import Delivery

NO_ORDER = "no order"


def outcome(history, **settings):
    """Return HELD, NO_ORDER, or the undo that comes too early and the one that it overtakes."""
    verdict = ReverseOrder(**settings).judge(history)
    if verdict.state is State.VIOLATED:
        return verdict.calls
    return HELD if verdict is HELD else NO_ORDER


@pytest.mark.parametrize(
    ("story", "expected"),
    [
        ("credit, book, mail !422 | reverse, cancel, reverse", (3, 4)),
        ("credit, book, mail !422 | cancel, reverse, cancel", HELD),
        ("credit, book, mail !422 | cancel, reverse !503", HELD),
        ("credit, insert n1, mail !422 | delete n1, reverse", HELD),
        ("credit, insert n1, mail !422 | reverse, delete n1", (3, 4)),
    ],
)
def test_the_first_attempt_to_undo_each_step_counts(story, expected):
    assert outcome(told(story, "rows")) == expected


def test_steps_keep_their_order_although_the_one_between_them_has_none():
    history = told("credit, book, status=a, mail !422 | reverse, cancel, status=open")
    assert outcome(history, independent=[("hotel.*", "*")]) == (4, 6)


@pytest.mark.parametrize("pair", [("bank.*", "crm.*"), ("crm.*", "bank.*")])
def test_both_operations_have_to_match_an_independent_pair(pair):
    assert outcome(told("credit, book, mail !422 | reverse, cancel"), independent=[pair]) == (3, 4)


def test_the_reason_names_both_undos():
    verdict = ReverseOrder().judge(told("credit, book, mail !422 | reverse, cancel"))
    assert_message(verdict.because, "bank.reverse.1", "hotel.cancel.1")


def test_a_recovery_keeps_the_order_too():
    assert outcome(told("credit, book, mail !crash-before", recovery="reverse, cancel")) == (3, 4)


@pytest.mark.parametrize(
    ("story", "expected"),
    [
        # One restore may stand for each update of its field.
        ("status=a, credit, status=b, mail !422 | status=open, reverse", HELD),
        ("status=a, credit, status=b, mail !422 | reverse, status=open", HELD),
        ("status=a, credit, status=a, mail !422 | status=open, reverse", HELD),
        ("status=a, credit, status=b !422 | status=open, reverse", (3, 4)),
        ("status=a, credit, status=b !422 | status=open, reverse, status=open", HELD),
        ("status=a, credit, status=b !422 | status=a, reverse, status=open", HELD),
        # Only the first of two equal restores has to come in its turn.
        ("credit, status=a, mail !422 | status=open, status=open, reverse", HELD),
        ("credit, status=b !lost | status=open, status=open, reverse", HELD),
        # A step that has changed nothing has no place in the order.
        ("status=a, status=a !lost | status=a, status=open", NO_ORDER),
        ("status=a, credit, status=a, mail !422 | reverse, status=a, status=open", HELD),
        # The rollback undoes a release, and then the step that was released.
        ("status=a, credit, status=open, mail !422 | status=a, reverse, status=open", HELD),
        ("status=a, credit, status=open, mail !422 | reverse, status=a, status=open", (4, 5)),
        ("status=a, credit, status=b, status=a, mail !422 | status=b, status=open, reverse", HELD),
        # Without a compensation there is no order, whichever values the saga sets.
        ("status=a, status=open, mail !422 | status=open, status=open, status=a", NO_ORDER),
    ],
)
def test_a_value_is_for_whichever_step_keeps_the_order(story, expected):
    assert outcome(told(story)) == expected


def test_a_field_that_ends_with_the_value_of_a_step_was_restored_too_early():
    verdict = ReverseOrder().judge(told("status=a, status=b, mail !422 | status=open, status=a"))
    assert verdict.calls == (3, 4)
    assert_message(verdict.claim, "crm.set_status", "'a'", "'open'")
    assert_message(verdict.because, "crm.set_status.3")


def test_a_step_without_an_effect_is_named_by_its_call():
    history = told("get, status=a, status=a !timeout | status=open, status=a, status=open", "mock")
    assert_message(ReverseOrder().judge(history).claim, "helpdesk.update.2")


@pytest.mark.parametrize(
    ("story", "expected"),
    [
        ("status=a, status=b, other status=a, mail !422 | status=open, status=a", (3, 4)),
        ("status=a, status=b, other status=a, mail !422 | status=a, status=open", HELD),
        ("status=a, status=b, status=c, other status=a, mail !422 | status=b, status=open, status=a", (5, 6)),
        ("owner=bo, status=a, status=b, other status=a, mail !422 | status=open, status=a", (4, 5)),
        (
            "get, other owner=x, status=a, status=b, other status=a, mail !422 | status=open, status=a",
            (4, 5),
        ),
        ("status=b, status=b, other status=a, mail !422 | status=a, status=open, status=b", (4, 5)),
    ],
)
def test_a_wrong_order_is_found_although_it_ends_with_the_value_of_another_writer(story, expected):
    assert outcome(told(story)) == expected


@pytest.mark.parametrize(
    ("story", "expected"),
    [
        ("debit 30, debit 12, mail !422 | refund 12, refund 30", HELD),
        ("debit 30, debit 12, mail !422 | refund 30, refund 12", (3, 4)),
        ("debit 30, credit, debit 30, mail !422 | refund 30, reverse, refund 30", HELD),
        ("debit 30, credit, debit 30, mail !422 | refund 30, refund 30, reverse", (5, 6)),
        ("debit 30, credit, debit 30 !422 | refund 30, reverse, refund 30", HELD),
        (
            "debit 30, debit 12, credit, debit 30, mail !422 | refund 30, refund 30, reverse, refund 30",
            (6, 7),
        ),
        ("debit 12, debit 30, debit 12 !422 | refund 12, refund 12", HELD),
        # Each refund is sent twice, or in two parts.
        ("debit 30, credit, debit 30, mail !422 | refund 30, refund 30, reverse, refund 30, refund 30", HELD),
        ("debit 30, debit 12, mail !422 | refund 12, refund 15, refund 15", HELD),
        ("debit 30, debit 12, mail !422 | refund 15, refund 15, refund 12, refund 15", HELD),
        ("debit 30, debit 12 !timeout | refund 30, refund 30", NO_ORDER),
        ("debit 30, debit 12, mail !422 | refund 30, refund 15", NO_ORDER),
        ("debit 12, debit 12 !422 | refund 6, refund 6", NO_ORDER),
        ("credit, debit 30 !422 | reverse, refund 30", NO_ORDER),
    ],
)
def test_an_amount_is_for_whichever_step_keeps_the_order(story, expected):
    assert outcome(told(story, **with_wallet())) == expected


@pytest.mark.parametrize(
    ("story", "expected"),
    [
        ("add -20, add -1, mail !422 | add 1, add 20", HELD),
        ("add -20, add -1, mail !422 | add 20, add 1", (3, 4)),
        ("add -20, add -1, mail !422 | add 20, add 1, add 20", (3, 4)),
        ("add -20, add -1, mail !422 | add 20, add 20, add 20, add 20", (3, 4)),
        ("add -20, add -20, mail !422 | add 20, add 1, add 20", NO_ORDER),  # the undos are equal
        ("add -20, credit, mail !422 | add 10, add 10, reverse", (3, 5)),
        ("add -20, add -1, credit, mail !422 | add 10, add 10, reverse", (4, 6)),
        ("add -1, credit, add -1, mail !422 | add 1, add 1, reverse, add 1, add 1", HELD),
        ("add -20, credit, add -20, mail !422 | add 20, add 20, reverse, add 20, add 20", HELD),
        ("add 20, add -20, add 20 !commit-fails | add -20, add 20", (3, 4)),
        ("add 20, add -1 !commit-fails | add 1, add -20", NO_ORDER),
    ],
)
def test_a_counter_in_a_row_is_judged_by_its_amounts(story, expected):
    assert outcome(told(story, "rows")) == expected


def test_a_writer_of_another_field_does_not_change_the_verdict():
    story = "status=a, status=b, mail !422 | status=open, status=a !503"
    assert outcome(told(story.replace("status=b", "other owner=x, status=b"))) == outcome(told(story))


def test_a_step_after_a_rollback_is_no_late_restore():
    story = "status=a; status=b; x: other status=c, book !422 | status=open?; status=a"
    assert outcome(told_by_agent(story)) == NO_ORDER


def test_a_restore_may_be_for_a_step_of_a_mock_that_has_changed_nothing():
    story = "get, status=a, credit, status=a, status=a, mail !422 | status=a, status=open, reverse"
    assert outcome(told(story, "mock")) is HELD


@pytest.mark.parametrize(
    ("rollback", "reason"),
    [
        ("status=a", Reason.NEVER_TRIED),
        ("status=z", Reason.UNDO_INEFFECTIVE),
        ("status=a, status=a", Reason.UNDO_INEFFECTIVE),
    ],
)
def test_bringing_back_the_value_of_a_released_step_is_no_wrong_restore(rollback, reason):
    fates = fates_of(told(f"get, status=a, status=open, mail !422 | {rollback}", "mock"))
    assert [fate.reason for fate in fates.left] == [reason]


@pytest.mark.parametrize(
    ("steps", "expected"),
    [
        ("credit & book", NO_ORDER),
        ("get & credit & book", NO_ORDER),
        ("credit & get; book", (3, 4)),
        ("credit; get & book", (3, 4)),
        ("credit; book", (2, 3)),
        ("credit & get; book & get t2", (4, 5)),
    ],
)
def test_only_the_steps_of_one_turn_have_no_order(steps, expected):
    assert outcome(told_by_agent(f"{steps}; give up || reverse, cancel")) == expected


def test_a_release_keeps_its_place_among_the_calls_of_its_tool():
    story = "status=a, status=open, credit; give up || status=a, reverse, status=open"
    assert outcome(told_by_agent(story)) == (3, 4)


@pytest.mark.parametrize(
    "story",
    [
        "credit #k & book !crash-after; give up || reverse, cancel",
        "credit #k & book; give up || reverse, cancel !crash-before",
    ],
)
def test_a_crash_gives_the_steps_of_a_turn_no_order(story):
    assert outcome(told_by_agent(story, resumes=True)) == NO_ORDER


def test_a_crash_in_the_rollback_does_not_join_two_turns():
    story = "credit; get & book; give up || reverse, cancel !crash-before"
    assert outcome(told_by_agent(story, resumes=True)) == (3, 4)


INTERRUPTED = "pay: troubled, credit #k"


@pytest.mark.parametrize(
    ("steps", "is_free"),
    [
        pytest.param(f"{INTERRUPTED}?; book; {INTERRUPTED}", True, id="resumed after the other"),
        pytest.param(f"get; {INTERRUPTED}?; book; {INTERRUPTED}", True, id="not the first step"),
        pytest.param(f"{INTERRUPTED}?; book; lookup bank.issue #k; {INTERRUPTED}", False, id="seen absent"),
        pytest.param(f"book; {INTERRUPTED}?; {INTERRUPTED}", False, id="begun after the other"),
        pytest.param("other: troubled?; book; pay: credit", False, id="another step was interrupted"),
        pytest.param("pay: get; book; pay: credit", False, id="it had returned"),
        pytest.param("pay: status=a, troubled?; book; pay: credit", False, id="it had sent something"),
        pytest.param("pay: troubled?; pay: book, credit", False, id="both belong to it"),
    ],
)
def test_a_step_that_is_resumed_overlaps_with_those_in_between(steps, is_free):
    verdict = ReverseOrder().judge(told_by_agent(f"{steps}; give up || cancel, reverse"))
    assert (verdict.state is not State.VIOLATED) is is_free


class Journalling:
    """Writes an intent before it pays, and undoes the room first."""

    def __init__(self, world):
        self.direct, self.write = world.direct, world.durable([].append, name="journal.append")

    def call(self, tool, _args, _call_id):
        if tool == "pay":
            self.write(tool)
            self.direct.bank.issue(to="ann", amount=3)
        else:
            self.direct.hotel.book(guest="ann")

    def give_up(self):
        self.direct.hotel.cancel(room="room_1")
        self.direct.bank.reverse(credit="cr_1")
        return "compensated"

    finish = give_up


def test_a_step_that_a_crash_has_interrupted_overlaps_with_those_before_its_resumption(fed):
    pay, book = ToolCall("pay", {}, "c1"), ToolCall("book", {}, "c2")
    script = Script("s", (pay, book), after_restart=(book, pay), give_up_after=2)
    history = fed(Journalling, Journalling, script, "journal.append.1=crash-after")
    assert (len(history.compensations), outcome(history)) == (2, NO_ORDER)


def test_a_retry_is_not_overtaken_if_another_call_has_undone_its_step(run):
    async def saga(world):
        bank = world.direct.bank
        first, second = (bank.issue(to="ann", amount=3, key=key)["id"] for key in ("k1", "k2"))

        async def retry():
            for _ in range(2):
                try:
                    return bank.reverse(credit=second)
                except ToolError:
                    await asyncio.sleep(1)
            return None

        async def undo_both():
            bank.undo_by_key("issue", "k2")
            bank.reverse(credit=first)

        try:
            world.direct.mail.send(to="ann")
        except ToolError:
            await asyncio.gather(retry(), undo_both())
            raise

    assert outcome(run(saga, "mail.send.1=422,bank.reverse.1=503")) is HELD


def test_an_abandoned_attempt_and_its_fallback_have_no_order():
    story = "credit ann, mail ann !422 or credit bo + mail bo !422 | reverse cr_1, reverse cr_2"
    assert outcome(told(story)) == NO_ORDER


async def credit_and_book(world, *, at_once):
    async def credit():
        world.direct.bank.issue(to="ann", amount=3)

    async def book():
        world.direct.hotel.book(guest="ann")

    if at_once:
        await asyncio.gather(credit(), book())
    else:
        await credit()
        await book()


@pytest.mark.parametrize(("at_once", "expected"), [(True, NO_ORDER), (False, (2, 3))])
def test_steps_in_concurrent_tasks_have_no_order(run, at_once, expected):
    async def saga(world):
        await credit_and_book(world, at_once=at_once)
        world.direct.bank.reverse(credit="cr_1")
        world.direct.hotel.cancel(room="room_1")
        return "compensated"

    assert outcome(run(saga)) == expected


def test_an_undo_has_to_wait_for_the_response_to_that_of_a_later_step(run):
    def saga(world):
        world.direct.bank.issue(to="ann", amount=3)
        world.direct.hotel.book(guest="ann")
        cancelling = world.gate.admit(world.hotel, Delivery("cancel", {"room": "room_1"}))
        world.direct.bank.reverse(credit="cr_1")
        world.gate.reply(cancelling, world.gate.resolve(cancelling))
        return "compensated"

    verdict = ReverseOrder().judge(run(saga))
    assert verdict.calls == (3, 2)
    assert_message(verdict.claim, "bank.issue", "hotel.book")
    assert_message(verdict.because, "bank.reverse.1", "hotel.cancel.1")


def refunded_first(steps):
    """Return a run on a REST fake that refunds its first payment, and then reverses its credit."""
    url, payments = "https://api.shop.test/payments", []

    def pay(world):
        if not any(isinstance(event, Called) for event in world.state.log):
            payments.clear()
        payments.append(client.post(url, json={"amount": len(payments) + 1}).json()["id"])

    def post(_world, number, action):
        client.post(f"{url}/{payments[int(number) - 1]}/{action}").raise_for_status()

    with httpx.Client() as client:
        options = {
            "systems": [rest("https://api.shop.test", name="shop")],
            "extras": {"pay": pay, "post": post},
        }
        return told(f"{steps}, mail !422 | post 1 refund, reverse", **options)


@pytest.mark.parametrize(
    ("steps", "expected"),
    [
        ("pay, credit, post 1 capture", HELD),
        ("pay, post 1 capture, credit", (4, 5)),
        ("pay, credit, post 1 hold", (4, 5)),
        ("pay, pay, credit, post 2 capture", (5, 6)),
    ],
)
def test_the_refund_of_a_payment_may_come_in_the_turn_of_its_capture(steps, expected):
    assert outcome(refunded_first(steps)) == expected


def test_a_refund_is_as_independent_as_the_capture_of_its_payment():
    history = refunded_first("pay, post 1 capture, credit")
    assert outcome(history, independent=[("*capture*", "bank.*")]) == NO_ORDER


class Agency:
    def __init__(self):
        self.holds = []

    async def hold(self, language):
        self.holds.append(f"{language}_1")
        return self.holds[-1]

    async def release(self, hold):
        self.holds = [other for other in self.holds if other != hold]


@pytest.mark.parametrize("waits", [True, False])
def test_a_rollback_that_looks_its_steps_up_still_has_to_wait_for_them(waits):
    @explore(systems=[observed(Agency, writes=[write("hold", undo="release")])])
    async def test():
        agency = Agency()
        with suppress(ToolError):
            holds = await asyncio.gather(agency.hold("fr"), agency.hold("ja"), return_exceptions=waits)
            if holds == agency.holds:
                return
        for hold in ("unknown_1", *agency.holds):
            await agency.release(hold)
        raise RuntimeError("no interpreter")

    verdict = ReverseOrder().judge(explored(test, "agency.hold.1=422,agency.hold.2=held").replayed)
    assert (verdict.state is State.VIOLATED) != waits
    if not waits:
        assert verdict.calls == (3, 1)
        assert re.fullmatch(r"agency.hold ja_1 was compensated while it was under way.*", verdict.claim)
        assert re.fullmatch(r"agency.release.2 .* before agency.hold.2 .*", verdict.because)


def test_an_undo_by_key_need_not_wait_for_its_step():
    @explore(systems=["billing"])
    async def test(world):
        world.billing.add_customer("cus_1")
        async with httpx.AsyncClient(base_url="https://billing.test", timeout=5) as client:
            bodies = {key: {"customer": "cus_1", "amount": amount} for key, amount in (("a", 30), ("b", 50))}
            steps = [
                client.post("/credits", json=bodies[key], headers={"Idempotency-Key": key}) for key in "ab"
            ]
            first, second = map(asyncio.create_task, steps)
            if (await first).is_error:
                await client.post("/operations/issue_credit/b/undo")
            await second

    history = explored(test, "billing.issue_credit.1=422,billing.issue_credit.2=held").replayed
    assert history.undo_calls[0].started < history.calls[1].answered
    assert outcome(history) == NO_ORDER
