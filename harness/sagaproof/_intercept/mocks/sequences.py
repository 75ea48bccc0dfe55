"""Let canned responses start over, for a second attempt at an action.

A cassette or a list in `side_effect` has the responses of one successful attempt. After a failure, its next
ones describe work that has not happened, or belong to other requests.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import repeat, tee
from typing import Any

from sagaproof._intercept.cassettes import open_cassette
from sagaproof._intercept.mocks.patches import mock_libraries
from sagaproof._sandbox.patching import Patches, require


@contextmanager
def rewindable_responses() -> Iterator[Callable[[], None]]:
    """Yield a function that sets the responses back to where they are now."""
    cassette = open_cassette()
    played = None if cassette is None else cassette.play_counts.copy()
    sequences: dict[int, tuple[Any, Iterator[Any]]] = {}

    def count_call(original: Callable[..., Any], mock: Any, /, *args: Any, **kwargs: Any) -> Any:
        effect = mock.side_effect
        if id(mock) not in sequences and hasattr(type(effect), "__next__") and not callable(effect):
            # A Mock's own iterator has no `__iter__`.
            mock.side_effect, spare = tee(map(next, repeat(effect)))
            sequences[id(mock)] = (mock, spare)
        return original(mock, *args, **kwargs)

    def rewind() -> None:
        if cassette is not None:
            cassette.play_counts = played
        for mock, spare in sequences.values():
            mock.side_effect = spare

    patches = Patches()
    try:
        for library in mock_libraries():
            patches.wrap(require(library, "CallableMixin"), "_increment_mock_call", count_call)
        yield rewind
    finally:
        patches.restore()
