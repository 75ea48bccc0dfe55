"""Collect the values that exist in a world, and find those that suit an argument by their names."""

from collections import defaultdict
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from datetime import date
from decimal import Decimal
from functools import lru_cache
from itertools import chain, pairwise, zip_longest
from typing import Any, Final, NamedTuple
from uuid import UUID

from sagaproof._model.event import Wrote
from sagaproof._model.result_paths import scalars_of
from sagaproof._words import are_generic, essential_nouns, is_id, nouns

VALUES_MAX: Final = 8

_TEXT_MAX: Final = 200


class Label(NamedTuple):
    """The name of an argument, field or column, and the name of the tool or table that it belongs to."""

    name: str
    owner: str


def _subject(owner: str) -> list[str]:
    """Return the words that say what an id identifies. That of `get_hotel_by_name` is no name."""
    return [word for before, word in pairwise(("", *nouns(owner))) if before != "by"]


def _identified(field: Label) -> list[str]:
    """`id` in the table `hotels` and `hotel_id` anywhere identify the same thing, as `hotel` may."""
    return [word for word in essential_nouns(field.name) if word != "id"] or _subject(field.owner)


@lru_cache(maxsize=65536)
def similarity(argument: Label, field: Label) -> int:
    """Return how well a field suits an argument, from 0 (not at all) to 3.

    `Fields.candidates` must return each field that gets more than 0.
    """
    wanted, given = essential_nouns(argument.name), essential_nouns(field.name)
    if not wanted or not given:
        return 0
    if given[-1] != "id":
        if wanted[-1] != given[-1]:
            return 0
        is_same = set(wanted) <= set(given) or set(given) <= set(wanted)
        is_related = not set(nouns(argument.owner)).isdisjoint(nouns(field.owner))
        is_qualified = wanted == (*nouns(field.owner)[-1:], *given)  # `doctor_name` for `name` in `doctors`
        rank = 3 if is_qualified else 1 + (wanted == given) + is_related
        return rank if is_same else 0
    thing = _identified(field)
    wanted_thing = [word for word in wanted if word != "id"]
    if not wanted_thing:
        return 3 if not set(nouns(argument.owner)).isdisjoint(thing) else int(wanted == given)
    if wanted_thing[-1] in thing:
        return 3 if is_id(argument.name) or given == ("id",) else 2
    if are_generic(wanted_thing):  # the `item_id` of `delete_webhook` is that of a webhook
        wanted_thing = list(nouns(argument.owner))
    return int(is_id(argument.name) and not set(wanted_thing).isdisjoint(thing))


class Fields:
    """The values of fields, indexed by their words, so that an argument is not compared with all of them."""

    def __init__(self) -> None:
        self.values: dict[Label, list[Any]] = {}
        self.size = 0
        """The number of all values. None is ever removed."""
        self._positions: dict[Label, int] = {}
        self._by_last_noun: defaultdict[str, list[Label]] = defaultdict(list)
        self._ids_by_thing: defaultdict[str, list[Label]] = defaultdict(list)

    def add(self, label: Label, value: Any) -> None:
        """Add a value of a field, if it is a short scalar."""
        if not isinstance(value, str | int | float) or value == "" or len(str(value)) > _TEXT_MAX:
            return
        if label not in self.values:
            self._index(label)
        known = self.values.setdefault(label, [])
        if value not in known and len(known) < VALUES_MAX:
            known.append(value)
            self.size += 1

    def _index(self, label: Label) -> None:
        self._positions[label] = len(self._positions)
        for last in essential_nouns(label.name)[-1:]:
            self._by_last_noun[last].append(label)
            for word in _identified(label) if last == "id" else ():
                self._ids_by_thing[word].append(label)

    def candidates(self, argument: Label) -> list[Label]:
        """Return the fields that may suit an argument, in the order in which they were added."""
        wanted = essential_nouns(argument.name)
        if not wanted:
            return []
        thing = [word for word in wanted if word != "id"]
        found = set(self._by_last_noun[wanted[-1]] if wanted[-1] != "id" or not thing else ())
        if not thing or are_generic(thing):
            thing += nouns(argument.owner)
        found.update(*(self._ids_by_thing[word] for word in thing))
        return sorted(found, key=self._positions.__getitem__)

    def ids(self) -> Iterator[Any]:
        """Yield the values of the fields named `id`. Those without an owner exist in any collection."""
        labels = sorted(self._by_last_noun["id"], key=lambda label: bool(label.owner))
        return (value for label in labels if label.name == "id" for value in self.values[label])


class KnownValues:
    """The values in the initial rows and in the results of read tools."""

    def __init__(self) -> None:
        self._results = Fields()
        self._rows = Fields()
        self._matches: dict[Label, tuple[int, list[Any]]] = {}
        """The latest result of `matching` for each argument, with the number of values at that time."""

    def add_write(self, wrote: Wrote) -> None:
        """Add a row that the set-up wrote to a service."""
        table = wrote.change.table
        self._rows.add(Label("id", table), wrote.change.key)
        for name, value in (wrote.change.after or {}).items():
            if isinstance(value, str | int):
                self._rows.add(Label(name, table), value)

    def add_rows(self, table: str, rows: Iterable[Mapping[str, Any]]) -> None:
        """Add rows of a database."""
        for row in rows:
            for column, value in row.items():
                self._rows.add(Label(column, table), _as_json(value))

    def add_result(
        self, tool: str, args: Mapping[str, Any], result: Any, ids: Container[str] | None = None
    ) -> None:
        """Add the result of a call. A value that only repeats an argument may name something missing.

        If the `ids` that the tool has received are known, no other number in a text is taken for one, as the
        3 in "Found 3 tickets" would be.
        """
        sent = {str(value) for value in args.values()}
        for scalar in scalars_of(result):
            if ids is not None and "#" in scalar.path and str(scalar.value) not in ids:
                continue
            if str(scalar.value) not in sent:
                # A page of results has its rows under a key such as `items`, whatever they are.
                context = "" if are_generic(nouns(scalar.context)) else scalar.context
                label = Label(scalar.name or "id", f"{tool} {context}")
                if scalar.name or " " not in str(scalar.value):
                    self._results.add(label, scalar.value)

    def matching(self, argument: Label) -> list[Any]:
        """Return the values that suit an argument, the best first.

        Sources that suit it equally well take turns. Results come before rows, since a tool often shows only
        what belongs to its user, and those of the tool with the most similar name come first.
        """
        size = self._results.size + self._rows.size
        if argument not in self._matches or self._matches[argument][0] != size:
            self._matches[argument] = (size, self._match(argument))
        return list(self._matches[argument][1])

    def _match(self, argument: Label) -> list[Any]:
        by_similarity: dict[int, list[Sequence[Any]]] = {3: [], 2: [], 1: [], 0: []}
        words = set(nouns(argument.owner))
        results = self._results.candidates(argument)
        results.sort(key=lambda label: -len(words.intersection(nouns(label.owner))))
        for fields, labels in ((self._results, results), (self._rows, self._rows.candidates(argument))):
            for label in labels:
                by_similarity[similarity(argument, label)].append(fields.values[label])
        turns = chain.from_iterable(zip_longest(*by_similarity[rank]) for rank in (3, 2, 1))
        return _unique_scalars(value for turn in turns for value in turn if value is not None)

    def ids(self) -> list[Any]:
        """Return the ids of anything, for an argument whose name matches nothing."""
        return _unique_scalars(chain(self._rows.ids(), self._results.ids()))


def _as_json(value: Any) -> Any:
    if isinstance(value, date):
        return value.isoformat()
    if isinstance(value, Decimal):
        return float(value)
    return str(value) if isinstance(value, UUID) else value


def _unique_scalars(values: Iterable[Any]) -> list[Any]:
    """Like `unique`, without comparing each value with all the others."""
    return [value for _, value in dict.fromkeys((type(value), value) for value in values)]


def unique(values: Iterable[Any]) -> tuple[Any, ...]:
    """Return values without repetitions. They need not be hashable, and 1 differs from True."""
    found: list[Any] = []
    for value in values:
        if not any(value == known and type(value) is type(known) for known in found):
            found.append(value)
    return tuple(found)
