"""Decide what a request does. The user outranks the document, and the document outranks the conventions."""

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final

from sagaproof._rest.declaration import RestService
from sagaproof._rest.fake import RestFake, singleton_id
from sagaproof._rest.objects import seed_id_of
from sagaproof._rest.openapi import Document, Match
from sagaproof._rest.operations import (
    READ,
    adds_part,
    cancels_object,
    declared_operation,
    is_recorded,
    name_of,
    operations_for,
)
from sagaproof._rest.orders import Act, Order
from sagaproof._rest.routes import Kind, Route, collection_of, own_words, route_of
from sagaproof._wire.endpoints import Endpoint, endpoints_of
from sagaproof._words import is_message, is_plural, is_relation, is_undo, withdraws

_NAMED_STATE: Final = re.compile(r"/\{id\}/(\w+)/(\w+)$")
_SELECT_FROM: Final = re.compile(r"^\s*select\s.*?\sfrom\s+(\w+)", re.IGNORECASE | re.DOTALL)
_READS: Final = (Kind.LIST, Kind.GET)
_ACTS: Final = {Kind.CREATE: Act.CREATE, Kind.UPDATE: Act.UPDATE, Kind.DELETE: Act.DELETE}

Fields = Mapping[str, Any]


class Meanings:
    """Turns the requests to one service into orders. `Undos` then finds what they compensate."""

    def __init__(self, service: RestService, fake: RestFake, document: Document | None) -> None:
        self._fake = fake
        self._document = document
        self._has_key = service.routes.key is not None
        # An update of a mock has a second endpoint for its undos, which the fake has no need of.
        endpoints = [one for one in endpoints_of(service.routes) if not one.operation.alias_of]
        self._declared = sorted(endpoints, key=lambda one: len(one.route.parameters))
        self.operations = {one.route: declared_operation(one) for one in endpoints if one.operation.writes}
        """The operations of the routes in `writes=`."""

    def declaration(self, method: str, paths: tuple[str, ...]) -> tuple[Endpoint | None, dict[str, str]]:
        """Return the declared route that has one of these spellings of a path, with its parameters."""
        for endpoint in self._declared:
            for path in paths:
                if (parameters := endpoint.route.match(method, path)) is not None:
                    return endpoint, parameters
        return None, {}

    def route(self, method: str, path: str, match: Match | None, declared: Endpoint | None) -> Route:
        """Return the route of a request, with the ids under which the fake knows its objects."""
        are_ids = None
        if declared is not None:
            own = ["{" in segment for segment in declared.route.path.split("/") if segment]
            are_ids = (*[False] * (len([one for one in path.split("/") if one]) - len(own)), *own)
        elif match is not None:
            path, are_ids = match.path, tuple(map(bool, match.parameters))
        route = route_of(method, path, are_ids)
        parents = tuple((collection, self._id_of(collection, one, ())) for collection, one in route.parents)
        return route._replace(
            id=route.id and self._id_of(route.collection, route.id, parents), parents=parents
        )

    def _id_of(self, collection: str, given: str, parents: tuple[tuple[str, str], ...]) -> str:
        """Return the id of the object that a segment names, which may be by another of its fields."""
        given = seed_id_of(given)
        for row in self._fake.children(collection, parents) if parents else ():
            # After `POST /contacts/7/tags {"name": "vip"}`, that tag is `/contacts/7/tags/vip`.
            names = [
                name for name in row if is_relation(collection) or own_words(name, collection) == ("id",)
            ]
            if any(str(row[name]) == given for name in names):
                return str(row["id"])
        if self._document is None or self._fake.row(collection, given) is not None:
            return given
        return self._fake.id_behind(collection, given, self._document.addresses.get(collection, ()))

    def order(self, route: Route, fields: Fields, match: Match | None, declared: Endpoint | None) -> Order:
        """Return what a request does."""
        usual = _queried(route, fields) if route.kind in _READS else self._by_convention(route, fields)
        stated = match.endpoint.kind if match and match.endpoint else None
        if declared is not None:
            order = self._declared_order(usual, route, fields, declared)
        else:
            order = self._usual_order(usual, route, fields, stated)
        if order.act in {Act.CREATE, Act.RECORD} and match is not None:
            return self._with_documented_id(order, match)
        return order

    # The conventions

    def _by_convention(self, route: Route, fields: Fields) -> Route:
        """Return what the words of a request mean, given the objects that exist. That gives it its name."""
        fake, own_id = self._fake, _own_id(fields)
        if route.kind in {Kind.UPDATE, Kind.DELETE} and not route.id:
            return route._replace(id=own_id or self._described_id(route, fields) or singleton_id(route))
        route = self._with_named_state(route)
        if route.kind is not Kind.CREATE:
            return route
        if own_id and fake.row(route.collection, own_id) is not None:
            return route._replace(kind=Kind.UPDATE, id=own_id)
        # A word after an object, as in `/invoices/7/finalize`, is an action. After an account it is none.
        is_action = is_undo(route.segment) or route.segment.lower() == route.collection
        if is_action and self._follows_object(route):
            return _as_action(route)
        if is_undo(route.segment):  # as in `POST /refunds`
            for row in filter(None, map(fake.objects.get, map(str, fields.values()))):
                return Route(Kind.ACTION, row["_collection"], row["id"], (), route.segment, route.text)
        return route

    def _described_id(self, route: Route, fields: Fields) -> str:
        """Return the id of the object that a deletion such as `DELETE /tags?name=vip` describes."""
        rows = self._fake.children(route.collection, route.parents) if route.kind is Kind.DELETE else []
        for row in reversed(rows):
            shared = fields.keys() & row.keys()
            if shared and all(str(fields[name]) == str(row[name]) for name in shared):
                return str(row["id"])
        return ""

    def _with_named_state(self, route: Route) -> Route:
        """Make an action of `POST /invoices/7/status/sent`, which gives that invoice a state."""
        found = _NAMED_STATE.search(route.text)
        if found is None or any(map(is_plural, found.groups())):
            return route
        if route.kind not in {Kind.CREATE, Kind.ACTION} or found[2] != (route.verb or route.segment):
            return route
        if self._fake.row(*route.parents[-1]) is None:
            return route
        return _as_action(route)._replace(verb=found[2])

    def _follows_object(self, route: Route) -> bool:
        is_next = bool(route.parents) and route.text.split("/")[-2] == "{id}"
        return is_next and self._fake.row(*route.parents[-1]) is not None

    def _usual_order(self, usual: Route, sent: Route, fields: Fields, stated: Kind | None) -> Order:
        """Return the order of an undeclared request. `stated` is what the document says that it does."""
        method, route, name = usual.text.partition(" ")[0], usual, name_of(usual)
        is_put_without_id = method == "PUT" and not sent.id and usual.kind is Kind.UPDATE
        if method == "POST" and stated is Kind.LIST:
            route = _as_read(sent)
        elif is_put_without_id and stated is Kind.CREATE and not _own_id(fields):
            route = sent._replace(kind=Kind.CREATE)  # as Xero's `PUT /Invoices`
            name = name_of(route)
        elif is_put_without_id and _is_withdrawal(sent.segment) and self._follows_object(sent):
            route = _as_action(sent)  # as in `PUT /invoices/7/void`
        elif method == "POST" and self._creates(usual, stated):
            parents = (*usual.parents, (usual.collection, usual.id)) if usual.id else usual.parents
            route = Route(Kind.CREATE, usual.verb, "", parents, "", usual.text)
        elif method == "POST" and stated is Kind.CREATE and usual.kind in _READS:
            route = sent._replace(kind=Kind.CREATE)  # a saved search
            name = name_of(route)
        is_counted = route.kind is Kind.ACTION and is_recorded(route, fields)
        order = self._order_of(route, fields, is_recorded=is_counted)
        if method == "PUT" and order.act is Act.RECORD:
            order = order._replace(is_once=True)
        is_guess = method == "POST" and stated is None
        operations = operations_for(self._fake.name, name, route, order.act, is_guess=is_guess)
        if self._has_key:
            operations = tuple(replace(one, keyed=one.writes) for one in operations)
        former = READ if usual.kind in _READS else name_of(usual)
        return order._replace(
            operations=operations, former_name="" if former == operations[0].name else former
        )

    def _order_of(self, route: Route, fields: Fields, *, is_recorded: bool) -> Order:
        if route.kind in _READS:
            return Order(Act.READ, route, fields)
        if route.kind is Kind.UPDATE and self._is_link(route, fields):
            collection, parent = route.parents[-1]
            return Order(Act.UPDATE, route, {**fields, link_to(collection, parent): True})
        if route.kind is not Kind.ACTION:
            return Order(_ACTS[route.kind], route, fields)
        if is_recorded:
            return Order(Act.RECORD, route, fields)
        if adds_part(route):  # an object has many tags, and each of them once
            return Order(Act.RECORD, route, fields, is_once=True)
        state = {"_state": "cancelled", "status": "cancelled"} if cancels_object(route) else {}
        return Order(Act.UPDATE, route, {**fields, collection_of(route.verb): True, **state})

    def _is_link(self, route: Route, fields: Fields) -> bool:
        """Return whether a request adds one object to another, as `PUT /customers/7/groups/8` does."""
        row = self._fake.row(route.collection, route.id)
        if row is None or not route.parents or route.parents[-1] in row["_parents"]:
            return False
        is_named_in_body = route.text.startswith("POST") and not route.text.endswith("{id}")
        return (is_named_in_body or not fields) and self._fake.row(*route.parents[-1]) is not None

    # The document

    def _creates(self, action: Route, stated: Kind | None) -> bool:
        """Return whether what looks like an action makes an object, as `/duplicate` and `/add_ons` do."""
        if self._document is None or action.kind is not Kind.ACTION or is_undo(action.verb):
            return False
        if is_message(action.verb):
            return False  # it counts each time anyway, and cannot be undone
        if stated is not Kind.UPDATE and collection_of(action.verb) in self._document.addresses:
            return True
        return stated is Kind.CREATE and bool(action.id)

    def _with_documented_id(self, order: Order, match: Match) -> Order:
        assert self._document is not None
        collection = order.route.collection if order.act is Act.CREATE else collection_of(order.route.verb)
        addresses = self._document.addresses.get(collection, ())
        if match.endpoint is not None and (form := match.endpoint.form(collection)) is not None:
            order = order._replace(id_form=form.id_form())
        for name, value in order.fields.items() if addresses and order.act is Act.CREATE else ():
            # With `/coupons/{code}`, the client chooses the id. A `customer_id` names an older customer.
            if type(value) in {str, int} and value and own_words(name, collection) == addresses[0] != ("id",):
                return order._replace(new_id=str(value))
        return order._replace(is_unlisted=not addresses)

    # The user's declarations

    def _declared_order(self, usual: Route, sent: Route, fields: Fields, declared: Endpoint) -> Order:
        if not declared.operation.writes:
            route = usual if usual.kind in _READS else _as_read(sent)
            return Order(
                Act.READ, route, fields, operations_for(self._fake.name, "", route, Act.READ, is_guess=False)
            )
        operation, write = self.operations[declared.route], declared.write
        route = sent._replace(kind=Kind.CREATE) if usual.kind in _READS else usual
        if write is None:  # it is only an undo
            is_counted = route.kind is Kind.ACTION and is_recorded(route, fields)
            return self._order_of(route, fields, is_recorded=is_counted)._replace(operations=(operation,))
        # As in `observed`, a PATCH need not say that it only sets fields.
        sets_values = declared.is_upsert or (write.upsert is None and route.kind is Kind.UPDATE)
        if operation.restores is not None:
            order = Order(Act.UPDATE, route._replace(id=route.id or singleton_id(route)), fields)
        elif route.kind is Kind.UPDATE and not sent.id and not sets_values:
            order = Order(Act.CREATE, sent._replace(kind=Kind.CREATE), fields)
        elif route.kind is Kind.UPDATE and not sets_values:
            order = Order(Act.RECORD, route._replace(verb="update"), fields)
        else:
            order = self._order_of(route, fields, is_recorded=True)._replace(is_once=sets_values)
        return order._replace(operations=(operation,))


def link_to(collection: str, object_id: str) -> str:
    """Return the field which says that an object has been added to this one."""
    return f"in_{collection}_{object_id}"


def _own_id(fields: Fields) -> str:
    return str(fields.get("id") or fields.get("Id") or "")


def _is_withdrawal(segment: str) -> bool:
    return not is_plural(segment) and (withdraws(segment) or withdraws(segment.removeprefix("un")))


def _as_action(route: Route) -> Route:
    """Return a route whose last segment is an action on the object before it."""
    collection, object_id = route.parents[-1]
    return Route(Kind.ACTION, collection, object_id, route.parents[:-1], route.segment, route.text)


def _as_read(route: Route) -> Route:
    return route._replace(kind=Kind.GET if route.id else Kind.LIST, verb="")


def _queried(route: Route, fields: Fields) -> Route:
    """Return the route of a read with the collection that a query such as `SELECT * FROM Invoice` names."""
    for value in fields.values():
        if isinstance(value, str) and (found := _SELECT_FROM.match(value)):
            return route._replace(kind=Kind.LIST, segment=found[1])
    return route
