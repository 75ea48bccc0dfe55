"""The state of a REST fake: its objects, and what each kind of request does to them."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any, Final

from sagaproof._model.effect import Effect, Record
from sagaproof._model.operation import Operation
from sagaproof._rest.objects import (
    CREATED_AT,
    IDS_OF_NOTHING,
    UNKNOWN_ID,
    IdForm,
    number_of,
    seed_id_of,
    seeds,
    selected,
)
from sagaproof._rest.orders import Act, Order
from sagaproof._rest.routes import Kind, Route, Words, collection_of, own_words
from sagaproof._wire.request_terms import Terms
from sagaproof._words import words_of
from sagaproof._world.delivery import Delivery, Handled, Undone
from sagaproof._world.operation import Declared, Refusal
from sagaproof._world.system import System
from sagaproof._world.table import Table
from sagaproof.errors import UsageError

_FIRST_ID: Final = 90_000
_OTHER_WRITES: Final = {"create": Act.CREATE, "update": Act.UPDATE, "delete": Act.DELETE}
OWN_FIELDS: Final = frozenset({"_collection", "_is_unlisted", "_parents", "_state"})
_MADE_UP_FIELDS: Final = OWN_FIELDS | {"id", "created_at", "updated_at"}
_SINGLETON: Final = "self"
"""The id of an object that is alone at its address, such as `/settings/vacation`."""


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
        self._operations: dict[str, Operation] = {}
        self._implied: set[str] = set()
        """The operations that no request has shown yet, such as the deletion for a creation."""
        self._addressed: set[str] = set()
        """The collections that requests of this run have named."""
        self._accounts: set[tuple[str, str]] = set()
        """The references that this run has accepted although they name no object. They stay valid."""

    # For tests

    def add(self, collection: str, /, **fields: Any) -> Record:
        """Add an object to a collection, such as "invoices", and return it. `id` is optional."""
        route = Route(Kind.CREATE, collection, "", (), "", "")
        self._addressed.add(route.collection)
        return _public(self._insert(route.collection, (), Order(Act.CREATE, route, fields)))

    def all(self, collection: str) -> list[Record]:
        """Return the objects of a collection that were added, created or changed, and are not deleted."""
        rows = self.objects.where(_collection=collection_of(collection))
        return [_public(row) for row in rows if row["_state"] != "deleted"]

    def reset(self) -> None:
        """Forget the previous run."""
        super().reset()
        self._addressed, self._accounts = set(), set()

    # Operations

    def declare(self, operation: Operation, *implied: Operation) -> bool:
        """Add the operation of a request, and those that it implies. Return whether it is new."""
        if operation.name in self._operations and operation.name not in self._implied:
            return False
        self._implied.discard(operation.name)
        self._implied.update(one.name for one in implied if one.name not in self._operations)
        for one in (operation, *(one for one in implied if one.name not in self._operations)):
            self._operations[one.name] = one
            # The dialect passes on only the keys that the service honours.
            keyed = replace(one, keyed=one.writes)
            self._declared[one.name] = Declared(keyed, dict, "", 200, {}, frozenset(), takes_if_match=False)
        return True

    def operations(self) -> dict[str, Operation]:
        """Return the declared operations, and those that requests have shown so far."""
        return dict(self._operations)

    def operation(self, name: str) -> Operation:
        """Return one of the `operations`."""
        return self._operations[name]

    def last_segment(self, name: str) -> str:
        """Return the end of the route of an operation, such as `archive`."""
        vendor = self._operations[name].vendor
        return "" if vendor is None else vendor.route.rpartition("/")[2]

    def handle(self, delivery: Delivery) -> Handled:
        """Process a call. One that is delayed may reach another process than the one that decoded it."""
        order: Order = delivery.request.order
        self.declare(*order.operations)
        handled = super().handle(delivery)._replace(wire=delivery.request)
        if handled.changes and order.replaced is not None:
            handled = handled._replace(replaces=tuple(change.key for change in order.replaced.changes))
        if handled.changes and order.act in {Act.CREATE, Act.RECORD} and order.operations[0].undoes:
            handled = handled._replace(undone=self._given_back(order))
        return handled

    def _given_back(self, order: Order) -> Undone | None:
        """Return how much of its object's amount an undo such as `POST /charges/7/refund` names."""
        row = self.row(order.route.collection, order.route.id)
        if order.step is not None:
            row = self.objects[order.step.changes[-1].key]
        offered, whole = Terms.of(order.fields).amounts, Terms.of(_public(row or {})).amounts
        name = next((name for name in offered if name in whole), None)
        return None if name is None else Undone(None, offered[name], whole[name])

    def write_as_other(self, operation: str, args: Mapping[str, Any], where: str) -> None:
        """Apply an operation such as `update_ticket` for another client, which may be before any request."""
        verb, _, noun = operation.partition("_")
        act = _OTHER_WRITES.get(verb)
        if act is None or not noun:
            raise UsageError(
                f"another writer calls '{self.name}.{operation}', but on a rest() service it can only "
                "create, update or delete an object",
                where=where,
                advice=f'Write OtherWrite("{self.name}.update_NOUN", {{"id": ..., FIELD: ...}}), with the '
                "singular of the collection as NOUN and the fields that the action would set.",
            )
        if act is not Act.CREATE and args.get("id") is None:
            raise UsageError(
                f"another writer calls '{self.name}.{operation}' with {dict(args)!r}, which names no object",
                where=where,
                advice='Add its "id" to the arguments, as in {"id": "101"}.',
            )
        object_id = "" if act is Act.CREATE else seed_id_of(str(args["id"]))
        route = Route(Kind[act.name], noun, object_id, (), "", "")
        self._addressed.add(route.collection)
        with suppress(Refusal):
            self._write(Order(act, route, args))

    def adopt(self, route: Route, elsewhere: frozenset[str]) -> None:
        """Let the objects in a path exist here too, if the dialect at the same address has them."""
        for collection, object_id in (*route.parents, (route.collection, route.id)):
            if object_id in elsewhere and self.row(collection, object_id) is None:
                self.objects.rows[f"{collection}/{object_id}"] = _first_row(collection, {"id": object_id})

    def assume(self, row: Record, fields: Record) -> None:
        """Let an object have had these values all along."""
        self.objects.rows[self._key_of(row)] = {**row, **fields}

    def _answer(self, _known: Declared, delivery: Delivery) -> Any:
        order: Order = delivery.request.order
        route, fields = order.route, order.fields
        if delivery.request.refusal is not None:
            raise Refusal(*delivery.request.refusal)
        if order.act is Act.REVERT:  # its path and its fields name a step, which has been found
            return _public(self._write(order))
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
        row = self._write(order)
        if order.replaced is not None:
            self._take_back_step(order.replaced, state="cancelled")
        return _public(row)

    def _write(self, order: Order) -> Record:
        route = order.route
        if order.act is Act.CREATE:
            return self._insert(route.collection, route.parents, order)
        if order.act is Act.DELETE:
            return self._delete(route)
        if order.act is Act.RECORD:
            return self._record(order)
        if order.act is Act.REVERT:
            return self._revert(order)
        return self._update(route, order.fields)

    def _update(self, route: Route, fields: Record) -> Record:
        row, key = self.row(route.collection, route.id), f"{route.collection}/{route.id}"
        empty = {**_first_row(route.collection, {"id": route.id}), "_parents": route.parents}
        is_absent = row is None or row["_state"] == "deleted"
        if row is None and route.id == singleton_id(route) and fields:
            self.objects.rows[key] = empty  # `/settings` was there all along, unlike `/gists/7/star`
        elif is_absent and _may_create(route):
            key = key if row is None else self._key_of(row)
            return self.objects.put(key, {**empty, **fields, "id": route.id})
        return self._patch(route, fields)

    def _record(self, order: Order) -> Record:
        route = order.route
        target = None
        if route.id and order.step is None:
            target = self._update(route, order.fields) if route.kind is Kind.UPDATE else self._existing(route)
        elif route.id and self.row(route.collection, route.id) is not None:
            target = self._existing(route)
        parents = ((route.collection, route.id),) if route.id else ()
        without_id = {name: value for name, value in order.fields.items() if name != "id"}
        record = self._insert(collection_of(route.verb), parents, order._replace(fields=without_id))
        return record if target is None or order.returns_record else target

    def _delete(self, route: Route) -> Record:
        if route.id == singleton_id(route):
            self.objects.rows.setdefault(f"{route.collection}/{route.id}", self._singleton(route))
        deleted = self._patch(route, {"_state": "deleted"})
        for key, row in list(self.objects.rows.items()):
            if (route.collection, route.id) in row["_parents"] and not row.get("_is_unlisted"):
                self.objects.patch(key, _state="deleted")
        return {**deleted, "deleted": True}

    def _revert(self, order: Order) -> Record:
        assert order.step is not None
        key, name = order.step.changes[-1].key, order.operations[0].name
        row, parts = self.objects[key], self._operations[order.step.operation].undo_parts
        if row["_state"] != "deleted" and not all(row.get(part) for part in parts if part != name):
            return self.objects.patch(key, **{name: True})  # the compensation needs further calls
        self._take_back_step(order.step, state="deleted", marks=parts)
        if self.objects[key] is row and order.route.kind is Kind.DELETE:
            raise _not_found(order.route.collection, order.route.id)
        return self.row(order.route.collection, order.route.id) or self.objects[key]

    def _take_back_step(self, step: Effect, *, state: str, marks: Collection[str] = ()) -> None:
        """Give the rows that a step has added this state, and the fields that it has set their old values."""
        for _, key, before, after in step.changes:
            row = self.objects[key]
            if before is None or after is None:
                self.objects.patch(key, _state=state)
                continue
            changed = {name for name in {*before, *after} if before.get(name) != after.get(name)}
            restored = {name: value for name, value in row.items() if name not in {*changed, *marks}}
            restored |= {name: value for name, value in before.items() if name in changed}
            if restored != row:
                self.objects.put(key, restored)

    # Rows

    def _insert(self, collection: str, parents: tuple[tuple[str, str], ...], order: Order) -> Record:
        fields = order.fields
        for row in self.children(collection, parents) if order.is_once else ():
            if all(row.get(name) == value for name, value in fields.items()):
                return row
        if order.new_id or fields.get("id") is not None:
            object_id = order.new_id or str(fields["id"])
            key = f"{collection}/{object_id}"
        else:
            # The checks ignore the keys of new rows when they compare the requests of two runs.
            key = object_id = self._next_id(order.id_form)
        row = _first_row(collection, {"status": "active", **fields, "id": object_id})
        row = {**row, "_parents": parents, **({"_is_unlisted": True} if order.is_unlisted else {})}
        return row if self.objects.get(key) == row else self.objects.put(key, row)

    def _next_id(self, form: IdForm) -> str:
        return form.spell(_FIRST_ID + int(self.ids.next(self.name).rpartition("_")[2]))

    def _patch(self, route: Route, fields: Record) -> Record:
        row = self._existing(route)
        key = self._key_of(row)
        self.objects.rows.setdefault(key, row)  # one of the first objects was there all along
        changes = {name: _merged(row.get(name), value) for name, value in fields.items() if name != "id"}
        if all(row.get(name) == value for name, value in changes.items()):
            return row
        return self.objects.put(key, {**row, **changes})

    def _key_of(self, row: Record) -> str:
        return str(row["id"]) if self.objects.get(row["id"]) is row else f"{row['_collection']}/{row['id']}"

    def row(self, collection: str, object_id: str) -> Record | None:
        """Return the row of an object, even if it is deleted."""
        row = self.objects.get(f"{collection}/{object_id}") or self.objects.get(object_id)
        if row is not None:
            return row if self.is_in(row, collection) else None
        seed = seeds().get(object_id)
        return None if seed is None else _first_row(collection, seed)

    @staticmethod
    def is_in(row: Record, collection: str) -> bool:
        """Return whether a row is addressed in a collection. What `/tasks/7/duplicate` makes is a task."""
        if row.get("_is_unlisted") and any(parent == collection for parent, _ in row["_parents"][-1:]):
            return True
        return bool(row["_collection"] == collection)

    def children(self, collection: str, parents: tuple[tuple[str, str], ...]) -> list[Record]:
        """Return the rows of a collection that were created below these objects, and are not deleted."""
        rows = self.objects.where(_collection=collection, _parents=parents)
        return [row for row in rows if row["_state"] != "deleted"]

    def id_behind(self, collection: str, given: str, addresses: Collection[Words] = ()) -> str:
        """Return the id of the object that has a value as another spelling of its id, or as an address."""
        for row in self.objects.where(_collection=collection):
            others = (str(value) for name, value in row.items() if own_words(name, collection) in addresses)
            # A coupon that is addressed by its code has a number or a UUID too.
            if number_of(given) == number_of(row["id"]) or given in others:
                return str(row["id"])
        return given

    def _existing(self, route: Route) -> Record:
        row = self.row(route.collection, route.id)
        if row is None or row["_state"] == "deleted":
            raise _not_found(route.collection, route.id)
        return row

    def _singleton(self, route: Route) -> Record:
        first = next(iter(seeds().values()))
        return self.row(route.collection, singleton_id(route)) or _first_row(route.collection, first)

    def _listed(self, route: Route) -> Iterator[Record]:
        rows = [self.row(route.collection, seed_id) for seed_id in seeds()]
        rows += [row for row in self.objects.where(_collection=route.collection) if row["id"] not in seeds()]
        for row in filter(None, rows):
            is_inside = not row["_parents"] or set(route.parents) <= set(row["_parents"])
            if is_inside and row["_state"] != "deleted":
                yield _public(row)

    def _is_dangling(self, collection: str, object_id: str) -> bool:
        """Return whether a reference is wrong. One into an unknown collection may name an account."""
        row = self.row(collection, object_id) or self.objects.get(object_id)
        row = row or self.row(collection, self.id_behind(collection, object_id))
        if row is not None and (row["_state"] == "deleted" or self.is_in(row, collection)):
            return bool(row["_state"] == "deleted")
        if collection not in self._addressed and (row is not None or object_id != UNKNOWN_ID):
            self._accounts.add((collection, object_id))
        return (collection, object_id) not in self._accounts


def singleton_id(route: Route) -> str:
    """Return the id of an object without one in its path. Each user has an own `/users/7/address`."""
    return "-".join([_SINGLETON, *(parent for _, parent in route.parents)])


def has_ended(row: Record | None) -> bool:
    """Return whether there is no row, or its object is deleted or cancelled."""
    return row is None or bool(row["_state"])


def has_own_fields(row: Record) -> bool:
    """Return whether an object has any value besides those that the fake gives to all."""
    return any(value is not None for name, value in row.items() if name not in _MADE_UP_FIELDS)


def _may_create(route: Route) -> bool:
    """Return whether an update makes its object if there is none, as a PUT does with an id of the client."""
    is_chosen = not route.id.isdecimal() and route.id not in IDS_OF_NOTHING
    return route.id == singleton_id(route) or (is_chosen and route.text.startswith("PUT"))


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
