"""Find compensations that no run exercised and tools that no script calls.

A compensation that never ran may be broken without any check noticing.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from sagaproof._checks.analysis.agent_steps import steps_of
from sagaproof._model.event import StateChanged
from sagaproof._model.history import Call, History
from sagaproof._model.notice import Notice
from sagaproof._model.operation import EffectClass, Operation
from sagaproof._model.point import Phase
from sagaproof._search.verified_undos import compensated_steps

UNDO_NEVER_RUN: Final = "undo-never-run"
"""The name under which messages and planted bugs refer to a compensation that never ran."""

_TOOLS: Final = "tools."
_REVERSIBLE: Final = frozenset({EffectClass.REVERSIBLE, EffectClass.COMPENSABLE})


class Coverage:
    """Tracks which operations a campaign called and which of them were ever compensated."""

    def __init__(self) -> None:
        self._undos: dict[str, tuple[str, ...]] = {}
        self._compensated: set[str] = set()
        self._tools_called: set[str] = set()
        self._tools_undoable: set[str] = set()
        self._tools_undone: set[str] = set()
        self._compensated_steps: set[tuple[str, bool]] = set()
        self.has_state_changed = False
        """Whether any run has changed the state of `state=`."""

    def add(self, history: History) -> None:
        """Add one run."""
        self._compensated_steps.update(compensated_steps(history))
        self.has_state_changed |= StateChanged in history.kinds
        undoable = {call.index for call in _before_pivot(history)}
        for index in undoable:
            full = history.calls[index].operation.full
            if full not in self._undos:
                self._undos[full] = _undos_of(full, history.operations)
        undone = {c.undoes.call for c in history.calls if c.undoes is not None and c.undoes.call is not None}
        undone.update(history.effects[effect].call for effect in history.undone_by)  # with another step
        self._compensated.update(history.calls[index].operation.full for index in undone)
        if history.script.opaque:
            return
        for step in steps_of(history):
            made = {call.index for call in step.calls}
            self._tools_called.add(step.tool)
            self._tools_undoable.update((step.tool,) if made & undoable else ())
            self._tools_undone.update((step.tool,) if made & undone else ())

    def merge(self, later: Coverage) -> None:
        """Merge the coverage of a later batch."""
        for full, undos in later._undos.items():
            self._undos.setdefault(full, undos)
        self._compensated |= later._compensated
        self._tools_called |= later._tools_called
        self._tools_undoable |= later._tools_undoable
        self._tools_undone |= later._tools_undone
        self._compensated_steps |= later._compensated_steps
        self.has_state_changed |= later.has_state_changed

    def unverified_steps(self) -> frozenset[str]:
        """Return the operations that were compensated, although no run has shown the result of that."""
        steps = self._compensated_steps
        return frozenset(name for name, _ in steps if (name, True) not in steps)

    def gaps(self, tools: Iterable[Any]) -> Iterator[Notice]:
        """Return what was not exercised. Each of a fed saga's `tools` has a `name` and maybe an `undo`."""
        for name, undo in self._never_run(tools):
            text = (
                f"{UNDO_NEVER_RUN}: no run called {undo}, the undo of {name}. Add a step that can fail "
                "after it"
            )
            yield Notice("undo", name, text, fails=True)
        uncompensated = self._never_compensated()
        if uncompensated:
            yield never_taken_back(uncompensated)
        called = self._never_called(tools)
        if called:
            yield never_called(called)

    def _never_run(self, tools: Iterable[Any]) -> list[tuple[str, str]]:
        """Report each declared compensation that was needed but never ran."""
        own = ((full, undos) for full, undos in self._undos.items() if full.startswith(_TOOLS) and undos)
        left = {full: " or ".join(undos) for full, undos in own if full not in self._compensated}
        for tool in tools:
            undo = getattr(tool, "undo", None)
            name = str(tool.name)
            used = name in self._tools_undoable and not getattr(tool, "forward_only", False)
            if undo is not None and used and name not in self._tools_undone:
                left[name] = str(getattr(undo, "__name__", "it"))
        return list(left.items())

    def _never_compensated(self) -> list[str]:
        """Report the other reversible calls that no run compensated."""
        return [
            f"{full} (by {' or '.join(name.partition('.')[2] for name in undos)})"
            for full, undos in self._undos.items()
            if not full.startswith(_TOOLS) and undos and full not in self._compensated
        ]

    def _never_called(self, tools: Iterable[Any]) -> list[str]:
        """Report the declared tools that no script calls."""
        return [
            name for name in dict.fromkeys(str(tool.name) for tool in tools) if name not in self._tools_called
        ]


def never_taken_back(names: Iterable[str]) -> Notice:
    """Return the gap for reversible calls that no run compensated."""
    listed = ", ".join(names)
    return Notice("uncompensated", listed, f"no run compensated these operations: {listed}")


def never_called(names: Iterable[str]) -> Notice:
    """Return the gap for tools that no script calls."""
    listed = ", ".join(names)
    return Notice("uncalled", listed, f"no script calls {listed}")


def _undos_of(full: str, operations: Mapping[str, Operation]) -> tuple[str, ...]:
    """Return the names of the operations that compensate an operation."""
    system, _, name = full.partition(".")
    return tuple(one.full for one in operations.values() if one.system == system and name in one.undoes)


def _before_pivot(history: History) -> Iterator[Call]:
    """Yield the applied, reversible calls before the pivot. Later calls need no compensation."""
    for call in history.calls:
        if call.operation.cls is EffectClass.IRREVERSIBLE and call.effects:
            return
        if call.phase is not Phase.FORWARD or call.operation.cls not in _REVERSIBLE:
            continue
        if call.effects and not call.operation.undoes:
            yield call
