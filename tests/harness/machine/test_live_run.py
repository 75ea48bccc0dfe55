"""A live run is the run that its script and plan replay."""

import asyncio
import random
import sqlite3
import threading
import time

import pytest
from hypothesis import seed, settings
from tests.harness.machine.playing import only_examples
from tests.harness.machine.till import Seller, Till
from tests.seeds import seed_or

from sagaproof import AgentMachine, Answer
from sagaproof._api.machine_results import RESULTS
from sagaproof._api.registry import planted, scenario
from sagaproof._machine.live_run import ArmedFault, LiveRun
from sagaproof._machine.routes import Routes
from sagaproof._machine.session import Session
from sagaproof._model.point import Phase
from sagaproof._model.script import ToolCall


def examples_of(name, monkeypatch, count, **options):
    """Return the trials of a machine that finds nothing."""
    trials, count_trial = [], Session._count

    def keep(session, trial, rule_of):
        trials.append(trial)
        count_trial(session, trial, rule_of)

    monkeypatch.setattr(Session, "_count", keep)
    only_examples(monkeypatch)  # the grid makes no live runs
    machine = AgentMachine.of(planted([name])[0].scenario if name == "A00" else scenario(name))
    machine.options = options
    seed(seed_or(3))(machine)
    machine.run(settings(max_examples=count, stateful_step_count=12, database=None))
    RESULTS.pop()
    return machine, trials


def without_sites(history):
    return [repr(event._replace(site="") if hasattr(event, "site") else event) for event in history.events]


@pytest.mark.sampled(1)
@pytest.mark.seeded
@pytest.mark.parametrize("count", [40, pytest.param(400, marks=pytest.mark.soak)])
@pytest.mark.parametrize("name", ["A00", "credit-runtime", "goodwill-parallel"])
def test_the_script_and_plan_replay_every_event(name, count, monkeypatch):
    machine, examples = examples_of(name, monkeypatch, count)
    assert sum(bool(one.plan) for one in examples) > count / 3
    with machine._trials() as trials:
        for one in examples:
            replayed = trials.run(one.script, one.plan, None)
            assert without_sites(replayed) == without_sites(one.history), (one.script, one.plan)


def test_most_examples_differ_and_have_at_most_the_allowed_faults(monkeypatch):
    _, examples = examples_of("A00", monkeypatch, 100, faults=1)
    assert len({(repr(one.script), one.plan) for one in examples}) > 75
    assert {len(one.plan) for one in examples} == {0, 1}


class Shop(AgentMachine):
    agent = Seller
    systems = (Till,)
    tools = {"sell": {"amount": [5]}}  # noqa: RUF012


SELL = ToolCall("sell", {"amount": 5}, "c1")


@pytest.mark.parametrize("in_thread", [False, True])
def test_each_action_takes_effect_before_it_returns(in_thread):
    with Shop._trials() as trials:
        routes = Routes()
        routes.needs_thread = in_thread
        run, sales = LiveRun(trials, routes), trials.runner.world.till.sales
        run.take_turn(SELL)
        assert sales["sale_1"]["status"] == "open"
        run.end(gives_up=True)
        assert sales["sale_1"]["status"] == "void"
        assert run.finish().script.give_up_after == 1


def test_a_fault_waits_for_its_phase_and_skips_points():
    with Shop._trials() as trials:
        run = LiveRun(trials, Routes())
        run.armed.append(ArmedFault("503", 1, skip=1, phase=Phase.UNDO))
        run.take_turn(SELL)
        run.take_turn(SELL._replace(call_id="c2"))
        run.end(gives_up=True)
        assert str(run.finish().plan) == "till.void.2=503"


def test_below_strict_a_second_fault_goes_only_to_a_compensation():
    class Basic(Shop):
        options = {"level": "basic"}  # noqa: RUF012

    with Basic._trials() as trials:
        run = LiveRun(trials, Routes())
        run.armed += [ArmedFault("503", 1), ArmedFault("503", 1)]
        run.take_turn(SELL)
        run.take_turn(ToolCall("sell", {"amount": 7}, "c2"))
        run.end(gives_up=True)
        assert str(run.finish().plan) == "till.sell.1=503,till.void.1=503"


def test_code_between_steps_is_outside_the_sandbox_and_does_not_disturb_it():
    draws = []

    class Asynchronous(Seller):
        async def call(self, tool, args, call_id):
            draws.append((random.random(), time.time()))
            return super().call(tool, args, call_id)

    class Machine(Shop):
        agent = Asynchronous

    async def now():
        return time.time()

    started = time.time()
    with Machine._trials() as trials:
        run = LiveRun(trials, Routes())
        random.random()
        assert asyncio.run(now()) >= started
        run.take_turn(SELL)
        trials.run(run.finish().script, run.finish().plan, None)
    assert draws[0] == draws[1]


def test_a_dispatcher_runs_in_the_thread_of_the_test():
    database, threads = sqlite3.connect(":memory:"), set()

    class Stored(Seller):
        def call(self, tool, args, call_id):
            threads.add(threading.get_ident())
            return {**super().call(tool, args, call_id), "one": database.execute("select 1").fetchone()[0]}

    class Machine(Shop):
        agent = Stored

    machine = Machine()
    assert machine.call("sell", amount=5)["one"] == 1
    machine.teardown()
    database.close()
    assert threads == {threading.get_ident()}


class Voids(Seller):
    def call(self, tool, args, call_id):
        return self._till.void(**args) if tool == "void" else super().call(tool, args, call_id)


@pytest.mark.parametrize(("retried", "recorded"), [(False, Answer("c1", "id")), (True, "sale_1")])
def test_an_id_is_recorded_as_a_reference_if_the_fault_free_run_has_its_call(retried, recorded):
    class Machine(Shop):
        agent = Voids

    machine = Machine()
    if retried:
        machine.fail_next_call("503")
    machine.call("sell", amount=5)
    machine.retry_failed_call()
    machine.call("void", id="sale_1")
    session, script = machine._session, machine._run.script
    session.abandon_run()
    assert script.calls[1].args == {"id": recorded}
    assert session.trials.fault_free(script).claim == "completed"
    machine.teardown()
