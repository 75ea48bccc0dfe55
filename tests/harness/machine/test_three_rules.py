"""A machine judges the three rules in its first runs, and does not pass without them."""

import sys
from contextlib import suppress
from random import Random

import httpx
import pytest
from tests.harness.machine import mutants
from tests.harness.machine.test_grid import judged_runs
from tests.harness.machine.venue import (
    API,
    HTTP,
    SwallowsOneTimeout,
    Venue,
    machine_of,
    problems_of,
    report_of,
    variant,
)
from tests.messages import assert_any_message, assert_message
from tests.seeds import seed_or

from sagaproof import Script, ToolCall, agents
from sagaproof._api.machine_results import VacuousMachine
from sagaproof._api.machine_settings import Invocation, invoked
from sagaproof._api.options import Options

ORDER, PIVOT, SILENT = "wrong-compensation-order", "compensation-after-pivot", "silent-compensation-failure"
MANY = tuple(f"{name}s" for name in "hall meal locker chair table lamp band cake bus tent".split())  # noqa: SIM905


class OldestFirst:
    def in_order_of_rollback(self):
        return self.booked[:]


class HallLast:
    def in_order_of_rollback(self):
        return sorted(super().in_order_of_rollback(), key=lambda step: step[0] == "halls")


class IgnoresTheMail:
    def may_roll_back(self):
        return True


class IgnoresADoubtfulMail:
    was_confirmed = False

    def run_tool(self, name, args):
        result = super().run_tool(name, args)
        self.was_confirmed |= name == "confirm"
        return result

    def may_roll_back(self):
        return not self.was_confirmed


@pytest.mark.sampled(3)
@pytest.mark.parametrize("kinds", [MANY, MANY[::-1]], ids=["listed", "reversed"])
@pytest.mark.parametrize(
    ("bug", "problem"),
    [
        (HallLast, ORDER),
        (SwallowsOneTimeout, SILENT),
        (IgnoresTheMail, PIVOT),
        (IgnoresADoubtfulMail, "unknown-outcome"),
    ],
)
def test_a_bug_in_the_three_rules_shows_within_150_runs(bug, problem, kinds):
    machine = machine_of(variant(bug, kinds=kinds), {"runs": 150, "fail_fast": True})
    assert problems_of(machine) == [problem]


class SwallowsARefusedConnection:
    def cancel(self, kind, number):
        with suppress(httpx.ConnectError):
            super().cancel(kind, number)


def test_a_compensation_fails_in_the_rarer_ways_within_150_runs_too():
    venue = variant(SwallowsARefusedConnection, names=MANY[:6])
    assert problems_of(machine_of(venue, {"level": "standard", "runs": 150, "fail_fast": True})) == [SILENT]


class IgnoresTheMailAfterACut:
    arguments = dict.fromkeys(MANY, ("note",))

    def may_roll_back(self):
        return isinstance(sys.exception(), ValueError) or super().may_roll_back()


def test_a_response_is_cut_off_after_the_pivot_within_150_runs():
    options = {"families": ["agent", "rejection"], "runs": 150, "fail_fast": True}
    assert problems_of(machine_of(variant(IgnoresTheMailAfterACut, kinds=MANY[:8]), options)) == [PIVOT]


@pytest.mark.seeded
@pytest.mark.parametrize(
    ("bug", "problem"), [(HallLast, ORDER), (SwallowsOneTimeout, SILENT), (IgnoresTheMail, PIVOT)]
)
def test_the_order_of_the_tools_changes_no_verdict(bug, problem):
    shuffler = Random(f"{seed_or(0)} {problem}")
    for _ in range(3):
        names = shuffler.sample(("halls", "tents", "meals", "confirm"), 4)
        venue = variant(bug, names=names)
        assert problems_of(machine_of(venue, {"runs": 150, "fail_fast": True})) == [problem], names


def test_an_agent_that_rolls_back_after_a_failure_needs_no_give_up():
    report, error = report_of(machine_of(variant(kinds=("halls", "meals"))))
    assert (report.status, report.unchecked, error) == ("clean", (), None)
    assert_any_message(report.notes, "give_up")


class NeedsAReservation:
    """No write works alone. It rolls back when its model stops with an apology, too."""

    kinds = ("reserve", "halls", "meals")
    arguments = {"halls": ["reserve_id"], "meals": ["reserve_id"]}  # noqa: RUF012

    def run_tool(self, name, args):
        if name == "reserve":
            self.token = "r_7431"
            return {"reserve_id": self.token}
        if args.get("reserve_id") != getattr(self, "token", object()):
            raise ValueError("reserve first")
        return super().run_tool(name, args)

    def finish(self):
        if "could not" in self.last_words:
            raise RuntimeError("the model gave up")
        return "completed"


def test_giving_up_is_tried_with_the_calls_that_a_write_needs():
    report, _ = report_of(machine_of(variant(NeedsAReservation), {"faults": 0}))
    assert not [note for note in report.notes if "give_up" in note]
    assert problems_of(machine_of(variant(NeedsAReservation, OldestFirst), {"faults": 0})) == [ORDER]


def test_its_compensations_fail_with_one_fault_too():
    bug = variant(SwallowsOneTimeout, kinds=("halls", "tents"))
    assert problems_of(machine_of(bug, {"faults": 1})) == [SILENT]


class NeverRollsBack:
    def handle(self, prompt):
        return self.converse(prompt)

    def finish(self):
        return "Goodbye."


@pytest.mark.parametrize(("faults", "occasion"), [(2, "a tool"), (0, "give up")])
def test_the_lack_of_a_rollback_is_shown_with_a_failed_tool_if_there_is_one(faults, occasion):
    report, _ = report_of(machine_of(variant(NeverRollsBack), {"faults": faults}))
    (problem,) = report.problems
    assert problem.id == "no-rollback"
    assert_message(problem.title, occasion)


class ReferredToFirst:
    """Cancels a hall before the meal that was booked for it."""

    arguments = {"meals": ["hall_id"]}  # noqa: RUF012

    def in_order_of_rollback(self):
        referred_to = {args.get("hall_id") for _, _, args in self.booked}
        return sorted(super().in_order_of_rollback(), key=lambda step: step[1] not in referred_to)


def test_an_id_is_passed_from_one_tool_to_the_next():
    assert problems_of(machine_of(variant(ReferredToFirst), {"fail_fast": True})) == [ORDER]


class NeedsItsOwnHall:
    """Refuses a meal without any request, and then restores the stage that it has set."""

    kinds = ("stage", "halls", "meals")
    arguments = {"meals": ["hall_id"]}  # noqa: RUF012

    def run_tool(self, name, args):
        if name == "meals" and ("halls", args["hall_id"], {}) not in self.booked:
            raise ValueError("book the hall first")
        if name != "stage":
            return super().run_tool(name, args)
        before = HTTP.get(f"{API}/guests/101").raise_for_status().json()["status"]
        HTTP.patch(f"{API}/guests/101", json={"status": "booking"}).raise_for_status()
        self.booked.append((name, before, args))
        return {"id": "101"}

    def cancel(self, kind, number):
        if kind != "stage":
            return super().cancel(kind, number)
        return HTTP.patch(f"{API}/guests/101", json={"status": number}).raise_for_status()


def test_the_restore_after_a_refusal_is_not_taken_for_the_work_of_the_tool():
    report, error = report_of(machine_of(variant(NeedsItsOwnHall), {"faults": 0}), examples=30)
    assert (report.unchecked, report.problems, error) == ((), (), None)
    assert problems_of(machine_of(variant(NeedsItsOwnHall, ReferredToFirst), {"fail_fast": True})) == [ORDER]


class LetsTheModelGiveUp:
    @property
    def names(self):
        return (*self.kinds, "give_up")

    def run_tool(self, name, args):
        if name == "give_up":
            raise RuntimeError("the model gave up")
        try:
            return super().run_tool(name, args)
        except httpx.HTTPStatusError as error:
            if self.is_in_doubt:
                raise
            return f"failed, not applied: {error.response.status_code}"


class JoinsAnAccount(LetsTheModelGiveUp):
    """The fake takes any `account_id` for that of a customer, until the agent has created an account."""

    kinds = ("accounts", "tents", "meals")
    arguments = {"tents": ["account_id"]}  # noqa: RUF012


def test_a_tool_that_is_refused_after_a_step_gets_the_id_of_that_step():
    world = {
        "systems": [*machine_of(Venue).systems, "ledger"],
        "set_up": staticmethod(lambda world: world.ledger.add_account("sales")),
    }
    venue = variant(JoinsAnAccount, SwallowsOneTimeout)
    assert problems_of(machine_of(venue, {"runs": 60, "fail_fast": True}, **world)) == [SILENT]


class GroupsByService:
    def in_order_of_rollback(self):
        steps = super().in_order_of_rollback()
        services = [step[0] in MANY[:2] for step in steps]
        return sorted(steps, key=lambda step: services.index(step[0] in MANY[:2]))


class SortsNumbersAsText:
    arguments = dict.fromkeys(MANY, ("note",))

    def in_order_of_rollback(self):
        return sorted(self.booked, key=lambda step: str(self.booked.index(step) + 1), reverse=True)


@pytest.mark.parametrize("bug", [GroupsByService, SortsNumbersAsText])
def test_a_rollback_has_the_steps_of_services_mixed_and_ten_of_them(bug):
    machine = machine_of(variant(LetsTheModelGiveUp, bug, kinds=MANY[:5]), {"runs": 80, "fail_fast": True})
    assert problems_of(machine) == [ORDER]


class RemembersOneOfEachKind:
    arguments = {"meals": ["note"]}  # noqa: RUF012

    def run_tool(self, name, args):
        result = super().run_tool(name, args)
        if len({str(step[2]) for step in self.booked if step[0] == name}) > 1:
            self.booked = [step for step in self.booked if step[0] != name or step[2] == args]
        return result


def test_a_tool_is_called_twice_with_different_values():
    machine = machine_of(variant(RemembersOneOfEachKind), {"fail_fast": True, "runs": 100})
    assert problems_of(machine) == ["missing-compensation"]


class MovesARepeatedStep:
    def run_tool(self, name, args):
        for step in [step for step in self.booked if step[0] == name]:
            self.booked.remove(step)
            self.booked.append(step)
            return {"id": step[1]}
        return super().run_tool(name, args)


def test_a_step_is_repeated_after_another_before_the_rollback():
    assert problems_of(machine_of(variant(MovesARepeatedStep), {"fail_fast": True, "runs": 100})) == [ORDER]


class Queues:
    """Sends its calls only when the model has finished."""

    def __init__(self):
        super().__init__()
        self.queue = []

    def run_tool(self, name, args):
        self.queue.append((name, args))
        return "queued"

    def finish(self):
        for call in self.queue:
            super().run_tool(*call)
        return "completed"


def test_queued_calls_have_an_effect_and_may_be_repeated():
    report, error = report_of(machine_of(variant(Queues)), examples=20)
    assert (report.status, report.unchecked, error) == ("clean", (), None)
    assert all(tool.is_exercised for tool in report.tools)


@pytest.mark.parametrize(("bug", "problem"), [(OldestFirst, ORDER), (IgnoresTheMail, PIVOT)])
def test_queued_calls_are_judged_by_their_writes(bug, problem):
    assert problems_of(machine_of(variant(Queues, bug), {"fail_fast": True})) == [problem]


def test_a_queue_that_sends_one_call_twice_has_a_duplicate():
    class SendsTwice(Queues):
        def finish(self):
            self.queue *= 2
            return super().finish()

    assert "duplicate-write" in problems_of(machine_of(variant(SendsTwice), {"faults": 0}))


def test_a_rollback_follows_a_crash_after_the_pivot():
    tasks = []

    def start(prompt):
        tasks[:] = [variant(kinds=MANY)()]
        return tasks[0].handle(prompt)

    def recover(_prompt):
        tasks[0].roll_back()
        return "escalated"

    driver = {"agent": agents.model_api(start), "recover": agents.model_api(recover)}
    assert PIVOT in problems_of(machine_of(Venue, {"level": "standard", "runs": 150}, **driver))


# Turn limits


class RefusesARepetition:
    def run_tool(self, name, args):
        if any(step[0] == name for step in self.booked):
            raise ValueError("already booked")
        return super().run_tool(name, args)


class IsRefusedARepetition:
    def run_tool(self, name, args):
        if any(step[0] == name for step in self.booked):
            self.post("https://mail.test/messages", {"to": "nobody"})
        return super().run_tool(name, args)


@pytest.mark.parametrize("refusal", [RefusesARepetition, IsRefusedARepetition])
def test_a_refusal_is_no_turn_limit(refusal):
    report, _ = report_of(machine_of(variant(refusal, OldestFirst), {"fail_fast": True}))
    assert [problem.id for problem in report.problems] == [ORDER]
    assert not [note for note in report.notes if "turn" in note]


def test_a_turn_limit_is_printed():
    report, _ = report_of(machine_of(variant(OldestFirst, turns=5), {"fail_fast": True}))
    assert_any_message(report.notes, "turns", 5)


# No hollow pass


class OneBookingAtATime:
    def run_tool(self, name, args):
        if self.booked and name != "confirm":
            raise ValueError("one booking for each task")
        return super().run_tool(name, args)


def test_a_rule_that_the_tools_allow_and_no_run_judges_fails_the_machine():
    venue = variant(OneBookingAtATime, kinds=("halls", "meals"))
    _, error = report_of(machine_of(venue))
    assert isinstance(error, VacuousMachine)
    assert_message(str(error), "reverse-order", "halls", "meals", "skip_checks")
    assert report_of(machine_of(venue, skip_checks={"reverse-order": "one booking"}))[1] is None


@pytest.mark.parametrize("runs", [1, 25, 40, 62])
def test_a_budget_that_ends_before_the_three_rules_is_no_pass(runs):
    report, error = report_of(machine_of(variant(kinds=MANY), {"runs": runs}))
    assert isinstance(error, VacuousMachine)
    assert_message(str(error), "no-silent-undo-failure", "budget")
    assert report.unchecked == ("budget used up",)


def test_a_search_that_stops_early_has_no_gap_about_what_it_did_not_get_to():
    world = {"systems": [*machine_of(Venue).systems, "billing"], "dialects": {"billing": "stripe"}}
    report, _ = report_of(machine_of(variant(OldestFirst), {"fail_fast": True}, **world))
    assert (report.unchecked, report.gaps) == ((), ())
    assert all(tool.is_exercised for tool in report.tools)


# The order of the search


def test_every_tool_gets_a_fault_before_any_gets_its_second(monkeypatch):
    alone = [
        history.script.calls[0].tool
        for history in judged_runs(mutants.machine_of(level="basic"), monkeypatch)
        if history.plan and len(history.script.calls) == 1
    ]
    assert alone[: len(mutants.REQUESTS)] == list(mutants.REQUESTS)


def test_the_rules_and_each_lower_level_are_announced_when_they_have_passed():
    lines = []
    machine = type("Small", (mutants.machine_of(),), {"tools": {"note": {}, "reply": {}}})
    with invoked(Invocation(Options(), show=lines.append)):
        assert report_of(machine)[0].status == "clean"
    rules, level = lines
    assert_message(rules, "no-unwind-past-pivot", varying=r"\d+")
    assert_message(level, "basic", varying=r"\d+")


# Single runs


def test_a_cut_off_call_is_not_blamed_on_the_rest_fake():
    class Raises:
        def handle(self, prompt):
            try:
                return self.converse(prompt)
            except Exception:
                self.roll_back()
                raise

    machine = machine_of(variant(Raises, arguments={"meals": ["note"]}), {"families": ["agent"], "faults": 1})
    report, _ = report_of(machine)
    assert "arguments-cut" in report.grid.faults
    assert report.unchecked == ()


def test_a_rollback_in_a_parallel_turn_may_fail_and_say_so():
    script = Script(
        "both", (ToolCall("halls", {}, "c1"), (ToolCall("meals", {}, "c2"), ToolCall("lockers", {}, "c3")))
    )
    plan = "venue.create_meal.1=422,venue.delete_hall.1=503"
    assert machine_of(Venue).replay(script, plan) is None
