"""Declare the operation of a request when it is first seen: its name, its effect class and what it undoes."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from sagaproof._model.operation import ANY_FIELD, GUESSED, MAY_READ, EffectClass, Operation, Vendor
from sagaproof._model.redacted_names import redacted_name
from sagaproof._rest.routes import Kind, Route, collection_in, collection_of
from sagaproof._wire.url_credentials import path_tokens
from sagaproof._wire.vendor import HTTP_FAULTS
from sagaproof._wire.vendor_operations import PROCESS_FAULTS
from sagaproof._words import (
    is_free_text,
    is_message,
    is_money_field,
    is_plural,
    is_repeatable,
    is_undo,
    verb_of,
    words_of,
)

OBJECTS: Final = "objects"
"""The name of the fake's table."""

READ: Final = "read"
_FAULTS: Final = HTTP_FAULTS - {"meddled", "consumed", "bounced", "in-flight", "key-expired"} | {
    "429",
    *PROCESS_FAULTS,
}


def is_recorded(route: Route, fields: Mapping[str, Any]) -> bool:
    """Return whether an action counts each time: it sends a message, moves money or adds something."""
    adds = any(is_money_field(name) or is_free_text(name) for name in fields) and not is_repeatable(
        route.verb
    )
    return is_message(route.verb) or is_plural(route.verb) or adds or not route.id


def operations_for(system: str, route: Route, fields: Mapping[str, Any]) -> list[Operation]:
    """Return the operation of a request, and then any other that it implies."""
    # A name has the words of a token in lower case, and the last one may be in the singular.
    tokens = [
        form for one in path_tokens(route.text) for form in ("_".join(words_of(one)), collection_of(one))
    ]

    def operation(name: str, cls: EffectClass, text: str = route.text, **more: Any) -> Operation:
        vendor = Vendor(system, _FAULTS, 422, "", text, is_assumed=True)
        if (shown_name := redacted_name(name, tokens)) != name:
            more["shown_name"] = shown_name
        if text.startswith("POST "):
            more["traits"] = more.get("traits", frozenset()) | {GUESSED}
        # Whether the real service takes a key is not known, so no advice or check may rely on one.
        return Operation(system, name, cls, keyed=False, vendor=vendor, **more)

    if route.kind in {Kind.LIST, Kind.GET}:
        return [operation(READ, EffectClass.READ, "")]
    noun = _noun_of(route)
    create = f"create_{noun}"

    def undo(name: str, text: str = route.text) -> Operation:
        return operation(name, EffectClass.COMPENSABLE, text, ref="id", undoes=(create,))

    is_sent = is_message(noun)
    is_unnamed = not is_plural(route.segment) and not verb_of(noun)
    creation = operation(
        create,
        EffectClass.IRREVERSIBLE if is_sent else EffectClass.COMPENSABLE,
        route.text if route.kind is Kind.CREATE else f"POST /{route.segment}",
        ref="id",
        traits=frozenset([MAY_READ] if is_unnamed else []),
    )
    if route.kind is Kind.CREATE:
        return (
            [creation] if is_sent else [creation, undo(f"delete_{noun}", f"DELETE /{route.segment}/{{id}}")]
        )
    if route.kind is Kind.DELETE:
        return [undo(f"delete_{noun}"), creation]
    name = f"update_{noun}" if route.kind is Kind.UPDATE else f"{collection_of(route.verb)}_{noun}"
    if route.kind is Kind.ACTION and route.id and is_undo(route.verb):
        return [undo(name), creation]
    traits = frozenset([MAY_READ] if route.verb and not verb_of(route.verb) else [])
    if route.kind is Kind.ACTION and is_recorded(route, fields):
        cls = EffectClass.IRREVERSIBLE if is_message(route.verb) else EffectClass.COMPENSABLE
        return [operation(name, cls, ref="id", traits=traits)]
    return [operation(name, EffectClass.REVERSIBLE, ref="id", restores=(OBJECTS, ANY_FIELD), traits=traits)]


def _noun_of(route: Route) -> str:
    """Return the collection in the names of operations. As in stored plans, it keeps a token."""
    for segment in route.text.split("/")[1:]:
        if collection_of(segment) != collection_in(route.text, segment) == route.collection:
            return collection_of(segment)
    return route.collection
