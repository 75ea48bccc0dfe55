"""Make the calls to observed services comparable between runs.

Requests carry timestamps and random ids. Only the history is normalized: the backend receives each request
as it was sent.
"""

import dataclasses
import hashlib
import re
from collections.abc import Hashable, Iterator, Mapping
from enum import Enum
from typing import Any, Final

from sagaproof._model.stable_values import steady
from sagaproof._words import is_time_field
from sagaproof.saga.redaction import REDACTED, is_secret

type Path = tuple[str, ...]

VARIES: Final = "<varies>"
_TIME: Final = "<time>"
_DEPTH_MAX: Final = 12
_TEXT_MAX: Final = 2000
_ALIAS_MIN: Final = 4
_LARGE_KEPT: Final = 8
_TIMESTAMP: Final = re.compile(r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:?\d\d)?")
_EPOCH_MIN: Final = 1e9


class Masked(str):  # noqa: SLOT000  # a subclass of str cannot have slots of its own
    """The mask of a credential. It keeps the `original`, so that reports can hide quotes of that too."""

    original: object = None


def _masked(original: object) -> Masked:
    mask = Masked(REDACTED)
    mask.original = original
    return mask


class Normalizer:
    """Masks the fields that differ between fault-free runs, and numbers the references and keys that do.

    One instance serves all observed services of a world, because one service's ids are sent to another.
    """

    def __init__(self) -> None:
        self._varying: set[Path] = set()
        self._sometimes_unset: set[Path] = set()
        """The varying fields that have a value in one fault-free run, and none in the other."""
        self._samples: dict[Path, list[Any]] | None = None
        self._aliases: dict[str, str] = {}
        self._large: dict[Hashable, tuple[Any, Any]] = {}
        """The plain and the normalized arguments of the latest large requests, which most runs repeat."""

    def reset(self) -> None:
        """Forget the aliases of the previous run."""
        self._aliases = {}

    @property
    def is_sampling(self) -> bool:
        """Whether this is one of the fault-free runs that show what varies."""
        return self._samples is not None

    def start_sample(self) -> dict[Path, list[Any]]:
        """Collect the values of the next run in the returned mapping."""
        self._samples = {}
        return self._samples

    def learn(self, first: Mapping[Path, list[Any]], second: Mapping[Path, list[Any]]) -> bool:
        """Mask whatever differs between two samples from now on, and return whether that is anything new."""
        self._samples, known = None, len(self._varying) + len(self._sometimes_unset)
        for path, values in first.items():
            for one, other in zip(values, second.get(path, ()), strict=False):
                for field, has_unset in _differences(one, other, path):
                    self._varying.add(field)
                    if has_unset:
                        self._sometimes_unset.add(field)
        return len(self._varying) + len(self._sometimes_unset) > known

    def arguments(
        self, operation: str, fields: Mapping[str, Any], *, forward: bool, source: Hashable = None
    ) -> dict[str, Any]:
        """Normalize the arguments of a call. Short ids are replaced only in undos and alerts.

        `source` identifies a large request. All histories then share one copy of its values.
        """
        path = (operation, "arguments")
        key = (source, operation, forward, len(self._varying), tuple(self._aliases.items()))
        if key in self._large:
            value, found = self._large[key]
        else:
            value = plain(fields)
            found = self._normal(value, path, _ALIAS_MIN if forward else 1)
            if source is not None:
                self._large = dict([*self._large.items(), (key, (value, found))][-_LARGE_KEPT:])
        self._sample(path, value)
        return dict(found) if isinstance(found, dict) else {"arguments": found}

    def row(self, table: str, columns: Mapping[str, Any]) -> dict[str, Any]:
        """Normalize the row of a database. A masked column still shows whether it is set."""
        return self._with_unset(columns, self.arguments(table, columns, forward=True), (table, "arguments"))

    def _with_unset(self, raw: Mapping[str, Any], masked: dict[str, Any], path: Path) -> dict[str, Any]:
        for name, shown in masked.items():
            if isinstance(shown, dict) and isinstance(raw.get(name), Mapping):
                self._with_unset(raw[name], shown, (*path, name))
            elif name in raw and is_unset(raw[name]) and (*path, name) not in self._sometimes_unset:
                masked[name] = raw[name]
        return masked

    def identifier(self, operation: str, kind: str, value: object) -> str:
        """Return a reference or key, or a numbered alias such as `<ref 1>` if it differs between runs."""
        text = str(value)
        self._sample((operation, kind), text)
        if (operation, kind) in self._varying:
            return self._aliases.setdefault(text, f"<{kind} {len(self._aliases) + 1}>")
        return self._aliased(text, _ALIAS_MIN)

    def known_as(self, value: object) -> str:
        """Return the name that a reference has in the history."""
        return self._aliases.get(str(value)) or self._aliased(str(value), _ALIAS_MIN)

    def reference(self, value: object) -> str | None:
        """Return the alias of a text that is the varying id of an object of a service."""
        alias = self._aliases.get(value, "") if isinstance(value, str) and len(value) >= _ALIAS_MIN else ""
        return alias if alias.startswith("<ref ") else None

    def references_in(self, fields: Mapping[str, Any]) -> frozenset[str]:
        """Return the aliases of the varying ids in a request."""
        found = (self.reference(text) for _, text in leaves(plain(fields))) if self._aliases else ()
        return frozenset(filter(None, found))

    def _sample(self, path: Path, value: object) -> None:
        if self._samples is not None:
            self._samples.setdefault(path, []).append(value)

    def _normal(self, value: Any, path: Path, shortest: int) -> Any:
        if path in self._varying:
            return VARIES
        if isinstance(value, dict):
            return {
                name: _masked(inner) if is_secret(name) else self._normal(inner, (*path, name), shortest)
                for name, inner in value.items()
            }
        if isinstance(value, list):
            return [self._normal(inner, (*path, "*"), shortest) for inner in value]
        if isinstance(value, str):
            return masked_times(self._aliased(value, shortest))
        if isinstance(value, int | float) and value >= _EPOCH_MIN and is_time_field(path[-1]):
            return _TIME
        return self._aliases.get(str(value), value) if shortest == 1 else value

    def _aliased(self, text: str, shortest: int) -> str:
        found = [raw for raw in self._aliases if len(raw) >= shortest and raw in text]
        if not found:
            return text
        any_of = "|".join(map(re.escape, sorted(found, key=len, reverse=True)))
        return re.sub(rf"(?<![^\W_])({any_of})(?![^\W_])", lambda match: self._aliases[match[0]], text)


def masked_times(text: str) -> str:
    """Replace the timestamps in a text."""
    return _TIMESTAMP.sub(_TIME, text) if ":" in text else text


def is_unset(value: object) -> bool:
    """Whether a value is NULL or an empty text."""
    return value is None or (isinstance(value, str) and not value)


def _differences(one: Any, other: Any, path: Path) -> Iterator[tuple[Path, bool]]:
    """Yield each path at which two values differ, and whether one of them is unset there."""
    if one == other:
        return
    if isinstance(one, dict) and isinstance(other, dict) and one.keys() == other.keys():
        for name in one:
            yield from _differences(one[name], other[name], (*path, name))
    elif isinstance(one, list) and isinstance(other, list) and len(one) == len(other):
        for inner, counterpart in zip(one, other, strict=True):
            yield from _differences(inner, counterpart, (*path, "*"))
    else:
        yield path, is_unset(one) or is_unset(other)


def plain(value: Any, depth: int = _DEPTH_MAX) -> Any:  # noqa: PLR0911  # one for each kind of value
    """Convert any value to JSON values, without memory addresses."""
    if type(value) in {str, int}:  # the bulk of a large body
        return value
    if is_mock(value):  # it would record whatever is done with it
        return "<Mock object>"
    if isinstance(value, Enum):
        return plain(value.value, depth)
    if value is None or isinstance(value, str | int):
        return value
    if isinstance(value, float):
        return value if value == value else "nan"  # noqa: PLR0124  # NaN would differ from itself
    if isinstance(value, bytes | bytearray):
        return _bytes_as_text(bytes(value))
    if not depth:
        return "..."
    value = _fields_of(value)
    if isinstance(value, Mapping):
        return {str(name): plain(inner, depth - 1) for name, inner in value.items()}
    if isinstance(value, list | tuple | set | frozenset):
        items = [plain(inner, depth - 1) for inner in value]
        return items if isinstance(value, list | tuple) else sorted(items, key=repr)
    return str(value) if prints_itself(value) else repr(steady(value))


def _fields_of(value: Any) -> Any:
    """Return the fields of a dataclass or a pydantic model, and any other value as it is."""
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    return value.model_dump() if callable(getattr(type(value), "model_dump", None)) else value


def is_masked(args: Mapping[str, Any]) -> bool:
    """Whether recorded arguments hide a value, so that different requests may look the same."""
    text = repr(args)
    return any(mark in text for mark in (VARIES, _TIME, REDACTED, " object>"))


def is_opaque(text: str) -> bool:
    """Whether a recorded value only says the class of an object, as `<Mock object>` does."""
    return text.endswith(" object>")


def is_mock(value: object) -> bool:
    """Whether a value is a Mock of `unittest.mock` or of its backport."""
    return hasattr(type(value), "mock_add_spec")


def prints_itself(value: object) -> bool:
    """Whether a value has a text of its own, as a UUID or a Decimal has."""
    return not is_mock(value) and any("__str__" in vars(base) for base in type(value).__mro__[:-1])


def _bytes_as_text(data: bytes) -> str:
    if len(data) <= _TEXT_MAX:
        try:
            return data.decode()
        except UnicodeDecodeError:
            pass
    return f"<{len(data)} bytes, {hashlib.sha256(data).hexdigest()[:8]}>"


def leaves(value: Any, path: str = "") -> Iterator[tuple[str, str]]:
    """Yield the dotted path and the text of every string and integer in a JSON value."""
    if isinstance(value, dict | list):
        for name, inner in value.items() if isinstance(value, dict) else enumerate(value):
            yield from leaves(inner, f"{path}.{name}" if path else str(name))
    elif isinstance(value, str | int) and not isinstance(value, bool):
        yield path, str(value)
