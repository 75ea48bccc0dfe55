"""List the steps for which a compensation may be meant. A value or an amount may fit more than one."""

from collections.abc import Iterator
from itertools import product

from sagaproof._model.changes import amount_of, is_back
from sagaproof._model.history import Call, History
from sagaproof._model.point import Phase
from sagaproof._words import makes_final


def possible_steps(history: History) -> Iterator[tuple[Call, list[Call]]]:
    """Yield each call of a rollback that has to come in its turn, with its steps, the most likely first.

    That leaves out a second call for the same step, and a call for a step that has changed nothing.
    """
    compensations = {undo.index for undo in history.compensations}
    seen: set[int] = set()
    for undo in history.calls:
        if undo.is_mark and undo.effects:
            # It may bring back a value after its step is gone, as the restore of a release does.
            if steps := _steps_that_replaced(history, undo):
                yield undo, steps
        elif undo.index in compensations and undo.undoes is not None and undo.undoes.call is not None:
            target = history.calls[undo.undoes.call]
            if target.index in seen or target.is_mark or not _has_changed(history, target):
                continue
            if _may_be_surplus(history, undo):
                continue
            seen.add(target.index)
            others = [history.calls[index] for index in undo.undoes.others]
            if undo.sets_fields and not _is_sent_again(history, undo):
                # status=pending; a credit; status=solved -> 422. The only status=open is for the first step.
                others = [step for step in others if step.effects or step.ok]
            others += _steps_that_replaced(history, undo) + _steps_that_made_final(history, target, undo)
            # A step that has changed nothing needs no undo. If it gets its own, no other one was for it.
            others = [step for step in others if step.effects or step.index not in history.undos_of]
            yield undo, [target, *others]


def may_share_step(history: History, undo: Call, other: Call) -> bool:
    """Return whether two undos may be for one step. Amounts may come in parts, but a value only repeats."""
    return not undo.sets_fields or _asks_the_same(history, undo, other)


def reverts_release(history: History, write: Call) -> bool:
    """Return whether a write of the rollback undoes a step that had itself set a value back.

    After the steps `assignee=bo` and `assignee=ada`, the field is as it began, so `bo` restores nothing.
    But a rollback that undoes each step sets `bo` and then `ada`.
    """
    if not write.is_mark or not write.effects:
        return False
    return any(history.is_routine(step) for step in _steps_that_replaced(history, write))


def reverted_releases(history: History) -> Iterator[tuple[Call, Call]]:
    """Yield each write that `reverts_release` and is then restored itself, with the step that it undoes.

    A lock that is taken again writes the same two values, but the saga reads or writes between them.
    """
    reverted: set[Call] = set()
    for write in history.calls:
        restores = history.undos_of.get(write.index)
        if not restores or not write.ok or not reverts_release(history, write):
            continue
        during = range(write.started, restores[0].started)
        between = (call for call in history.calls if any(one.position in during for one in call.arrivals))
        if not all(_only_sets_back(history, call) for call in between):
            continue
        releases = filter(history.is_routine, _steps_that_replaced(history, write))
        release = next((step for step in releases if step not in reverted), None)
        if release is not None:
            reverted.add(release)
            yield write, release


def _only_sets_back(history: History, call: Call) -> bool:
    return call.phase is Phase.UNDO and bool(_steps_that_replaced(history, call))


def restores_of_shared_fields(history: History) -> Iterator[tuple[Call, Call, Call, Call]]:
    """Yield a step, its restore, another step and the last restore, for each field that others write too.

    Usually the final value shows a wrong order. After `pending`, `solved` and another writer's `pending`,
    the restores `open` and `pending` end with that writer's value, but only by chance. Of several
    possible steps, each restore gets the one that speaks most for a correct order.
    """
    for field, writes in history.field_writes.items() if history.index.outside else ():
        if all(write.effect is not None for write in writes):
            continue
        calls = [call for call in history.calls if any(one.field == field for one in call.first.sets)]
        restores = [call for call in calls if call.phase is Phase.UNDO and not history.is_routine(call)]
        if not restores or not (last_steps := _steps_that_replaced(history, restores[-1])):
            continue
        for restore in restores[:-1]:
            if restore in history.compensations and (steps := _steps_that_replaced(history, restore)):
                yield steps[0], restore, last_steps[-1], restores[-1]


def _has_changed(history: History, step: Call) -> bool:
    return any(effect.undoes is None and not history.is_hollow(effect) for effect in step.effects)


def _may_be_surplus(history: History, undo: Call) -> bool:
    """Return whether an undo may only repeat an earlier one, because another that follows has no step left.

    After a debit, a note and an equal debit, the rollback is credit, credit, delete_note, credit, credit.
    """
    if not any(_asks_the_same(history, undo, call) for call in history.calls[: undo.index]):
        return False
    equal = [call for call in history.calls if _asks_the_same(history, undo, call)]
    targets = {call.undoes.call for call in equal if call.undoes is not None}
    return len(targets) < len(equal) and _is_sent_again(history, undo)


def _is_sent_again(history: History, undo: Call) -> bool:
    """Return whether the rollback repeats an undo after it has compensated something else."""
    repeats = [call.index for call in history.calls[undo.index + 1 :] if _asks_the_same(history, undo, call)]
    last = max(repeats, default=undo.index)
    between = (other.index for other in history.compensations if undo.index < other.index < last)
    return any(index not in repeats for index in between)


def _asks_the_same(history: History, undo: Call, call: Call) -> bool:
    if call.phase is not Phase.UNDO or history.is_routine(call):
        return False
    if not undo.sets_fields:
        return history.same_request(undo, call)
    for one, other in product(undo.first.sets, call.first.sets):
        is_same_amount = undo.operation.is_commit and amount_of(one) == amount_of(other) != 0
        if one.field == other.field and (one.after == other.after or is_same_amount):
            return True
    return False


def _steps_that_made_final(history: History, step: Call, undo: Call) -> list[Call]:
    """Return the capture of a payment. A REST fake binds its refund to the creation, but it is for both."""
    refs = {effect.ref for effect in step.effects}
    return [
        call
        for call in history.calls[step.index + 1 : undo.index]
        if call.operation.is_assumed and makes_final(call.operation.full, step.operation.full)
        if any(effect.ref in refs for effect in call.effects)
    ]


def _steps_that_replaced(history: History, write: Call) -> list[Call]:
    """Return the steps that found a value which this call writes, latest first.

    The steps `pending`, `open`, `solved` on an open ticket have replaced `open` twice. That the second
    step has undone the first does not keep a rollback from restoring each of them.
    """
    if not write.sets_fields:
        return []
    written = {change.field: change.after for change in write.first.sets}
    steps = []
    for call in reversed(history.calls[: write.index]):
        if call.sets_fields and (call.phase is Phase.FORWARD or history.is_routine(call)):
            shared = [change for change in call.first.sets if change.field in written]
            if any(is_back(change.before, written[change.field]) for change in shared):
                steps.append(call)
    return steps
