"""Repeat an ordinary test: each time counted, contained and within a time limit."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from types import FrameType
from typing import Final

import pytest

from sagaproof._api.pytest_compat import PlainRuns, without_coverage
from sagaproof._drivers.existing_test import TestCall
from sagaproof._inference.write_watcher import WriteWatcher
from sagaproof._sandbox import real_time
from sagaproof._sandbox.active_run import run_of_thread
from sagaproof._sandbox.call_sites import site_of_frame, stacks
from sagaproof._sandbox.containment import Containment
from sagaproof._sandbox.cpu_time import CpuLedger, lost_to_load
from sagaproof._sandbox.ctrl_c import CtrlC
from sagaproof._sandbox.file_changes import UserFiles
from sagaproof._sandbox.interrupts import raise_in, wakeable
from sagaproof._sandbox.watchdog import ThreadAlarm
from sagaproof.errors import UsageError

_FIRST_LIMIT_S: Final = 120.0
"""The first run may have to set up the fixtures of a module."""

_LEAST_LIMIT_S: Final = 20.0
_SLOWDOWN_MAX: Final = 10
_TICK_S: Final = 1.0


class _Blocked(Exception):
    """Ends a wait in a fixture or in the test. After any other kind of exception, pytest skips teardowns."""


def containment_for(config: pytest.Config) -> Containment:
    """Return a containment that protects the files of a pytest session."""
    basetemp = config.getoption("basetemp")
    projects = [config.rootpath, config.invocation_params.dir]
    return Containment(UserFiles(projects, [Path(basetemp)] if basetemp else []))


class RepeatedTest(PlainRuns):
    """The runs of one test. `count` says how often its function was called.

    `error` says why there can be no further run.
    """

    def __init__(self, item: pytest.Function, containment: Containment) -> None:
        super().__init__(item)
        self.item = item
        self.count = 0
        self.error: UsageError | None = None
        self._first_s: float | None = None
        self._containment = containment
        self._thread = threading.get_ident()
        self._cpu = CpuLedger()
        self._left_s = float("inf")
        """How much longer the current run may take outside its saga."""

    @property
    def attempts(self) -> list[str]:
        """The attempts of its error paths that were stopped."""
        return list(self._containment.attempts)

    @contextmanager
    def contained(self) -> Iterator[None]:
        """Enclose all runs."""
        alarm = ThreadAlarm(self._tick, _TICK_S)
        is_application = WriteWatcher(self.item).is_application
        with without_coverage(self.item.config), self._containment.of_test(is_application), wakeable():
            alarm.start()
            try:
                yield
            finally:
                alarm.stop()

    def run(self, call: TestCall) -> None:
        """Make one run. Raises `UsageError` if this or an earlier one has blocked, or cannot be guarded."""
        __tracebackhide__ = True
        if self.error is not None:
            raise self.error

        def counted(args: tuple[object, ...], kwargs: dict[str, object]) -> None:
            __tracebackhide__ = True
            self.count += 1
            call(args, kwargs)

        limit_s = _FIRST_LIMIT_S
        if self._first_s is not None:
            limit_s = max(_LEAST_LIMIT_S, _SLOWDOWN_MAX * self._first_s)
        began, self._left_s = real_time.monotonic(), limit_s
        try:
            with CtrlC().kept():
                super().run(counted)
        finally:
            self._left_s = float("inf")
            if self._first_s is None:
                self._first_s = real_time.monotonic() - began
            if library := self._containment.unguarded:
                self.error = UsageError(
                    f"it uses {library}, whose connections cannot be guarded",
                    advice="Mock that client, or declare the test with @explore by hand.",
                )
                raise self.error

    def _tick(self, _: FrameType | None) -> None:
        # A saga has its own watchdog, and blocking there is a problem.
        before, after = self._cpu.total, self._cpu.update()
        if run_of_thread(self._thread) is None:
            self._left_s -= _TICK_S - lost_to_load(before, after, _TICK_S)
        if self._left_s >= 0:
            return
        site = site_of_frame(stacks()[self._thread])
        self.error = self.error or UsageError(
            f"a run blocked outside the saga, at {site}", advice="Give that wait a timeout."
        )
        raise_in(self._thread, _Blocked)
