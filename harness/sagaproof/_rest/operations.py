"""Declare the operation of a request when it is first seen: its name, its effect class and what it undoes."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from sagaproof._model.operation import ANY_FIELD, MAY_READ, EffectClass, Operation, Vendor
from sagaproof._rest.routes import Kind, Route, collection_of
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

    def operation(name: str, cls: EffectClass, text: str = route.text, **more: Any) -> Operation:
        vendor = Vendor(system, _FAULTS, 422, "", text, is_assumed=True)
        # Whether the real service takes a key is not known, so no advice or check may rely on one.
        return Operation(system, name, cls, keyed=False, vendor=vendor, **more)

    if route.kind in {Kind.LIST, Kind.GET}:
        return [operation(READ, EffectClass.READ, "")]
    noun = route.collection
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
