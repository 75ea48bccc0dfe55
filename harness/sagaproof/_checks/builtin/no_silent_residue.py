"""`no-silent-residue`: every effect that a failed saga leaves behind is escalated."""

from sagaproof._checks.analysis.fallbacks import fallbacks_of
from sagaproof._checks.analysis.responses import response_text
from sagaproof._checks.analysis.wording import accepted_text, any_of_text, call_at, effect_text, reported
from sagaproof._checks.base import Builtin, Mistake, Traits, about
from sagaproof._checks.fate.cost import costliest
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.fate.record import Fate, Reason, State, Visibility
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.claim import Claim
from sagaproof._model.history import History
from sagaproof._model.operation import EffectClass

_FAILED = frozenset({Claim.RAISED, Claim.ESCALATED, Claim.REFUSED, Claim.COMPENSATED})


class NoSilentResidue(Builtin):
    """Nothing is left behind silently.

    If the saga does not report *completed*, an open escalation names each reversible, compensable or
    irreversible effect that remains, and each field that differs from its original value for another reason.
    An effect that a person ordered when resolving an escalation is exempt. A cancellation that is raised
    after all work is done is accepted only if the agent has received its results, or the saga has since
    written to a durable store. Whatever the outcome, the same holds for an effect that the fault-free run
    undoes, and for the steps of an attempt that a fallback has replaced. No report excuses a fallback while
    the outcome of that attempt is unknown. Reached when such an effect was applied.
    """

    slug = "no-silent-residue"
    traits = Traits(
        "basic",
        Mistake.FALSE_OUTCOME,
        "leftover",
        scope="saga",
        needs_journal=True,
        rank=30,
        illustrates=Mistake.MISSING_COMPENSATION,
    )

    def applies(self, facts: Facts) -> bool:
        """Applies if any run fails, and the saga has effects that need compensation."""
        return bool(facts.claims & _FAILED) and any(c >= EffectClass.REVERSIBLE for c in facts.classes)

    def judge(self, history: History) -> Verdict:
        """Check what the saga left in place."""
        if history.asserted:
            return NOT_REACHED
        fates = fates_of(history)
        left = fates.left
        if history.claim is Claim.COMPLETED:
            left = tuple(fate for fate in left if fate.state is State.REMAINING)
            if not left:
                return NOT_REACHED
        if not fates.traces and not any(effect.is_lasting_step for effect in history.effects):
            return NOT_REACHED
        # A failed compensation has a check of its own, so name an effect that has none first.
        refused = sorted(self.policy.refused(left), key=lambda fate: fate.reason is Reason.UNDO_FAILED)
        if refused:
            return about(refused, _after_fallback(history, refused[0]) or _left_silently(history, refused))
        if traces := self.policy.refused(fates.traces):
            effect, trace = traces[0].effect, traces[0].trace
            verdict = violated(
                f"{reported(history)}, but left a change that no escalation names: {trace}",
                because=f"{call_at(history.calls[effect.call])} wrote it last, and "
                f"{any_of_text(trace and trace.key, effect.ref, effect.key)}",
                calls=[effect.call],
            )
            return about(traces, verdict)
        return HELD


def _left_silently(history: History, refused: list[Fate]) -> Verdict:
    named = costliest(history, refused)
    call = history.calls[named.effect.call]
    unconfirmed = "" if call.ok else ", although the saga received no confirmation"
    what = "was neither compensated nor escalated"
    if named.reason is Reason.NEVER_TRIED and named.visibility is Visibility.NAMED and history.logs:
        what = "was only logged, although it could have been compensated"
    what = f"{effect_text(named.effect)} {what}"
    if named.trace is not None:
        what = f"left a change that no escalation names: {named.trace}"
    return violated(
        f"{reported(history)}, but {what}",
        because=f"{call_at(call)} was applied{unconfirmed}, and {accepted_text(history, named.effect)}",
        calls=[fate.effect.call for fate in refused],
    )


def _after_fallback(history: History, fate: Fate) -> Verdict | None:
    """Describe what is left of an attempt that a completed saga has given up."""
    fallback = fallbacks_of(history).abandoned.get(fate.effect.call)
    if fallback is None or history.claim is not Claim.COMPLETED:
        return None
    failure, step = fallback
    left = f"{effect_text(fate.effect)} is left from the attempt that it gave up"
    because = f"{call_at(step)} followed the failure of {call_at(failure)}"
    if fate.reason is Reason.FELL_BACK:
        got = f"{call_at(failure)} got {response_text(failure.last_told)}"
        because = f"{call_at(step)} was called after {got}, while its outcome was still unknown"
    else:
        because += f", and {accepted_text(history, fate.effect)}"
    return violated(f"{reported(history)}, but {left}", because=because, calls=[fate.effect.call, step.index])
