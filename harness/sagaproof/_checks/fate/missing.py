"""Find the effects of the fault-free run that a completed saga lacks."""

from collections import Counter
from collections.abc import Hashable

from sagaproof._checks.analysis.agent_steps import is_after_the_end
from sagaproof._checks.analysis.committed_rows import has_pending_outbox
from sagaproof._checks.analysis.human_decisions import never_requested
from sagaproof._checks.analysis.replaced_effects import replaced_effects
from sagaproof._checks.fate.abandonment import Abandonment, changed_rows
from sagaproof._checks.fate.mailings import completed_mailings
from sagaproof._checks.fate.record import Fate, State
from sagaproof._checks.fate.window import is_lost_in_window
from sagaproof._model.claim import Claim
from sagaproof._model.effect import Effect
from sagaproof._model.event import ConcurrentWrite
from sagaproof._model.history import Call, History
from sagaproof._model.masking import mask


def missing_effects(history: History) -> tuple[Fate, ...]:
    """Return a record for each missing effect."""
    fault_free = history.twin or history
    if (
        history.claim is not Claim.COMPLETED
        or fault_free.claim is not Claim.COMPLETED
        or history.decided_otherwise
    ):
        return ()
    if fault_free is history or history.is_like_twin:
        return ()
    if has_pending_outbox(history):
        return ()  # the relay has yet to make its calls
    lacking = (
        fault_free.net
        - history.net
        - never_requested(history, fault_free)
        - _escalated_later(history, fault_free)
    )
    if lacking:
        lacking -= _requested_after_end(fault_free)
        forgone = Abandonment(history).forgone()
        lacking -= Counter(map(fault_free.meaning, forgone))
        lacking -= _found_in_place(history, fault_free, forgone)
        # A union and not a sum, because a vendor's mailing can be in both.
        lacking -= _done_in_parts(history, fault_free) | completed_mailings(history, fault_free)
        lacking -= replaced_effects(history, lacking)
    missing = []
    for meaning in lacking:
        wanted = next(effect for effect in fault_free.standing if fault_free.meaning(effect) == meaning)
        call = _call_for(history, wanted)
        missing.append(Fate(wanted, State.MISSING, cause=call, is_forced=is_lost_in_window(history, wanted)))
    return tuple(missing)


def _call_for(history: History, wanted: Effect) -> Call | None:
    """Return the call that should have made a missing effect, if there was one."""
    tried = [call for call in history.calls if call.operation.full == wanted.full and not call.effects]
    for call in tried:
        if call.first.args == wanted.args:
            return call
    # Ids and timestamps differ between runs, so the arguments need not be equal.
    return tried[0] if tried else None


def _requested_after_end(fault_free: History) -> Counter[Hashable]:
    """Return the effects of tool calls that follow the reported outcome, and so are no part of it."""
    return Counter(
        fault_free.meaning(effect)
        for effect in fault_free.standing
        if is_after_the_end(fault_free, fault_free.calls[effect.call])
    )


def _escalated_later(history: History, fault_free: History) -> Counter[Hashable]:
    """Return the background effects of the fault-free run, if this run escalated after returning."""
    escalated: Counter[Hashable] = Counter()
    returned_at, usually_returned_at = history.ending.background, fault_free.ending.background
    if returned_at is None or usually_returned_at is None:
        return escalated
    if any(history.applied_at[case.id] >= returned_at for case in history.cases):
        for effect in fault_free.standing:
            if fault_free.applied_at[effect.id] >= usually_returned_at:
                escalated[fault_free.meaning(effect)] += 1
    return escalated


def _found_in_place(history: History, fault_free: History, forgone: list[Effect]) -> Counter[Hashable]:
    """Return the fault-free effects whose calls succeeded here, but found the change already made.

    Another writer may have made it. Or it was never lost, since a `forgone` effect has not overwritten it.
    """
    done: Counter[Hashable] = Counter()
    concurrent = (at for at, event in enumerate(history.events) if isinstance(event, ConcurrentWrite))
    since = next(concurrent, len(history.events))
    overwritten = changed_rows(forgone)
    if since == len(history.events) and not overwritten:
        return done
    for call in history.calls:
        last = call.arrivals[-1]
        # With a fault, a success without an effect may be the fault's doing.
        if not call.ok or call.effects or last.called.fault is not None:
            continue
        meanings = set()
        for effect in fault_free.standing:
            is_same_request = (
                effect.full == call.operation.full
                and fault_free.calls[effect.call].first.args == call.first.args
            )
            if is_same_request and (last.position > since or overwritten & changed_rows([effect])):
                meanings.add(fault_free.meaning(effect))
        done.update(meanings)
    return done


def _done_in_parts(history: History, fault_free: History) -> Counter[Hashable]:
    """Return the fault-free bulk effects at a vendor whose items were applied here by several calls."""
    done: Counter[Hashable] = Counter()
    for whole in fault_free.standing:
        operation = fault_free.operations[whole.full]
        bulk = operation.bulk
        if operation.vendor is None or bulk is None:
            continue
        shared_args = mask({**whole.args, bulk: None}, fault_free.created)
        items = []
        for part in history.standing:
            if part.full == whole.full and mask({**part.args, bulk: None}, history.created) == shared_args:
                items.extend(part.args[bulk])
        if sorted(items) == sorted(whole.args[bulk]):
            done[fault_free.meaning(whole)] += 1
    return done
