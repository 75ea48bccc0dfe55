"""Seed the randomness of each run, so that `uuid4` keys and jitter repeat.

This covers `random` and everything built on `os.urandom`: `uuid.uuid4`, `secrets` and `SystemRandom`. It does
not cover `id()`, the order of string sets between processes, or generators of other libraries.

Each module of an installed library draws from `os.urandom` in a sequence of its own. A value that one draws
only on its first use, such as the id of an SDK's installation, then changes nothing else in that run.
"""

import os
import random
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Final, Self

from sagaproof._sandbox.call_sites import frames_of, is_of_user
from sagaproof._sandbox.finalizers import is_finalizing

_SEED: Final = 20260105
_GENERATORS: Final = frozenset({__name__, "random", "secrets", "uuid"})


class Randomness:
    """Installed for a campaign. `begin` restarts the same sequence, and `pause` ends it.

    While `is_exempt` returns true, `os.urandom` is the real one. On exit, the state of `random` is restored.
    """

    def __init__(self, is_exempt: Callable[[], bool] = lambda: False) -> None:
        self._is_exempt = is_exempt
        self._urandom: Callable[[int], bytes] = os.urandom
        self._state: Any = None
        self._sources: dict[str, random.Random] = {}
        self._running = False
        self.variant = 0
        """Selects another sequence for the runs that follow."""
        self._seed = _SEED

    def __enter__(self) -> Self:
        self._urandom = vars(os)["urandom"]  # which may be the patch of a test
        self._state = random.getstate()
        os.urandom = self._bytes
        random._urandom = self._bytes  # type: ignore[attr-defined]  # noqa: SLF001  # what SystemRandom draws from
        return self

    def __exit__(self, *_: object) -> None:
        self.pause()
        os.urandom = self._urandom
        random._urandom = self._urandom  # type: ignore[attr-defined]  # noqa: SLF001  # as above
        random.setstate(self._state)

    def begin(self, *, anew: bool = True, set_up: bool = False) -> None:
        """Start a run, or continue the sequence in a restarted process if `anew` is false.

        The `set_up` of a run has its own sequence, so that its ids differ from the saga's.
        """
        self._running = True
        if anew:
            self._sources = {}
            self._seed = _SEED + 2 * self.variant + set_up
            random.seed(self._seed)

    def export(self) -> object:
        """Return the state of the generators."""
        return (random.getstate(), {name: one.getstate() for name, one in self._sources.items()})

    def restore(self, state: Any) -> None:
        """Continue from an exported state."""
        of_module, of_sources = state
        random.setstate(of_module)
        self._sources = {}
        for name, of_source in of_sources.items():
            self._source(name).setstate(of_source)

    def pause(self) -> None:
        """Return to real randomness, except in `random`."""
        self._running = False

    @contextmanager
    def suspended(self) -> Iterator[None]:
        """Keep the code inside from advancing the sequence of the current run."""
        state, was_running, self._running = random.getstate(), self._running, False
        try:
            yield
        finally:
            random.setstate(state)
            self._running = was_running

    def _bytes(self, size: int, /) -> bytes:
        if not self._running or is_finalizing() or self._is_exempt():
            return self._urandom(size)
        return self._source(_drawing_library()).randbytes(size)

    def _source(self, name: str) -> random.Random:
        if name not in self._sources:
            seed = f"{self._seed} {name}" if name else self._seed
            self._sources[name] = random.Random(seed)  # noqa: S311  # the same bytes each time are the point
        return self._sources[name]


def _drawing_library() -> str:
    """Return the name of the library's module that asks for random bytes, or "" if it is not a library."""
    for frame in frames_of(sys._getframe()):  # noqa: SLF001  # documented
        name = str(frame.f_globals.get("__name__"))
        if name not in _GENERATORS:
            return "" if is_of_user(frame) or name.startswith("sagaproof.") else name
    return ""
