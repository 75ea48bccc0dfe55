"""An exception at any line of the gate, as from a full stack or the watchdog, leaves a valid history."""

import sys
from contextlib import suppress
from itertools import count

import pytest

from sagaproof import ToolError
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
