"""Let canned responses start over, for a second attempt at an action.

A cassette or a list in `side_effect` has the responses of one successful attempt. After a failure, its next
ones describe work that has not happened, or belong to other requests.
"""

from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from sagaproof._intercept.cassettes import open_cassette
from sagaproof._intercept.mocks.patches import mock_libraries
from sagaproof._sandbox.patching import Patches, require


class _Responses(Iterator[Any]):
    """The iterator of a `side_effect`, with what it has `given` in this run."""

    def __init__(self, source: Iterator[Any]) -> None:
        self._source = source
        self._again: deque[Any] = deque()
        self.given: list[Any] = []

    def __next__(self) -> Any:
        response = self._again.popleft() if self._again else next(self._source)
        self.given.append(response)
        return response

    def rewind(self) -> None:
        self._again.extendleft(reversed(self.given))
        self.given.clear()


def _responses_of(mock: Any) -> _Responses:
    """Put a `_Responses` in place. A Mock that outlives a run keeps its own, so that they do not nest."""
    effect = mock.side_effect
    responses = getattr(effect, "obj", effect)  # with `autospec`, a Mock wraps its iterator
    if not isinstance(responses, _Responses):
        mock.side_effect = responses = _Responses(effect)
    responses.given.clear()
    return responses


@contextmanager
def rewindable_responses() -> Iterator[Callable[[], None]]:
    """Yield a function that sets the responses back to where they are now."""
    cassette = open_cassette()
    played = None if cassette is None else cassette.play_counts.copy()
    sequences: dict[int, tuple[Any, _Responses]] = {}

    def count_call(original: Callable[..., Any], mock: Any, /, *args: Any, **kwargs: Any) -> Any:
        effect = mock.side_effect
        if id(mock) not in sequences and hasattr(type(effect), "__next__") and not callable(effect):
            sequences[id(mock)] = (mock, _responses_of(mock))
        return original(mock, *args, **kwargs)

    def rewind() -> None:
        if cassette is not None:
            cassette.play_counts = played
        for mock, responses in sequences.values():
            responses.rewind()
            mock.side_effect = responses

    patches = Patches()
    try:
        for library in mock_libraries():
            patches.wrap(require(library, "CallableMixin"), "_increment_mock_call", count_call)
        yield rewind
    finally:
        patches.restore()
