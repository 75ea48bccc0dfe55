"""A timeline tells what the client was told and what happened to the effect, in the order it came."""

import time
from collections.abc import Callable, Sequence
from typing import Any

import pytest
from tests.messages import assert_message

from sagaproof import History, ToolError, World
from sagaproof._report.formatting import PathShortener
from sagaproof._report.schema import Step
from sagaproof._report.timeline.calls import brief_args
from sagaproof._report.timeline.faults import fault_parts
from sagaproof._report.timeline.rows import timeline

Run = Callable[[Callable[[World], object], str], History]


ERRORS = (ToolError, OSError)


def steps(history: History, about: Sequence[int] = ()) -> tuple[Step, ...]:
    return timeline(history, PathShortener(stable=True), about)


def retrying(world: World) -> str:
    for _ in range(3):
        try:
            world.direct.shop.issue_credit(customer="a", amount=3)
        except ERRORS:
            continue
        return "completed"
    return "refused"


def going_round(world: World) -> str:
    world.shop.add_ticket("9104")
    for _ in range(2):
        try:
            world.direct.shop.get_ticket(ticket="9104")
            world.direct.shop.issue_credit(customer="a", amount=3)
        except ERRORS:
            time.sleep(1.5)
        else:
            return "completed"
    return "refused"


def credit_and_back(world: World) -> str:
    shop: Any = world.direct.shop
    try:
        credit = shop.issue_credit(customer="a", amount=3)["id"]
    except ERRORS:
        credit = "cr_1"
    shop.reverse_credit(credit=credit)
    return "compensated"


def test_attempts_in_a_row_are_one_row(ran: Run) -> None:
    first, end = steps(ran(retrying, "shop.issue_credit.1=503/2"))
    assert (first.told, first.attempts, first.applied, first.happened) == (
        "503 x2, then ok",
        3,
        1,
        "applied: credits cr_1 added",
    )
    assert (end.kind, end.what) == ("ended", "reported 'completed'")


def test_a_later_attempt_is_shown_in_order_under_the_same_number(ran: Run) -> None:
    found = steps(ran(going_round, "shop.issue_credit.1=503"))
    assert [(step.number, step.what, step.attempt) for step in found] == [
        (1, "shop.get_ticket 9104", 1),
        (2, "shop.issue_credit a 3", 1),
        (None, "waited 1.5 s", 1),
        (3, "shop.get_ticket 9104", 1),
        (2, "shop.issue_credit a 3", 2),
        (None, "reported 'completed'", 1),
    ]
    assert found[4].remark == "cr_1, attempt 2"


@pytest.mark.parametrize(
    ("seconds", "said"), [(1.5, "1.5 s"), (119, "119 s"), (600, "10 min"), (5400, "1.5 h"), (172800, "48 h")]
)
def test_a_wait_is_reported_in_the_unit_in_which_it_is_read(ran: Run, seconds: float, said: str) -> None:
    def waits(_world: Any) -> str:
        time.sleep(seconds)
        return "completed"

    assert steps(ran(waits, ""))[0].what == f"waited {said}"


def test_a_lost_response_is_reported_as_a_timeout_and_happened_anyway(ran: Run) -> None:
    lost = steps(ran(credit_and_back, "shop.issue_credit.1=lost"))[0]
    assert (lost.told, lost.ok, lost.happened, lost.remark) == (
        "timeout",
        False,
        "applied: credits cr_1 added",
        "cr_1",
    )
    assert lost.faults == (1,)


def test_an_undo_names_the_call_that_it_means(ran: Run) -> None:
    undo = steps(ran(credit_and_back, ""), about=[1])[1]
    assert (undo.phase, undo.undoes, undo.remark, undo.about) == ("undo", 1, "undoes call 1", True)
    assert undo.happened == "applied: credits cr_1 status issued -> reversed"


def test_a_late_effect_has_a_row_of_its_own(ran: Run) -> None:
    found = steps(ran(retrying, "shop.issue_credit.1=late-end"))
    assert found[0].told == "timeout, then ok"
    assert [step.kind for step in found] == ["call", "ended", "landed"]
    assert_message(found[2].what, "shop.issue_credit", "call 1")
    assert found[2].happened == "applied: credits cr_2 added"


def test_a_request_in_flight_is_not_described_as_lost(ran: Run) -> None:
    held_back = steps(ran(credit_and_back, "shop.issue_credit.1=late"))[0]
    assert held_back.applied == 0
    assert_message(held_back.happened, "delayed")


def test_set_up_is_not_part_of_the_timeline(ran: Run) -> None:
    assert "wrote" not in {step.kind for step in steps(ran(going_round, ""))}


def test_a_write_by_no_call_is(ran: Run) -> None:
    def meddling(world: World) -> str:
        world.direct.shop.issue_credit(customer="a", amount=3)
        world.shop.add_ticket("9104")
        return "completed"

    assert_message(steps(ran(meddling, ""))[1].what, "shop", "tickets 9104")


def test_faults_are_numbered_in_order_and_described(ran: Run) -> None:
    def mail_first(world: World) -> str:
        world.shop.add_ticket("9104")
        for call in ("send", "issue_credit"):
            args: dict[str, Any] = {"text": "x"} if call == "send" else {"customer": "a", "amount": 3}
            for _ in range(2):
                try:
                    getattr(world.direct.shop, call)(**args)
                    break
                except ERRORS:
                    continue
        return "completed"

    history = ran(mail_first, "shop.issue_credit.1=503/all,shop.send.1:2=lost,shop.send.1=503")
    assert [(part.number, part.point, part.text) for part in fault_parts(history.plan, history)] == [
        (1, "shop.send.1", "not applied, 503"),
        (2, "shop.send.1:2", "applied, timeout, at attempt 2"),
        (3, "shop.issue_credit.1", "not applied, 503, on every attempt"),
    ]
    assert [step.faults for step in steps(history) if step.kind == "call"] == [(1, 2), (3,)]


def test_an_outage_marks_each_call_that_it_hits(ran: Run) -> None:
    found = steps(ran(credit_and_back, "shop.issue_credit.1=outage"))
    assert [step.faults for step in found if step.kind == "call"] == [(1,), (1,)]


def keyed_retry(world: World) -> None:
    try:
        world.direct.shop.issue_credit(customer="a", amount=3, key="k")
    except TimeoutError:
        time.sleep(300)
        world.direct.shop.issue_credit(customer="a", amount=3, key="k")


@pytest.mark.parametrize(
    ("fault", "rows"),
    [
        ("key-expired", ["timeout", "24 h passed", "waited 5 min", "ok"]),
        ("lost", ["timeout, then ok", "waited 5 min"]),
        ("slow", ["ok", "60 s passed"]),
        ("clock-back", ["ok", "the saga's clock jumped back by 1 h"]),
        ("clock-ahead", ["ok", "the saga's clock jumped ahead by 24 h"]),
    ],
)
def test_long_gaps_and_clock_jumps_have_rows(ran: Run, fault, rows) -> None:
    found = steps(ran(keyed_retry, f"shop.issue_credit.1={fault}"))
    assert [step.told or step.what for step in found[:-1]] == rows


def test_a_wrapped_function_shows_the_id_that_it_returned(ran: Run) -> None:
    def books(world: World) -> None:
        world.tool(lambda: {"id": "room_7"}, name="book", effect="compensable", ref="id")()

    row = steps(ran(books, ""))[0]
    assert (row.remark, row.happened) == ("room_7", "applied: effects room_7 added")


def test_a_value_that_two_arguments_share_is_shown_once() -> None:
    assert brief_args({"ref": "ch_1", "charge": "ch_1", "amount": 3}) == "ch_1 3"
