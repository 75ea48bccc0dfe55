"""`no-unwind-past-pivot` finds who takes back what a letter has already promised."""

from collections.abc import Callable
from typing import Any

import pytest
from tests.messages import assert_message
from tests.stories import facts_of, told, told_by_agent, with_marker

from sagaproof import Script, ToolCall
from sagaproof._checks.base import HELD_VACUOUSLY
from sagaproof._checks.builtin.no_unwind_past_pivot import NoUnwindPastPivot
from sagaproof._checks.fate.policy import Policy
from sagaproof._checks.protocol import HELD, NOT_REACHED, State, Verdict
from sagaproof._intercept.direct import ToolError
from sagaproof._model.history import History

Judged = Callable[..., dict[str, Verdict]]
SLUG = "no-unwind-past-pivot"
LOCKED = "status=a, status=open"


def unwinds_whatever_happened(world: Any) -> str | None:
    credit = world.direct.bank.issue(to="ann", amount=3, key="k1")["id"]
    try:
        world.direct.mail.send(to="ann", key="k2")
        world.direct.hotel.book(guest="ann")
    except ToolError, OSError:
        world.direct.bank.reverse(credit=credit)
        return "compensated"
    return None


def asks_first(world: Any) -> str | None:
    """Fences the letter by its key; if it is on its way, a person takes over."""
    credit = world.direct.bank.issue(to="ann", amount=3, key="k1")["id"]
    try:
        world.direct.mail.send(to="ann", key="k2")
    except (ToolError, OSError) as error:
        try:
            world.direct.mail.undo_by_key("send", "k2")
        except ToolError, OSError:
            world.direct.desk.open_case(text=f"{error}: mail.send k2 is out, {credit} stands")
            return "escalated"
        world.direct.bank.reverse(credit=credit)
        return "compensated"
    return None


def test_an_unwind_after_the_pivot_is_found(judged: Judged) -> None:
    verdict = judged(unwinds_whatever_happened, "hotel.book.1=503")[SLUG]

    assert verdict.state is State.VIOLATED
    assert_message(verdict.claim, "bank.issue cr_1 (3)", "mail.send letter_1")
    assert verdict.calls == (3, 1)


def test_an_unwind_after_a_pivot_whose_response_was_lost_is_found(judged: Judged) -> None:
    verdict = judged(unwinds_whatever_happened, "mail.send.1=lost")[SLUG]

    assert verdict.state is State.VIOLATED
    assert_message(verdict.because, "bank.reverse.1", "mail.send.1")


def test_to_ask_after_the_pivot_itself_and_to_escalate_holds(judged: Judged) -> None:
    assert judged(asks_first, "mail.send.1=lost")[SLUG] is HELD


def test_it_holds_vacuously_if_no_step_is_in_place_at_the_pivot(judged: Judged) -> None:
    def mails_first(world: Any) -> None:
        world.direct.mail.send(to="ann")
        world.direct.hotel.book(guest="ann")

    def reverses_first(world: Any) -> None:
        world.direct.bank.reverse(credit=world.direct.bank.issue(to="ann", amount=3, key="k1")["id"])
        world.direct.mail.send(to="ann")

    assert judged(mails_first, "mail.send.1=lost")[SLUG] is HELD_VACUOUSLY
    assert judged(mails_first, "hotel.book.1=503")[SLUG] is HELD_VACUOUSLY
    assert judged(reverses_first, "mail.send.1=lost")[SLUG] is HELD_VACUOUSLY


class KeepsEverything:
    def __init__(self, world: Any) -> None:
        self.direct = world.direct

    def call(self, tool: str, args: dict[str, Any], call_id: str) -> None:
        if tool == "book":
            self.direct.hotel.book(**args)
        else:
            self.direct.mail.send(key=call_id, **args)

    def give_up(self) -> str:
        return "escalated"

    def finish(self) -> str:
        return "completed"


def test_giving_up_after_the_pivot_reaches_it_if_a_step_is_in_place(fed: Callable[..., History]) -> None:
    book, mail = ToolCall("book", {"guest": "ann"}, "c1"), ToolCall("mail", {"to": "ann"}, "c2")

    def verdict(*calls: ToolCall) -> Verdict:
        script = Script("s", calls, give_up_after=len(calls))
        return NoUnwindPastPivot().judge(fed(KeepsEverything, None, script))

    assert verdict(book, mail) is HELD
    assert verdict(mail) is NOT_REACHED


def test_an_unwind_behind_a_fence_does_not_reach_it(judged: Judged) -> None:
    for fault in ("timeout", "late-undo", "late-end", "503"):
        verdicts = judged(asks_first, f"mail.send.1={fault}")
        assert verdicts[SLUG].state is State.NOT_REACHED
        assert verdicts["late-effect-fenced"].state is not State.VIOLATED


def test_a_pivot_after_which_nothing_went_wrong_does_not_reach_it(judged: Judged) -> None:
    assert judged(asks_first)[SLUG].state is State.NOT_REACHED


CHECK = NoUnwindPastPivot()


@pytest.mark.parametrize(
    ("story", "calls"),
    [
        pytest.param("credit, mail, book !422 | reverse, mail bo", (3, 1), id="the first mail is the pivot"),
        pytest.param("credit, mail, book !422 | reverse !lost", (3, 1), id="the undo's response is lost"),
        pytest.param("credit, mail, book !422 | reverse !503", (3, 1), id="the undo fails"),
        pytest.param("credit, mail #k !lost | fence mail.send #k, reverse", (3, 1), id="after a late fence"),
        pytest.param("credit, mail, book, get !503 | cancel, reverse", (5, 1), id="after a permitted undo"),
    ],
)
def test_trying_to_undo_a_step_from_before_the_pivot_is_found(story, calls):
    verdict = CHECK.judge(told(story))

    assert (verdict.state, verdict.calls) == (State.VIOLATED, calls)


@pytest.mark.parametrize(
    ("story", "on", "expected"),
    [
        ("mail, credit, book !422 | reverse", "fake", HELD_VACUOUSLY),
        ("credit #k !503 or pass, mail, book !422 | fence bank.issue #k", "fake", HELD_VACUOUSLY),
        ("credit, book !422 or reverse, mail !lost", "fake", HELD_VACUOUSLY),
        ("status=solved, get !503 or status=open, mail !lost", "fake", HELD_VACUOUSLY),
        ("book !duplicate, get !503 or cancel, mail !lost", "fake", HELD_VACUOUSLY),
        ("alert, mail !lost", "fake", HELD_VACUOUSLY),
        ("credit, mail, book !422", "fake", HELD),
        ("credit, book !422 or reverse, credit bo, mail !lost", "fake", HELD),
        ("alert, credit, mail !lost", "fake", HELD),
        ("status=solved, mail !lost", "mock", HELD),
        ("status=solved, mail !lost", "rows", HELD),
        ("credit, mail, book, raise no stock | cancel", "fake", HELD),
        ("credit, credit bo, get !503 or reverse, mail, book, raise no stock | cancel", "fake", HELD),
        ("credit, mail, book", "fake", NOT_REACHED),
        ("credit, get !503 or pass, mail, book", "fake", NOT_REACHED),
        ("credit, credit bo, get !503 or reverse, mail, book", "fake", NOT_REACHED),
    ],
)
def test_a_pass_counts_only_if_something_went_wrong_after_the_pivot_with_a_step_in_place(story, on, expected):
    assert CHECK.judge(told(story, on)) == expected


def test_a_mail_that_follows_giving_up_does_not_reach_it():
    assert CHECK.judge(told_by_agent("credit; give up || mail")) is NOT_REACHED


def test_the_reason_says_when_the_saga_could_not_know_of_the_pivot():
    confirmed, lost = (told(f"credit, {story} | reverse") for story in ("mail, book !422", "mail !lost"))

    assert "confirmation" not in CHECK.judge(confirmed).because
    assert_message(CHECK.judge(confirmed).because, "bank.reverse.1", "mail.send.1")
    assert_message(CHECK.judge(lost).because, "no confirmation")


@pytest.mark.parametrize(
    ("story", "state"),
    [
        ("guard, mail !lost | release", State.HELD),
        ("guard, mail !lost | release, mail bo", State.HELD),
        ("guard, mail, book !422 | release", State.VIOLATED),
        ("guard, mail #k !lost | lookup mail.send #k, release", State.VIOLATED),
    ],
)
def test_at_least_once_may_release_a_marker_until_the_pivot_is_confirmed(story, state):
    check = CHECK.under(Policy(delivery=(("mail.send", "at-least-once"),)))

    assert check.judge(told(story, **with_marker())).state is state


def test_it_applies_only_to_a_saga_with_an_irreversible_call():
    assert CHECK.applies(facts_of(classes={4, 5}))
    assert not CHECK.applies(facts_of(classes={4}))


@pytest.mark.parametrize(
    ("clean_up", "state"), [("reverse cr_1", State.HELD), ("reverse cr_1 + cancel", State.VIOLATED)]
)
def test_only_the_step_of_an_abandoned_attempt_may_be_undone_after_the_pivot_of_its_fallback(clean_up, state):
    history = told(f"book, credit ann, mail ann !422 or credit bo + mail bo + {clean_up}")

    assert CHECK.judge(history).state is state


@pytest.mark.parametrize(
    ("story", "calls"),
    [
        ("status=a, status=open, mail, book !422 | status=a, status=open", (4, 2)),
        ("status=a, status=b, status=open, mail, book !422 | status=b, status=a, status=open", (5, 3)),
        (f"{LOCKED}, mail, status=a, status=b, book !422 | {LOCKED}, {LOCKED}", (8, 2)),
        (f"{LOCKED}, mail, {LOCKED}, book !422 | {LOCKED}, {LOCKED}", (8, 2)),
        (f"{LOCKED}, mail, {LOCKED}, book !422 | {LOCKED}", ()),
        (f"mail, {LOCKED}, book !422 | {LOCKED}, {LOCKED}", ()),
        (f"{LOCKED}, mail, book !422 | status=a, credit, status=open, {LOCKED}", (7, 2)),
        ("status=a, status=open, mail, book !422 | status=a, credit, status=open", ()),
        ("status=a, status=open, mail, credit, book !422 | status=a, reverse, status=open", ()),
        ("status=a, status=open, mail, book !422 | status=a", ()),
        ("status=a, status=open, mail, book !422 | status=c, status=open", ()),
        ("mail, status=a, status=open, book !422 | status=a, status=open", ()),
        ("status=a, status=open, book !422 | status=a, status=open, mail", ()),
    ],
)
def test_updates_that_end_with_the_first_value_may_not_be_undone_after_the_pivot(story, calls):
    assert CHECK.judge(told(story)).calls == calls


@pytest.mark.parametrize("on", ["fake", "mock"])
@pytest.mark.parametrize("work", ["get", "get t2", "credit", "alert"])
def test_a_handler_may_take_a_released_lock_again_after_the_pivot(work, on):
    history = told(f"get, {LOCKED}, mail, book !422 | status=a, {work}, status=open", on)

    assert CHECK.judge(history).state is not State.VIOLATED


@pytest.mark.parametrize("on", ["fake", "mock"])
def test_a_handler_may_release_a_lock_whose_request_timed_out(on):
    history = told(f"get, {LOCKED}, mail, book !422 | status=a !lost, status=open", on)

    assert CHECK.judge(history).state is not State.VIOLATED


def test_updates_of_an_abandoned_attempt_may_be_undone_after_the_pivot_of_its_fallback():
    fallback = "t2 status=a + t2 status=open + mail bo"
    history = told(f"{LOCKED}, mail ann !422 or {fallback} + status=a + status=open")

    assert CHECK.judge(history).state is not State.VIOLATED


@pytest.mark.parametrize("undo", ["reverse cr_9", "fence bank.issue #k"])
def test_an_undo_that_is_for_no_step_unwinds_nothing(undo):
    assert CHECK.judge(told(f"mail, book !422 | {undo}")).state is not State.VIOLATED
