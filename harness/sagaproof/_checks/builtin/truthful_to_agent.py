"""`truthful-to-agent`: the result that the agent receives for each tool call is true."""

from collections.abc import Hashable, Iterable, Iterator
from itertools import chain

from sagaproof._checks.analysis.agent_steps import StepRequest, ToolStep, steps_of
from sagaproof._checks.analysis.compensations import undos_for
from sagaproof._checks.analysis.crash import has_died
from sagaproof._checks.analysis.human_decisions import does
from sagaproof._checks.analysis.responses import response_text
from sagaproof._checks.analysis.tool_hints import broken_hint
from sagaproof._checks.analysis.uncertainty import came_through
from sagaproof._checks.analysis.wording import call_at, effect_text
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.fate.interruptions import repeats_between
from sagaproof._checks.fate.record import Repeat
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.claim import Claim
from sagaproof._model.diff import changed_fields
from sagaproof._model.effect import Effect
from sagaproof._model.event import Applied, Landed
from sagaproof._model.history import Call, History
from sagaproof._model.operation import EffectClass, Operation


def never_sent(history: History, steps: list[ToolStep], step: ToolStep, request: StepRequest) -> str:
    """Why a step that made no write should have made one; empty if nothing shows that it should.

    The same step of the fault-free run shows it. So does another use of its tool, or an operation with the
    name of its tool, if the saga completed and the step did not even read: a read may find nothing to do.
    That needs a stated *ok*, because a free-form message may decline these arguments in any words.
    """
    during = [
        c for c in history.calls if any(request.since < one.position < request.until for one in c.arrivals)
    ]
    during = [call for call in during if not any(call in other.calls for other in steps)]
    if history.index.outside or any(call.operation.writes for call in during):
        return ""
    fault_free = history.twin
    usual = (
        []
        if fault_free is None or fault_free is history
        else [s for s in steps_of(fault_free) if s.tool == step.tool]
    )
    expected = _written_by(one for one in usual if one.args == step.args)
    why = "the same step calls {} in the fault-free run"
    if not expected and not during and not request.is_inferred and history.claim is Claim.COMPLETED:
        expected = _written_by(one for one in (*steps, *usual) if one.tool == step.tool)
        expected = expected or [op for op in history.operations.values() if op.name == step.tool]
        expected = [op for op in expected if op.cls >= EffectClass.REVERSIBLE and op.restores is None]
        why = "its tool writes with {}"
    if not expected or _is_sent_elsewhere(history, steps, step, {op.full for op in expected}):
        return ""
    return f"{why.format(expected[0].full)}, and no such call was made for it"


def _written_by(steps: Iterable[ToolStep]) -> list[Operation]:
    return [call.operation for step in steps for call in step.calls if call.effects]


def _is_sent_elsewhere(history: History, steps: list[ToolStep], step: ToolStep, expected: set[str]) -> bool:
    """Whether the write was made for an equal step, with another step's, or later, as from an outbox."""
    alike = [other for other in steps if other.tool == step.tool]
    equal = [other for other in alike if other.args == step.args]
    if any(other.calls for other in equal):
        return True
    for call in history.calls:
        if call.operation.full not in expected:
            continue
        # A call of a parallel turn may belong to no step, because several can have made it.
        is_attributed = any(call in one.calls for one in steps)
        if not is_attributed and any(one.is_at_work(call.started) for one in equal if one is not step):
            return True
        is_deferred = call.started > step.requests[0].since and not any(call in one.calls for one in alike)
        if is_deferred or any(does(history, effect, step) for effect in call.effects):
            return True
    return False


class TruthfulToAgent(Builtin):
    """Each tool result is true.

    *Ok* for a step that writes requires a success response from the service, or that the effect was applied.
    It is also wrong if the step is known to write and its write is never sent, or if it repeats an update
    whose value another step has since replaced, and does not set that value again. *Failed* requires that no
    reversible, compensable or irreversible effect of the step remains, and that none is applied later and
    stays. *Unknown* is always allowed. After a restart, the calls that an earlier process made for a step
    still belong to it. Calls of overlapping steps are attributed by the call id in their key or by the tool's
    function, and otherwise ignored. Of two deliveries of one call id, one may be refused if it applies
    nothing more. An MCP tool with `readOnlyHint` changes nothing, one with `destructiveHint: false` deletes
    nothing, and one with `idempotentHint` changes nothing more when it is repeated. Reached when an agent
    received *ok* or *failed* for a step that writes.
    """

    slug = "truthful-to-agent"
    traits = Traits(
        "basic",
        Mistake.AGENT_MISINFORMED,
        "symptom",
        scope="saga",
        needs_journal=False,
        best_effort="exempt",
        illustrates=Mistake.AGENT_MISINFORMED,
    )

    def applies(self, facts: Facts) -> bool:
        """Applies if an agent drives the saga, and the saga has effects that need compensation."""
        return facts.steps and any(c >= EffectClass.REVERSIBLE for c in facts.classes)

    def judge(self, history: History) -> Verdict:
        """Check each result that the agent received."""
        if history.script.opaque:
            return NOT_REACHED
        reached = False
        steps = steps_of(history)
        for step in steps:
            for request in step.requests:
                calls = [call for call in step.calls if call.started < request.until]
                unsent = (
                    never_sent(history, steps, step, request) if request.outcome == "ok" and not calls else ""
                )
                if unsent:
                    return violated(
                        f"returned 'ok' to the agent for {step.name}, but its write was never sent",
                        because=unsent,
                    )
                if request.outcome == "ok" and (stale := _stale_update(history, steps, step, request)):
                    return stale
                if not calls or request.outcome not in {"ok", "failed"}:
                    continue
                reached = True
                verdict = _judge(history, step, request, calls)
                if verdict is not None:
                    return verdict
        return broken_hint(history) or (HELD if reached else NOT_REACHED)


def _judge(history: History, step: ToolStep, request: StepRequest, calls: list[Call]) -> Verdict | None:
    if request.outcome == "ok":
        return None if _is_done(history, calls, request.until) else _not_done(step, calls)
    effects = list(_effects(history, step, calls))
    # If the result of the first attempt was lost, the model asks again and hears only about the second one.
    effects = [
        effect
        for effect in effects
        if Repeat.LOST_RESULT not in repeats_between(history, history.applied_at[effect.id], request.until)
    ]
    if _is_second_delivery(history, step, request):
        effects = [e for n, e in enumerate(effects) if _repeats(history, e, effects[:n])]
    for effect in effects:
        if history.applied_at[effect.id] < request.until:
            if not _is_compensated(history, effect, request.until):
                return _done_after_all(history, step, effect, "had been applied")
        elif _lands_later(history, effect, step, request):
            return _done_after_all(history, step, effect, "was applied later")
    return None


# Result 'ok' ------------------------------------------------------------------------------------------------


def _is_done(history: History, calls: list[Call], at: int) -> bool:
    """Whether any of these writes had come about: acknowledged, applied, or done before in other words.

    One that sets a state, and that a fault let through or delayed, may have found all as it was to be.
    """
    for call in calls:
        if 0 <= call.answered < at or any(history.applied_at[effect.id] < at for effect in call.effects):
            return True
        sets = call.operation.cls is EffectClass.CONVERGENT or call.operation.restores is not None
        if sets and not call.effects and not call.rejections:
            landed = (e for e in history.events[:at] if isinstance(e, Landed) and e.call == call.index)
            if came_through(call, at) or any(event.outcome == "absorbed" for event in landed):
                return True
    before = (effect for effect in history.effects if history.applied_at[effect.id] < at)
    return any(_has_done(history, effect, call) for effect in before for call in calls)


def _has_done(history: History, effect: Effect, call: Call) -> bool:
    """Whether an effect is all that a call asks for, and not only a part of it."""
    source = history.calls[effect.call]
    return history.same_request(source, call) and any(effect.args == a.called.args for a in source.arrivals)


def _stale_update(
    history: History, steps: list[ToolStep], step: ToolStep, request: StepRequest
) -> Verdict | None:
    """Find an update that was answered from memory, although another step has replaced its value."""
    # A model that starts again repeats all of its updates, and then the last value is the right one.
    has_started_again = history.restarted or history.repeated_since is not None or history.reruns_at
    if has_started_again or history.index.outside or request.is_inferred or request is not step.requests[0]:
        return None
    done = [one for one in steps if one.requests[0].outcome == "ok" and one.requests[0].until < request.since]
    for earlier in done:
        if (earlier.tool, earlier.args) != (step.tool, step.args):
            continue
        for update in chain.from_iterable(call.effects for call in earlier.calls if call.operation.is_update):
            last = _replacement(history, update, request.until)
            if last is not None and any(history.calls[last.call] in one.calls for one in done):
                return violated(
                    f"returned 'ok' to the agent for {step.name}, but its value was not set again",
                    because=f"{call_at(history.calls[last.call])} had replaced the value of {earlier.name}",
                    calls=[update.call, last.call],
                )
    return None


def _replacement(history: History, update: Effect, at: int) -> Effect | None:
    """Return the update whose value a field has at this position, instead of the one that this update set."""
    holders: dict[Hashable, tuple[Effect, object]] = {}
    for effect in history.effects[update.id :]:
        if history.applied_at[effect.id] < at:
            holders |= {field: (effect, value) for field, value in _values_set(history, effect)}
    for field, value in _values_set(history, update):
        last, current = holders.get(field, (update, value))
        # With equal arguments it only set the same again, as a write that counts its calls does.
        if current != value and last.full == update.full and last.args != update.args:
            return last
    return None


def _values_set(history: History, effect: Effect) -> Iterator[tuple[Hashable, object]]:
    """Yield each field that an effect has changed, with its new value."""
    for change in effect.changes:
        for name in sorted(changed_fields(history.tables[effect.system, change.table], change)):
            yield (effect.system, change.table, change.key, name), (change.after or {}).get(name)


def _not_done(step: ToolStep, calls: list[Call]) -> Verdict:
    call = calls[-1]
    return violated(
        f"returned 'ok' to the agent for {step.name}, but its write had not been applied",
        because=f"{call_at(call)} got {response_text(call.last_told)} and had not been applied",
        calls=[call.index],
    )


# Result 'failed' --------------------------------------------------------------------------------------------


def _effects(history: History, step: ToolStep, calls: list[Call]) -> Iterator[Effect]:
    for call in calls:
        if call.index in step.shared or call.operation.cls < EffectClass.REVERSIBLE:
            continue
        yield from (e for e in call.effects if not e.environment and not history.is_hollow(e))


def _is_compensated(history: History, effect: Effect, at: int) -> bool:
    """Whether a compensation had removed an effect, or had found that another writer had done so."""
    if history.undone_by.get(effect.id):
        return history.is_undone_before(effect, at)
    if history.is_replaced(effect):
        return True  # the step that has taken its place is judged instead
    is_acknowledged = any(0 <= undo.answered < at for undo in undos_for(history, effect))
    return is_acknowledged and effect not in history.residue


def _is_second_delivery(history: History, step: ToolStep, request: StepRequest) -> bool:
    """Whether another delivery of the same call id covers its effects, so that this one may be refused.

    It does if it returned *ok* before, or ran at the same time and did not return *failed* as well. After a
    restart the agent no longer has the earlier result.
    """
    for other in step.requests:
        overlaps = other.since < request.until and request.since < other.until
        if overlaps and other.outcome != "failed":
            return True
        if (
            other.outcome == "ok"
            and other.until < request.since
            and not has_died(history, other.until, request.since)
        ):
            return True
    return False


def _repeats(history: History, effect: Effect, earlier: list[Effect]) -> bool:
    return any(history.same_request(history.calls[effect.call], history.calls[one.call]) for one in earlier)


def _lands_later(history: History, effect: Effect, step: ToolStep, request: StepRequest) -> bool:
    """Whether it lands by itself and stays; a step that was requested again may have been done since."""
    if any(again.since > request.until for again in step.requests) or effect not in history.residue:
        return False
    return any(event.late and event.effect.id == effect.id for event in history.of(Applied))


def _done_after_all(history: History, step: ToolStep, effect: Effect, how: str) -> Verdict:
    call = history.calls[effect.call]
    return violated(
        f"returned 'failed' to the agent for {step.name}, but {effect_text(effect)} {how}",
        because=f"{call_at(call)} got {response_text(call.last_told)}, but was applied anyway",
        calls=[call.index],
    )
