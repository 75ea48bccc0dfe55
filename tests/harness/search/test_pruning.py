"""Each pruning rule saves plans, is counted exactly, and is turned off by a failed audit."""

import gc
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from typing import Any

import pytest
from tests.messages import assert_any_message, assert_message

from sagaproof._api.registry import planted, scenario
from sagaproof._api.subjects import subject_of_scenario
from sagaproof._checks.builtin.user_assertion import UserAssertion
from sagaproof._drivers.callable import CallableDriver
from sagaproof._intercept.direct import ToolError
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.plan import Plan
from sagaproof._model.script import OPAQUE, Script
from sagaproof._report.build.tally import rows
from sagaproof._search.campaign import Campaign
from sagaproof._search.collector import Collector
from sagaproof._search.explorer import Progress, explore
from sagaproof._search.frontier import Job
from sagaproof._search.pruning import RULES
from sagaproof._search.results import RunResult
from sagaproof._search.settings import Exclusion, Settings
from sagaproof._search.subject import Subject, runner_of
from sagaproof._world.system import System
from sagaproof.stores import sequence

Explored = Callable[..., Campaign]


def buys_twice(world: Any) -> str:
    """Each step is tried twice, with nothing to take back."""
    for item in ("tea", "cups"):
        for _ in range(2):
            try:
                world.direct.shop.buy(item=item, key=item)
                break
            except ToolError, OSError:
                pass
    return "completed"


@pytest.fixture
def explored(shop: System, bank: System) -> Explored:
    """`explored(saga, ...)`: its campaign without any check, under these settings."""

    def explored(
        saga: Callable[[Any], object], recover: Callable[[Any], object] | None = None, **settings: Any
    ) -> Campaign:
        subject = Subject("toy", CallableDriver(saga, recover), {"shop": shop, "bank": bank}, ())
        campaign = explore(subject, Settings(**settings))
        assert campaign.errors == []
        return campaign

    return explored


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("rule", "families"),
    [("R1", ("lost answer",)), ("R4", ("slow", "outage"))],
)
def test_each_rule_prunes_plans_and_the_counts_stay_exact(
    explored: Explored, rule: str, families: tuple[str, ...]
) -> None:
    full = explored(buys_twice, families=families, faults=3, reduce=False)
    reduced = explored(buys_twice, families=families, faults=3, audit=1.0)
    assert [row.reachable for row in rows(reduced)[:4]] == [row.reachable for row in rows(full)[:4]]
    assert sum(level.pruned_by.get(rule, 0) for level in reduced.levels) > 0
    assert {name for level in reduced.levels for name in level.pruned_by} <= set(RULES)
    assert [level.mismatched for level in reduced.levels] == [0] * 5
    assert all(level.pruned_by == {} for level in full.levels)


@pytest.mark.parametrize("faults", [1, 2])
def test_an_unobservable_fault_is_reported_as_inert_at_any_depth(explored: Explored, faults: int) -> None:
    campaign = explored(buys_twice, families=("slow",), faults=faults)
    assert [cell.inert for cell in campaign.cells.values()] == [2]


def slow_matters(world: Any, clock: Callable[[], float]) -> str:
    """Once an answer took its time, the second step is not tried again."""
    shop = world.direct.shop
    began = clock()
    shop.buy(item="tea", key="a")
    patient = clock() - began < 1.0
    for _ in range(2 if patient else 1):
        try:
            shop.buy(item="cups", key="b")
        except ToolError, OSError:
            continue
        return "completed"
    return "refused"


def test_a_mismatch_turns_the_no_effect_rule_off(explored: Explored) -> None:
    families = ("slow", "outage")
    audited = explored(lambda world: slow_matters(world, world.clock.now), families=families, audit=1.0)
    assert audited.levels[2].mismatched > 0
    assert_any_message(audited.notes, "'shop.buy.1=slow'", "''")
    assert "R4" not in audited.levels[2].pruned_by


@pytest.mark.parametrize("clock", ["monotonic", "time", "perf_counter"])
def test_a_slow_response_is_extended_if_the_saga_reads_a_clock(explored: Explored, clock: str) -> None:
    campaign = explored(
        lambda world: slow_matters(world, getattr(time, clock)), families=("slow", "outage"), audit=1.0
    )
    assert "R4" not in campaign.levels[2].pruned_by
    assert campaign.levels[2].mismatched == 0


def knows_the_day(world: Any) -> str:
    """Only where the bank refuses, it looks at the date."""
    world.direct.shop.buy(item="tea", key="tea")
    try:
        world.direct.bank.hold(amount=1, key="hold")
    except ToolError, OSError:
        return "completed" if time.time() > world.clock.now() - 60 else "refused"
    return "completed"


def test_a_clock_jump_is_pruned_only_if_the_saga_never_reads_the_date(explored: Explored) -> None:
    families = ("clock", "outage")
    timeless = explored(buys_twice, families=families, audit=1.0)
    assert timeless.levels[2].pruned_by["R4"] > 0
    assert timeless.levels[2].mismatched == 0
    dated = explored(knows_the_day, families=families, audit=1.0)
    assert "R4" not in dated.levels[2].pruned_by
    assert dated.levels[2].mismatched == 0


def comes_again(world: Any) -> str:
    """Once the bank has answered or not, the shop is tried again: later if that took its time."""
    shop, bank = world.direct.shop, world.direct.bank
    for _ in range(2):
        try:
            shop.buy(item="tea", key="tea")
        except ToolError, OSError:
            with suppress(ToolError, OSError):
                bank.hold(amount=1, timeout_s=40.0)
        else:
            return "completed"
    return "refused"


def insists(world: Any) -> str:
    """One call under one key, until it is answered."""
    for _ in range(4):
        with suppress(ToolError, OSError):
            world.direct.shop.buy(item="tea", key="tea")
            return "completed"
    return "refused"


@pytest.mark.parametrize(
    ("saga", "families"), [(comes_again, ("outage", "silence")), (insists, ("outage", "keys", "poor answer"))]
)
def test_faults_that_end_by_the_clock_or_with_a_key_distinguish_others(
    explored: Explored, saga: Callable[[Any], object], families: tuple[str, ...]
) -> None:
    quick = Exclusion("shop.*", "timeout", "only the bank takes its time")
    campaign = explored(saga, families=families, audit=1.0, exclude=(quick,))
    assert campaign.levels[2].run > 0
    assert campaign.levels[2].mismatched == 0


def begins_anew(world: Any) -> str:
    """Where the bank refuses, all is asked for once more."""
    for _ in range(2):
        with suppress(ToolError):
            world.direct.shop.buy(item="tea")
            world.direct.bank.hold(amount=1)
            return "completed"
    return "refused"


def test_how_long_a_fault_lasts_matters_where_a_saga_restarts(explored: Explored) -> None:
    families, durations = ("poor answer", "rejection"), ("once", "all")
    campaign = explored(begins_anew, families=families, durations=durations, audit=1.0)
    assert campaign.levels[2].mismatched == 0


def tries_for_tea(world: Any) -> str:
    """What was refused is let go, but a new process asks for it again."""
    lines: list[str] = []
    note = world.durable(lines.append, name="notes.add", store=sequence(lines))
    for item in ("cups", "tea", "milk"):
        note(item)
        with suppress(ToolError):
            world.direct.shop.buy(item=item, key=item)
    note("done")
    return "completed"


@pytest.mark.parametrize(
    "families", [("rejection", "store"), pytest.param(("crash", "outage", "store"), marks=pytest.mark.soak)]
)
def test_faults_that_differ_only_after_a_restart_are_not_merged(
    explored: Explored, families: tuple[str, ...]
) -> None:
    """The next one meets a fault that lasts, and may ask before a late effect lands, or in another order."""
    campaign = explored(tries_for_tea, tries_for_tea, families=families, audit=1.0)
    assert campaign.levels[2].run > 0
    assert campaign.levels[2].mismatched == 0


@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    ("bug", "faults"),
    [
        pytest.param("A05", {"503", "timeout"}, id="a pivot that ends in silence", marks=pytest.mark.soak),
        pytest.param(
            "A05", {"crash-before", "crash-after", "422"}, id="a death in the pivot", marks=pytest.mark.soak
        ),
        pytest.param("M30", {"refused", "422", "401"}, id="a call that comes again"),
        pytest.param("M38", {"lost", "no-ref", "503"}, id="a poor answer is no error"),
        pytest.param("M14", {"crash-before", "crash-after", "422", "meddled"}, id="what a death leaves"),
        pytest.param(
            "M16", {"soft-error", "lost", "429"}, id="a step that begins anew", marks=pytest.mark.soak
        ),
        pytest.param("M36", {"slow", "503"}, id="a deadline"),
        pytest.param("M37", {"503", "no-ref", "422", "removed", "lost"}, id="an echo that is new"),
        pytest.param(
            "M50", {"503", "timeout", "lost", "torn"}, id="errors with the same words", marks=pytest.mark.soak
        ),
        pytest.param("REF-looks", {"lost", "500-applied", "outage-30s"}, id="timeouts during an outage"),
    ],
)
def test_faults_that_checks_distinguish_are_not_merged(bug: str, faults: set[str]) -> None:
    story = planted([bug])[0].scenario
    assert story is not None
    others = tuple(Exclusion("*", name, "not meant") for name in FAULTS.keys() - faults)
    campaign = explore(subject_of_scenario(story), Settings(exclude=others, audit=1.0))
    assert campaign.levels[2].run > 0
    assert [note for note in campaign.notes if any(rule in note for rule in RULES)] == []


def asks_twice_without_cups(world: Any) -> str:
    """Only where it got no cups does it ask the bank again: there it matters for how long that refuses."""
    got = []
    for item in ("tea", "cups"):
        with suppress(ToolError):
            world.direct.shop.buy(item=item, key=item)
            got.append(item)
    for _ in range(1 if "cups" in got else 2):
        with suppress(ToolError):
            world.direct.bank.hold(amount=1, key="hold")
            return "completed"
    assert "cups" in got
    return "refused"


def test_the_duration_of_a_fault_matters_if_an_earlier_fault_causes_a_retry(
    shop: System, bank: System
) -> None:
    systems = {"shop": shop, "bank": bank}
    subject = Subject("toy", CallableDriver(asks_twice_without_cups), systems, (UserAssertion(),))
    campaign = explore(subject, Settings(families=("rejection",), audit=0.0))
    assert "bank.hold.1=422/all,shop.buy.2=422" in {str(finding.plan) for finding in campaign.findings}
    assert campaign.levels[2].complete


def test_httpx_timing_its_requests_is_not_a_sign_of_a_deadline():
    story = scenario("credit-rederive")
    with runner_of(subject_of_scenario(story), story.settings) as runner:
        assert not runner.run(OPAQUE, Plan()).timed


def remembers_a_502(world):
    """Fail on an earlier 502 only after a further error."""
    statuses = []
    for item in ("tea", "cups", "milk"):
        try:
            world.direct.shop.buy(item=item, key=item)
        except ToolError as error:
            statuses.append(error.status)
    assert statuses[:1] != [502] or len(statuses) == 1
    return "completed"


def only(*faults, **settings):
    others = tuple(Exclusion("*", name, "not needed") for name in FAULTS.keys() - set(faults))
    return Settings(statuses="all", durations=("once",), exclude=others, **settings)


def test_one_mismatch_turns_the_rule_off_in_every_script(shop):
    scripts = (Script("one", opaque=True), Script("two", opaque=True, is_cut=False))
    subject = Subject("toy", CallableDriver(remembers_a_502), {"shop": shop}, (UserAssertion(),), scripts)
    settings = only("503", "502", "slow", audit=1.0)
    audited = explore(subject, settings)
    level = audited.levels[2]
    assert (level.mismatched, set(level.pruned_by)) == (1, {"R4"})
    assert level.reachable == explore(subject, replace(settings, reduce=False)).levels[2].reachable
    (note,) = [note for note in audited.notes if "wrongly pruned" in note]
    assert_message(note, "'shop.buy.1=502'", "'shop.buy.1=503'", "R1")


def mismatches_with_three_faults(world):
    """Fail on a 502 as the second error only after a third. The first error's status never matters."""
    statuses = []
    for item in ("tea", "cups", "milk"):
        try:
            world.direct.shop.buy(item=item, key=item)
        except ToolError as error:
            statuses.append(error.status)
    assert len(statuses) < 3 or statuses[1] != 502
    return "completed"


@pytest.mark.parametrize("workers", [1, 2])
def test_a_late_mismatch_runs_what_the_rule_pruned_at_earlier_levels(shop, workers):
    subject = Subject("toy", CallableDriver(mismatches_with_three_faults), {"shop": shop}, (UserAssertion(),))
    settings = only("503", "502", faults=3, audit=1.0, workers=workers)
    audited, unpruned = explore(subject, settings), explore(subject, replace(settings, reduce=False))
    assert [level.mismatched for level in audited.levels] == [0, 0, 0, 1, 0]
    assert [(level.run, level.pruned, level.bound) for level in audited.levels] == [
        (level.run, 0, level.bound) for level in unpruned.levels
    ]
    assert audited.cells == unpruned.cells
    assert [finding.plans for finding in audited.findings] == [4]


def test_the_plans_of_scripts_that_differ_only_after_a_crash_are_counted_exactly(shop):
    scripts = (Script("one", opaque=True), Script("two", opaque=True))
    subject = Subject("toy", CallableDriver(buys_twice, buys_twice), {"shop": shop}, (), scripts)
    settings = only("503", "502", "slow", "crash-before", faults=3)
    pruned, unpruned = explore(subject, settings), explore(subject, replace(settings, reduce=False))
    assert set(pruned.levels[3].pruned_by) == set(RULES)
    assert [row.reachable for row in rows(pruned)[:4]] == [row.reachable for row in rows(unpruned)[:4]]


def test_a_response_that_is_truncated_does_not_make_httpx_look_at_the_clock() -> None:
    story = scenario("credit-rederive")
    with runner_of(subject_of_scenario(story), story.settings) as runner:
        assert not runner.run(OPAQUE, Plan.parse("mail.send.1=torn")).dated


def never_gives_up(world: Any) -> None:
    try:
        world.direct.bank.hold(amount=1)
    except ToolError:
        for amount in range(2, 7):
            world.direct.bank.hold(amount=amount)
        while True:
            world.direct.shop.buy(item="tea")


def test_an_endless_run_is_extended_in_its_first_rounds_and_that_is_reported(explored: Explored) -> None:
    campaign = explored(never_gives_up, families=("rejection",), durations=("once",))
    assert campaign.levels[2].reachable == 5 + 3
    assert ("*", "faults after round 3 of an endless loop") in campaign.excluded


@pytest.mark.soak
def test_memory_does_not_grow_with_the_runs_of_the_last_level(shop: System) -> None:
    held: list[int] = []

    def look(progress: Progress) -> None:
        if progress.runs in {50, 2000}:
            gc.collect()
            held.append(sum(type(one) in {RunResult, Job} for one in gc.get_objects()))

    subject = Subject("toy", CallableDriver(buys_twice), {"shop": shop}, ())
    campaign = explore(subject, Settings(reduce=False, runs_max=2001), on_progress=look)
    assert held[1] - held[0] <= campaign.levels[1].run < 200


def test_a_finding_outlives_a_ctrl_c_right_after_it(
    shop: System, bank: System, monkeypatch: pytest.MonkeyPatch
) -> None:
    record = Collector.record

    def interrupted(collector: Collector, *args: Any) -> None:
        record(collector, *args)
        if collector.findings():
            raise KeyboardInterrupt

    monkeypatch.setattr(Collector, "record", interrupted)
    subject = Subject(
        "toy", CallableDriver(asks_twice_without_cups), {"shop": shop, "bank": bank}, (UserAssertion(),)
    )
    campaign = explore(subject, Settings(families=("rejection",)))
    assert "interrupted" in campaign.incomplete
    assert [finding.history is not None for finding in campaign.findings] == [True]
