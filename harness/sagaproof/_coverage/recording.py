"""Record the call sites of compensations, and the arcs that ran under each plan."""

import functools
import inspect
import sys
from collections.abc import Callable, Collection, Iterable, Mapping
from types import CodeType, FunctionType, MethodType
from typing import Any

from sagaproof._coverage.results import RanUnder
from sagaproof._model.operation import Operation
from sagaproof._model.plan import EMPTY, Plan
from sagaproof._model.point import Phase
from sagaproof._sandbox.call_sites import frames_of, is_foreign

_Lines = dict[str, set[int]]


class Sites:
    """The lines that made `undo` and `forward` calls, by file, and the `registered` undo functions.

    Every frame on a call's stack counts, so a helper that both kinds of call share is in both sets.
    """

    def __init__(self) -> None:
        self.undo: _Lines = {}
        self.forward: _Lines = {}
        self.registered: dict[CodeType, None] = {}
        self._is_foreign = functools.lru_cache(maxsize=None)(is_foreign)

    def see(self, phase: Phase, operation: Operation, *, calm: bool) -> None:
        """Record the stack of the current call. `calm` is true in a fault-free run.

        Under a fault, a call to an undo operation without a target counts as neither kind: it may be an undo
        whose reference was lost.
        """
        if phase is Phase.UNDO:
            self._note(self.undo)
        elif phase is Phase.FORWARD and (calm or not (operation.undoes or operation.restores)):
            self._note(self.forward)

    def _note(self, into: _Lines) -> None:
        for frame in frames_of(sys._getframe(1)):  # noqa: SLF001  # documented
            file = frame.f_code.co_filename
            if not self._is_foreign(file):
                into.setdefault(file, set()).add(frame.f_lineno)

    def export(self) -> tuple[_Lines, _Lines]:
        """Return the sites for another process."""
        return self.undo, self.forward

    def restore(self, state: tuple[_Lines, _Lines]) -> None:
        """Add the sites of another process."""
        for mine, theirs in zip(self.export(), state, strict=True):
            for file, lines in theirs.items():
                mine.setdefault(file, set()).update(lines)

    def register(self, undo: Callable[..., Any] | None) -> None:
        """Record a declared undo, whether or not a run calls it."""
        code = code_of(undo)
        if code is not None and not is_foreign(code.co_filename):
            self.registered[code] = None


def code_of(function: Any) -> CodeType | None:
    """Return the code of a user's function below any wrappers, or None for another callable."""
    while isinstance(function, functools.partial):
        function = function.func
    if isinstance(function, MethodType):
        function = function.__func__
    found = inspect.unwrap(function) if callable(function) else None
    return found.__code__ if isinstance(found, FunctionType) else None


Arc = tuple[int, int]
"""Two consecutive lines, or 0 and a line if branches are not measured."""


class _Hit:
    __slots__ = ("faults", "plan", "runs")

    def __init__(self) -> None:
        self.runs = 0
        self.faults: set[str] = set()
        self.plan: Plan | None = None

    def add(self, plan: Plan) -> None:
        self.runs += 1
        if plan:
            self.faults.update(injection.fault for injection in plan)
        if self.plan is None or (len(plan), plan) < (len(self.plan), self.plan):
            self.plan = plan


class Hits:
    """For each arc, a count of runs, their faults and one plan. Its size does not grow with the runs."""

    def __init__(self) -> None:
        self._lines: dict[str, dict[int, _Hit]] = {}
        self._arcs: dict[str, dict[Arc, _Hit]] = {}

    @property
    def files(self) -> frozenset[str]:
        """Return the files in which anything ran."""
        return frozenset(self._lines)

    def arcs(self, file: str) -> Collection[Arc]:
        """Return the arcs of a file that ran."""
        return self._arcs.get(file, {}).keys()

    def add(self, ran: Mapping[str, Iterable[Arc]], plan: Plan) -> None:
        """Add the arcs of one run."""
        for file, arcs in ran.items():
            known = self._arcs.setdefault(file, {})
            lines: set[int] = set()
            for arc in arcs:
                lines.update(arc)
                known.setdefault(arc, _Hit()).add(plan)
            of_file = self._lines.setdefault(file, {})
            for line in lines:
                if line > 0:
                    of_file.setdefault(line, _Hit()).add(plan)

    def line(self, file: str, lines: Iterable[int]) -> RanUnder:
        """Return the runs of the first of these lines that ran. A statement may span several."""
        known = self._lines.get(file, {})
        return _ran_under(next((known[line] for line in lines if line in known), None))

    def branch(self, file: str, arc: Arc) -> RanUnder:
        """Return the runs in which the second line followed the first."""
        return _ran_under(self._arcs.get(file, {}).get(arc))


def _ran_under(hit: _Hit | None) -> RanUnder:
    if hit is None:
        return RanUnder(0, (), "")
    return RanUnder(hit.runs, tuple(sorted(hit.faults)), str(EMPTY if hit.plan is None else hit.plan))
