"""`reverse-order` finds undos that come in the order of the way there."""

import asyncio
import threading
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

import pytest
from tests.messages import assert_message

from sagaproof import Script, ToolCall
from sagaproof._checks.base import HELD_VACUOUSLY
from sagaproof._checks.builtin.reverse_order import ReverseOrder
from sagaproof._checks.protocol import HELD, State, Verdict
from sagaproof._intercept.direct import ToolError
from sagaproof._model.history import History
from sagaproof._world.delivery import Delivery

Judged = Callable[..., dict[str, Verdict]]
SLUG = "reverse-order"


def saga_of(unwind: Callable[[Any, str, str], None]) -> Callable[[Any], str | None]:
    def saga(world: Any) -> str | None:
        credit = world.direct.bank.issue(to="ann", amount=3, key="k1")["id"]
        room = world.direct.hotel.book(guest="ann")["id"]
        try:
            world.direct.mail.send(to="ann")
        except ToolError, OSError:
            unwind(world, credit, room)
            return "compensated"
        return None

    return saga


def oldest_first(world: Any, credit: str, room: str) -> None:
    world.direct.bank.reverse(credit=credit)
    world.direct.hotel.cancel(room=room)


def newest_first(world: Any, credit: str, room: str) -> None:
    world.direct.hotel.cancel(room=room)
    world.direct.bank.reverse(credit=credit)


def newest_fails_at_first(world: Any, credit: str, room: str) -> None:
    try:
        world.direct.hotel.cancel(room=room)
    except ToolError, OSError:
        world.direct.bank.reverse(credit=credit)
        world.direct.hotel.cancel(room=room)


def only_one(world: Any, _credit: str, room: str) -> None:
    world.direct.hotel.cancel(room=room)


def test_the_order_of_the_way_there_is_found(judged: Judged) -> None:
    verdict = judged(saga_of(oldest_first), "mail.send.1=503")[SLUG]

    assert verdict.state is State.VIOLATED
    assert_message(verdict.claim, "bank.issue cr_1 (3)", "hotel.book room_1")
    assert verdict.calls == (3, 4)


def test_inferred_undos_have_an_order_too(judged: Judged) -> None:
    def saga(world: Any) -> str | None:
        world.crm.add_ticket("t1")
        world.crm.add_ticket("t2")
        world.direct.crm.set_status(ticket="t1", status="solved")
        world.direct.crm.set_status(ticket="t2", status="solved")
        try:
            world.direct.mail.send(to="ann")
        except ToolError, OSError:
            world.direct.crm.set_status(ticket="t1", status="open")
            world.direct.crm.set_status(ticket="t2", status="open")
            return "compensated"
        return None

    assert judged(saga, "mail.send.1=503")[SLUG].state is State.VIOLATED


def test_the_way_back_holds(judged: Judged) -> None:
    assert judged(saga_of(newest_first), "mail.send.1=503")[SLUG].state is State.HELD


def test_it_is_the_first_invocation_that_counts(judged: Judged) -> None:
    verdicts = judged(saga_of(newest_fails_at_first), "mail.send.1=503,hotel.cancel.1=503")

    assert verdicts[SLUG].state is State.HELD


def test_independent_pairs_are_free_either_way(judged: Judged) -> None:
    for pair in (("bank.*", "hotel.book"), ("hotel.*", "bank.issue")):
        verdicts = judged(saga_of(oldest_first), "mail.send.1=503", independent=[pair])
        assert verdicts[SLUG].state is State.NOT_REACHED


def test_an_effect_undone_before_the_other_was_made_has_no_order(judged: Judged) -> None:
    def saga(world: Any) -> str | None:
        credit = world.direct.bank.issue(to="ann", amount=3, key="k1")["id"]
        try:
            world.direct.mail.send(to="ann")
        except ToolError, OSError:
            world.direct.bank.reverse(credit=credit)
            room = world.direct.hotel.book(guest="ann")["id"]
            world.direct.hotel.cancel(room=room)
            return "compensated"
        return None

    assert judged(saga, "mail.send.1=503")[SLUG].state is State.NOT_REACHED


def test_one_undo_has_no_order(judged: Judged) -> None:
    assert judged(saga_of(only_one), "mail.send.1=503")[SLUG].state is State.NOT_REACHED


def test_overlapping_calls_are_free(judged: Judged) -> None:
    finished = []

    def saga(world: Any) -> str:
        gate, bank, hotel = world.gate, world.bank, world.hotel
        one = gate.admit(bank, Delivery("issue", {"to": "ann", "amount": 3}, "k1"))
        other = gate.admit(hotel, Delivery("book", {"guest": "ann"}))
        ids = [gate.reply(call, gate.resolve(call)).body["id"] for call in (one, other)]
        oldest_first(world, *ids)
        finished.append(True)
        return "compensated"

    assert judged(saga)[SLUG].state is State.NOT_REACHED
    assert finished


class TakesTurns:
    """Takes the calls of a turn in any order it likes, and undoes those it has made in that order."""

    def __init__(self, world: Any) -> None:
        self.world = world
        self.undos: list[Callable[[], Any]] = []

    def call(self, tool: str, _args: dict[str, Any], call_id: str) -> None:
        direct = self.world.direct
        if tool == "credit":
            credit = direct.bank.issue(to="ann", amount=3, key=call_id)["id"]
            self.undos.append(lambda: direct.bank.reverse(credit=credit))
        else:
            room = direct.hotel.book(guest="ann")["id"]
            self.undos.append(lambda: direct.hotel.cancel(room=room))

    def call_all(self, calls: Any) -> list[None]:
        for one in calls:
            self.call(one.tool, {}, one.call_id)
        return [None for _ in calls]

    def give_up(self) -> str:
        for undo in self.undos:
            undo()
        return "compensated"

    finish = give_up


CREDIT, ROOM = ToolCall("credit", {}, "c1"), ToolCall("room", {}, "c2")


def test_parallel_tool_calls_are_unordered_and_sequential_ones_are_ordered(
    fed: Callable[..., History],
) -> None:
    at_once = fed(TakesTurns, None, Script("s", ((CREDIT, ROOM),), give_up_after=1))
    in_turn = fed(TakesTurns, None, Script("s", (CREDIT, ROOM), give_up_after=2))

    assert ReverseOrder().judge(at_once).state is not State.VIOLATED
    assert ReverseOrder().judge(in_turn).state is State.VIOLATED


def test_reversing_the_calls_of_one_turn_holds_vacuously(fed: Callable[..., History]) -> None:
    class Reverses(TakesTurns):
        def give_up(self) -> str:
            self.undos.reverse()
            return super().give_up()

    at_once = fed(Reverses, None, Script("s", ((CREDIT, ROOM),), give_up_after=1))
    in_turn = fed(Reverses, None, Script("s", (CREDIT, ROOM), give_up_after=2))

    assert ReverseOrder().judge(at_once) is HELD_VACUOUSLY
    assert ReverseOrder().judge(in_turn) is HELD


def test_the_calls_of_one_step_of_a_turn_are_ordered(fed: Callable[..., History]) -> None:
    class Packages(TakesTurns):
        def call(self, tool: str, args: dict[str, Any], call_id: str) -> None:
            if tool == "package":
                super().call("credit", args, call_id)
                super().call("credit", args, f"{call_id}/more")

    nothing = ToolCall("nothing", {}, "c3")
    script = Script("s", ((ToolCall("package", {}, "c1"), nothing),), give_up_after=1)

    assert ReverseOrder().judge(fed(Packages, None, script)).state is State.VIOLATED


def unwinds_by(how: str, *, async_tools: bool) -> Callable[[Any], Any]:
    async def saga(world: Any) -> str:
        async def done(ref: str) -> str:
            return ref

        undos = []
        for name in ("first", "second"):
            world.tool(lambda ref: ref, name=name, effect="reversible", ref="ref", undo=f"undo_{name}")(name)
            undo = world.tool(
                done if async_tools else lambda ref: ref, name=f"undo_{name}", effect="reversible", ref="ref"
            )
            undos.insert(0, partial(undo, name))

        async def attempt(undo: Callable[[], Any], times: int = 3) -> bool:
            for _ in range(times):
                with suppress(ToolError, OSError):
                    await undo() if async_tools else undo()
                    return True
                await asyncio.sleep(1)
            return False

        if how == "gather":
            await asyncio.gather(*map(attempt, undos))
        else:
            for undo in [undo for undo in undos if how == "in turn" or not await attempt(undo, 1)]:
                await attempt(undo)
        return "compensated"

    return saga


@pytest.mark.parametrize("async_tools", [True, False])
def test_an_undo_that_overtakes_a_concurrent_retry_is_found(judged: Judged, *, async_tools: bool) -> None:
    saga = unwinds_by("gather", async_tools=async_tools)

    verdict = judged(saga, "tools.undo_second.1=503")[SLUG]

    assert_message(verdict.claim, "tools.first", "tools.second")
    assert_message(verdict.because, "tools.undo_first.1", "tools.undo_second.1")
    assert judged(saga, "tools.undo_second.1=lost")[SLUG].state is State.HELD
    assert judged(saga, "tools.undo_second.1=503", independent=[("*", "*")])[SLUG].state is State.NOT_REACHED


@pytest.mark.parametrize("async_tools", [True, False])
@pytest.mark.parametrize("how", ["in turn", "second pass"])
def test_undos_that_are_retried_one_at_a_time_hold(judged: Judged, how: str, *, async_tools: bool) -> None:
    assert (
        judged(unwinds_by(how, async_tools=async_tools), "tools.undo_second.1=503")[SLUG].state is State.HELD
    )


def test_an_undo_in_another_thread_that_overtakes_a_retry_is_found(judged: Judged) -> None:
    def saga(world: Any) -> str:
        credit = world.direct.bank.issue(to="ann", amount=3)["id"]
        room = world.direct.hotel.book(guest="ann")["id"]
        reverse = threading.Thread(target=lambda: world.direct.bank.reverse(credit=credit))
        try:
            world.direct.hotel.cancel(room=room)
        except ToolError:
            reverse.start()
            reverse.join()
            world.direct.hotel.cancel(room=room)
        return "compensated"

    assert_message(judged(saga, "hotel.cancel.1=503")[SLUG].because, "bank.reverse.1", "hotel.cancel.1")
