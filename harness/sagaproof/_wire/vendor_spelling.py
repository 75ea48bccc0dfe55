"""Compile `wire_names`: how a vendor spells each parameter, and in which part of a request it reads it."""

import functools
from fnmatch import fnmatchcase
from typing import Any, Final

from sagaproof._wire.vendor_operations import api_of, parameter_name

BODY: Final = "body"
QUERY: Final = "query"


@functools.lru_cache(maxsize=1024)
def spellings_of(kind: Any, system: str, route: str) -> dict[str, list[tuple[str, str]]]:
    """Return the valid spellings and places of a route's parameters. One that is missing may have any.

    Only the parameters of the class that sets `wire_names` are included: it says nothing about what a
    subclass adds.
    """
    owner = next(base for base in kind.__mro__ if "wire_names" in vars(base))
    if owner.wire_names is None:
        return {}
    listed: dict[str, list[tuple[str, str]]] = {}
    for pattern, entries in owner.wire_names.items():
        if fnmatchcase(route, pattern):
            for entry in [entries] if isinstance(entries, str) else entries:
                sent = entry.removeprefix("?")
                listed.setdefault(parameter_name(sent), []).append((sent, BODY if sent == entry else QUERY))
    for sent in owner.header_parameters:
        listed.setdefault(parameter_name(sent), []).append((sent, "headers"))

    def spellings(name: str) -> list[tuple[str, str]]:
        if f"{{{name}}}" in route:
            return [(name, "path")]
        if name in listed or name in owner.derived:
            return listed.get(name, [])
        return [(name.removesuffix("_"), place) for _, place in listed.get("*", ())]

    operations = api_of(owner, system).operations.values()
    return {name: spellings(name) for known in operations if known.route == route for name in known.types}
