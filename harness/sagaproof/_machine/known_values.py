"""Collect the values that exist in a world, and find those that suit an argument by their names."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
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


@lru_cache(maxsize=65536)
def similarity(argument: Label, field: Label) -> int:
    """Return how well a field suits an argument, from 0 (not at all) to 3."""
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
    # `id` in the table `hotels` and `hotel_id` anywhere identify the same thing, as `hotel` may.
    thing = [word for word in given if word != "id"] or _subject(field.owner)
    wanted_thing = [word for word in wanted if word != "id"]
    if not wanted_thing:
        return 3 if not set(nouns(argument.owner)).isdisjoint(thing) else int(wanted == given)
    if wanted_thing[-1] in thing:
        return 3 if is_id(argument.name) or given == ("id",) else 2
    if are_generic(wanted_thing):  # the `item_id` of `delete_webhook` is that of a webhook
        wanted_thing = list(nouns(argument.owner))
    return int(is_id(argument.name) and not set(wanted_thing).isdisjoint(thing))


class KnownValues:
    """The values in the initial rows and in the results of read tools."""

    def __init__(self) -> None:
        self._results: dict[Label, list[Any]] = {}
        self._rows: dict[Label, list[Any]] = {}

    def add_write(self, wrote: Wrote) -> None:
        """Add a row that the set-up wrote to a service."""
        table = wrote.change.table
        _add(self._rows, Label("id", table), wrote.change.key)
        for name, value in (wrote.change.after or {}).items():
            if isinstance(value, str | int):
                _add(self._rows, Label(name, table), value)

    def add_rows(self, table: str, rows: Iterable[Mapping[str, Any]]) -> None:
        """Add rows of a database."""
        for row in rows:
            for column, value in row.items():
                _add(self._rows, Label(column, table), _as_json(value))

    def add_result(self, tool: str, args: Mapping[str, Any], result: Any) -> None:
        """Add the result of a call. A value that only repeats an argument may name something missing."""
        sent = {str(value) for value in args.values()}
        for scalar in scalars_of(result):
            if str(scalar.value) not in sent:
                # A page of results has its rows under a key such as `items`, whatever they are.
                context = "" if are_generic(nouns(scalar.context)) else scalar.context
                label = Label(scalar.name or "id", f"{tool} {context}")
                if scalar.name or " " not in str(scalar.value):
                    _add(self._results, label, scalar.value)

    def matching(self, argument: Label) -> list[Any]:
        """Return the values that suit an argument, the best first.

        Sources that suit it equally well take turns. Results come before rows, since a tool often shows only
        what belongs to its user, and those of the tool with the most similar name come first.
        """
        by_similarity: dict[int, list[Sequence[Any]]] = {3: [], 2: [], 1: [], 0: []}
        words = set(nouns(argument.owner))
        results = sorted(self._results.items(), key=lambda pair: -len(words & set(nouns(pair[0].owner))))
        for label, values in chain(results, self._rows.items()):
            by_similarity[similarity(argument, label)].append(values)
        turns = chain.from_iterable(zip_longest(*by_similarity[rank]) for rank in (3, 2, 1))
        return list(unique(value for turn in turns for value in turn if value is not None))

    def ids(self) -> list[Any]:
        """Return the ids of anything, for an argument whose name matches nothing."""
        sources = chain(self._rows.items(), self._results.items())
        return list(unique(value for label, values in sources if label.name == "id" for value in values))


def _as_json(value: Any) -> Any:
    if isinstance(value, date):
        return value.isoformat()
    if isinstance(value, Decimal):
        return float(value)
    return str(value) if isinstance(value, UUID) else value


def _add(to: dict[Label, list[Any]], label: Label, value: Any) -> None:
    if not isinstance(value, str | int | float) or value == "" or len(str(value)) > _TEXT_MAX:
        return
    known = to.setdefault(label, [])
    if value not in known and len(known) < VALUES_MAX:
        known.append(value)


def unique(values: Iterable[Any]) -> tuple[Any, ...]:
    """Return values without repetitions. They need not be hashable, and 1 differs from True."""
    found: list[Any] = []
    for value in values:
        if not any(value == known and type(value) is type(known) for known in found):
            found.append(value)
    return tuple(found)
