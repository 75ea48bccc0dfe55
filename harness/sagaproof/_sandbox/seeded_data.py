"""Give the factories of a test the same random values in every run."""

import random
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from operator import attrgetter
from typing import Any, Final

_SEED: Final = 20260901
_GENERATORS: Final = {
    "factory.random": "randgen",
    "faker.generator": "random",
    "polyfactory.factories.base": "BaseFactory.__random__",
}
"""The libraries that have a generator of their own. `os.urandom` stays as it is, so that UUIDs are unique."""


class SeededData:
    """Seeds the generators for as long as it `is_enabled`.

    `draws` has a digest of their states at the start of each saga whose test has used them.
    """

    def __init__(self) -> None:
        self.is_enabled = True
        self.draws: set[int] = set()
        self._unused: int | None = None

    @contextmanager
    def seeded(self) -> Iterator[None]:
        """Enclose one run of a test, with its fixtures."""
        if not self.is_enabled:
            yield
            return
        states = [(generator, generator.getstate()) for generator in _generators()]
        for generator, _ in states:
            generator.seed(_SEED)
        self._unused = _digest()
        try:
            yield
        finally:
            self.end_set_up()  # the test may have failed before its saga
            for generator, state in states:
                generator.setstate(state)

    def end_set_up(self) -> None:
        """Note what the test has drawn so far."""
        if self._unused is not None and (digest := _digest()) != self._unused:
            self.draws.add(digest)
        self._unused = None


def _generators() -> Iterator[Any]:
    yield random
    for module, path in _GENERATORS.items():
        with suppress(AttributeError):  # it is not loaded, or this version uses `random` itself
            yield attrgetter(path)(sys.modules.get(module))


def _digest() -> int:
    return hash(tuple(generator.getstate() for generator in _generators()))
