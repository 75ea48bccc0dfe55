"""The judge may split a call of the gate in two. Whatever names a call must then name the right one.

In these stories, the gate takes the second `status=a` for a retry of the first, which is call 1. The judge
makes it call 3.
"""

import copy
import sys

import pytest
from tests.harness.model.updates.support import effects
from tests.stories import told, told_by_agent, told_together

from sagaproof import ToolError
from sagaproof._intercept.tagging import tagged
from sagaproof._model.claim import CallTag
from sagaproof._model.event import (
    Applied,
    Ended,
    Finished,
    Landed,
    Redelivered,
    Rejected,
    Responded,
    StateChanged,
)
from sagaproof._model.operation import EffectClass
from sagaproof._model.point import Phase

STEPS = "book, status=a"
AGAIN = "status=b, status=a"
SPLIT = f"{STEPS} !timeout | {AGAIN}"


def calls_of(errors):
    return [link.call for link in errors]


def test_each_call_keeps_its_responses_and_its_effects():
    history = told(f"{SPLIT}, credit, reverse")
    assert history.calls[3].first.point.attempt == 2
    assert [[one.told.ok for one in call.arrivals] for call in history.calls] == [
        [True],
        [False],
        *[[True]] * 4,
    ]
    assert [(effect.call, effect.operation) for effect in history.effects] == [
        (0, "book"),
        (2, "set_status"),
        (3, "set_status"),
        (4, "issue"),
        (5, "reverse"),
    ]


def test_a_later_undo_and_a_later_retry_of_a_commit_keep_their_targets():
    calls = told(f"{SPLIT}, credit, reverse, insert n1 !commit-fails or insert n1", "fake rows").calls
    assert (calls[5].undoes.call, calls[7].first.retried_commit) == (4, 6)


def test_what_arrives_late_belongs_to_the_attempt_that_was_delayed():
    def state(world):
        return {"status": world.crm.tickets["t1"]["status"]}

    history = told(f"{STEPS} !late-end | {AGAIN}, status=z", state=state)
    assert [event.effect.call for event in history.of(Applied)] == [0, 2, 3, 4, 1]
    assert [event.call for event in history.of(Landed)] == [1]
    assert [event.call for event in history.of(StateChanged) if event.call is not None] == [2, 3, 4, 1]
    assert effects(history) == "2, 3, 4, 1"


def test_a_rejection_belongs_to_the_attempt_that_has_arrived():
    history = told(f"{STEPS} !late-end | status=closed, status=a")
    assert [(event.call, event.late) for event in history.of(Rejected)] == [(3, False), (1, True)]


def test_an_attempt_with_another_fault_does_not_arrive_late():
    history = told(f"{STEPS} !503 | {AGAIN} !late-end, status=c, status=a")
    assert [event.call for event in history.of(Landed)] == [3]


@pytest.mark.parametrize(
    ("story", "raised"),
    [
        (SPLIT, [1]),
        (f"{SPLIT} !503", [1]),
        (f"{SPLIT} !503 or raise", [3, 1]),
        (f"{SPLIT}, mail !422 or raise", [4, 1]),
        (f"{SPLIT} !503, mail !422 or raise", [4, 1]),
        (f"{SPLIT}, raise rolled back", [None]),
        (f"{SPLIT}, wrap", [None, 1]),
    ],
)
def test_an_exception_names_the_call_that_has_raised_it(story, raised):
    def wrap(_world):
        raise RuntimeError("rolled back")

    assert calls_of(told(story, extras={"wrap": wrap}).ending.errors) == raised


def test_an_exception_and_its_wrapper_may_name_the_same_call():
    def mail(world):
        try:
            world.direct.mail.send(to="ann")
        except TimeoutError as error:
            raise copy.copy(error) from error

    history = told(f"{SPLIT}, mail !timeout or raise", extras={"mail": mail})
    assert calls_of(history.ending.errors) == [4, 4, 1]


def test_a_wrapper_does_not_stand_for_a_later_call_that_the_gate_took_for_the_same():
    def wrap(_world):
        wrapper = copy.copy(sys.exception())
        wrapper.__cause__ = sys.exception()
        raise RuntimeError("rolled back") from wrapper

    history = told(f"{SPLIT} !503 or pass, wrap", extras={"wrap": wrap})
    assert calls_of(history.ending.errors) == [None, 1, 1]


def test_an_exception_that_was_kept_from_another_run_names_the_first_attempt():
    def raise_kept(_world):
        raise tagged(RuntimeError(), CallTag(1, attempt=9)) from None

    history = told(f"{SPLIT}, kept", extras={"kept": raise_kept})
    assert calls_of(history.ending.errors) == [1]


def test_a_second_response_to_an_attempt_stays_with_its_call():
    def respond_again(world):
        world.state.log.append(world.state.log[-1])

    history = told(f"{SPLIT}, credit, again", extras={"again": respond_again})
    assert [event.call for event in history.of(Responded)] == [0, 1, 2, 3, 4, 4]


def test_a_call_that_a_crash_has_cut_off_has_raised_nothing():
    history = told(f"{STEPS} !crash-before", recovery=f"{AGAIN} !503")
    assert calls_of(history.ending.errors) == [3]


@pytest.mark.parametrize(
    ("story", "logged"),
    [
        (f"{SPLIT}, log", [[1]]),
        (f"{SPLIT} !503 or log", [[3, 1]]),
        (f"{STEPS} !timeout | status=b, log, status=a !503", [[1]]),
        (f"{STEPS} !timeout | log, {AGAIN} !503", [[1]]),
        (f"{STEPS} !timeout or pass, {AGAIN} !503 or log", [[3]]),
    ],
)
def test_a_log_record_names_the_call_whose_exception_it_has(story, logged):
    assert [calls_of(record.errors) for record in told(story).logs] == logged


def test_an_exception_from_an_earlier_run_may_name_a_call_that_this_one_lacks():
    kept = []

    def keep(world):
        try:
            world.direct.mail.send(to="ann")
        except ToolError as error:
            kept.append(error)

    def raise_kept(_world):
        raise kept[0]

    told("credit, book, get, keep !422", extras={"keep": keep})
    history = told(f"{SPLIT}, raise_kept or raise", extras={"raise_kept": raise_kept})
    assert (len(history.calls), history.claim) == (4, "raised")


def test_the_endings_of_each_delivery_name_their_calls():
    history = told(
        f"{SPLIT}, mail !422 or raise", redelivery="reverse none", plan="request.end.1=redelivered"
    )
    [redelivered], [ended] = history.of(Redelivered), history.of(Ended)
    assert calls_of(redelivered.ending.errors) == [4, 1]
    assert calls_of((ended.last or ended.ending).errors) == [5]
    assert ended.at >= redelivered.at


def test_the_endings_of_each_saga_name_their_calls():
    history = told_together([f"{STEPS} | {AGAIN}", "mail"], plan="crm.set_status.1=timeout,mail.send.1=422")
    assert [calls_of(event.ending.errors) for event in history.of(Finished)] == [[1], [4]]


def test_the_effect_of_a_restore_on_a_mock_has_the_operation_of_the_update():
    effect = told("get, status=a, mail !422 | status=open", "mock").effects[-1]
    assert (effect.operation, effect.cls) == ("update", EffectClass.REVERSIBLE)


@pytest.mark.parametrize(
    ("story", "phase"),
    [
        ("status=a; reopen: status=open; get", Phase.FORWARD),
        ("status=a; reopen: status=open; insert n1; get", Phase.FORWARD),
        ("status=a; reopen: status=open; insert n1, book !422 or delete n1; get", Phase.FORWARD),
        ("status=a, book !422 or status=open; owner=bo; get", Phase.QUERY),
        ("status=a; credit, book !422 or reverse; get", Phase.QUERY),
    ],
)
def test_a_read_is_part_of_a_rollback_only_after_something_was_compensated_in_a_service(story, phase):
    assert told_by_agent(story, "fake rows").calls[-1].phase is phase


def test_an_alert_stays_an_escalation():
    assert told("status=a, mail !422 | alert").calls[-1].phase is Phase.ESCALATE
