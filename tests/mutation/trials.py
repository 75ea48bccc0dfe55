"""Run collected tests against one mutant at a time, each in a fork of this process."""

import gc
import math
import mmap
import os
import resource
import signal
import sys
import threading
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from types import FrameType, ModuleType
from typing import Any, Final

import pytest
from tests.mutation.mutants import Mutant

_SPARE_SECONDS: Final = 3
_MAX_BYTES: Final = 4 << 30


class BrokenTest(Exception):
    """A test fails without a mutant, so its failure would prove nothing."""


class Trials:
    """Knows which lines of some modules each test reaches, and how long it takes."""

    def __init__(self, session: pytest.Session, modules: Iterable[ModuleType]) -> None:
        self._session = session
        self._files = {module.__file__ for module in modules}
        self._reached: dict[pytest.Item, set[tuple[str, int]]] = {}
        self._seconds: dict[pytest.Item, float] = {}
        self._kills: defaultdict[object, Counter[pytest.Item]] = defaultdict(Counter)
        self._controlled: set[object] = set()

    def killer(
        self, module: ModuleType, mutant: Mutant, tests: Sequence[pytest.Item], former: str | None = None
    ) -> str | None:
        """Return a test that fails with a mutant. The `former` killer and those nearby go first."""
        self._trace([test for test in tests if test not in self._reached])
        lines = {(module.__file__, line) for line in mutant.lines}
        in_line, in_function = self._kills[module, mutant.line], self._kills[module, mutant.function]
        reaching = sorted(
            (test for test in tests if not lines.isdisjoint(self._reached[test])),
            key=lambda test: (test.nodeid != former, -in_line[test], -in_function[test], self._seconds[test]),
        )
        failed = self._first_failure(reaching, partial(mutant.apply, module)) if reaching else None
        if failed is None:
            return None
        self._control(module, mutant, failed)
        in_line[failed] += 1
        in_function[failed] += 1
        return failed.nodeid

    def _control(self, module: ModuleType, mutant: Mutant, test: pytest.Item) -> None:
        """Make sure, once for each test and each function, that a fork with the unchanged code passes."""
        involved = {test, (module, mutant.function)}
        unchanged = replace(mutant, source=mutant.original_source)
        if not involved <= self._controlled and self._first_failure([test], partial(unchanged.apply, module)):
            raise BrokenTest(f"{test.nodeid} fails in a fork in which {mutant.function} is unchanged")
        self._controlled |= involved

    def _trace(self, tests: Sequence[pytest.Item]) -> None:
        """Run tests in this process, which also loads all that the forks will need."""
        if not tests:
            return
        reached: set[tuple[str, int]] = set()

        def trace(frame: FrameType, _event: str, _argument: object) -> Any:
            if frame.f_code.co_filename not in self._files:
                return None
            reached.add((frame.f_code.co_filename, frame.f_lineno))
            return trace

        for test in tests:
            reached = self._reached[test] = set()
            began = time.perf_counter()
            threading.settrace(trace)
            sys.settrace(trace)
            try:
                has_passed = self._passes(test)
            finally:
                sys.settrace(None)
                threading.settrace(None)
            self._seconds[test] = time.perf_counter() - began
            if not has_passed:
                raise BrokenTest(f"{test.nodeid} fails without a mutant")
        gc.collect()
        gc.freeze()  # or a collection in a fork would copy every page

    def _passes(self, test: pytest.Item) -> bool:
        failures = self._session.testsfailed
        test.ihook.pytest_runtest_protocol(item=test, nextitem=None)
        return self._session.testsfailed == failures

    def _first_failure(self, tests: Sequence[pytest.Item], prepare: Callable[[], None]) -> pytest.Item | None:
        """Return the first test that fails, crashes or does not end in a fork."""
        with mmap.mmap(-1, 4) as shared:  # the number of the running test, from 1
            child = os.fork()
            if child == 0:
                try:
                    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
                    resource.setrlimit(resource.RLIMIT_AS, (_MAX_BYTES, _MAX_BYTES))
                    prepare()
                    for number, test in enumerate(tests, start=1):
                        shared[:] = number.to_bytes(4)
                        _limit_time(self._seconds[test] + _SPARE_SECONDS)
                        if not self._passes(test):
                            os._exit(1)
                    os._exit(0)
                finally:
                    os._exit(2)
            status, number = _wait_for(child), int.from_bytes(shared[:])
        if status and not number:
            raise RuntimeError("a mutant could not be applied")
        return tests[number - 1] if status else None


def _limit_time(seconds: float) -> None:
    """End the process if it computes for that long, or waits for much longer. Load has little effect."""
    resource.setrlimit(
        resource.RLIMIT_CPU, (math.ceil(time.process_time() + seconds), resource.RLIM_INFINITY)
    )
    signal.signal(signal.SIGALRM, signal.SIG_DFL)
    signal.alarm(math.ceil(10 * seconds))


def _wait_for(child: int) -> int:
    try:
        return os.waitpid(child, 0)[1]
    except KeyboardInterrupt:
        with suppress(ProcessLookupError):
            os.kill(child, signal.SIGKILL)
        raise
