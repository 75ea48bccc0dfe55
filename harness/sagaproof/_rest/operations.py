"""Declare the operation of a request when it is first seen: its name, its effect class and what it undoes."""

from collections.abc import Mapping
from dataclasses import replace
from functools import lru_cache
from typing import Any, Final

from sagaproof._model.operation import ANY_FIELD, GUESSED, MAY_READ, UPDATE, EffectClass, Operation, Vendor
from sagaproof._model.redacted_names import redacted_name
from sagaproof._rest.orders import Act
from sagaproof._rest.routes import Kind, Route, collection_in, collection_of
from sagaproof._wire.endpoints import Endpoint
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


def cancels_object(route: Route) -> bool:
    """Return whether an action undoes the creation of its object: `/void` does, `/removeTag` does not."""
    if route.kind is not Kind.ACTION or not route.id or not is_undo(route.verb):
        return False
    verb, *about = collection_of(route.verb).split("_")
    return verb not in {"delete", "remove"} or set(about) <= set(route.collection.split("_"))


def adds_part(route: Route) -> bool:
    """Return whether an action adds something to its object, as `/addTag` does."""
    return bool(route.id) and collection_of(route.verb).startswith("add_")


def name_of(route: Route) -> str:
    """Return the name of a write. Stored plans have it, so it must not change with the meaning of a route."""
    verb = collection_of(route.verb) if route.kind is Kind.ACTION else route.kind.name.lower()
    return f"{verb}_{_noun_of(route.text, route.collection)}"


def operations_for(
    system: str, name: str, route: Route, act: Act, *, is_guess: bool
) -> tuple[Operation, ...]:
    """Return the operation of a request, and then any other that it implies."""
    # All objects of a collection have the same operations.
    return _operations_for(system, name, route._replace(id=route.id and "id", parents=()), act, is_guess)


@lru_cache(maxsize=4096)
def _operations_for(system: str, name: str, route: Route, act: Act, is_guess: bool) -> tuple[Operation, ...]:  # noqa: FBT001
    # A name has the words of a token in lower case, and the last one may be in the singular.
    tokens = [
        form for one in path_tokens(route.text) for form in ("_".join(words_of(one)), collection_of(one))
    ]

    def operation(
        name: str, cls: EffectClass, text: str, *, may_read: bool = False, **more: Any
    ) -> Operation:
        if (shown_name := redacted_name(name, tokens)) != name:
            more["shown_name"] = shown_name
        traits = frozenset([GUESSED, MAY_READ] if may_read else [GUESSED]) if is_guess else frozenset()
        # Unless the user declares a key, no advice or check may rely on one.
        return Operation(system, name, cls, keyed=False, vendor=_vendor(system, text), traits=traits, **more)

    if act is Act.READ:
        return (Operation(system, READ, EffectClass.READ, keyed=False, vendor=_vendor(system, "")),)
    noun = _noun_of(route.text, route.collection)
    is_sent = is_message(noun)
    creation = operation(
        name if act is Act.CREATE else f"create_{noun}",
        EffectClass.IRREVERSIBLE if is_sent else EffectClass.COMPENSABLE,
        route.text if act is Act.CREATE else f"POST /{route.segment}",
        may_read=not is_plural(route.segment) and not verb_of(noun),
        ref="id",
    )

    def undo(name: str, text: str, step: str = creation.name) -> Operation:
        return operation(name, EffectClass.COMPENSABLE, text, ref="id", undoes=(step,))

    if act is Act.CREATE:
        return (
            (creation,) if is_sent else (creation, undo(f"delete_{noun}", f"DELETE /{route.segment}/{{id}}"))
        )
    if act is Act.DELETE or cancels_object(route):
        return undo(name, route.text), creation
    may_read = bool(route.verb) and not verb_of(route.verb)
    verb, _, about = name.partition("_")  # `add_tag_contact` and `remove_tag_contact`
    if act is Act.RECORD:
        cls = EffectClass.IRREVERSIBLE if is_message(route.verb) else EffectClass.COMPENSABLE
        record = operation(name, cls, route.text, may_read=may_read, ref="id")
        return (record, undo(f"remove_{about}", "", name)) if adds_part(route) else (record,)
    update = operation(name, EffectClass.REVERSIBLE, route.text, may_read=may_read, ref="id")
    undoes = (f"add_{about}",) if verb == "remove" else ()
    return (replace(update, restores=(OBJECTS, ANY_FIELD), undoes=undoes),)


def declared_operation(endpoint: Endpoint) -> Operation:
    """Return the operation of a route in `writes=`, which is compiled as for an observed service."""
    operation = endpoint.operation
    return replace(
        operation,
        ref="id",
        restores=(OBJECTS, ANY_FIELD) if UPDATE in operation.traits else None,
        traits=frozenset(),
        deletes=(),
        vendor=_vendor(operation.system, str(endpoint.route)),
    )


def _vendor(system: str, route: str) -> Vendor:
    return Vendor(system, _FAULTS, 422, "", route, is_assumed=True)


@lru_cache(maxsize=1024)
def _noun_of(text: str, collection: str) -> str:
    """Return the collection in the names of operations. As in stored plans, it keeps a token."""
    for segment in text.split("/")[1:]:
        if collection_of(segment) != collection_in(text, segment) == collection:
            return collection_of(segment)
    return collection
