"""The objects with which each collection starts, and the filters of a list."""

import re
from collections.abc import Iterator, Mapping, Sequence
from functools import cache, lru_cache
from typing import Any, Final, NamedTuple
from uuid import UUID
from zlib import crc32

lazy from faker import Faker

from sagaproof._model.effect import Record
from sagaproof._wire.normalize import leaves
from sagaproof._words import is_reference, is_search_text

SEED_IDS: Final = ("101", "102", "103")
UNKNOWN_ID: Final = "nobody"
"""The id with which a machine asks for an object that does not exist."""

IDS_OF_NOTHING: Final = (UNKNOWN_ID, str(None))
"""A path has one of these where a tool has no real id, as in `/bookings/None/cancel`."""

NUMBER_WIDTH: Final = 8
"""The number of digits at the end of an id that has a pattern."""

CREATED_AT: Final = "2026-01-01T00:00:00Z"
"""The timestamp of each object. Reading the clock would turn some pruning rules off."""

_DIGITS_MAX: Final = 100
_FIRST_CHOSEN: Final = 1_000_000
_UUID_START: Final = "00000000-0000-4000-8000-"
_LITERAL: Final = re.compile(r"'([^']+)'|\"([^\"]+)\"|([\w.+-]+@[\w.-]+)")
"""The search term of a query in an unknown language: a quoted text or an email address."""


@cache
def seeds() -> dict[str, Record]:
    """Return the first objects of any collection, by id."""
    providers = [f"faker.providers.{name}" for name in ("company", "internet", "lorem", "person")]
    faker = Faker("en_US", providers=providers)
    faker.seed_instance(0)
    objects: dict[str, Record] = {}
    for seed_id in SEED_IDS:
        first, last = faker.first_name(), faker.last_name()
        objects[seed_id] = {
            "id": seed_id,
            "name": f"{first} {last}",
            "first_name": first,
            "last_name": last,
            "email": faker.safe_email(),
            "description": faker.sentence(),
            "status": "active",
        }
    return objects


def example_rows() -> Iterator[Record]:
    """Yield the first objects with their ids in each form that a tool may ask for."""
    yield from ({"id": seed["id"], "email": seed["email"]} for seed in seeds().values())
    yield from ({"id": int(seed_id)} for seed_id in SEED_IDS)
    yield {"id": as_uuid(SEED_IDS[0])}


def as_uuid(number: str) -> str:
    """Return the form of an id for a service that has UUIDs."""
    return str(UUID(int=int(number), version=4))


class IdForm(NamedTuple):
    """How a service spells its ids: as numbers, as UUIDs, or as a prefix and `NUMBER_WIDTH` digits."""

    prefix: str | None = None
    is_uuid: bool = False

    def spell(self, number: int) -> str:
        """Return the id with a number."""
        if self.is_uuid:
            return as_uuid(str(number))
        return str(number) if self.prefix is None else f"{self.prefix}{number:0{NUMBER_WIDTH}}"


@lru_cache(maxsize=4096)
def number_of(object_id: str) -> int:
    """Return the number in an id of any `IdForm`. One that a client has chosen gets a number of its own."""
    if object_id.isdecimal() and len(object_id) < _DIGITS_MAX:
        return int(object_id)
    if object_id.startswith(_UUID_START) and re.fullmatch("[0-9a-f]{12}", object_id[len(_UUID_START) :]):
        return int(object_id[len(_UUID_START) :], 16)
    digits = re.search(f"(?<=.)0[0-9]{{{NUMBER_WIDTH - 1}}}$", object_id)
    if digits is not None:
        return int(digits[0])
    return _FIRST_CHOSEN + crc32(object_id.encode(errors="replace")) % (9 * _FIRST_CHOSEN)


_SEEDS_BY_UUID: Final = {as_uuid(seed_id): seed_id for seed_id in SEED_IDS}
_PADDED_SEED: Final = re.compile(rf"\S*0{{{NUMBER_WIDTH - 3}}}({'|'.join(SEED_IDS)})")


def seed_id_of(value: str) -> str:
    """Return the id of a first object, which a client may name in any `IdForm`. Any other value is kept."""
    if value in _SEEDS_BY_UUID:
        return _SEEDS_BY_UUID[value]
    found = _PADDED_SEED.fullmatch(value)
    return value if found is None else found[1]


def selected(objects: Sequence[Record], fields: Mapping[str, Any]) -> list[Record]:
    """Return the objects that a request for a list asks for. They all fit on the first page."""
    given = {
        name: str(value) for name, value in fields.items() if isinstance(value, str | int) and value != ""
    }
    if given.get("page", "").isdecimal() and int(given["page"]) > 1:
        return []
    found = list(objects)
    for name, value in given.items():
        # Any other parameter may be about paging, sorting or the format.
        if any(name in one for one in objects) or name == "email":
            found = [one for one in found if str(one.get(name)).lower() == value.lower()]
        elif is_reference(name):
            found = [one for one in found if one["id"] in SEED_IDS and value in SEED_IDS]
    for text in _search_texts(fields):
        found = [one for one in found if any(text.lower() in value.lower() for _, value in leaves(one))]
    skipped = given.get("offset", "")
    return found[int(skipped) :] if skipped.isdecimal() else found


def _search_texts(fields: Mapping[str, Any]) -> Iterator[str]:
    for path, value in leaves(fields):
        literals = ["".join(groups).strip("%*") for groups in _LITERAL.findall(value)]
        if literals:
            yield from literals
        elif is_search_text(path.rpartition(".")[2]) and re.fullmatch(r"[\w .-]+", value):
            yield from () if re.match(r"select\b", value, re.IGNORECASE) else [value]
