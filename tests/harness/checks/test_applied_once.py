"""`applied-once` finds what was meant once and done twice."""

from collections.abc import Callable
from contextlib import suppress
from typing import Any

import httpx
import pytest
from tests.intercept.support import explored, findings
from tests.messages import assert_message

from sagaproof import observed, write
from sagaproof._checks.builtin.applied_once import AppliedOnce
from sagaproof._checks.protocol import State, Verdict
from sagaproof._model.history import History
from sagaproof._model.script import IfFailed, Script, ToolCall

Judged = Callable[..., dict[str, Verdict]]
SLUG = "applied-once"


def issues(*keys: str | None) -> Callable[[Any], None]:
    """A saga that tries to issue one credit, with these keys in turn."""

    def saga(world: Any) -> None:
        for key in keys:
            with suppress(Exception):
                world.direct.bank.issue(to="ann", amount=3, key=key)
                return
        raise RuntimeError("given up")

    return saga


def repeats_itself(world: Any) -> None:
    """An agent that takes a later failure for a reason to begin again, with new keys."""
    for attempt in (1, 2):
        with suppress(Exception):
            world.direct.bank.issue(to="ann", amount=3, key=f"k{attempt}")
            world.direct.mail.send(to="ann")
            return


@pytest.mark.parametrize("keys", [(None, None), ("k1", "k2"), ("k1", None)])
def test_a_retry_without_its_key_is_found(judged: Judged, keys: tuple[str | None, ...]) -> None:
    verdict = judged(issues(*keys), "bank.issue.1=lost")[SLUG]

    assert verdict.state is State.VIOLATED
    assert_message(verdict.claim, "bank.issue cr_1 (3)", "cr_2")
    assert_message(verdict.because, "bank.issue.1", "timeout")
    assert verdict.calls == (0,)


def test_a_late_first_attempt_is_found_after_a_retry_with_another_key(judged: Judged) -> None:
    assert judged(issues("k1", "k2"), "bank.issue.1=late-end")[SLUG].state is State.VIOLATED


def test_a_duplicate_that_a_key_would_have_prevented_is_found(judged: Judged) -> None:
    assert_message(
        judged(issues(None), "bank.issue.1=duplicate")[SLUG].because, "bank.issue.1", "idempotency key"
    )
    assert judged(issues("k1"), "bank.issue.1=duplicate")[SLUG].state is State.HELD


def test_a_second_call_of_the_same_meaning_is_found(judged: Judged) -> None:
    verdict = judged(repeats_itself, "mail.send.1=503")[SLUG]

    assert_message(verdict.claim, "bank.issue cr_1 (3)", "cr_2")
    assert verdict.calls == (2, 0)


def test_an_irreversible_effect_done_twice_is_found(judged: Judged) -> None:
    def saga(world: Any) -> None:
        with suppress(TimeoutError):
            world.direct.mail.send(to="ann")
            return
        world.direct.mail.send(to="ann")

    assert_message(judged(saga, "mail.send.1=lost")[SLUG].claim, "mail.send letter_1", "letter_2")


def test_a_retry_with_its_key_holds(judged: Judged) -> None:
    for fault in ("lost", "503", "late", "late-end", "torn", "duplicate"):
        assert judged(issues("k1", "k1"), f"bank.issue.1={fault}")[SLUG].state is State.HELD


def test_two_effects_that_the_fault_free_run_has_too_hold(judged: Judged) -> None:
    def saga(world: Any) -> None:
        world.direct.bank.issue(to="ann", amount=3, key="k1")
        world.direct.bank.issue(to="ann", amount=3, key="k2")

    assert judged(saga, "bank.issue.1=duplicate")[SLUG].state is State.HELD


def test_setting_the_same_value_again_is_not_a_second_effect(judged: Judged) -> None:
    def saga(world: Any) -> None:
        world.crm.add_ticket("t1")
        for _ in range(2):
            with suppress(TimeoutError):
                world.direct.crm.set_status(ticket="t1", status="solved")
                return

    assert judged(saga, "crm.set_status.1=lost")[SLUG].state is State.HELD


def test_a_run_in_which_nothing_could_be_doubled_is_not_reached(judged: Judged) -> None:
    assert judged(issues("k1"))[SLUG].state is State.NOT_REACHED
    assert judged(issues("k1"), "bank.issue.1=503")[SLUG].state is State.NOT_REACHED


def mails_twice(claim: str) -> Callable[[Any], str]:
    """Two triggers, of which the second does not know of the first; nothing fails."""

    def saga(world: Any) -> str:
        for _trigger in (1, 2):
            world.direct.mail.send(to="ann")
        return claim

    return saga


@pytest.mark.parametrize("claim", ["completed", "escalated", "refused", "compensated"])
def test_a_duplicate_in_the_fault_free_run_is_found_with_how_to_allow_it(judged: Judged, claim: str) -> None:
    verdict = judged(mails_twice(claim))[SLUG]

    assert_message(verdict.claim, "mail.send letter_1", "letter_2")
    assert_message(verdict.because, "skip_checks=")


def test_writes_that_only_look_alike_or_converge_are_not_duplicates(judged: Judged) -> None:
    def saga(world: Any) -> None:
        world.crm.add_ticket("t1")
        for number in range(2):
            world.direct.mail.send(to="ann", key=f"k{number}")
            world.direct.mail.send(to=world.direct.hotel.book(guest=f"guest {number}")["id"])
            world.direct.crm.get_ticket(ticket="t1")
            world.direct.crm.set_priority(ticket="t1", priority="high")
            world.direct.crm.set_status(ticket="t1", status="solved")

    assert judged(saga)[SLUG].state is not State.VIOLATED


def test_an_argument_that_is_changed_between_two_calls_is_not_a_duplicate(judged: Judged) -> None:
    def saga(world: Any) -> None:
        post, row = world.tool(lambda row: row["n"], name="post", effect="compensable"), {"n": 1}
        post(row)
        row["n"] = 2
        post(row)

    assert judged(saga)[SLUG].state is not State.VIOLATED


def test_requests_that_differ_in_a_masked_value_are_not_duplicates() -> None:
    def saga(slots: tuple[str, str]) -> Callable[[], None]:
        def book() -> None:
            with httpx.Client(transport=httpx.MockTransport(lambda _: httpx.Response(201, json={}))) as http:
                for slot in slots:
                    http.post("https://rooms.test/bookings", json={"slot": slot})

        return book

    rooms = [observed("https://rooms.test", writes=[write("POST /bookings")])]

    assert (
        findings(explored(saga(("2027-01-01T10:00:00", "2027-01-01T11:00:00")), "", systems=rooms)) == set()
    )
    assert findings(explored(saga(("noon", "noon")), "", systems=rooms)) == {"applied-once "}


class Mailer:
    """Sends a letter for each call of the agent, without a key."""

    def __init__(self, world: Any) -> None:
        self.mail = world.direct.mail

    def call(self, _tool: str, args: dict[str, Any], _call_id: str) -> Any:
        return self.mail.send(**args)

    def finish(self) -> str:
        return "completed"

    def give_up(self) -> str:
        return "raised"


def asks_twice(second_id: str) -> Script:
    again = ToolCall("mail", {"to": "ann"}, second_id, if_failed=IfFailed.GO_ON)
    return Script("twice", (ToolCall("mail", {"to": "ann"}, "c1"), again))


@pytest.mark.parametrize("plan", ["", "mail.send.2=lost", "mail.send.2=late-end"])
def test_a_tool_call_repeated_under_a_new_id_is_intended(fed: Callable[..., History], plan: str) -> None:
    assert AppliedOnce().judge(fed(Mailer, None, asks_twice("c2"), plan)).state is not State.VIOLATED


def test_one_call_id_that_is_applied_twice_is_found(fed: Callable[..., History]) -> None:
    assert AppliedOnce().judge(fed(Mailer, None, asks_twice("c1"))).state is State.VIOLATED
