"""A script that reached something new meets every single fault; a budget leaves the rest out, and says so."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import ClassVar

from tests.harness.machine.till import Seller, Till

from sagaproof import AgentMachine, Script, ToolCall
from sagaproof._machine.explore_new_scripts import Promotion, fill_matrix, promote
from sagaproof._machine.run_script import Kind
from sagaproof._machine.session import Session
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


def test_each_single_fault_is_tried_and_a_kind_is_told_once() -> None:
    with session() as made:
        assert told(made) == ["till.sell.1=lost"]
        places = made.trials.places(made.trials.fault_free(SCRIPT))
        singles = sum(len(place.fitting) for place in places)
        assert made.promotion == Promotion(scripts=1, of=1, runs=singles, left=0)


def test_what_the_play_has_found_is_not_told_again() -> None:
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


def test_a_compensation_gets_the_core_faults_that_chance_did_not_give_it():
    class Swallows(Seller):
        def give_up(self):
            with suppress(Exception):
                super().give_up()
            return "compensated"

    class Machine(Shop):
        agent = Swallows
        options: ClassVar = {"level": "basic"}

    with Machine._new_session() as made:
        made.start_run().take_turn(SCRIPT.calls[0])
        made._run.end(gives_up=True)
        made.finish_run([], {})
        found = {one.kind.problem: str(one.trial.plan) for one in fill_matrix(made)}
    assert found["silent-compensation-failure"] == "till.void.1=503"
