"""Read the updates of a field as a stack of steps, if the rollback shows that the saga means them that way.

A saga that sets a status from A to B and back to A may hold a lock, or make two ordinary steps. While it
runs, the second update is taken for the undo of the first. Only after a failure does the difference show: a
lock is released as usual, whereas each step gets a restore of its own.
"""

from __future__ import annotations

from collections import Counter

from sagaproof._model.effect import Binding
from sagaproof._model.event import Applied, Called, Event
from sagaproof._model.history import Call, History
from sagaproof._model.point import Phase


def with_update_stacks(history: History) -> History:
    """Return the history in which such updates are steps, and their restores are bound in stack order."""
    fault_free = history.twin
    if fault_free is None or not fault_free.routine or history.restarted or history.is_interleaved:
        return history
    failures = [call.arrivals[-1].position for call in history.calls if not call.ok]
    failures += [at for at, relayed in history.failed_relays.items() if not relayed.was_resent]
    if not failures or (history.claim is fault_free.claim and not history.ending.is_implied):
        return history
    failed_at = min(failures)
    bindings: dict[int, Binding | None] = {}
    usual_bindings: dict[int, Binding | None] = {}
    usual = _by_field(fault_free)
    for field, updates in _by_field(history).items():
        steps = [call for call in updates if call.started <= failed_at]
        is_set_back = any(step.phase is Phase.UNDO for step in steps)
        is_as_usual = Counter(map(_value, updates)) <= Counter(map(_value, usual.get(field, ())))
        if is_set_back and not is_as_usual:
            bindings |= _stacked(steps, updates[len(steps) :])
        elif is_set_back and steps == updates and _restores_undone_step(fault_free, usual[field]):
            bindings |= dict.fromkeys(step.index for step in steps)
            usual_bindings |= dict.fromkeys(step.index for step in usual[field])
    if not bindings:
        return history
    if usual_bindings:
        fault_free = _with_bindings(fault_free, usual_bindings)
        fault_free.twin = fault_free
    stacked = _with_bindings(history, bindings)
    stacked.twin = fault_free
    return stacked


def _with_bindings(history: History, bindings: dict[int, Binding | None]) -> History:
    copy = history.bare()
    copy.events = [_rebound(event, bindings) for event in history.events]
    return copy


def _by_field(history: History) -> dict[tuple[str, str], list[Call]]:
    updates: dict[tuple[str, str], list[Call]] = {}
    for call in history.calls:
        operation = call.operation
        if operation.field_to_restore is not None:
            row = str(call.first.args.get(operation.ref or ""))
            updates.setdefault((operation.full, row), []).append(call)
    return updates


def _restores_undone_step(fault_free: History, updates: list[Call]) -> bool:
    """Return whether the last update seems to be an undo, but brings back the value of an undone step.

    No release of a lock does that. If a field goes from A to B, C, A and B, all four updates are steps.
    """
    applied = [update for update in updates if update.effects]
    if not applied or applied[-1].phase is not Phase.UNDO:
        return False
    value = _value(applied[-1])
    steps = [update for update in applied if update.phase is Phase.FORWARD and _value(update) == value]
    is_original = value == _replaced_values(updates)[applied[0]]
    return not is_original and all(fault_free.is_undone(step.effects[-1]) for step in steps)


def _stacked(steps: list[Call], restores: list[Call]) -> dict[int, Binding | None]:
    """Bind each restore to a step. Return nothing if one of them fits none, so that it is no rollback."""
    replaced = _replaced_values(steps)
    reverted = meant = _match(steps, restores, replaced)
    if not reverted:
        return {}
    # A saga may restore a step that has failed, or only those that it saw succeed. Their values may be equal.
    confirmed = [step for step in steps if step.ok]
    expected, written = [replaced[step] for step in reversed(confirmed)], list(map(_value, restores))
    is_incomplete = any(step.effects and step not in reverted for step in confirmed)
    if written == expected:
        meant = confirmed[::-1]  # the restore of a step that changed nothing may also revert a failed one
    elif is_incomplete and Counter(written) == Counter(expected) and all(one.ok for one in restores):
        reverted = meant = _match(confirmed, restores, replaced)  # all of them, in a wrong order
    bindings: dict[int, Binding | None] = dict.fromkeys(step.index for step in steps)
    for restore, step, undone in zip(restores, meant, reverted, strict=True):
        effect = undone.effects[-1].id if undone.effects else None
        bindings[restore.index] = Binding(step.index, effect, certain=False, is_rollback=True)
    return bindings


def _match(steps: list[Call], restores: list[Call], replaced: dict[Call, str]) -> list[Call]:
    """Return for each restore the latest step that replaced its value, or nothing if one has no such step."""
    matched, waiting = [], steps[::-1]
    for restore in restores:
        fitting = [step for step in waiting if replaced[step] == _value(restore)]
        if not fitting:
            return []
        matched.append(fitting[0])
        # The steps that it has skipped are overwritten, and so come last.
        position = waiting.index(fitting[0])
        waiting = [*waiting[position + 1 :], *waiting[:position]]
    return matched


def _replaced_values(steps: list[Call]) -> dict[Call, str]:
    """Return the value of the field before each step. One without an effect has left it as it was."""
    replaced, current = {}, _value(steps[0])
    for step in steps:
        assert step.operation.restores is not None
        table, field = step.operation.restores
        replaced[step] = current
        for change in step.effects[0].changes if step.effects else ():
            if change.table == table and change.before is not None:
                replaced[step], current = repr(change.before.get(field)), _value(step)
    return replaced


def _value(update: Call) -> str:
    return repr(update.first.args.get(update.operation.field_to_restore or ""))


def _rebound(event: Event, bindings: dict[int, Binding | None]) -> Event:
    if isinstance(event, Called) and event.call in bindings:
        binding = bindings[event.call]
        return event._replace(phase=Phase.FORWARD if binding is None else Phase.UNDO, undoes=binding)
    if isinstance(event, Applied) and event.effect.call in bindings:
        binding = bindings[event.effect.call]
        undoes = None if binding is None else binding.effect
        if undoes is not None and undoes > event.effect.id:
            undoes = None  # the step arrived after its restore
        return event._replace(effect=event.effect._replace(undoes=undoes))
    return event
