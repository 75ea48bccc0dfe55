"""The fixture `world` in a test that explores nothing: the systems within reach, no fault, no way out."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager

import pytest

from sagaproof._inject.gate import Gate
from sagaproof._intercept.dispatcher import Dispatcher
from sagaproof._intercept.handle import WorldHandle
from sagaproof._intercept.leaks import LeakGuard
from sagaproof._model.plan import EMPTY
from sagaproof._world.system import System

__all__ = ["PlainWorld"]

_CALLS_MAX = 1_000_000


class PlainWorld:
    """A world outside of an exploration."""

    def __init__(
        self,
        systems: Mapping[str, System],
        hosts: Mapping[str, tuple[str, ...]],
        allow_hosts: tuple[str, ...],
    ) -> None:
        self.handle = WorldHandle(systems)
        self._tap = Dispatcher(self.handle.state.systems, lambda: self.handle.gate, hosts, allow_hosts)
        self._guard = LeakGuard(allow_hosts=allow_hosts, sites=self._tap.passed, faked=self._tap.faked)

    @contextmanager
    def active(self) -> Iterator[WorldHandle]:
        """The taps and the leak guard are in place inside."""
        with self._tap, self._guard:
            self.handle.begin(Gate(self.handle.state, EMPTY, calls_max=_CALLS_MAX))
            try:
                yield self.handle
            finally:
                self.handle.close()

    def fail_on_leaks(self) -> None:
        """Fail the test if its code swallowed the error of a connection that would have left the world."""
        __tracebackhide__ = True
        for leak in self._guard.leaks:
            pytest.fail(
                f"leak: the test tried to reach {leak.host} ({leak.site or 'in a library'}) and caught the "
                f"error. {self._guard.advice(leak)}",
                pytrace=False,
            )
