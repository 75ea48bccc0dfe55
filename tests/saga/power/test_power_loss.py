"""The journal of the runtime loses nothing with the power that it had said it kept; sagas end right."""

from typing import Any

import pytest
from tests.saga.power.losses import ALL, STEPS, kept, lose, lose_power, runtime, service_of, work
from tests.saga.power.machine import Machine


def test_a_hundred_power_losses_lose_nothing_that_was_kept_and_double_nothing() -> None:
    tally = lose(100)
    assert tally.findings == []
    assert max(place for place, _ in tally.after) > 4 * len(STEPS), "also in the unwind"


@pytest.mark.soak
def test_a_thousand_power_losses_lose_nothing_that_was_kept_and_double_nothing() -> None:
    tally = lose(1_000)
    assert tally.findings == []
    places = {place for place, _ in tally.after}
    assert places == set(range(max(places) + 1)), "the power went after each record"
    assert max(places) > 4 * len(STEPS), "also in the unwind"


# The test can fail ------------------------------------------------------------------------------------------


def losses_of(**settings: Any) -> int:
    """How often of 100 times less was there than had been kept; what is there begins as it should."""
    short = 0
    for seed in range(100):
        with Machine(seed, **settings) as here:
            lose_power(here, service_of(here), gives_up=False)
            found = kept(here)
            assert found == here.acked[: len(found)] or found[:-1] == here.acked, "never a hole"
            short += len(found) < len(here.acked)
    return short


def test_with_the_settings_of_production_no_record_is_lost() -> None:
    assert losses_of() == 0


@pytest.mark.parametrize("settings", [{"synchronous": "NORMAL"}, {"lies": True}], ids=["NORMAL", "lies"])
def test_without_a_sync_on_each_commit_or_with_a_disk_that_lies_records_are_lost(
    settings: dict[str, Any],
) -> None:
    assert losses_of(**settings) > 50


def test_where_the_disk_lies_an_agent_that_repeats_its_calls_still_doubles_nothing() -> None:
    for seed in range(100):
        with Machine(seed, lies=True) as here:
            service = service_of(here)
            lose_power(here, service, gives_up=False)
            assert work(here, service, gives_up=False) == "completed"
            assert service.standing() == ALL, "the keys follow from saga and call, not from the journal"


def test_where_the_disk_lies_only_what_lost_its_own_record_can_be_left_by_one_that_gives_up() -> None:
    left = 0
    for seed in range(100):
        with Machine(seed, lies=True) as here:
            service = service_of(here)
            lose_power(here, service, gives_up=False)
            known = {record.body.get("key") for _, _, record in kept(here) if record.kind == "intent"}
            saga = runtime(here, service).resume("4921")
            if saga.ending is None:
                saga.give_up("enough")
                assert known.isdisjoint(service.standing())
                left += bool(service.standing())
    assert left, "nobody can know of these: no client can prevent it"
