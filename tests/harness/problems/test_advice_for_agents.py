"""Advice for an agent asks only for what its author controls."""

import pytest
from tests.messages import assert_message

from sagaproof._checks.mistakes import Mistake
from sagaproof._model.operation import EffectClass, Operation
from sagaproof._problems.advice import advice_for
from sagaproof._problems.cause import Cause, Conduct, Order

SEND = Operation("mail", "send", EffectClass.IRREVERSIBLE)


def fix_of(mistake, order, **options):
    cause = Cause(mistake, SEND.full, conduct=Conduct(order=order))
    return advice_for(cause, {SEND.full: SEND}, "basic", **options)


@pytest.mark.parametrize("mistake", [Mistake.COMPENSATION_AFTER_PIVOT, Mistake.MISSING_COMPENSATION])
def test_the_calls_that_the_model_chooses_are_not_reordered(mistake):
    assert "last" in fix_of(mistake, Order.SAGA)
    assert_message(fix_of(mistake, Order.TOOL), "tool")
    assert "last" not in fix_of(mistake, Order.MODEL)
    assert "escalate" in fix_of(mistake, Order.MODEL)


def test_a_commit_in_another_tool_is_not_moved_before_the_call():
    assert_message(fix_of(Mistake.PIVOT_BEFORE_COMMIT, Order.TOOL), "transaction.on_commit")
    assert_message(fix_of(Mistake.PIVOT_BEFORE_COMMIT, Order.MODEL), "model")
    assert "transaction.on_commit" not in fix_of(Mistake.PIVOT_BEFORE_COMMIT, Order.MODEL)


@pytest.mark.parametrize("mistake", [Mistake.IGNORED_FAILURE, Mistake.UNRECORDED_CALL])
def test_a_machine_gets_its_options_in_its_own_form(mistake):
    fix = fix_of(mistake, Order.MODEL, is_machine=True)
    assert_message(fix, "options", "machine")
    assert "@explore" not in fix
