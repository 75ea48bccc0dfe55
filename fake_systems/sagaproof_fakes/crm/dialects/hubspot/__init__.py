"""The CRM as HubSpot's v3 objects API. A deal is an order of the fake."""

import re
from collections.abc import Callable, Iterator, Mapping
from datetime import datetime
from typing import TYPE_CHECKING, Any, ClassVar, Final

from sagaproof import Refusal, Table, operation
from sagaproof.dialects import Dialect, variant
from sagaproof.errors import UsageError
from sagaproof_fakes._nested_fields import require_known
from sagaproof_fakes._records import Row
from sagaproof_fakes.crm import Crm
from sagaproof_fakes.crm.dialects.hubspot._lifecycle import DEFAULT_STAGES, STAGE, stage_of
from sagaproof_fakes.crm.dialects.hubspot._properties import KINDS, Properties
from sagaproof_fakes.crm.dialects.hubspot._search import check_filters, in_order, is_match

if TYPE_CHECKING:
    from sagaproof.effects import Change

__all__ = ["HubSpot"]

_FIRST_ID: Final = 1000
_ALIASES: Final = {
    **{kind.name: path for path, kind in KINDS.items()},
    "0-1": "contacts",
    "0-3": "deals",
    "0-5": "tickets",
    "0-46": "notes",
}
_ALIAS: Final = re.compile(rf"(?:(?<=/objects/)|(?<=/default/))({'|'.join(_ALIASES)})(?=/|$)")
_LINKS: Final = {"contacts": "contact", "deals": "order", "tickets": "ticket"}
"""The field of the fake that refers to an object of each type."""

_ASSOCIATIONS: Final = {
    ("deals", 3): "contacts",
    ("contacts", 4): "deals",
    ("contacts", 15): "tickets",
    ("tickets", 16): "contacts",
    ("deals", 27): "tickets",
    ("tickets", 28): "deals",
    ("notes", 202): "contacts",
    ("notes", 214): "deals",
    ("notes", 228): "tickets",
}
"""By the type of an object and HubSpot's association type id, the type that it is associated with."""

_FIELDS: Final = {
    "associations": ("to", "types"),
    "associations.to": ("id",),
    "associations.types": ("associationCategory", "associationTypeId"),
    "inputs": ("id", "idProperty", "properties", "objectWriteTraceId"),
    "filterGroups": ("filters",),
    "filterGroups.filters": ("propertyName", "operator", "value", "values", "highValue"),
    "sorts": ("propertyName", "direction"),
}
"""The fields inside the parameters."""

_CATEGORIES: Final = {
    401: "EXPIRED_AUTHENTICATION",
    403: "MISSING_SCOPES",
    404: "OBJECT_NOT_FOUND",
    409: "CONFLICT",
    429: "RATE_LIMITS",
}


class _Objects(Dialect[Crm]):
    """The routes of all types of object. `HubSpot` has an operation of its own for each type."""

    vendor = "HubSpot"
    speaks_for = Crm
    hosts = ("api.hubapi.com",)
    reserved = frozenset({"batch", "search", "merge", "gdpr-delete"})
    search_lag_s: ClassVar[float] = 5.0
    """How long a search does not see a write."""
    lifecycle_stages: ClassVar[tuple[str, ...]] = DEFAULT_STAGES
    """The lifecycle stages of the account, in their order."""

    def create(
        self, *, kind: str, properties: dict[str, Any], associations: list[Any] | None = None
    ) -> dict[str, Any]:
        """Create an object."""
        require_known(self, _FIELDS, {"associations": associations})
        table, blank = self._table(kind), KINDS[kind].blank
        given = _as_texts(properties)
        for name in KINDS[kind].required:
            if not given.get(name):
                raise Refusal(400, "missing_field", f"Some required properties were not set: {name}")
        self._check_unique(kind, given, None)
        links = [self._association(kind, one) for one in associations or ()]
        row = {
            **blank,
            **KINDS[kind].changes(blank, given),
            **{_LINKS[other]: name for other, name in reversed(links) if _LINKS[other] in blank},
            **({"associations": [f"{other}/{name}" for other, name in links]} if links else {}),
            "id": self.next_id(kind),
        }
        return self._view(kind, self.fake._insert(table, row), None)

    def update(
        self, *, kind: str, object_id: str, properties: dict[str, Any], id_property: str | None = None
    ) -> dict[str, Any]:
        """Write properties. An empty string clears one."""
        row, given = self._find(kind, object_id, id_property), _as_texts(properties)
        self._check_unique(kind, given, row["id"])
        if kind == "contacts" and self._is_backward(stage_of(row), given.get(STAGE)):
            # HubSpot reports success, and keeps the stage.
            given = {name: value for name, value in given.items() if name != STAGE}
        if changes := KINDS[kind].changes(row, given):
            row = self.fake._update(self._table(kind), row, changes)
        return self._view(kind, row, None)

    def upsert(self, *, kind: str, inputs: list[Any]) -> dict[str, Any]:
        """Update the object that has a unique property, or create it."""
        require_known(self, _FIELDS, {"inputs": inputs})
        if len(inputs) > 1:
            raise self.not_modelled("an upsert of several objects")
        value, name, properties = _upserted(inputs)
        self._require_unique(kind, name)
        is_new = not any(self._having(kind, name, value))
        if is_new:
            result = self.create(kind=kind, properties={**properties, name: value})
        else:
            result = self.update(kind=kind, object_id=value, properties=properties, id_property=name)
        return self._batch({**result, "new": is_new})

    @operation(
        effect="convergent",
        route="PUT /crm/v4/objects/{kind}/{object_id}/associations/default/{other_kind}/{other_id}",
        ref="object_id",
    )
    def associate(self, *, kind: str, object_id: str, other_kind: str, other_id: str) -> dict[str, Any]:
        """Associate two objects."""
        numbers = [
            number for (one, number), other in _ASSOCIATIONS.items() if (one, other) == (kind, other_kind)
        ]
        if not numbers:
            raise self.not_modelled(f"an association from {kind} to {other_kind}")
        row = self._find(kind, object_id, None)
        if not _links(row, other_kind, self._find(other_kind, other_id, None)):
            links = [*row.get("associations", ()), f"{other_kind}/{other_id}"]
            self.fake._update(self._table(kind), row, {"associations": links})
        spec = {"associationCategory": "HUBSPOT_DEFINED", "associationTypeId": numbers[0]}
        return self._batch({"from": {"id": object_id}, "to": {"id": other_id}, "associationSpec": spec})

    def archive(self, *, kind: str, object_id: str) -> None:
        """Move an object to the recycling bin. This succeeds even if there is no such object."""
        row = self._table(kind).get(object_id)
        if row is not None and not row.get("archived"):
            self.fake._update(self._table(kind), row, {"archived": True})

    def get(
        self,
        *,
        kind: str,
        object_id: str,
        properties: list[str] | None = None,
        associations: list[str] | None = None,
        archived: bool = False,
        id_property: str | None = None,
    ) -> dict[str, Any]:
        """Read an object by its id or by a unique property."""
        row = self._find(kind, object_id, id_property, archived=archived)
        return self._view(kind, row, _names(properties), _names(associations))

    def page(
        self,
        *,
        kind: str,
        limit: int = 10,
        after: str | None = None,
        properties: list[str] | None = None,
        associations: list[str] | None = None,
        archived: bool = False,
    ) -> dict[str, Any]:
        """List the objects, the oldest first."""
        rows = self._rows(kind, archived=archived)
        return _page(
            rows,
            min(limit, 100),
            after,
            lambda row: self._view(kind, row, _names(properties), _names(associations)),
        )

    def search(
        self,
        *,
        kind: str,
        filter_groups: list[Any] | None = None,
        query: str = "",
        sorts: list[Any] | None = None,
        properties: list[str] | None = None,
        limit: int = 10,
        after: str | int | None = None,
    ) -> dict[str, Any]:
        """Search the objects as they were `search_lag_s` ago."""
        require_known(self, _FIELDS, {"filterGroups": filter_groups, "sorts": sorts})
        check_filters(filter_groups or [])
        others = set(re.findall(r"'associations\.([\w-]+)'", repr(filter_groups)))
        since = self.fake.clock.now() - self.search_lag_s
        changes = [change for effect in self.effects_of_run() for change in effect.changes]
        recent = [one for one in changes if one.after and _seconds(one.after["updated_at"]) > since]
        with self.fake.without(recent):
            every = [(row, self._searched(kind, row, others)) for row in self._rows(kind)]
        found = in_order([one for one in every if is_match(one[1], filter_groups or [], query)], sorts or [])
        page = _page(found, min(limit, 200), after, lambda one: self._view(kind, one[0], _names(properties)))
        return {"total": len(found), **page}

    def decode(self, request: Any, path: str) -> Any:
        """Accept the singular and the numeric name of a type too."""
        return super().decode(request, _ALIAS.sub(lambda found: _ALIASES[found[0]], path))

    def next_id(self, prefix: str) -> str:  # noqa: ARG002
        """Return a decimal id that no object of any type has."""
        while True:
            name = str(_FIRST_ID + int(super().next_id("hubspot").removeprefix("hubspot_")))
            if not any(name in self._table(kind) for kind in KINDS):
                return name

    def error(self, status: int, code: str, message: str, name: str) -> Any:  # noqa: ARG002
        """Return an error with its category."""
        category = _CATEGORIES.get(status, "INTERNAL_ERROR" if status >= 500 else "VALIDATION_ERROR")
        correlation = "00000000-0000-4000-8000-000000000000"
        return {"status": "error", "message": message, "correlationId": correlation, "category": category}

    def _is_backward(self, old: str | None, new: str | None) -> bool:
        if old is None or new is None or old == new:
            return False
        for stage in (old, new):
            if stage not in self.lifecycle_stages:
                raise self.not_modelled(
                    f"the position of the lifecycle stage {stage!r}",
                    "List the stages of your account in lifecycle_stages of a subclass",
                )
        return self.lifecycle_stages.index(new) < self.lifecycle_stages.index(old)

    def _begins_restore(self, args: Mapping[str, Any], earlier: Change) -> bool:
        """Return whether a request clears a stage that `earlier` advanced, or asks for the old one."""
        if earlier.table != "contacts" or earlier.before is None or earlier.after is None:
            return False
        old, new = stage_of(earlier.before), stage_of(earlier.after)
        if old is None or new is None or old == new:
            return False
        name: str | None
        try:
            if "inputs" in args:
                value, name, properties = _upserted(args["inputs"])
            else:
                value, name, properties = args["object_id"], args.get("id_property"), args["properties"]
            requested = properties[STAGE]
            is_same_contact = self._find("contacts", value, name)["id"] == earlier.key
        except Refusal, UsageError, LookupError, TypeError:
            return False  # it sets no stage, or the call itself is going to fail
        return is_same_contact and (not requested or requested == old)

    def _table(self, kind: str) -> Table:
        table: Table = getattr(self.fake, KINDS[kind].table)
        return table

    def _rows(self, kind: str, *, archived: bool = False) -> list[Row]:
        return self._table(kind).where(archived=archived or None)

    def _batch(self, result: dict[str, Any]) -> dict[str, Any]:
        now = self.fake.clock.isoformat()
        return {"status": "COMPLETE", "results": [result], "startedAt": now, "completedAt": now}

    def _searched(self, kind: str, row: Row, others: set[str]) -> dict[str, Any]:
        """Return the properties of a row, and as `associations.contact` the ids of its contacts."""
        linked = {
            f"associations.{one}": [link["id"] for link in self._associated(kind, row, one)] for one in others
        }
        return {**_properties(kind, row), **{name: ids or None for name, ids in linked.items()}}

    def _is_unique(self, kind: str, name: str) -> bool:
        return name in self.fake.unique_fields or (kind, name) == ("contacts", "email")

    def _having(self, kind: str, name: str, value: str, *, archived: bool = False) -> Iterator[Row]:
        for row in self._rows(kind, archived=archived):
            if (_properties(kind, row).get(name) or "").lower() == value.lower():
                yield row

    def _require_unique(self, kind: str, name: str) -> None:
        if not self._is_unique(kind, name):
            raise self.not_modelled(
                f"idProperty={name}, which is not unique",
                f"Call world.crm.make_unique({name!r}) in the set-up",
            )

    def _find(self, kind: str, value: str, name: str | None, *, archived: bool = False) -> Row:
        if name is None or name == "hs_object_id":
            row = self._table(kind).get(value)
        else:
            self._require_unique(kind, name)
            row = next(self._having(kind, name, value, archived=archived), None)
        if row is None or row.get("archived", False) != archived:
            raise Refusal(404, "not_found", f"There is no {KINDS[kind].name} {value}.")
        return row

    def _check_unique(self, kind: str, given: Properties, own: str | None) -> None:
        for name, value in given.items():
            if value is None or not self._is_unique(kind, name):
                continue
            if name == "email" and "@" not in value:
                raise Refusal(400, "invalid_email", f"Email address {value} is invalid")
            for other in (row["id"] for row in self._having(kind, name, value) if row["id"] != own):
                if name == "email":
                    raise Refusal(409, "already_exists", f"Contact already exists. Existing ID: {other}")
                raise Refusal(
                    400, "already_exists", f"Cannot set {name}={value}. {other} already has that value."
                )

    def _association(self, kind: str, given: Any) -> tuple[str, str]:
        try:
            number, name = int(given["types"][0]["associationTypeId"]), str(given["to"]["id"])
            category = given["types"][0]["associationCategory"]
        except LookupError, TypeError, ValueError, OverflowError:
            raise Refusal(400, "invalid", f"The association {given} needs to.id and a type.") from None
        if category != "HUBSPOT_DEFINED" or len(given["types"]) > 1:
            raise self.not_modelled("association labels")
        other = _ASSOCIATIONS.get((kind, number))
        if other is None and any(number == known for _, known in _ASSOCIATIONS):
            raise Refusal(400, "invalid", f"The association type {number} does not start at {kind}.")
        if other is None:
            raise self.not_modelled(f"the association type {number} of {kind}")
        if not any(row["id"] == name for row in self._rows(other)):
            raise Refusal(400, "invalid", f"There is no {KINDS[other].name} {name} to associate.")
        return other, name

    def _associated(self, kind: str, row: Row, other: str) -> list[dict[str, str]]:
        other = _ALIASES.get(other, other)
        if other not in KINDS:
            raise self.not_modelled(f"associations with {other}")
        label = f"{KINDS[kind].name}_to_{KINDS[other].name}"
        linked = [one for one in self._rows(other) if _links(row, other, one) or _links(one, kind, row)]
        return [{"id": one["id"], "type": label} for one in linked]

    def _view(
        self, kind: str, row: Row, names: list[str] | None, others: list[str] | None = None
    ) -> dict[str, Any]:
        """Return an object with these properties, the default ones if there are none, or all for None."""
        every = _properties(kind, row)
        shown = every if names is None else [*(names or KINDS[kind].shown), *_stamps(kind, row)]
        linked = {other: found for other in others or () if (found := self._associated(kind, row, other))}
        return {
            "id": row["id"],
            "properties": {name: every.get(name) for name in shown},
            "createdAt": row["created_at"],
            "updatedAt": row["updated_at"],
            "archived": bool(row.get("archived")),
            **({"associations": {name: {"results": one} for name, one in linked.items()}} if linked else {}),
        }


def _upserted(inputs: list[Any]) -> tuple[str, str, dict[str, Any]]:
    """Return the value and the name of the unique property of an upsert, and the properties to write."""
    try:
        return str(inputs[0]["id"]), str(inputs[0]["idProperty"]), {**inputs[0]["properties"]}
    except LookupError, TypeError:
        raise Refusal(400, "invalid", "An input needs id, idProperty and properties.") from None


def _as_texts(properties: Mapping[str, Any]) -> Properties:
    """Return the values as HubSpot stores them: as strings, or None for an empty one."""
    for name, value in properties.items():
        if isinstance(value, dict | list):
            raise Refusal(400, "invalid", f"The value of {name} is not a string.")
    texts = {
        name: str(value).lower() if isinstance(value, bool) else value for name, value in properties.items()
    }
    return {name: None if value in {None, ""} else str(value) for name, value in texts.items()}


def _names(given: list[str] | None) -> list[str]:
    return [name for one in given or () for name in str(one).split(",") if name]


def _stamps(kind: str, row: Row) -> Properties:
    modified = "lastmodifieddate" if kind == "contacts" else "hs_lastmodifieddate"
    return {"hs_object_id": row["id"], "createdate": row["created_at"], modified: row["updated_at"]}


def _properties(kind: str, row: Row) -> Properties:
    return {**KINDS[kind].properties(row), **_stamps(kind, row)}


def _links(row: Row, kind: str, other: Row) -> bool:
    return (
        f"{kind}/{other['id']}" in row.get("associations", ()) or row.get(_LINKS.get(kind, "")) == other["id"]
    )


def _seconds(stamp: str) -> float:
    return datetime.fromisoformat(stamp).timestamp()


def _page(rows: list[Any], limit: int, after: str | int | None, view: Callable[[Any], Any]) -> dict[str, Any]:
    if limit < 1 or not str(after or 0).isdecimal():
        raise Refusal(400, "invalid", "The limit or the cursor is not valid.")
    start = int(after or 0)
    paging = {"paging": {"next": {"after": str(start + limit)}}} if len(rows) > start + limit else {}
    return {"results": [view(row) for row in rows[start : start + limit]], **paging}


def _operations() -> Iterator[tuple[str, Callable[..., Any]]]:
    """Yield the operations of each type, such as `create_deal` and `search_deals`."""
    for path, kind in KINDS.items():
        objects = f"/crm/v3/objects/{path}"
        one, name = f"{objects}/{{object_id}}", kind.name
        own: dict[str, Any] = {"fixed": {"kind": path}}
        write = {**own, "effect": "reversible"}
        undo = f"archive_{name}"
        yield (
            f"create_{name}",
            variant(_Objects.create, route=f"POST {objects}", status=201, ref="id", undo=undo, **write),
        )
        yield (
            f"update_{name}",
            variant(
                _Objects.update, route=f"PATCH {one}", ref="object_id", restores=(kind.table, "*"), **write
            ),
        )
        yield (
            undo,
            variant(
                _Objects.archive,
                route=f"DELETE {one}",
                status=204,
                ref="object_id",
                **write,
            ),
        )
        yield (
            f"upsert_{name}",
            variant(
                _Objects.upsert,
                route=f"POST {objects}/batch/upsert",
                ref="results.0.id",
                undo=undo,
                restores=(kind.table, "*"),
                **write,
            ),
        )
        yield f"get_{name}", variant(_Objects.get, effect="read", route=f"GET {one}", ref="object_id", **own)
        yield f"list_{path}", variant(_Objects.page, effect="read", route=f"GET {objects}", **own)
        yield f"search_{path}", variant(_Objects.search, effect="read", route=f"POST {objects}/search", **own)


class HubSpot(_Objects):
    """Contacts, deals, tickets and notes. HubSpot has no idempotency keys, and its search lags."""

    wire_names: ClassVar = {
        "GET *": ("?*", "?idProperty"),
        "PATCH *": ("*", "?idProperty"),
        "POST *": ("*", "filterGroups"),
    }


for _name, _operation in _operations():
    setattr(HubSpot, _name, _operation)
