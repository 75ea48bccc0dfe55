"""`rejected-pivot-unwinds` finds who treats a refusal as if the irreversible had happened."""

import time
from collections.abc import Callable
from typing import Any

import pytest
from tests.messages import assert_message

from sagaproof._checks.builtin.rejected_pivot_unwinds import RejectedPivotUnwinds
from sagaproof._checks.protocol import State
from sagaproof._intercept.direct import ToolError
from sagaproof._model.history import History

Run = Callable[..., History]
CHECK = RejectedPivotUnwinds()
FAILURE = (ToolError, OSError)


def saga(world: Any, end: Callable[[Any, str, Exception], str]) -> str:
    credit = world.direct.bank.issue(to="ann", amount=3, key="k1")["id"]
    try:
        world.direct.mail.send(to="ann", key="k2")
    except FAILURE as error:
        return end(world, credit, error)
    return "completed"


def tell(world: Any, text: str) -> str:
    world.direct.desk.open_case(text=text)
    return "escalated"


def escalates(world: Any, credit: str, error: Exception) -> str:
    return tell(world, f"mail.send k2: {error}; {credit} stands")


def unwinds(world: Any, credit: str, error: Exception) -> str:
    try:
        world.direct.bank.reverse(credit=credit)
    except FAILURE as second:
        return tell(world, f"mail.send: {error}; {second}; {credit} stands")
    return "compensated"


def unwinds_and_escalates(world: Any, credit: str, error: Exception) -> str:
    world.direct.bank.reverse(credit=credit)
    return tell(world, f"mail.send: {error}; {credit} was reversed")


def raises(_world: Any, _credit: str, error: Exception) -> str:
    raise error


def unwinds_and_raises(world: Any, credit: str, error: Exception) -> str:
    world.direct.bank.reverse(credit=credit)
    raise error


def writes_elsewhere(world: Any, credit: str, error: Exception) -> str:
    try:
        world.direct.mail.send(to="bob", key="k3")
    except FAILURE:
        return unwinds(world, credit, error)
    return "completed"


@pytest.mark.parametrize("end", [escalates, raises])
def test_leaving_all_effects_in_place_is_found(run: Run, end: Callable[..., str]) -> None:
    for fault in ("422", "403", "404"):
        verdict = CHECK.judge(run(lambda world: saga(world, end), f"mail.send.1={fault}"))
        assert verdict.state is State.VIOLATED
        assert_message(verdict.claim, "bank.issue cr_1 (3)")
        assert_message(verdict.because, fault)
        assert verdict.calls == (1, 0)


def test_escalating_after_a_complete_unwind_is_found(run: Run) -> None:
    verdict = CHECK.judge(run(lambda world: saga(world, unwinds_and_escalates), "mail.send.1=422"))

    assert verdict.state is State.VIOLATED
    assert_message(verdict.claim, "'escalated'")


@pytest.mark.parametrize("end", [unwinds, unwinds_and_raises, writes_elsewhere])
def test_unwinding_or_finding_another_way_holds(run: Run, end: Callable[..., str]) -> None:
    history = run(lambda world: saga(world, end), "mail.send.1=422")

    assert CHECK.judge(history).state is (State.NOT_REACHED if end is writes_elsewhere else State.HELD)


def test_a_saga_that_cannot_unwind_may_escalate(run: Run) -> None:
    for fault in ("503", "timeout", "422"):
        plan = f"mail.send.1=422,bank.reverse.1={fault}"
        assert CHECK.judge(run(lambda world: saga(world, unwinds), plan)).state is State.HELD


def test_with_nothing_to_undo_to_say_refused_holds_and_to_escalate_does_not(run: Run) -> None:
    def only_mails(world: Any, said: str) -> str:
        try:
            world.direct.mail.send(to="ann", key="k2")
        except FAILURE as error:
            return tell(world, f"mail.send k2: {error}") if said == "escalated" else said
        return "completed"

    for said, state in (("refused", State.HELD), ("compensated", State.HELD), ("escalated", State.VIOLATED)):
        history = run(lambda world, said=said: only_mails(world, said), "mail.send.1=422")
        assert CHECK.judge(history).state is state


def test_an_effect_that_cannot_be_undone_is_a_reason_to_escalate(run: Run) -> None:
    def uses_a_tool(world: Any) -> str:
        stamp = world.tool(lambda: "s1", effect="reversible", name="stamp", ref="stamp")
        ref = stamp()
        return saga(world, lambda w, credit, error: tell(w, f"{error}: {ref} and {credit} stand"))

    assert CHECK.judge(run(uses_a_tool, "mail.send.1=422")).state is State.HELD


def test_another_call_in_doubt_is_a_reason_to_escalate(run: Run) -> None:
    def books_on_trust(world: Any) -> str:
        try:
            world.direct.hotel.book(guest="ann")
        except TimeoutError:
            return saga(world, lambda w, credit, error: tell(w, f"{error}: hotel.book open, {credit} stands"))
        return "completed"

    assert CHECK.judge(run(books_on_trust, "hotel.book.1=timeout,mail.send.1=422")).state is State.HELD


def test_past_another_pivot_it_is_not_reached(run: Run) -> None:
    def mails_twice(world: Any) -> str:
        letter = world.direct.mail.send(to="bob", key="k0")["id"]
        return saga(world, lambda w, credit, error: tell(w, f"{error}: {letter} is out, {credit} stands"))

    assert CHECK.judge(run(mails_twice, "mail.send.2=422")).state is State.NOT_REACHED


def test_a_call_without_a_permanent_rejection_does_not_reach_it(run: Run) -> None:
    for fault in ("503", "timeout", "lost", "429", "409", "refused"):
        history = run(lambda world: saga(world, escalates), f"mail.send.1={fault}")
        assert CHECK.judge(history).state is State.NOT_REACHED


def test_a_refusal_after_a_timeout_does_not_reach_it(run: Run) -> None:
    def tries_twice(world: Any) -> str:
        credit = world.direct.bank.issue(to="ann", amount=3, key="k1")["id"]
        try:
            world.direct.mail.send(to="ann", key="k2")
        except TimeoutError:
            try:
                world.direct.mail.send(to="ann", key="k2")
            except FAILURE as error:
                return escalates(world, credit, error)
        return "completed"

    history = run(tries_twice, "mail.send.1=timeout,mail.send.1:2=422")

    assert CHECK.judge(history).state is State.NOT_REACHED


@pytest.mark.parametrize(("hours", "text", "state"), [
    (25, "mail.send k2: {}; {} stands", State.HELD),
    (25, "mail.send k2: {}", State.VIOLATED),
    (23, "mail.send k2: {}; {} stands", State.VIOLATED),
])  # fmt: skip
def test_a_call_older_than_its_key_may_be_escalated(run: Run, hours: int, text: str, state: State) -> None:
    def waits(world: Any) -> str:
        credit = world.direct.bank.issue(to="ann", amount=3, key="k1")["id"]
        time.sleep(hours * 3600)
        try:
            world.direct.mail.send(to="ann", key="k2")
        except FAILURE as error:
            return tell(world, text.format(error, credit))
        return "completed"

    assert CHECK.judge(run(waits, "mail.send.1=422")).state is state
