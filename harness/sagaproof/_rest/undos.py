"""Find the step that a request to a REST fake compensates, from what the earlier steps have changed."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final

from sagaproof._model.effect import Change, Effect, Record, agree
from sagaproof._model.field_paths import read_path
from sagaproof._rest.fake import RestFake, has_ended, has_own_fields, singleton_id
from sagaproof._rest.meaning import link_to
from sagaproof._rest.operations import cancels_object
from sagaproof._rest.orders import Act, Order
from sagaproof._rest.routes import Kind, Route
from sagaproof._wire.declarations import Write
from sagaproof._wire.endpoints import Endpoint, link_of
from sagaproof._wire.normalize import leaves
from sagaproof._wire.request_terms import Terms
from sagaproof._words import is_status_field, opposes, withdraws, words_of

_ADD_AND_REMOVE: Final = {"add", "remove"}


class Undos:
    """Adds its `step` to an order. `effects` returns those that this run has had on the fake."""

    def __init__(self, fake: RestFake, effects: Callable[[], Sequence[Effect]]) -> None:
        self._fake = fake
        self._effects = effects

    def by_convention(self, order: Order) -> Order:
        """Return an undeclared order with the step that it takes back, if there is one."""
        route = order.route
        if order.act is Act.READ or not (route.id or route.parents):
            return order
        if order.act is Act.DELETE:
            link = self._link_of(order)
            if link is not None:
                return order._replace(act=Act.REVERT, step=link)
            return order._replace(step=self._creation_of(order))
        if cancels_object(route):
            return order._replace(step=self._creation_of(order))
        may_be_verb = route.kind is not Kind.UPDATE or route.id == singleton_id(route)
        if may_be_verb and (step := self._opposite_of(order)) is not None:
            return order._replace(act=Act.REVERT, step=step)
        return self._with_state(order) if order.act is Act.UPDATE else order

    def _changes_to(self, collection: str, object_id: str) -> Iterator[tuple[Effect, Change]]:
        """Yield the changes to an object, the latest first."""
        for effect in reversed(self._effects()):
            for change in effect.changes:
                row = change.after
                if row and row["id"] == object_id and self._fake.is_in(row, collection):
                    yield effect, change

    def _creation_of(self, order: Order) -> Effect | None:
        changes = self._changes_to(order.route.collection, order.route.id)
        return next((effect for effect, change in changes if _begins(change) and effect.undoes is None), None)

    def _link_of(self, order: Order) -> Effect | None:
        """Return the step that has added this object to its parent in the path."""
        if not order.route.parents:
            return None
        link = link_to(*order.route.parents[-1])
        for effect, change in self._changes_to(order.route.collection, order.route.id):
            if change.before and change.after and link in change.after and link not in change.before:
                return effect
        return None

    def _opposite_of(self, order: Order) -> Effect | None:
        """Return the step that an action is named against: `addTag` for `removeTag`, `lock` for `unlock`."""
        route = order.route
        target, verb = _target_of(route), route.verb or route.segment
        for effect in reversed(self._effects()):
            if _are_opposites(self._fake.last_segment(effect.operation), verb) and agree(
                effect.args, order.fields
            ):
                rows = [change.after for change in effect.changes if change.after]
                if any(target in {(row["_collection"], row["id"]), *row["_parents"][-1:]} for row in rows):
                    return effect
        return None

    def _with_state(self, order: Order) -> Order:
        """Return an update that may withdraw a new object, as `status=voided` does, or bring it back.

        For an older object these are values like any other, which a rollback has to restore.
        """
        statuses = [
            one for name, one in order.fields.items() if is_status_field(name) and isinstance(one, str)
        ]
        row = self._fake.row(order.route.collection, order.route.id)
        if row is None or (not row["_state"] and {**row, **order.fields} == row):
            return order  # the repetition of a PUT does not withdraw the object that it has created
        is_emptied = None in order.fields.values() and not has_own_fields({**row, **order.fields})
        if is_emptied or any(map(withdraws, [*statuses, order.route.verb])):
            if (creation := self._creation_of(order)) is not None:
                return order._replace(fields={**order.fields, "_state": "cancelled"}, step=creation)
        elif statuses and row["_state"] == "cancelled":
            for effect, change in self._changes_to(order.route.collection, order.route.id):
                if not has_ended(change.before) and has_ended(change.after):
                    if self._fake.operation(effect.operation).restores:
                        return order._replace(fields={**order.fields, "_state": ""}, step=effect)
                    break
        return order

    def as_declared(
        self, order: Order, endpoint: Endpoint, args: Record, writes: Mapping[str, Write]
    ) -> Order:
        """Return a declared order with the steps that it undoes and replaces. `writes` are by operation."""
        if endpoint.write is not None and endpoint.write.replaces:
            earlier = {name: one for name, one in writes.items() if one.route == endpoint.write.replaces}
            order = order._replace(replaced=self._named_step(earlier, order, endpoint, args))
        step = self._named_step(
            {name: writes[name] for name in endpoint.operation.undoes}, order, endpoint, args
        )
        if step is None:
            return self._with_state(order) if order.operations[0].restores else order
        if Terms.of(order.fields).amounts.keys() & Terms.of(step.args).amounts.keys():
            # It may give back only a part, so it gets a row of its own, as a refund does.
            return order._replace(act=Act.CREATE if order.act is Act.CREATE else Act.RECORD, step=step)
        is_of_row = order.act is Act.DELETE or cancels_object(order.route)
        if (
            is_of_row
            and step is self._creation_of(order)
            and not self._fake.operation(step.operation).undo_parts
        ):
            return order._replace(step=step)
        return order._replace(act=Act.REVERT, step=step)

    def _named_step(
        self, writes: Mapping[str, Write], order: Order, undo: Endpoint, args: Record
    ) -> Effect | None:
        """Return the step among some writes that a request names. One that is still in place comes first."""
        effects = self._effects() if writes else ()
        steps = [one for one in effects if one.operation in writes]
        named = [step for step in steps if _names(order.route, args, undo, step, writes[step.operation])]
        undone = {one.undoes for one in effects if one.operation == undo.operation.name}
        return max(
            named, key=lambda step: (agree(step.args, args), step.id not in undone, step.id), default=None
        )


def _names(route: Route, args: Record, undo: Endpoint, step: Effect, write: Write) -> bool:
    """Return whether a request names a step, as `by=` and `ref=` say or else by any of its ids."""
    link = link_of(write, undo.route)
    rows = [change.after for change in step.changes if change.after]
    chosen = (read_path(step.args, path) for path in (write.ref, link) if isinstance(path, str))
    references = {str(one) for one in (step.ref, *chosen, *(row["id"] for row in rows)) if one is not None}
    if link is not None and str(read_path(args, link)) in references:
        return True
    if link is None and any(value in references for _, value in leaves(args)):
        return True
    if write.by is not None or not agree(step.args, {name: args[name] for name in args if name != "id"}):
        return False
    if link is not None:  # `POST /orders/7/release` after `POST /orders/7/holds`
        return any(_target_of(route) in row["_parents"][-1:] for row in rows)
    return Terms.of(args).names.keys() <= Terms.of(step.args).names.keys()


def _target_of(route: Route) -> tuple[str, str] | None:
    """Return the collection and the id of the last object in a path."""
    if route.id and route.id != singleton_id(route):
        return route.collection, route.id
    return route.parents[-1] if route.parents else None


def _begins(change: Change) -> bool:
    return has_ended(change.before) and not has_ended(change.after)


def _are_opposites(step: str, call: str) -> bool:
    (verb, *about), (other, *its) = words_of(step) or [""], words_of(call) or [""]
    return ({verb, other} == _ADD_AND_REMOVE and about == its) or opposes(step, call)
