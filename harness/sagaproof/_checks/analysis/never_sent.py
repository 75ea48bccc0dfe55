"""Steps that were answered without any write, although the run shows that they are meant to write."""

from __future__ import annotations

from collections.abc import Iterable

from sagaproof._checks.analysis.agent_steps import Step, Telling, steps_of
from sagaproof._checks.analysis.decisions import does
from sagaproof._model.claim import Claim
from sagaproof._model.history import History
from sagaproof._model.operation import EffectClass, Operation

__all__ = ["never_sent"]


def never_sent(history: History, steps: list[Step], step: Step, told: Telling) -> str:
    """Why a step that made no write should have made one; empty if nothing shows that it should.

    The same step of the fault-free run shows it. So does another use of its tool, or an operation with the
    name of its tool, if the saga completed and the step did not even read: a read may find nothing to do.
    """
    during = [c for c in history.calls if any(told.since < one.position < told.until for one in c.arrivals)]
    during = [call for call in during if not any(call in other.calls for other in steps)]
    if history.index.outside or any(call.operation.writes for call in during):
        return ""
    twin = history.twin
    usual = [] if twin is None or twin is history else [s for s in steps_of(twin) if s.tool == step.tool]
    expected = _written_by(one for one in usual if one.args == step.args)
    why = "the same step calls {} when there is no fault"
    if not expected and not during and history.claim is Claim.COMPLETED:
        expected = _written_by(one for one in (*steps, *usual) if one.tool == step.tool)
        expected = expected or [op for op in history.operations.values() if op.name == step.tool]
        expected = [op for op in expected if op.cls >= EffectClass.REVERSIBLE and op.restores is None]
        why = "its tool writes by {}"
    if not expected or _is_sent_elsewhere(history, steps, step, {op.full for op in expected}):
        return ""
    return f"{why.format(expected[0].full)}, and no such call was made for it"


def _written_by(steps: Iterable[Step]) -> list[Operation]:
    return [call.operation for step in steps for call in step.calls if call.effects]


def _is_sent_elsewhere(history: History, steps: list[Step], step: Step, expected: set[str]) -> bool:
    """Whether the write was made for an equal step, with another step's, or later, as from an outbox."""
    alike = [other for other in steps if other.tool == step.tool]
    if any(other.calls for other in alike if other.args == step.args):
        return True
    for call in history.calls:
        if call.operation.full not in expected:
            continue
        is_deferred = call.started > step.tellings[0].since and not any(call in one.calls for one in alike)
        if is_deferred or any(does(history, effect, step) for effect in call.effects):
            return True
    return False
