"""Plain resources: objects that are stored as they are given.

A `Resource` describes one, and `serves` adds its routes to a class.
"""

import inspect
from collections.abc import Callable, Iterator, Mapping, Reversible
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

from sagaproof import Refusal, Table
from sagaproof.dialects import variant
from sagaproof_fakes._records import Row
from sagaproof_fakes.billing.dialects.stripe._api import PAGING, StripeApi, endpoint, missing
from sagaproof_fakes.billing.dialects.stripe._objects import Object, seconds


@dataclass(frozen=True)
class Resource:
    """A kind of object. Its parameters are in `PARAMETERS`.

    The class that serves it may define these methods, with its `name` in place of NAME:

    - `_prepare_NAME(fields, row)` checks and completes the fields of a new object, or a change to `row`.
    - `_NAME_view(row)` returns the object if that takes more than the row.
    - `_assumed_NAME(id)` returns a row for an id that is not stored, or None.

    Attributes:
        kind: Its `object` at Stripe, from which its path and the names of its operations follow.
        prefix: The start of its ids.
        verbs: Its operations: create, get, list, update, delete, and archive (an update to `active=false`).
            If it can be deleted or archived, that compensates its creation. Otherwise it needs none.
        table: The table of the fake.
        fields: The fields that it shows, with their defaults.
        nulls: Further fields, whose default is null.
        computed: Returns the fields that follow from the others.
        lacks: Those of `id`, `created`, `livemode` and `metadata` that it does not show.
    """

    kind: str
    prefix: str
    verbs: str
    table: str = "other_objects"
    fields: Mapping[str, Any] = field(default_factory=dict)
    nulls: str = ""
    computed: Callable[[Row], Object] | None = None
    lacks: tuple[str, ...] = ()

    @cached_property
    def name(self) -> str:
        """Its name in operations and in paths."""
        return self.kind.replace(".", "_")

    @cached_property
    def path(self) -> str:
        """The path of its list."""
        return f"/v1/{self.kind.replace('.', '/')}s"

    @cached_property
    def _defaults(self) -> Object:
        return {"metadata": {}, **dict.fromkeys(self.nulls.split()), **self.fields}

    def view(self, row: Row) -> Object:
        """Return the object of a row."""
        shown = {
            "id": row["id"],
            "object": self.kind,
            "created": seconds(row["created_at"]),
            "livemode": False,
        }
        shown |= self._defaults
        shown |= {name: value for name, value in row.items() if name in self._defaults and value is not None}
        if self.computed is not None:
            shown |= self.computed(row)
        for name in self.lacks:
            del shown[name]
        return shown


class Resources(StripeApi):
    """The operations that all plain resources share."""

    def choose(self, name: str, args: dict[str, Any]) -> str:
        """Treat the deactivation of what the run has created as its compensation."""
        verb, _, noun = name.partition("_")
        if verb == "update" and str(args.get("active")).lower() == "false":
            archive = f"archive_{noun}"
            if hasattr(self, archive) and self.has_run(str(args.get(noun)), f"create_{noun}"):
                return archive
        return super().choose(name, args)

    def _table(self, resource: Resource) -> Table:
        table: Table = getattr(self.fake, resource.table)
        return table

    def _view(self, resource: Resource, row: Row) -> Object:
        view: Callable[[Row], Object] = getattr(self, f"_{resource.name}_view", resource.view)
        return view(row)

    def _find(self, resource: Resource, name: str, status: int = 404) -> Row:
        table = self._table(resource)
        assume = getattr(self, f"_assumed_{resource.name}", None)
        if name not in table and assume is not None and (assumed := assume(name)):
            return self._keep(table, assumed)
        row = self.row(table, resource.name, name, status)
        if not _is_of(resource, row):
            raise missing(resource.name, name, status)
        return row

    def _prepared(self, resource: Resource, details: Mapping[str, Any], row: Row | None) -> dict[str, Any]:
        fields = self.fields(details, row)
        if fields.get("customer"):
            self.row(self.fake.customers, "customer", fields["customer"], 400)
        if row is None:
            fields["id"] = self._free_id(resource, fields.get("id"))
            if "active" in resource.fields and fields.get("active") is None:
                fields["active"] = True
        if prepare := getattr(self, f"_prepare_{resource.name}", None):
            prepare(fields, row)
        return fields

    def _free_id(self, resource: Resource, wanted: str | None) -> str:
        table = self._table(resource)
        if wanted is None:
            return self.fake._new_id(table, resource.prefix, None)
        other = table.get(wanted)
        if other is None or other.get("status") == "deleted" or other.get("is_assumed"):
            return wanted
        if not self.fake._is_visible(other):
            raise self.not_modelled(f"the id {wanted!r} on two accounts", "Use an id for each account")
        raise Refusal(400, "already_exists", f"The {resource.name} {wanted} already exists.")

    def _store(self, resource: Resource, details: Mapping[str, Any]) -> Row:
        row = {**self._prepared(resource, details, None), "object": resource.kind}
        if resource.table == "other_objects":
            row["is_binding"] = False
        return self.fake._insert(self._table(resource), row)

    def _announce(self, resource: Resource, row: Row, action: str) -> Object:
        shown, kind = self._view(resource, row), f"{resource.kind}.{action}"
        return self.publish(shown, kind) if kind in self.sends else shown

    def _create(self, resource: Resource, details: dict[str, Any]) -> Object:
        return self._announce(resource, self._store(resource, details), "created")

    def _get(self, resource: Resource, details: dict[str, Any]) -> Object:
        return self._view(resource, self._find(resource, details[resource.name]))

    def _update(self, resource: Resource, details: dict[str, Any]) -> Object:
        row = self._find(resource, details.pop(resource.name))
        fields = self._prepared(resource, details, row)
        changed = {name: value for name, value in fields.items() if row.get(name) != value}
        after = self._view(
            resource, self.fake._update(self._table(resource), row, changed) if changed else row
        )
        kind = f"{resource.kind}.updated"
        return self._publish_change(self._view(resource, row), after, kind) if kind in self.sends else after

    def _delete(self, resource: Resource, details: dict[str, Any]) -> Object:
        row = self._find(resource, details[resource.name])
        self.fake._update(self._table(resource), row, self._prepared(resource, {"status": "deleted"}, row))
        self._announce(resource, row, "deleted")
        return {"id": row["id"], "object": resource.kind, "deleted": True}

    def _candidates(self, resource: Resource, _wanted: Mapping[str, Any]) -> Reversible[Row]:
        """Return the rows that may match the filters of a list."""
        return self._table(resource).rows.values()

    def _list(self, resource: Resource, details: dict[str, Any]) -> Object:
        wanted = {name: one for name, one in details.items() if name not in PAGING and one is not None}
        rows = self._candidates(resource, wanted)

        def is_listed(row: Row) -> bool:
            is_hidden = row.get("status") == "deleted" or row.get("is_inline") or not _is_of(resource, row)
            return not is_hidden and all(_matches(row, name, value) for name, value in wanted.items())

        return self._page_of(resource.path, rows, is_listed, lambda row: self._view(resource, row), details)


def _is_of(resource: Resource, row: Row) -> bool:
    if resource.kind == "plan":  # the old name of a recurring price
        return bool(row.get("recurring"))
    return resource.table != "other_objects" or row.get("object") == resource.kind


def _matches(row: Row, name: str, wanted: Any) -> bool:
    if isinstance(wanted, list):  # such as `lookup_keys`
        return row.get(name.removesuffix("s")) in wanted
    if name in {"code", "currency"}:
        return bool(row[name].lower() == wanted.lower())
    return bool(row.get(name) == wanted)


def serves[Kind: type](*resources: Resource) -> Callable[[Kind], Kind]:
    """Return a class decorator that adds the operations of these resources."""

    def add(kind: Kind) -> Kind:
        for resource in resources:
            for name, method in _operations(resource):
                setattr(kind, name, method)
        return kind

    return add


def _operations(resource: Resource) -> Iterator[tuple[str, Callable[..., Any]]]:
    noun, verbs = resource.name, resource.verbs.split()
    one = f"{resource.path}/{{{noun}}}"
    undos = [f"{verb}_{noun}" for verb in ("archive", "delete") if verb in verbs]
    effect = "reversible" if undos else "convergent"
    undo: dict[str, Any] = {"effect": "reversible", "ref": noun}
    restores = (resource.table, "*") if undos else None
    declarations: dict[str, dict[str, Any]] = {
        "create": {
            "effect": effect,
            "route": f"POST {resource.path}",
            "ref": "url" if "id" in resource.lacks else "id",
            "undo": undos or None,
        },
        "get": {"effect": "read", "route": f"GET {one}", "ref": noun},
        "list": {"effect": "read", "route": f"GET {resource.path}"},
        "update": {"effect": effect, "route": f"POST {one}", "ref": noun, "restores": restores},
        "delete": {**undo, "route": f"DELETE {one}", "key": False},
    }
    for verb, options in declarations.items():
        if verb in verbs:
            method = endpoint(**options)(_method(resource, verb))
            yield method.__name__, method
            if verb == "update" and "archive" in verbs:
                yield f"archive_{noun}", variant(method, route=options["route"], **undo)


def _method(resource: Resource, verb: str) -> Callable[..., Any]:
    def method(self: Resources, **details: Any) -> Any:
        return getattr(self, f"_{verb}")(resource, details)

    method.__name__ = f"list_{resource.name}s" if verb == "list" else f"{verb}_{resource.name}"
    if verb not in {"create", "list"}:
        first, last = inspect.signature(method).parameters.values()
        in_path = inspect.Parameter(resource.name, inspect.Parameter.KEYWORD_ONLY)
        method.__signature__ = inspect.Signature([first, in_path, last])  # type: ignore[attr-defined]
    return method
