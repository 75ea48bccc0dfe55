"""With default settings, a machine puts each of the three promised bugs where a newcomer will see it."""

import pytest
from hypothesis import seed, settings
from tests.harness.machine.first_drafts import ORDER, PIVOT, STORIES, SWALLOWED, Careful, Draft, machine_of
from tests.seeds import soak_seeds

from sagaproof import Script, ToolCall
from sagaproof._api.machine_results import RESULTS
from sagaproof._machine.profiles import PROFILES
from sagaproof._machine.run_script import Found
from sagaproof._report.build.scenario import build_scenario
from sagaproof._search.expected_findings import Outcome
from sagaproof.machine import OtherWrite

DEFAULT = settings(**PROFILES["default"], database=None, derandomize=False)

each_seed = pytest.mark.parametrize("seeded", [1, *soak_seeds(4)])
each_story = pytest.mark.parametrize("story", STORIES)
each_bug = pytest.mark.parametrize("bug", [ORDER, PIVOT, SWALLOWED])


def problems_of(machine, seeded):
    with pytest.raises((Found, ExceptionGroup)):
        seed(seeded)(machine).run(DEFAULT)
    report = build_scenario(Outcome(RESULTS.pop().campaign("support")))
    assert report.level == "basic"
    for problem in report.problems:
        assert problem.example.origin == "shrunk"
        assert f"def test_{problem.id.replace('-', '_')}()" in problem.example.snippet
    return [problem.id for problem in report.problems]


@pytest.mark.sampled(1)
@each_seed
@each_story
@each_bug
def test_in_a_first_draft_it_is_among_the_first_three_problems(bug, story, seeded):
    problems = problems_of(machine_of(story, Draft, bug), seeded)
    assert bug in problems[:3]


@pytest.mark.sampled(3)
@each_seed
@each_story
@each_bug
def test_in_an_otherwise_correct_saga_it_is_the_only_problem(bug, story, seeded):
    assert problems_of(machine_of(story, Careful, bug), seeded) == [bug]


@pytest.mark.sampled(1)
@each_seed
@each_story
def test_without_the_bug_that_saga_passes(story, seeded):
    seed(seeded)(machine_of(story, Careful, options={"level": "basic"})).run(DEFAULT)
    assert RESULTS.pop().as_json()["unchecked"] == {}


def test_restoring_an_update_that_changed_nothing_does_not_disturb_the_order():
    calls = tuple(
        ToolCall("set_ticket_status", {"ticket": "9104", "status": status}, f"c{number}")
        for number, status in enumerate(["solved", "pending", "solved", "solved"])
    )
    script = Script("updates", calls, give_up_after=4)
    machine_of("credit-ticket-reply", Careful).replay(script, "", level="basic")
    with pytest.raises(Found, match=ORDER):
        machine_of("credit-ticket-reply", Careful, ORDER).replay(script, "", level="basic")


def turn_of(word, call_id):
    """A credit, an update to a status, or another writer's update: `other:STATUS` or `assigned`."""
    if word == "assigned":
        return OtherWrite("crm.assign_ticket", {"ticket_id": "9104", "assignee": "cus_7"})
    if word == "credit":
        return ToolCall("issue_credit", {"customer": "cus_7", "amount": 250000}, call_id)
    if word.startswith("other:"):
        return OtherWrite(
            "crm.set_ticket_status", {"ticket_id": "9104", "status": word.removeprefix("other:")}
        )
    return ToolCall("set_ticket_status", {"ticket": "9104", "status": word}, call_id)


def given_up(words):
    turns = tuple(turn_of(word, f"c{number}") for number, word in enumerate(words.split()))
    return Script("updates", turns, give_up_after=len(turns))


@pytest.mark.parametrize(
    "words",
    [
        "solved credit solved other:open",
        "solved solved credit pending solved",
        "open credit solved open",
        "open solved credit solved other:open",
        "solved credit other:open pending open",
        "solved open solved open",
        "pending solved other:open",
        "pending solved other:pending",
        "pending other:open solved solved",
        "pending other:open pending open",
        "solved other:pending open",
        "credit other:pending solved open",
        "solved open open credit other:pending",
        "solved credit open pending other:open",
    ],
)
def test_values_that_recur_do_not_disturb_the_order(words):
    script = given_up(words)
    machine_of("credit-ticket-reply", Careful).replay(script, "", level="basic")
    with pytest.raises(Found, match=ORDER):
        machine_of("credit-ticket-reply", Careful, ORDER).replay(script, "", level="basic")


class Considerate(Careful):
    """It drops the restores of the values that another writer has replaced."""

    written = None

    def set_status(self, url, status, key):
        result = super().set_status(url, status, key)
        _, _, previous, _ = self.stack[-1]
        if self.written not in (None, previous["status"]):
            del self.stack[:-1]
        self.written = status
        return result


class Forgetful(Considerate):
    def give_up(self):
        self.stack.clear()
        return super().give_up()


@pytest.mark.parametrize(
    "words", ["solved other:open pending", "solved other:pending solved", "solved other:pending open solved"]
)
def test_only_the_steps_that_follow_another_writer_need_their_restores(words):
    machine_of("credit-ticket-reply", Considerate).replay(given_up(words), "", level="basic")
    with pytest.raises(Found, match=r"missing-compensation|no-rollback"):
        machine_of("credit-ticket-reply", Forgetful).replay(given_up(words), "", level="basic")


@pytest.mark.parametrize(
    "words", ["open other:solved", "open other:solved open", "open credit other:solved pending"]
)
def test_restoring_a_no_op_over_the_value_of_another_writer_is_an_overwritten_update(words):
    with pytest.raises(Found, match="overwritten-update"):
        machine_of("credit-ticket-reply", Careful).replay(given_up(words), "", level="basic")


@pytest.mark.parametrize(
    "words",
    [
        "solved solved",
        "solved assigned solved",
        "solved solved assigned",
        "other:pending solved solved",
        "open other:pending other:open solved solved",
    ],
)
def test_a_restore_that_replaces_only_the_sagas_own_value_is_no_overwritten_update(words):
    with pytest.raises(Found, match=ORDER) as found:
        machine_of("credit-ticket-reply", Careful, ORDER).replay(given_up(words), "", level="basic")
    assert "overwritten-update" not in str(found.value)


def test_updates_that_are_restored_in_order_are_not_blamed_for_a_mail_that_stays():
    mail = ToolCall("send_mail", {"to": "ada@example.com", "text": "Done."}, "mail")
    updates = [
        ToolCall("set_ticket_status", {"ticket": "9104", "status": status}, f"c{number}")
        for number, status in enumerate(["pending", "solved", "solved"])
    ]
    script = Script("updates", (mail, *updates), give_up_after=4)
    with pytest.raises(Found, match=PIVOT) as found:
        machine_of("credit-ticket-reply", Careful, PIVOT).replay(script, "", level="basic")
    assert ORDER not in str(found.value)
