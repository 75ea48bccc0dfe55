"""Sort the arguments of an observed call into those that name its object, its amounts and its options."""

import re
from collections.abc import Iterator, Mapping
from decimal import Decimal
from typing import Any, Final, NamedTuple

from sagaproof._model.effect import Amount
from sagaproof._model.mentions import mentions, words_of
from sagaproof._wire.normalize import is_opaque, leaves, plain
from sagaproof._words import ArgumentRole, role_of_argument
from sagaproof.saga.redaction import is_secret

LIKE_AN_ID: Final = re.compile(r"\S*\d\S*")

_NUMBER: Final = re.compile(r"[-+]?\d{1,30}(\.\d{1,30})?([eE][-+]?\d{1,2})?")


class Terms(NamedTuple):
    """The arguments of a call, by their dotted paths.

    `names` may name its object, and `keys` the call itself. `unnamed` are the values in lists, such as the
    positional arguments of a plain `Mock`. A position may mean something else in another call. The
    `amounts` have no sign, and `negative` has the paths of those that were sent with one.
    """

    names: dict[str, str]
    keys: dict[str, str]
    amounts: dict[str, Amount]
    unnamed: list[str]
    negative: set[str]

    @classmethod
    def of(cls, fields: object) -> Terms:
        """Sort the fields of a request or a response."""
        terms = cls({}, {}, {}, [], set())
        for path, value in _by_path(plain(fields)):
            if isinstance(value, list):
                terms.unnamed.extend(text for _, text in leaves(value))
                continue
            if value is None or isinstance(value, bool) or is_secret(path.rpartition(".")[2]):
                continue
            role, text = role_of_argument(path), str(value)
            if role is ArgumentRole.AMOUNT and _NUMBER.fullmatch(text):
                terms.amounts[path] = simplest(abs(Decimal(text)))
                if text.startswith("-"):
                    terms.negative.add(path)
            elif role is ArgumentRole.KEY:
                terms.keys[path] = text
            elif role is not ArgumentRole.OPTION:
                terms.names[path] = text
        return terms

    @property
    def texts(self) -> list[str]:
        """The values that may name an object, without those of which only the class is recorded."""
        return [text for text in self._texts() if not is_opaque(text)]

    def shared_names(self, step: Terms) -> list[str]:
        """Return the arguments of both calls that name the object: the first, and those like an id."""
        shared = [path for path in self.names if path in step.names]
        ids = [
            path
            for path in shared[1:]
            if role_of_argument(path) is not ArgumentRole.OTHER or LIKE_AN_ID.fullmatch(step.names[path])
        ]
        return shared[:1] + ids

    def contradicts(self, step: Terms) -> bool:
        """Whether the calls name different objects."""
        pairs = [(self.names[path], step.names[path]) for path in self.shared_names(step)]
        # `attach(node=node.id)` is undone by `detach(node=node)`, of which only the class is recorded.
        pairs = [pair for pair in pairs if not any(map(is_opaque, pair))]
        if sorted(own for own, _ in pairs) == sorted(other for _, other in pairs):
            return False  # `move(source="a", target="b")` is undone by `move_back(source="b", target="a")`
        # `create(name="db")` is undone by `delete(name="projects/7/db")`.
        return any(own != other and not own.endswith(f"/{other}") for own, other in pairs)

    def negates(self, step: Terms) -> bool:
        """Whether both calls have an amount, with opposite signs."""
        return any(path in self.amounts and path in step.amounts for path in self.negative ^ step.negative)

    def is_unrelated_to(self, step: Terms) -> bool:
        """Whether both calls name something, and have none of it in common under any argument."""
        own, other = self._texts(), step._texts()
        return bool(own and other) and not any(mentions(words_of(own), text) for text in other)

    def _texts(self) -> list[str]:
        return [*self.names.values(), *(text for text in self.unnamed if not _NUMBER.fullmatch(text))]

    def likeness(self, step: Terms) -> tuple[bool, int]:
        """Rank a step as the target of this undo: by their shared names, then by shared values."""
        agrees = all(step.names.get(path, text) == text for path, text in self.names.items())
        return agrees, len(self._words() & step._words())

    def _words(self) -> frozenset[str]:
        return words_of([*self.names.values(), *self.keys.values(), *self.unnamed])

    def names_only_a_holder(self, step: Terms) -> bool:
        """Whether an undo has nothing by which a service could look up its step, such as an order number."""
        if self.unnamed or not set(self.keys.values()).isdisjoint(step._words()):
            return False
        return all(role_of_argument(path) is ArgumentRole.HOLDER for path in self.names)


def without_amounts(fields: object) -> dict[str, Any]:
    """Return the other arguments of a call, by their dotted paths."""
    values = _by_path(plain(fields))
    return {path: value for path, value in values if role_of_argument(path) is not ArgumentRole.AMOUNT}


def simplest(amount: Amount) -> Amount:
    """Return a whole amount as an `int`."""
    return int(amount) if amount == int(amount) else amount


def _by_path(value: Any, path: str = "") -> Iterator[tuple[str, Any]]:
    """Yield the values in nested mappings, also in one that a `Mock` takes as a positional argument."""
    if isinstance(value, Mapping):
        for name, inner in value.items():
            yield from _by_path(inner, f"{path}.{name}" if path else name)
    elif path == "args" and isinstance(value, list):
        for inner in value:
            yield from _by_path(inner if isinstance(inner, Mapping) else [inner])
    else:
        yield path, value
