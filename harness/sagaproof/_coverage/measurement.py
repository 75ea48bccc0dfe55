"""Measure lines during a campaign. All uses of coverage.py's private API are in this module.

A second measurement would stop the user's, so an existing one is shared: its data goes to a `Sink` during the
campaign and is handed back afterwards. Its own data, contexts and reports are unaffected.
"""

from collections.abc import Collection, Mapping
from importlib.util import find_spec
from pathlib import Path
from typing import Any, Final, Protocol, Self

from coverage import Coverage, CoverageData

from sagaproof.errors import InternalError, UsageError

Pairs = dict[str, set[tuple[int, int]]]


class Collector(Protocol):
    """The private part of a `Coverage` that gathers the tracers' data and writes it to `covdata`."""

    covdata: CoverageData
    branch: bool

    def flush_data(self) -> object:
        """Write the data gathered since the last flush."""

    def tracer_name(self) -> str:
        """Return the class name of the tracers."""


def collector_of(measuring: Coverage) -> Collector:
    """Return the collector of a started measurement. Raises `UsageError` if it sees each line only once."""
    collector: Collector | None = getattr(measuring, "_collector", None)
    if not all(hasattr(collector, name) for name in ("covdata", "branch", "flush_data", "tracer_name")):
        raise InternalError(
            "this version of coverage.py is not supported",
            advice="Install coverage>=6.5,<8, and please report the version that you have.",
        )
    assert collector is not None
    if collector.tracer_name() == "SysMonitor":
        raise UsageError(
            "coverage.py is using sys.monitoring, which cannot attribute lines to plans",
            advice="Set COVERAGE_CORE=ctrace, or core = 'ctrace' under [tool.coverage.run].",
        )
    return collector


class Sink(CoverageData):
    """Replaces the data object of a measurement, and buffers the arcs that it receives."""

    def __init__(self) -> None:
        super().__init__(no_disk=True)
        self.tracers: dict[str, str] = {}
        self._fresh: Pairs = {}

    def take(self) -> Pairs:
        """Return and clear the buffer."""
        fresh, self._fresh = self._fresh, {}
        return fresh

    def put(self, pairs: Mapping[str, Collection[tuple[int, int]]]) -> None:
        """Add arcs."""
        for file, found in pairs.items():
            if found:
                self._fresh.setdefault(file, set()).update(found)

    def add_arcs(self, arc_data: Mapping[str, Collection[tuple[int, int]]]) -> None:
        """Buffer arcs."""
        self.put(arc_data)

    def add_lines(self, line_data: Mapping[str, Collection[int]]) -> None:
        """Buffer lines, as arcs from line 0."""
        self.put({file: [(0, line) for line in lines] for file, lines in line_data.items()})

    def add_file_tracers(self, file_tracers: Mapping[str, str]) -> None:
        """Buffer the names of file tracers."""
        self.tracers.update(file_tracers)


_OURS: Final = [str(Path(__file__).parents[1] / "*"), "*/sagaproof_fakes/*"]


class Measurement:
    """The measurement of one campaign. The user's own gets all data at the end, in its earlier context."""

    def __init__(self) -> None:
        self._sink = Sink()
        self._own: Coverage | None = None
        self._collector: Collector | None = None
        self._theirs: Any = None
        self._whole: dict[str, set[tuple[int, int]]] = {}

    def __enter__(self) -> Self:
        theirs = Coverage.current()
        if theirs is None:
            self._own = theirs = _own()
            theirs.start()
        try:
            self._collector = collector_of(theirs)
        except BaseException:
            self._stop()
            raise
        self._collector.flush_data()
        self._theirs, self._collector.covdata = self._collector.covdata, self._sink
        return self

    def __exit__(self, *_: object) -> None:
        collector = self._collector
        assert collector is not None
        self.take()
        collector.covdata = self._theirs
        if self._own is None:
            self._hand_over(collector)
        self._stop()

    def _stop(self) -> None:
        if self._own is not None:
            self._own.stop()
            if self._theirs is not None:
                self._theirs.close(force=True)

    def _hand_over(self, collector: Collector) -> None:
        if collector.branch:
            self._theirs.add_arcs(self._whole)
        else:
            self._theirs.add_lines({f: [line for _, line in pairs] for f, pairs in self._whole.items()})
        self._theirs.add_file_tracers(self._sink.tracers)

    @property
    def branch(self) -> bool:
        """Whether branches are measured."""
        return self._collector is not None and self._collector.branch

    def take(self) -> dict[str, set[tuple[int, int]]]:
        """Return the arcs that ran since the last call, by file."""
        assert self._collector is not None
        self._collector.flush_data()
        fresh = self._sink.take()
        for file, pairs in fresh.items():
            self._whole.setdefault(file, set()).update(pairs)
        return fresh

    def begin_in_fork(self) -> None:
        """Continue in a forked process with empty data, even if coverage.py has restarted there."""
        current = Coverage.current()
        if current is not None:
            self._collector = collector_of(current)
            self._collector.covdata = self._sink
        self.take()

    def export(self) -> object:
        """Return the arcs that ran in this process."""
        return self.take()

    def restore(self, state: Any) -> None:
        """Add the arcs that ran in another process."""
        self._sink.put(state)


def _own() -> Coverage:
    """Create a measurement that writes no file and omits sagaproof."""
    own = Coverage(data_file=None, branch=True, config_file=False, omit=_OURS, check_preimported=False)
    own.set_option("run:core", "ctrace" if find_spec("coverage.tracer") else "pytrace")
    return own
