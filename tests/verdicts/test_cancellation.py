"""Below strict, an async saga is cancelled once at each forward call."""

import asyncio
import logging

import pytest
from tests.campaigns import explored, problems

from sagaproof import explore, observed, write

log = logging.getLogger(__name__)
levels = pytest.mark.parametrize("level", ["basic", "standard"])


class Trips:
    async def book(self, leg):
        return f"booking-{leg}"

    async def cancel(self, booking):
        pass


TRIPS = observed(Trips, writes=[write("book", undo="cancel")])


async def roll_back(bookings):
    for booking in reversed(bookings):
        try:
            await Trips().cancel(booking)
        except Exception:
            log.exception("could not cancel %s", booking)


def booking(caught, *, rollback=roll_back, logs=True, seen=None, **options):
    async def book_trip():
        bookings = []
        try:
            for leg in ("out", "back"):
                bookings.append(await Trips().book(leg))
        except caught:
            if logs:
                log.exception("book failed for %s", leg)
            await asyncio.shield(rollback(bookings))
            raise

    def note_plan(world):
        if seen is not None:
            seen.add(str(world.gate.plan))

    @explore(saga=book_trip, systems=[TRIPS], invariants=[note_plan], **options)
    async def test():
        await book_trip()

    return test


@pytest.mark.sampled(1)
@levels
def test_shielded_rollback_passes(level):
    assert problems(explored(booking(BaseException, level=level))) == set()


@pytest.mark.sampled(1)
@levels
def test_catching_only_exception_leaves_a_known_effect(level):
    test = booking(Exception, level=level)
    assert problems(explored(test)) == {"unhandled-cancellation"}
    assert problems(explored(test, "trips.book.2=cancel")) == {"unhandled-cancellation"}


@pytest.mark.sampled(1)
@levels
@pytest.mark.parametrize("families", [[], ["+cancel"]], ids=["default", "asked for"])
def test_each_forward_call_is_cancelled_once_and_with_no_other_fault(level, families):
    seen = set()
    explored(booking(BaseException, seen=seen, level=level, families=families))
    cancelled = {plan for plan in seen if "=cancel" in plan}
    assert cancelled == {"trips.book.1=cancel", "trips.book.2=cancel"}


def test_unknown_outcome_of_the_cancelled_call_is_a_warning():
    campaign = explored(booking(BaseException, logs=False, families=["cancel"]))
    assert problems(campaign) == set()
    assert [(caveat.kind, caveat.operation) for caveat in campaign.warnings] == [
        ("unknown-outcome", "trips.book")
    ]


def test_saga_that_never_compensates_has_one_problem():
    async def do_nothing(_bookings):
        pass

    assert problems(explored(booking(BaseException, rollback=do_nothing))) == {"missing-compensation"}


def test_wrong_rollback_after_a_cancellation_is_not_blamed_on_the_cancellation():
    async def roll_back_and_go_on(bookings):
        await roll_back(bookings)
        await Trips().book("replacement")

    campaign = explored(booking(BaseException, rollback=roll_back_and_go_on), "trips.book.2=cancel")
    assert problems(campaign)
    assert "unhandled-cancellation" not in problems(campaign)


@levels
def test_saga_that_is_shielded_as_a_whole_finishes_its_work(level):
    async def book_both():
        for leg in ("out", "back"):
            await Trips().book(leg)

    @explore(systems=[TRIPS], level=level, families=["cancel"])
    async def test():
        await asyncio.shield(book_both())

    campaign = explored(test)
    assert (campaign.runs, problems(campaign)) == (3, set())


def test_strict_also_cancels_a_second_time():
    seen = set()
    explored(booking(BaseException, seen=seen, level="strict", faults=1, families=["cancel"]))
    assert "trips.book.2=cancel-twice" in seen
