"""Compare what a tool call has changed with what the annotations of its MCP tool promise."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from itertools import pairwise

from sagaproof._checks.analysis.agent_steps import ToolStep, steps_of
from sagaproof._checks.analysis.wording import call_at, effect_text
from sagaproof._checks.protocol import Verdict, violated
from sagaproof._model.diff import changed_fields
from sagaproof._model.effect import Change, Effect
from sagaproof._model.event import ToolRequested
from sagaproof._model.history import History
from sagaproof._model.operation import MAY_READ


def broken_hint(history: History) -> Verdict | None:
    """Return the violation if a tool breaks its `readOnlyHint` or its `idempotentHint`."""
    hints = {request.tool: request.hint for request in history.of(ToolRequested) if request.hint}
    if not hints:
        return None
    steps = steps_of(history)
    for step in steps:
        if hints.get(step.tool) == "readOnlyHint" and (changes := lasting_changes(history, _effects(step))):
            return _violation(history, changes[0], f"{step.tool} has readOnlyHint, but it writes")
    if history.plan:
        return None  # after a fault, the second call may have work left to do
    for first, again in pairwise(steps):
        is_repeat = (first.tool, first.args) == (again.tool, again.args) and first.requests[
            -1
        ].outcome == "ok"
        if not is_repeat or hints.get(again.tool) != "idempotentHint":
            continue
        if changes := lasting_changes(history, _effects(again)):
            claim = f"{again.tool} has idempotentHint, but the same call has a further effect"
            return _violation(history, changes[0], claim)
    return None


def _effects(step: ToolStep) -> list[Effect]:
    # If only a convention says that a request writes, the author of the tool knows better.
    calls = (call for call in step.calls if MAY_READ not in call.operation.traits)
    return [effect for call in calls for effect in call.effects]


def _violation(history: History, effect: Effect, claim: str) -> Verdict:
    because = f"{call_at(history.calls[effect.call])} applied {effect_text(effect)}"
    return violated(claim, because=because, calls=[effect.call])


def lasting_changes(history: History, effects: Sequence[Effect]) -> list[Effect]:
    """Return those of some consecutive effects that leave the systems in another state than before them.

    Rows of a journal do not count, and neither does a row that takes the place of one that was removed.
    """
    net: dict[tuple[str, str, str], tuple[Effect, Change]] = {}
    for effect in effects:
        for change in effect.changes:
            row = (effect.system, change.table, change.key)
            first_effect, first_change = net.get(row, (effect, change))
            net[row] = (first_effect, first_change._replace(after=change.after))
    changed = []
    for (system, name, _), (effect, change) in net.items():
        table = history.tables[system, name]
        if table.role != "journal" and changed_fields(table, change):
            changed.append((effect, change))
    added = Counter(change.table for _, change in changed if change.before is None)
    removed = Counter(change.table for _, change in changed if change.after is None)
    lasting = []
    for effect, change in changed:
        is_update = change.before is not None and change.after is not None
        if is_update or added[change.table] != removed[change.table]:
            lasting.append(effect)
    return lasting
