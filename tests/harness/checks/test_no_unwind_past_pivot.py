"""`no-unwind-past-pivot` finds who takes back what a letter has already promised."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from tests.messages import assert_message

from sagaproof import Script, ToolCall
from sagaproof._checks.base import HELD_VACUOUSLY
from sagaproof._checks.builtin.no_unwind_past_pivot import NoUnwindPastPivot
from sagaproof._checks.protocol import HELD, NOT_REACHED, State, Verdict
from sagaproof._intercept.direct import ToolError
from sagaproof._model.history import History

Judged = Callable[..., dict[str, Verdict]]
SLUG = "no-unwind-past-pivot"


def unwinds_whatever_happened(world: Any) -> str | None:
    credit = world.direct.bank.issue(to="ann", amount=3, key="k1")["id"]
    try:
        world.direct.mail.send(to="ann", key="k2")
        world.direct.hotel.book(guest="ann")
    except (ToolError, OSError):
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
        except (ToolError, OSError):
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
