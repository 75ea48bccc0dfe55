"""Hide best-effort steps from the checks: they may fail, need no compensation and are no pivot."""

from collections.abc import Iterable
from dataclasses import replace
from functools import cached_property
from weakref import WeakKeyDictionary

from sagaproof._checks.base import Builtin
from sagaproof._checks.protocol import NOT_REACHED, RunCheck, State, Verdict
from sagaproof._model.diff import Difference
from sagaproof._model.effect import Effect
from sagaproof._model.event import Applied, Event
from sagaproof._model.history import Call, History
from sagaproof._model.operation import EffectClass
from sagaproof._model.redacted_names import is_named_by


class BestEffort:
    """The operations that match the glob patterns of `best_effort=`."""

    def __init__(self, patterns: Iterable[str]) -> None:
        self._patterns = tuple(patterns)
        self._shared_views: WeakKeyDictionary[History, History] = WeakKeyDictionary()

    def matches(self, operation: str) -> bool:
        """Return whether an operation is best-effort."""
        return any(is_named_by(operation, pattern) for pattern in self._patterns)

    def view(self, history: History) -> History:
        """Return the history in which best-effort steps leave nothing behind."""
        if not self._patterns:
            return history
        names = frozenset(
            name
            for name, one in history.operations.items()
            if one.writes and not one.escalates and self.matches(name)
        )
        view = _View(history, names)
        if history.twin is history:
            view.twin = view
        elif history.twin is not None:
            view.twin = self._shared_view(history.twin)
        view.serial = tuple(map(self._shared_view, history.serial))
        return view

    def _shared_view(self, history: History) -> History:
        if history not in self._shared_views:
            self._shared_views[history] = self.view(history)
        return self._shared_views[history]

    def judge(self, check: RunCheck, history: History, view: History) -> Verdict:
        """Apply a check to a history or to its `view`, whichever concerns it."""
        if not isinstance(check, Builtin) or check.traits.best_effort == "step":
            return check.judge(history)
        verdict = check.judge(view)
        if verdict.state is State.VIOLATED and verdict.calls and check.traits.best_effort == "exempt":
            operation = view.calls[verdict.calls[0]].operation
            return NOT_REACHED if self.matches(operation.full) or self.matches(operation.step) else verdict
        return verdict


class _View(History):
    """A history in which the operations `names` are convergent, and their effects do not count."""

    def __init__(self, history: History, names: frozenset[str]) -> None:
        vars(self).update(vars(history.bare()))
        self._names = names
        self.events = [self._relaxed(event) for event in history.events]
        self.operations = {
            name: replace(one, cls=EffectClass.CONVERGENT) if name in names else one
            for name, one in history.operations.items()
        }

    def _relaxed(self, event: Event) -> Event:
        if isinstance(event, Applied) and event.effect.full in self._names:
            return event._replace(effect=event.effect._replace(cls=EffectClass.CONVERGENT))
        return event

    @cached_property
    def _own_rows(self) -> set[tuple[str, str, str]]:
        """The rows that only best-effort steps wrote."""
        rows: dict[bool, set[tuple[str, str, str]]] = {False: set(), True: set()}
        for effect in self.effects:
            rows[self._is_optional(effect)].update((effect.system, c.table, c.key) for c in effect.changes)
        return rows[True] - rows[False]

    def _is_optional(self, effect: Effect) -> bool:
        return (effect if effect.undoes is None else self.effects[effect.undoes]).full in self._names

    @cached_property
    def standing(self) -> list[Effect]:
        return [effect for effect in super().standing if not self._is_optional(effect)]

    @cached_property
    def differences(self) -> list[Difference]:
        return [one for one in super().differences if not self._is_optional(self.effects[one.effect])]

    def is_best_effort(self, call: Call) -> bool:
        return call.operation.step in self._names

    @cached_property
    def optional_objects(self) -> frozenset[str]:
        in_place = (
            effect for effect in self.effects if effect.full in self._names and not self.is_undone(effect)
        )
        return frozenset(
            effect.ref for effect in in_place if effect.ref is not None and effect.ref in self.created
        )

    def is_settled(self, system: str, table: str, key: str) -> bool:
        return (system, table, key) in self._own_rows or super().is_settled(system, table, key)
