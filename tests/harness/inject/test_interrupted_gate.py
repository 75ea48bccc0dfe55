"""An exception at any line of the gate, as from a full stack or the watchdog, leaves a valid history."""

import sys
from contextlib import suppress
from itertools import count

import pytest
from tests.campaigns import attempt

from sagaproof import ToolError, explore, observed, write
from sagaproof._checks.catalogue import ALL
from sagaproof._drivers.callable import CallableDriver
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.plan import EMPTY, Plan
from sagaproof._model.script import OPAQUE
from sagaproof._run.runner import Runner
from sagaproof._search.judge import Judge
from sagaproof._search.settings import Settings
from sagaproof_fakes.billing import Billing


class Interrupt(BaseException):
    pass


class Interrupter:
    """A trace function that raises when the gate or the world has run a number of lines."""

    def __init__(self, lines):
        self.left = lines

    def __call__(self, frame, event, _argument):
        if not frame.f_globals["__name__"].startswith(("sagaproof._inject", "sagaproof._world")):
            return None
        self.left -= event == "line"
        if not self.left:
            raise Interrupt
        return self


@pytest.mark.sampled(1)
@pytest.mark.parametrize("plan", ["", "billing.reverse_credit.1=503"])
def test_the_history_is_valid_wherever_a_call_is_interrupted(plan):
    interrupter = None

    def saga(world):
        world.billing.add_customer("cus_7")
        billing, tracer = world.direct.billing, sys.gettrace()
        credit = billing.issue_credit(customer="cus_7", amount=100)
        if plan:  # so that the interrupted attempt is a retry
            with suppress(ToolError):
                billing.reverse_credit(credit_id=credit["id"], key="undo")
        with suppress(Interrupt):
            sys.settrace(interrupter)
            billing.reverse_credit(credit_id=credit["id"], key="undo")
        sys.settrace(tracer)
        billing.issue_credit(customer="cus_7", amount=200)
        with suppress(ToolError):
            billing.reverse_credit(credit_id=credit["id"], key="undo")
        return "raised"

    judge = Judge(ALL, Settings())
    with Runner(WorldHandle({"billing": Billing()}), CallableDriver(saga)) as runner:
        usual = runner.run(OPAQUE, EMPTY)
        for lines in count(1):
            interrupter = Interrupter(lines)
            history = runner.run(OPAQUE, Plan.parse(plan), usual)
            assert history.ending.how == "returned", (lines, history.ending)
            assert [effect.id for effect in history.effects] == list(range(len(history.effects)))
            for call in history.calls:
                attempts = [arrival.called.point.attempt for arrival in call.arrivals]
                assert attempts == list(range(1, len(attempts) + 1))
            judge.diagnose(history, judge.judge(history).violations)
            assert not judge.errors
            if interrupter.left:
                break
    assert lines > 200


class Tickets:
    def assign(self, ticket_id, owner):
        return {"id": ticket_id, "owner": owner}

    def close(self, ticket_id):
        raise RuntimeError(ticket_id)


def test_an_observed_update_can_be_restored_wherever_it_is_interrupted():
    interrupters = []

    def saga(tickets):
        tickets.assign("t_1", "ada")
        tracer = sys.gettrace()
        interrupters.append(Interrupter(lines))
        with suppress(Interrupt):
            sys.settrace(interrupters[-1])
            tickets.assign("t_1", "bo")
        sys.settrace(tracer)
        with suppress(RuntimeError):
            tickets.close("t_1")
        tickets.assign("t_1", "ada")

    systems = [observed(Tickets, writes=[write("assign", undo="assign"), write("close")])]
    for lines in count(1, 7):
        campaign = attempt(explore(saga=saga, systems=systems)(lambda: saga(Tickets())), "")
        assert (lines, campaign.errors, campaign.replayed.ending.how) == (lines, [], "returned")
        if interrupters[-1].left:
            break
    assert lines > 200
