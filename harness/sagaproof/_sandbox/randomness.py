"""Seed the randomness of each run, so that `uuid4` keys and jitter repeat.

This covers `random` and everything built on `os.urandom`: `uuid.uuid4`, `secrets` and `SystemRandom`. It does
not cover `id()`, the order of string sets between processes, or generators of other libraries.
"""

from __future__ import annotations

import os
import random
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Final, Self

__all__ = ["Randomness"]

_SEED: Final = 20260105


class Randomness:
    """Installed for a campaign. `begin` restarts the same sequence, and `pause` ends it.

    On exit, the state of `random` is restored.
    """

    def __init__(self) -> None:
        self._urandom: Callable[[int], bytes] = os.urandom
        self._state: Any = None
        self._source: random.Random | None = None
        self._running = False
        self.variant = 0
        """Selects another sequence for the runs that follow."""
        self._seed = _SEED

    def __enter__(self) -> Self:
        self._urandom = os.urandom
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
            self._source = None
            self._seed = _SEED + 2 * self.variant + set_up
            random.seed(self._seed)

    def export(self) -> object:
        """Return the state of the generators."""
        return (random.getstate(), None if self._source is None else self._source.getstate())

    def restore(self, state: Any) -> None:
        """Continue from an exported state."""
        of_module, of_source = state
        random.setstate(of_module)
        self._source = None
        if of_source is not None:
            self._source = random.Random()  # noqa: S311  # the same bytes each time are the point
            self._source.setstate(of_source)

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
        if not self._running:
            return self._urandom(size)
        if self._source is None:
            self._source = random.Random(self._seed)  # noqa: S311  # the same bytes each time are the point
        return self._source.randbytes(size)
