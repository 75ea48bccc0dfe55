"""A runner that measures its runs, including those in forked processes."""

from typing import Any, Self

from sagaproof._coverage.analysis import analysed
from sagaproof._coverage.measurement import Measurement
from sagaproof._coverage.recording import Hits, Sites
from sagaproof._coverage.results import CodeFound
from sagaproof._inject.live import Live
from sagaproof._intercept.tools import Tools
from sagaproof._model.history import History
from sagaproof._model.operation import Operation
from sagaproof._model.plan import EMPTY, Plan
from sagaproof._model.point import Phase
from sagaproof._model.script import Script
from sagaproof._run.runner import Runner


class MeasuredRunner(Runner):
    """Records which lines of the compensation code ran under which plans."""

    def __init__(self, *args: Any, **options: Any) -> None:
        self._measurement = Measurement()
        self._hits = Hits()
        self._places = Sites()
        self._under: Plan | None = None
        super().__init__(*args, observer=_Observer(self._measurement, self._places), **options)

    def __enter__(self) -> Self:
        self._measurement.__enter__()
        try:
            super().__enter__()
        except BaseException:
            self._measurement.__exit__()
            raise
        return self

    def __exit__(self, *exc_info: object) -> None:
        try:
            super().__exit__(*exc_info)
        finally:
            self._measurement.__exit__()

    def run(self, script: Script, plan: Plan, fault_free: History | None = None) -> History:
        """Make a run, and attribute its lines to its plan."""
        outer, self._under = self._under, plan
        self._count(outer)
        try:
            history = super().run(script, plan, fault_free)
        finally:
            self._count(plan)
            self._under = outer
        if not plan:
            self._register()
        return history

    def run_live(self, live: Live, plan: Plan = EMPTY) -> History:
        """Make a run of a machine, and attribute its lines to the plan that it has in the end."""
        self._count(self._under)
        try:
            return super().run_live(live, plan)
        finally:
            self._count(self.world.gate.plan)

    def _count(self, plan: Plan | None) -> None:
        """Attribute the lines measured so far to a plan. With None, discard them."""
        ran = self._measurement.take()
        if plan is not None:
            self._hits.add(ran, plan)

    def _register(self) -> None:
        """Record the undos that are declared with `world.tool` or by the saga's tools."""
        for system in self.world.state.systems.values():
            if isinstance(system, Tools):
                for undo in system.undo_functions():
                    self._places.register(undo)
        for tool in getattr(self.driver, "tools", ()):
            self._places.register(getattr(tool, "undo", None))

    def found(self) -> CodeFound:
        """Return the result so far. Call this before the runner exits."""
        return analysed(self._places, self._hits, branch=self._measurement.branch)


class _Observer:
    """Carries call sites and measurements out of forked processes."""

    def __init__(self, measurement: Measurement, places: Sites) -> None:
        self._measurement = measurement
        self._places = places

    def on_call(self, plan: Plan, phase: Phase, operation: Operation) -> None:
        """Record the lines that a call comes from."""
        self._places.see(phase, operation, calm=not plan)

    def begin_in_fork(self) -> None:
        """Continue measuring in a forked process."""
        self._measurement.begin_in_fork()

    def export(self) -> object:
        """Return the data of this process."""
        return self._measurement.export(), self._places.export()

    def restore(self, state: Any) -> None:
        """Add the data of another process."""
        ran, places = state
        self._measurement.restore(ran)
        self._places.restore(places)
