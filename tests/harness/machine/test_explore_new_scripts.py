"""A script that reached something new meets every single fault; a budget leaves the rest out, and says so."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import ClassVar

import pytest
from tests.harness.machine.till import Seller, Till
from tests.messages import assert_message

from sagaproof import AgentMachine, Script, ToolCall
from sagaproof._machine.explore_new_scripts import fill_matrix, promote, reach_compensations
from sagaproof._machine.run_script import Kind
from sagaproof._machine.session import Promotion, Session
from sagaproof._model.plan import EMPTY


class Shop(AgentMachine):
    agent = Seller
    systems = (Till,)
    tools: ClassVar = {"sell": {"amount": [5]}}
    options: ClassVar = {"families": ("lost answer",)}


SCRIPT = Script("new", (ToolCall("sell", {"amount": 5}, "c1"), ToolCall("sell", {"amount": 5}, "c2")))


@contextmanager
def session() -> Iterator[Session]:
    """One in which a script reached something new."""
    with Shop._new_session() as made:
        made.promoted["new"] = (SCRIPT, EMPTY)
        yield made


def told(session: Session) -> list[str]:
    return [str(error.trial.plan) for error in promote(session, 3, is_enough=lambda: False)]


def test_each_single_fault_is_tried_and_a_kind_is_reported_once() -> None:
    with session() as made:
        assert told(made) == ["till.sell.1=lost"]
        places = made.trials.places(made.trials.fault_free(SCRIPT))
        singles = sum(len(place.fitting) for place in places)
        assert made.promotion == Promotion(scripts=1, of=1, runs=singles, left=0)


def test_a_problem_that_the_machine_has_found_is_not_reported_again() -> None:
    with session() as made:
        made.passed_over.add(Kind("unknown-outcome"))
        assert told(made) == []


def test_a_budget_that_ends_says_what_it_left_out() -> None:
    with session() as made:
        assert len(list(promote(made, 3, is_enough=lambda: False, runs_max=1))) == 1
        assert made.promotion is not None
        assert made.promotion.runs == 1
        assert made.promotion.left > 0
        assert list(promote(made, 3, is_enough=lambda: True)) == []
        assert made.promotion.runs == 0


class Swallows(Seller):
    def give_up(self):
        with suppress(Exception):
            super().give_up()
        return "compensated"


class Swallowing(Shop):
    agent = Swallows
    options: ClassVar = {"level": "basic"}


def sell_once(session, *, gives_up):
    session.start_run().take_turn(SCRIPT.calls[0])
    session._run.end(gives_up=gives_up)
    session.finish_run([], {})


@pytest.mark.parametrize("is_reached", [True, False])
def test_a_compensation_gets_the_core_faults_that_random_search_missed(is_reached):
    with Swallowing._new_session() as made:
        sell_once(made, gives_up=is_reached)
        runs = made.trials.runs
        assert list(reach_compensations(made)) == []
        assert made.trials.runs == runs + (not is_reached)
        found = {one.kind.problem: str(one.trial.plan) for one in fill_matrix(made)}
        made.note_untested()
    assert found["silent-compensation-failure"] == "till.void.1=503"
    assert made.notices == []


def test_a_compensation_that_never_ran_is_noted():
    with Swallowing._new_session() as made:
        sell_once(made, gives_up=False)
        made.note_untested()
    [notice] = made.notices
    assert_message(notice.text, "till.sell", "void")
