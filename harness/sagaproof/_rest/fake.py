"""The state of a REST fake: its objects, and what each kind of request does to them."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any, Final, NamedTuple

from sagaproof._model.effect import Record
from sagaproof._model.operation import Operation
from sagaproof._rest.objects import CREATED_AT, as_uuid, seed_id_of, seeds, selected
from sagaproof._rest.operations import is_recorded, operations_for
from sagaproof._rest.routes import Kind, Route, collection_of
from sagaproof._wire.request_terms import Terms
from sagaproof._words import is_plural, is_undo, words_of
from sagaproof._world.delivery import Delivery, Handled, Undone
from sagaproof._world.operation import Declared, Refusal
from sagaproof._world.system import System
from sagaproof._world.table import Table
from sagaproof.errors import UsageError

_FIRST_ID: Final = 90_000
_NAMED_STATE: Final = re.compile(r"/\{id\}/(\w+)/(\w+)$")
_OTHER_WRITES: Final = {"create": Kind.CREATE, "update": Kind.UPDATE, "delete": Kind.DELETE}
OWN_FIELDS: Final = frozenset({"_collection", "_parents", "_state"})
_SINGLETON: Final = "self"
"""The id of an object that is alone at its address, such as `/settings/vacation`."""


class Order(NamedTuple):
    """A request to the fake. With `has_uuids`, the ids of its collection are UUIDs."""

    route: Route
    fields: Mapping[str, Any]
    has_uuids: bool = False


class RestFake(System):
    """Keeps all objects in one table. A row has the fields of its object, and its collection.

    The first objects of a collection enter the table only when they are changed, since no collection is known
    in advance. A deleted or cancelled object keeps its row.
    """

    key_length_max = None
    objects = Table(gone={"_state": ("deleted", "cancelled")})

    def __init__(self, name: str) -> None:
        self.name = name  # type: ignore[misc]  # each instance is a system of its own
        super().__init__()
        self._declared = {}
        self.as_read: Callable[[str, Record, Iterable[str]], Record] = lambda _collection, _row, _names: {}
        self._addressed: set[str] = set()
        """The collections that requests of this run have named."""

    # For tests

    def add(self, collection: str, /, **fields: Any) -> Record:
        """Add an object to a collection, such as "invoices", and return it. `id` is optional."""
        name = collection_of(collection)
        self._addressed.add(name)
        return _public(self._insert(name, fields, (), has_uuids=False))

    def all(self, collection: str) -> list[Record]:
        """Return the objects of a collection that were added, created or changed, and are not deleted."""
        rows = self.objects.where(_collection=collection_of(collection))
        return [_public(row) for row in rows if row["_state"] != "deleted"]

    def reset(self) -> None:
        """Forget the previous run."""
        super().reset()
        self._addressed = set()

    # Operations

    def declare(self, order: Order) -> Operation:
        """Return the operation of an order, which is known from then on."""
        operations = operations_for(self.name, order.route, order.fields)
        new = [one for one in operations if one.name not in self._declared]
        for one in new:
            # A key is honoured if a client sends one, which shows that the real service takes it.
            keyed = replace(one, keyed=one.writes)
            self._declared[one.name] = Declared(keyed, dict, "", 200, {}, frozenset(), takes_if_match=False)
        return operations[0]

    def operations(self) -> dict[str, Operation]:
        """Return the operations that requests have shown so far."""
        return {name: replace(one.operation, keyed=False) for name, one in self._declared.items()}

    def handle(self, delivery: Delivery) -> Handled:
        """Process a call. One that is delayed may reach another process than the one that decoded it."""
        if delivery.operation not in self._declared:
            self.declare(delivery.request.order)
        handled = super().handle(delivery)._replace(wire=delivery.request)
        if handled.changes and self._declared[delivery.operation].operation.undoes:
            return handled._replace(undone=self._given_back(delivery.request.order))
        return handled

    def _given_back(self, order: Order) -> Undone | None:
        """Return how much of its object's amount an undo such as `POST /charges/7/refund` names."""
        row = self._row(order.route.collection, order.route.id)
        offered, whole = Terms.of(order.fields).amounts, Terms.of(_public(row or {})).amounts
        name = next((name for name in offered if name in whole), None)
        if name is None or not is_recorded(order.route, order.fields):
            return None
        return Undone(None, offered[name], whole[name])

    def write_as_other(self, operation: str, args: Mapping[str, Any], where: str) -> None:
        """Apply an operation such as `update_ticket` for another client, which may be before any request."""
        verb, _, noun = operation.partition("_")
        kind = _OTHER_WRITES.get(verb)
        if kind is None or not noun:
            raise UsageError(
                f"another writer calls '{self.name}.{operation}', but on a rest() service it can only "
                "create, update or delete an object",
                where=where,
                advice=f'Write OtherWrite("{self.name}.update_NOUN", {{"id": ..., FIELD: ...}}), with the '
                "singular of the collection as NOUN and the fields that the action would set.",
            )
        if kind is not Kind.CREATE and args.get("id") is None:
            raise UsageError(
                f"another writer calls '{self.name}.{operation}' with {dict(args)!r}, which names no object",
                where=where,
                advice='Add its "id" to the arguments, as in {"id": "101"}.',
            )
        object_id = "" if kind is Kind.CREATE else seed_id_of(str(args["id"]))
        route = Route(kind, noun, object_id, (), "", "")
        self._addressed.add(route.collection)
        with suppress(Refusal):
            self._write(Order(route, args))

    def interpreted(self, route: Route, fields: Mapping[str, Any]) -> Route:
        """Return what a request means, given its fields and the objects that exist."""
        own_id = str(fields.get("id") or fields.get("Id") or "")
        if route.kind in {Kind.UPDATE, Kind.DELETE} and not route.id:
            return route._replace(id=own_id or _SINGLETON)
        route = self._with_named_state(route)
        if route.kind is not Kind.CREATE:
            return route
        if own_id and self._row(route.collection, own_id) is not None:
            return route._replace(kind=Kind.UPDATE, id=own_id)
        # A word after an object, as in `/invoices/7/finalize`, is an action. After an account it is none.
        parent = route.parents[-1] if route.parents and route.text.split("/")[-2] == "{id}" else None
        is_action = is_undo(route.segment) or route.segment.lower() == route.collection
        if parent is not None and is_action and self._row(*parent) is not None:
            return Route(Kind.ACTION, parent[0], parent[1], route.parents[:-1], route.segment, route.text)
        if is_undo(route.segment):  # as in `POST /refunds`
            for row in filter(None, map(self.objects.get, map(str, fields.values()))):
                return Route(Kind.ACTION, row["_collection"], row["id"], (), route.segment, route.text)
        return route

    def _with_named_state(self, route: Route) -> Route:
        """Make an action of `POST /invoices/7/status/sent`, which gives that invoice a state."""
        found = _NAMED_STATE.search(route.text)
        if (
            found is None
            or any(map(is_plural, found.groups()))
            or route.kind not in {Kind.CREATE, Kind.ACTION}
        ):
            return route
        value = found[2]
        if value != (route.verb or route.segment) or self._row(*route.parents[-1]) is None:
            return route
        collection, object_id = route.parents[-1]
        return Route(Kind.ACTION, collection, object_id, route.parents[:-1], value, route.text)

    def adopt(self, route: Route, elsewhere: frozenset[str]) -> None:
        """Let the objects in a path exist here too, if the dialect at the same address has them."""
        for collection, object_id in (*route.parents, (route.collection, route.id)):
            if object_id in elsewhere and self._row(collection, object_id) is None:
                self.objects.rows[f"{collection}/{object_id}"] = _first_row(collection, {"id": object_id})

    def _answer(self, _known: Declared, delivery: Delivery) -> Any:
        order: Order = delivery.request.order
        route, fields, _ = order
        if delivery.request.missing:
            raise Refusal(400, "missing_field", f"{route.text} needs {delivery.request.missing!r}")
        for collection, parent in route.parents:
            if self._is_dangling(collection, parent):
                raise _not_found(collection, parent)
        if route.kind is Kind.LIST:
            return {"data": selected(list(self._listed(route)), fields)}
        if route.kind is Kind.GET:
            return _public(self._existing(route) if route.id else self._singleton(route))
        for collection, target in _references(fields):
            if self._is_dangling(collection, target) and target not in delivery.request.known_elsewhere:
                raise Refusal(422, "no_such_reference", f"there is no {collection} {target!r}")
        self._addressed.add(route.collection)
        return _public(self._write(order))

    def _write(self, order: Order) -> Record:
        route, fields, has_uuids = order
        if route.kind is Kind.CREATE:
            return self._insert(route.collection, fields, route.parents, has_uuids=has_uuids)
        if route.kind is Kind.DELETE:
            return self._delete(route)
        if route.kind is Kind.ACTION:
            return self._act(order)
        is_new = self._row(route.collection, route.id) is None
        if is_new and not route.id.isdecimal() and (route.text.startswith("PUT") or route.id == _SINGLETON):
            self.objects.rows[f"{route.collection}/{route.id}"] = _first_row(
                route.collection, {"id": route.id}
            )
        return self._patch(route, fields)

    def _act(self, order: Order) -> Record:
        route, fields, has_uuids = order
        if not is_recorded(route, fields):
            state = {"_state": "cancelled", "status": "cancelled"} if is_undo(route.verb) else {}
            return self._patch(route, {**fields, collection_of(route.verb): True, **state})
        target = self._existing(route) if route.id else None
        parents = ((route.collection, route.id),) if route.id else ()
        without_id = {name: value for name, value in fields.items() if name != "id"}
        record = self._insert(collection_of(route.verb), without_id, parents, has_uuids=has_uuids)
        return record if target is None or is_undo(route.verb) else target

    def _delete(self, route: Route) -> Record:
        if route.id == _SINGLETON:
            self.objects.rows.setdefault(f"{route.collection}/{route.id}", self._singleton(route))
        deleted = self._patch(route, {"_state": "deleted"})
        for key, row in list(self.objects.rows.items()):
            if (route.collection, route.id) in row["_parents"]:
                self.objects.patch(key, _state="deleted")
        return {**deleted, "deleted": True}

    # Rows

    def _insert(
        self, collection: str, fields: Record, parents: tuple[tuple[str, str], ...], *, has_uuids: bool
    ) -> Record:
        if fields.get("id") is not None:
            object_id = str(fields["id"])
            key = f"{collection}/{object_id}"
        else:
            number = _FIRST_ID + int(self.ids.next(self.name).rpartition("_")[2])
            # The checks ignore the keys of new rows when they compare the requests of two runs.
            key = object_id = as_uuid(str(number)) if has_uuids else str(number)
        row = {"status": "active", **fields, "id": object_id}
        return self.objects.put(key, {**_first_row(collection, row), "_parents": parents})

    def _patch(self, route: Route, fields: Record) -> Record:
        row = self._existing(route)
        key = route.id if self.objects.get(route.id) is row else f"{route.collection}/{route.id}"
        # The first objects were there all along, and so were the fields that a machine has added to reads.
        row = self.objects.rows[key] = {**row, **self.as_read(route.collection, row, fields)}
        changes = {name: _merged(row.get(name), value) for name, value in fields.items() if name != "id"}
        if all(row.get(name) == value for name, value in changes.items()):
            return row
        return self.objects.put(key, {**row, **changes})

    def _row(self, collection: str, object_id: str) -> Record | None:
        """Return the row of an object, even if it is deleted."""
        row = self.objects.get(f"{collection}/{object_id}") or self.objects.get(object_id)
        if row is not None:
            return row if row["_collection"] == collection else None
        seed = seeds().get(object_id)
        return None if seed is None else _first_row(collection, seed)

    def _existing(self, route: Route) -> Record:
        row = self._row(route.collection, route.id)
        if row is None or row["_state"] == "deleted":
            raise _not_found(route.collection, route.id)
        return row

    def _singleton(self, route: Route) -> Record:
        first = next(iter(seeds().values()))
        return self._row(route.collection, _SINGLETON) or _first_row(route.collection, first)

    def _listed(self, route: Route) -> Iterator[Record]:
        rows = [self._row(route.collection, seed_id) for seed_id in seeds()]
        rows += [row for row in self.objects.where(_collection=route.collection) if row["id"] not in seeds()]
        for row in filter(None, rows):
            is_inside = not row["_parents"] or set(route.parents) <= set(row["_parents"])
            if is_inside and row["_state"] != "deleted":
                yield _public(row)

    def _is_dangling(self, collection: str, object_id: str) -> bool:
        """Return whether a reference is wrong. One into an unknown collection may name an account."""
        row = self._row(collection, object_id) or self.objects.get(object_id)
        if row is None:
            return collection in self._addressed
        is_other_kind = row["_collection"] != collection and collection in self._addressed
        return row["_state"] == "deleted" or is_other_kind


def _first_row(collection: str, fields: Record) -> Record:
    times = {"created_at": CREATED_AT, "updated_at": CREATED_AT}
    return {**times, **fields, "_collection": collection, "_parents": (), "_state": ""}


def _public(row: Record) -> Record:
    return {name: value for name, value in row.items() if name not in OWN_FIELDS}


def _merged(old: Any, new: Any) -> Any:
    if isinstance(old, Mapping) and isinstance(new, Mapping):
        return {**old, **{name: _merged(old.get(name), value) for name, value in new.items()}}
    return new


def _references(fields: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield the collection and the id in each field such as `customer_id`, at any depth."""
    for name, value in fields.items():
        words = words_of(name)
        values: Iterable[Any] = value if isinstance(value, list) else [value]
        for one in values:
            if isinstance(one, Mapping):
                yield from _references(one)
            elif len(words) > 1 and words[-1] in {"id", "ids"} and type(one) in {str, int} and one:
                yield collection_of("_".join(words[:-1])), str(one)


def _not_found(collection: str, object_id: str) -> Refusal:
    return Refusal(404, "not_found", f"there is no {collection} {object_id!r}")
