"""The faults that a workflow gets, and the problems that they show."""

import asyncio
import itertools
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import timedelta

import pytest
from temporalio import activity, workflow
from temporalio.common import RetryPolicy
from temporalio.exceptions import ActivityError, ApplicationError
from tests.campaigns import error_of, explored, fixes_of, gaps, problems, text_of
from tests.messages import assert_any_message, assert_message
from tests.temporal.rentals import ENDS, STEPS, Rental, execute, exploring, mocks

from sagaproof import explore, observed, write
from sagaproof._model.event import Called, Responded
from sagaproof._report.build.scenario import build_scenario
from sagaproof._search.expected_findings import Outcome


def words_of(campaign):
    return " ".join(text_of(campaign).split())


def calls_of(campaign):
    return [event.point.operation.partition(".")[2] for event in campaign.replayed.of(Called)]


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("mistake", "problem", "named"),
    [
        ("registers late", "unknown-outcome", "activity"),
        ("trusts the error", "unknown-outcome", "rejection"),
        ("drops the error", "silent-compensation-failure", "ActivityError"),
        ("stops the rollback", "rollback-stops", "ActivityError"),
    ],
)
def test_each_mistake_is_one_problem_at_basic(mistake, problem, named):
    campaign = explored(exploring(Rental, mistake))
    assert problems(campaign) == {problem}
    assert_any_message(fixes_of(campaign), named)
    assert "--> tests/temporal/rentals.py" in words_of(campaign)


@pytest.mark.soak
def test_the_correct_workflow_passes_standard():
    campaign = explored(exploring(Rental, level="standard"))
    assert not campaign.findings, text_of(campaign)
    assert gaps(campaign) == []
    assert {"cancel", "crash-after", "late-end"} <= {fault for _, fault in campaign.cells}


@workflow.defn
class OneCharge:
    @workflow.run
    async def run(self, attempts: int, deadline_s: int = 0, timeout_s: int = 10) -> None:
        await execute(
            "charge",
            attempts=attempts,
            schedule_to_close_timeout=timedelta(seconds=deadline_s),
            start_to_close_timeout=timedelta(seconds=timeout_s),
        )


@workflow.defn
class IgnoredCharge:
    @workflow.run
    async def run(self) -> str:
        with suppress(ActivityError):
            await execute("charge")
        return "completed"


def test_advice_is_given_once_although_only_some_errors_are_retried():
    words = words_of(explored(exploring(IgnoredCharge)))
    assert words.count("compensate the earlier steps") == 1


@pytest.mark.parametrize(
    ("options", "durations"), [({}, ("once", "all")), ({"durations": ["once"]}, ("once",))]
)
def test_the_report_states_the_durations_that_were_injected(options, durations):
    scenario = build_scenario(Outcome(explored(exploring(IgnoredCharge, **options))))
    assert scenario.settings.durations == durations
    assert any("/all" in problem.plan for problem in scenario.problems) == ("all" in durations)


@workflow.defn
class ReleasesBy:
    @workflow.run
    async def run(self, reference: str) -> None:
        await execute("reserve", "a van")
        try:
            await execute("charge", "a van")
        except ActivityError:
            await execute("release", reference)
            raise


@pytest.mark.parametrize(
    ("reference", "expected"), [("hold-1", set()), ("r-17", set()), ("car-9", {"ineffective-compensation"})]
)
def test_a_compensation_names_the_result_of_its_step_or_the_workflow(reference, expected):
    @activity.defn
    async def reserve(_car: str) -> str:
        return "hold-1"

    test = exploring(ReleasesBy, reference, activities=[reserve, *mocks("charge", "release")])
    assert problems(explored(test, "activities.charge.1=422")) == expected


class Bank:
    def pay(self, rental, key=None):  # noqa: ARG002
        return "p-1"

    def note(self, rental):
        pass


def bank(**options):
    return [
        observed(
            Bank, writes=[write("pay", effect="irreversible", **options), write("note", idempotent=True)]
        )
    ]


def charging(style="async", key=lambda: "r-17"):
    def pay(rental):
        try:
            Bank().pay(rental, key())
        finally:
            Bank().note(rental)

    async def on_loop(rental):
        pay(rental)

    async def in_thread(rental):
        await asyncio.to_thread(pay, rental)

    return [activity.defn({"async": on_loop, "to_thread": in_thread, "sync": pay}[style], name="charge")]


@pytest.fixture
def pool():
    with ThreadPoolExecutor(4) as pool:
        yield {"activity_executor": pool}


STYLES = pytest.mark.parametrize("style", ["async", "to_thread", "sync"])


@pytest.mark.sampled(3)
@STYLES
@pytest.mark.parametrize("fault", ["lost", "activity-timeout", "crash-after"])
def test_a_key_must_be_the_same_in_each_attempt(style, fault, pool):
    def replayed(key):
        test = exploring(OneCharge, 3, activities=charging(style, key), systems=bank(key="key"), worker=pool)
        return explored(test, f"bank.pay.1={fault}")

    assert not replayed(lambda: "r-17").findings
    campaign = replayed(lambda: f"r-17-{activity.info().attempt}")
    assert problems(campaign) == {"duplicate-write"}
    assert "activity.info().workflow_id" in words_of(campaign)


@STYLES
def test_a_crashed_worker_makes_no_calls(style, pool):
    test = exploring(OneCharge, 3, activities=charging(style), systems=bank(key="key"), worker=pool)
    campaign = explored(test, "bank.pay.1=crash-after")
    assert calls_of(campaign) == ["pay", "pay", "note"]
    retry = list(campaign.replayed.of(Called))[1]
    assert retry.at == pytest.approx(11, abs=0.1)  # the timeout of the attempt, and one backoff


@pytest.mark.parametrize("style", ["to_thread", "sync"])
def test_an_attempt_goes_on_after_its_timeout(style, pool):
    test = exploring(OneCharge, 3, activities=charging(style), systems=bank(key="key"), worker=pool)
    campaign = explored(test, "bank.pay.1=timeout")
    assert calls_of(campaign) == ["pay", "pay", "note", "note"]
    assert [round(event.at) for event in campaign.replayed.of(Called)] == [0, 11, 11, 60]


@pytest.mark.parametrize("fault", ["503/all", "lost/all", "outage", "activity-timeout/all"])
def test_unlimited_retries_outlast_an_outage(fault):
    campaign = explored(exploring(OneCharge, 0, level="standard"), f"activities.charge.1={fault}")
    assert (campaign.replayed.claim, campaign.findings) == ("completed", [])
    assert list(campaign.replayed.of(Called))[-1].at > 3600


@workflow.defn
class OwnLoop:
    @workflow.run
    async def run(self) -> None:
        while True:
            try:
                return await execute("charge", attempts=1)
            except ActivityError:
                await asyncio.sleep(60)


@pytest.mark.soak
def test_a_loop_in_the_workflow_outlasts_an_outage_but_not_a_rejection():
    assert explored(exploring(OwnLoop), "activities.charge.1=503/all").replayed.claim == "completed"
    assert problems(explored(exploring(OwnLoop), "activities.charge.1=422/all")) == {"no-end"}


@pytest.mark.parametrize("limits", [(1000, 0), (0, 86400)], ids=["attempts", "deadline"])
def test_a_lasting_fault_outlasts_any_limit(limits):
    history = explored(exploring(OneCharge, *limits), "activities.charge.1=503/all").replayed
    assert [(link.type, link.call) for link in history.ending.errors] == [
        ("ActivityError", None),
        ("ApplicationError", 0),
    ]


def test_a_rejection_that_is_retried_forever_is_named():
    test = exploring(OneCharge, 0, activities=charging(), systems=bank(key="key"))
    campaign = explored(test, "bank.pay.1=422/all")
    assert problems(campaign) == {"no-end"}
    assert_any_message(text_of(campaign).splitlines(), "   = ", "charge", varying=r"\(ToolError.*")
    assert "non_retryable=True" in words_of(campaign)


def test_a_declared_activity_can_say_that_it_is_not_idempotent():
    systems = [observed("activities", writes=[write("charge", effect="irreversible", key=False)])]
    assert problems(explored(exploring(OneCharge, 2, systems=systems))) == {"duplicate-write"}
    assert not explored(exploring(OneCharge, 1, systems=systems)).findings


def test_upserts_may_be_repeated_and_arrive_late():
    writes = [write("reserve", undo="release", idempotent=True, key=False), STEPS[1], *ENDS]
    late_registration = exploring(Rental, "registers late", systems=[observed("activities", writes=writes)])
    assert problems(explored(late_registration, "activities.reserve.1=lost/all")) == {"unknown-outcome"}
    systems = [
        observed("activities", writes=[write("charge", effect="irreversible", idempotent=True, key=False)])
    ]
    assert not explored(
        exploring(OneCharge, 2, systems=systems, level="standard"), "activities.charge.1=late-end"
    ).findings


def test_declared_errors_replace_those_of_an_activity():
    def declined(_status):
        return ApplicationError("card declined", type="Declined", non_retryable=True)

    test = exploring(OneCharge, 3, systems=[observed("activities", writes=STEPS, errors=declined)])
    assert (
        explored(test, "activities.charge.1=422").replayed.ending.errors[1].text == "Declined: card declined"
    )


@workflow.defn
class NamesItsRejections:
    @workflow.run
    async def run(self) -> None:
        policy = RetryPolicy(non_retryable_error_types=["CardDeclined"])
        await workflow.execute_activity(
            "charge", "r-17", retry_policy=policy, start_to_close_timeout=timedelta(seconds=5)
        )


def test_a_rejection_has_the_type_that_the_retry_policy_expects():
    history = explored(exploring(NamesItsRejections), "activities.charge.1=422").replayed
    assert history.ending.errors[1].text.startswith("CardDeclined")


@workflow.defn
class AfterFailure:
    @workflow.run
    async def run(self, reaction: str) -> None:
        try:
            await execute("charge")
        except Exception as error:
            if reaction == "raises ValueError":
                raise ValueError("declined") from error
            if reaction == "alerts and waits":
                await execute("alert", "r-17 needs a decision")
            while reaction == "sleeps":  # noqa: ASYNC110
                await asyncio.sleep(86400)
            await workflow.wait_condition(lambda: False)


@pytest.mark.parametrize(
    ("reaction", "named"),
    [
        ("raises ValueError", "ValueError: declined"),
        ("waits", "signal"),
        ("sleeps", "31 days"),
    ],
)
def test_a_workflow_that_never_closes(reaction, named):
    campaign = explored(exploring(AfterFailure, reaction), "activities.charge.1=422")
    assert problems(campaign) == {"no-end"}
    assert named in words_of(campaign)
    assert_message(campaign.replayed.ending.where, named)


def test_waiting_for_a_person_after_an_alert_is_an_escalation():
    test = exploring(AfterFailure, "alerts and waits", claim=lambda result: result is None)
    campaign = explored(test, "activities.charge.1=lost/all")
    assert (campaign.replayed.claim, campaign.findings) == ("escalated", [])


@workflow.defn
class DiffersInReplay:
    @workflow.run
    async def run(self) -> None:
        await execute("reserve" if workflow.unsafe.is_replaying() else "charge")


def test_a_crash_replays_the_workflow():
    campaign = explored(exploring(DiffersInReplay), "activities.charge.1=crash-after")
    assert problems(campaign) == {"no-end"}
    assert "NondeterminismError" in words_of(campaign)


def test_a_cancellation_reaches_the_workflow_and_not_the_attempt():
    campaign = explored(exploring(Rental), "activities.charge.1=cancel")
    assert calls_of(campaign) == ["reserve", "charge", "refund", "release"]
    assert [event.ok for event in campaign.replayed.of(Responded)] == [True, False, True, True]
    assert (campaign.replayed.claim, campaign.findings) == ("compensated", [])


@workflow.defn
class Parallel:
    @workflow.run
    async def run(self) -> None:
        await asyncio.gather(*(execute(name, attempts=1) for name in ("reserve", "charge")))


def test_parallel_activities_overlap():
    def slow(name):
        @activity.defn(name=name)
        async def run(_rental: str) -> None:
            await asyncio.sleep(8)

        return run

    history = explored(exploring(Parallel, activities=[slow("reserve"), slow("charge")]), "").replayed
    assert [round(event.at) for event in history.of(Responded)] == [8, 8]


@workflow.defn
class TwoCars:
    @workflow.run
    async def run(self, released: list[str]) -> str:
        for car in ("van", "bus"):
            with suppress(ActivityError):
                await execute("reserve", car)
        for car in released:
            await execute("release", {"vehicle": car, "reason": "declined"})
        return "compensated"


@pytest.mark.parametrize("result", ["res-{}", "ok"])
def test_a_compensation_is_matched_by_its_values(result):
    numbers = itertools.cycle([1, 2])

    @activity.defn
    async def reserve(_car: str) -> str:
        return result.format(next(numbers))

    history = explored(exploring(TwoCars, ["van", "bus"], activities=[reserve]), "").replayed
    assert [call.undoes.call for call in history.undo_calls] == [0, 1]


def test_the_compensation_of_a_failed_step_does_not_undo_another():
    history = explored(
        exploring(TwoCars, ["bus", "van"], activities=mocks("reserve")), "activities.reserve.2=422"
    ).replayed
    assert [len(call.effects) for call in history.calls] == [1, 0, 0, 1]


def test_a_declared_compensation_need_not_be_registered():
    campaign = explored(
        exploring(Rental, activities=mocks("reserve", "charge", "mail")), "activities.mail.1=422"
    )
    assert (calls_of(campaign)[3:], campaign.findings) == (["refund", "release"], [])
    campaign = explored(exploring(Rental, activities=mocks("reserve", "charge", "mail"), faults=1))
    assert_any_message(campaign.notes, "refund")


def test_an_undeclared_activity_is_a_gap():
    campaign = explored(exploring(Rental, systems=[observed("activities", writes=STEPS)], faults=1))
    assert campaign.unchecked == ["undeclared activities"]


def test_an_activity_that_handles_its_errors_can_still_time_out():
    @activity.defn
    async def charge(rental: str) -> None:
        try:
            Bank().pay(rental)
        except Exception as error:
            raise ApplicationError("not safe to repeat", non_retryable=True) from error

    campaign = explored(exploring(OneCharge, 2, 0, 120, activities=[charge], systems=bank()))
    assert {one.fault for finding in campaign.findings for one in finding.plan} == {"activity-timeout"}
    assert problems(campaign) == {"duplicate-write"}


def test_only_an_activity_can_time_out():
    @explore(systems=bank(), level="standard", faults=1)
    def test():
        Bank().pay("r-17")

    assert "activity-timeout" not in {fault for _, fault in explored(test).cells}
    assert_message(error_of(test, "bank.pay.1=activity-timeout"), "'activity-timeout'", "bank.pay.1")


def test_strict_asks_for_no_recovery_function():
    campaign = explored(exploring(Rental, level="strict", families=["crash"], faults=1))
    assert not campaign.findings
    assert not any("recovery-idempotent" in note for note in campaign.notes)


@workflow.defn
class AsksTwice:
    @workflow.run
    async def run(self) -> None:
        try:
            await execute("charge", attempts=1)
        except ActivityError:
            await execute("charge", attempts=1)


def test_only_an_attempt_of_the_same_activity_is_a_blind_retry():
    options = {
        "activities": charging(),
        "systems": [observed(Bank, reads=["pay", "note"])],
        "level": "strict",
    }
    assert problems(explored(exploring(OneCharge, 2, **options), "bank.pay.1=422")) == {"blind-retry"}
    assert not explored(exploring(AsksTwice, **options), "bank.pay.1=422").findings


@pytest.mark.parametrize(
    ("result", "found"), [("ok", set()), ("Reserved car 7", set()), ("res-7", {"incomplete-escalation"})]
)
def test_an_alert_has_to_name_a_result_only_if_it_is_an_id(result, found):
    @activity.defn
    async def reserve(_rental: str) -> str:
        return result

    test = exploring(Rental, activities=[reserve, *mocks("charge", "mail")], level="standard")
    assert problems(explored(test, "activities.charge.1=outage")) == found


def test_an_activity_does_not_time_out_while_it_runs_a_command():
    @activity.defn
    async def charge(_rental: str) -> None:
        command = (sys.executable, "-c", "import time; time.sleep(0.6)")
        process = await asyncio.create_subprocess_exec(*command, stdout=asyncio.subprocess.PIPE)
        await process.communicate()

    assert explored(exploring(OneCharge, 1, activities=[charge]), "").replayed.claim == "completed"


def test_an_application_error_refuses_a_late_call():
    @activity.defn
    async def charge(_rental: str) -> None:
        raise ApplicationError("card declined", non_retryable=True)

    test = exploring(
        Rental, activities=[charge, *mocks("reserve")], level="standard", families=["late effect"], faults=1
    )
    assert gaps(explored(test)) == ["writes never called"]  # the card is declined before the mail


def test_activities_can_be_declared_as_separate_services():
    systems = [
        observed("activities", writes=[STEPS[0], *ENDS]),
        observed("activities", name="bank", writes=[STEPS[1]]),
    ]
    history = explored(exploring(Rental, systems=systems), "bank.charge.1=outage").replayed
    assert [call.operation.name for call in history.calls if call.ok] == ["reserve", "alert", "release"]
