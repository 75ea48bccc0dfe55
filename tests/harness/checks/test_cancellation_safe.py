"""`cancellation-safe` finds a saga that a cancellation gets past."""

import asyncio
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest
from tests.messages import assert_message

from sagaproof._checks.builtin.cancellation_safe import CancellationSafe
from sagaproof._checks.protocol import Facts, State, Verdict
from sagaproof._intercept.direct import ToolError
from sagaproof._model.fault_table import FAULTS

Judged = Callable[..., dict[str, Verdict]]
SLUG = "cancellation-safe"
CANCELS = [name for name, fault in FAULTS.items() if fault.family == "cancel"]


async def is_cancelled() -> None:
    """Stands for any wait in which the task is cancelled."""
    raise asyncio.CancelledError


async def catches_exceptions_only(world: Any) -> None:
    """The mistake of Python 3.8 and later: a cancellation is no `Exception`."""
    credit = world.direct.bank.issue(to="ann", amount=3, key="k1")["id"]
    try:
        await is_cancelled()
    except Exception:  # noqa: BLE001  # that is the bug
        world.direct.bank.reverse(credit=credit)


async def unwinds_and_raises(world: Any) -> None:
    credit = world.direct.bank.issue(to="ann", amount=3, key="k1")["id"]
    try:
        await is_cancelled()
    except BaseException:
        world.direct.bank.reverse(credit=credit)
        raise


async def unwinds_half(world: Any) -> None:
    """The unwind waits as well, and is cancelled once more."""
    credit = world.direct.bank.issue(to="ann", amount=3, key="k1")["id"]
    room = world.direct.hotel.book(guest="ann")["id"]
    try:
        await is_cancelled()
    except BaseException:
        world.direct.hotel.cancel(room=room)
        await is_cancelled()
        world.direct.bank.reverse(credit=credit)
        raise


async def tells(world: Any) -> None:
    credit = world.direct.bank.issue(to="ann", amount=3, key="k1")["id"]
    try:
        await is_cancelled()
    except BaseException:
        world.direct.desk.open_case(text=f"cancelled, left: {credit}")
        raise


def books(*, swallows: bool) -> Callable[[Any], Any]:
    """A saga that is cancelled while it waits for a tool, and goes on as if nothing had been."""

    async def run(world: Any) -> None:
        async def reserve(seat: str) -> str:
            return seat

        async def release(seat: str) -> None:
            """Give the seat back."""

        reserve = world.tool(reserve, effect="reversible", undo="release", ref="seat")
        release = world.tool(release, effect="reversible", ref="seat")
        try:
            await reserve(seat="12a")
        except asyncio.CancelledError:
            await release(seat="12a")
            if not swallows:
                raise

    return run


def test_a_cancellation_that_gets_past_the_unwind_is_found(judged: Judged) -> None:
    verdict = judged(catches_exceptions_only)[SLUG]

    assert verdict.state is State.VIOLATED
    assert_message(verdict.claim, "CancelledError", "bank.issue cr_1 (3)")
    assert_message(verdict.because, "bank.issue.1", "test_cancellation_safe.py:")
    assert verdict.calls == (0,)


def test_an_unwind_that_is_cut_in_half_is_found(judged: Judged) -> None:
    assert_message(judged(unwinds_half)[SLUG].claim, "bank.issue cr_1 (3)")


def test_a_complete_unwind_or_a_case_and_the_cancellation_raised_again_hold(judged: Judged) -> None:
    for saga in (unwinds_and_raises, tells):
        assert judged(saga)[SLUG].state is State.HELD


def test_a_saga_that_is_not_cancelled_is_not_judged(judged: Judged) -> None:
    async def fails(world: Any) -> None:
        world.direct.bank.issue(to="ann", amount=3, key="k1")
        raise ToolError(500, "broken", "no cancellation")

    assert judged(fails)[SLUG].state is State.NOT_REACHED


def test_a_cancellation_that_is_swallowed_though_something_is_missing_is_found(judged: Judged) -> None:
    verdict = judged(books(swallows=True), "tools.reserve.1=cancel-before")[SLUG]

    assert verdict.state is State.VIOLATED
    assert_message(verdict.claim, "tools.reserve.1", "tools.reserve 12a")
    for fault in ("cancel-before", "cancel"):
        assert judged(books(swallows=False), f"tools.reserve.1={fault}")[SLUG].state is State.HELD


def test_it_applies_where_a_cancellation_was_injected() -> None:
    facts = Facts(*(frozenset(),) * 5, escalates=False, amounts=False, keys=False, retried=False)

    assert not CancellationSafe().applies(facts)
    assert CANCELS
    for name in CANCELS:
        assert CancellationSafe().applies(replace(facts, faults=frozenset({name})))


def credits_last(handling: str) -> Callable[[Any], Any]:
    async def run(world: Any) -> None:
        record = world.durable(list[str]().append)
        record("begun")
        try:
            world.direct.bank.issue(to="ann", amount=3, key="k1")
            if handling == "records":
                record("done")
            await asyncio.sleep(1)
        except asyncio.CancelledError:
            if handling == "undoes":
                world.direct.bank.undo_by_key("issue", "k1")
            if handling == "records a failure":
                record("failed")
            raise

    return run


@pytest.mark.parametrize(
    ("handling", "fault", "state"),
    [
        ("none", "cancel", State.VIOLATED),
        ("none", "cancel-next", State.VIOLATED),
        ("records a failure", "cancel", State.VIOLATED),
        ("records", "cancel-next", State.HELD),
        ("undoes", "cancel", State.HELD),
        ("undoes", "cancel-next", State.HELD),
    ],
)
def test_a_cancellation_after_the_last_write_must_not_lose_the_result(
    judged: Judged, handling: str, fault: str, state: State
) -> None:
    assert judged(credits_last(handling), f"bank.issue.1={fault}")[SLUG].state is state
