"""See which parts of a response a tool reads, also if it only misses one with `.get()` and raises nothing."""

import json
import sys
from collections.abc import Callable, Iterator, KeysView, Sequence
from contextlib import contextmanager
from types import CodeType
from typing import Any, Final, Literal, NamedTuple

from sagaproof._rest.lessons import EACH, MISSING, Path
from sagaproof._rest.shaping import Served
from sagaproof._sandbox.patching import Patches

_READS_MAX: Final = 5000


class Place(NamedTuple):
    """A place in the body of a response, and its value, which may be `MISSING`."""

    served: Served
    path: Path
    value: Any

    @property
    def name(self) -> str:
        """The name of its field, or of the list that it is in."""
        return next((part for part in reversed(self.path) if part != EACH), "")

    @property
    def key(self) -> tuple[str, str, Path]:
        """What a lesson says about it. The items of a list share one."""
        return (self.served.service, self.served.route, self.path)

    def at(self, key: str | int) -> Place:
        """Return the place of a field of this object, or of an item of this list."""
        if isinstance(key, int):
            return Place(self.served, (*self.path, EACH), self.value[key])
        return Place(self.served, (*self.path, key), self.value.get(key, MISSING))


class Read(NamedTuple):
    """One use of a place, at a line of some code. An object is used `as list` in `for x in body`."""

    place: Place
    use: Literal["value", "as list", "unpacked"]
    code: CodeType
    line: int


def root_of(served: Served) -> Place:
    """Return the place of a whole body."""
    body = served.response.body
    return Place(served, (), json.loads(body) if body else None)


def places_in(place: Place) -> Iterator[Place]:
    """Yield a place and all within it, the outer ones first."""
    waiting = [place]
    for one in waiting:
        yield one
        if isinstance(one.value, dict):
            waiting.extend(map(one.at, one.value))
        elif isinstance(one.value, list):
            waiting.extend(map(one.at, range(len(one.value))))


@contextmanager
def watching_json(served: Sequence[Served]) -> Iterator[list[Read]]:
    """Collect the reads of these responses. A client that parses JSON without `json` shows none."""
    reads: list[Read] = []

    def decode(original: Callable[..., Any], decoder: object, text: str, *more: Any, **options: Any) -> Any:
        value = original(decoder, text, *more, **options)
        if type(value) not in {dict, list}:
            return value
        encoded = text.encode(errors="replace")
        source = next((one for one in reversed(served) if one.response.body == encoded), None)
        if source is None:
            return value
        root = Place(source, (), value)
        reads.append(Read(root, "value", decode.__code__, 0))
        return _watched(root, reads)

    patches = Patches()
    patches.wrap(json.JSONDecoder, "decode", decode)
    try:
        yield reads
    finally:
        patches.restore()


def place_of(value: object) -> Place | None:
    """Return where an object comes from, if it is part of a watched response."""
    return vars(value).get("place_in_response") if isinstance(value, _Watched) else None


def _watched(place: Place, reads: list[Read]) -> Any:
    if type(place.value) is list:
        return [_watched(place.at(index), reads) for index in range(len(place.value))]
    if type(place.value) is not dict:
        return place.value
    watched = _Watched({key: _watched(place.at(key), reads) for key in place.value})
    watched.place_in_response, watched.reads_of_response = place, reads
    return watched


class _Watched(dict[Any, Any]):
    place_in_response: Place
    reads_of_response: list[Read]
    unpacked_at: tuple[CodeType, int] | None = None

    def __getitem__(self, key: Any) -> Any:
        self._note(key)
        return super().__getitem__(key)

    def get(self, key: Any, default: Any = None) -> Any:
        self._note(key)
        return super().get(key, default)

    def __contains__(self, key: object) -> bool:
        self._note(key)
        return super().__contains__(key)

    def __iter__(self) -> Iterator[Any]:
        self._note(0)
        return super().__iter__()

    def keys(self) -> KeysView[Any]:  # type: ignore[override]  # the class of the view has no public name
        self._note(None)  # `Ticket(**body)` and `dict(body)` begin with this
        return super().keys()

    def __reduce_ex__(self, _protocol: object) -> tuple[Any, ...]:
        return dict, (list(self.items()),)

    def _note(self, key: object) -> None:
        frame = sys._getframe(2)  # noqa: SLF001  # documented
        # `dataclasses.asdict` makes another object of this class, which is from no response.
        if not vars(self) or len(self.reads_of_response) > _READS_MAX:
            return
        if str(frame.f_globals.get("__name__")).startswith("sagaproof._"):
            return  # the tool has passed the response on, and the model reads it
        place, code, line = self.place_in_response, frame.f_code, frame.f_lineno
        if key is None:
            self.unpacked_at = (code, frame.f_lasti)
        elif self.unpacked_at == (code, frame.f_lasti):
            return  # unpacking reads each field, but shows no interest in it
        if isinstance(key, str):
            self.reads_of_response.append(Read(place.at(key), "value", code, line))
        else:
            self.reads_of_response.append(Read(place, "unpacked" if key is None else "as list", code, line))


# A tool's error says `'dict' object has no attribute 'append'`, as it does in any other run.
_Watched.__name__ = _Watched.__qualname__ = "dict"
