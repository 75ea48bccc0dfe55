"""Translate between the rows of the CRM and HubSpot's properties.

Some properties correspond to a field of the fake: `dealstage` to the `status` of an order. Every other one is
a field of the row under its own name, and so is a value that the fake's field cannot express, such as a
custom stage. Writing the previous properties back therefore gives the previous row.
"""

from collections.abc import Callable, Mapping
from decimal import Decimal, InvalidOperation
from typing import Any, Final, NamedTuple

from sagaproof import Refusal
from sagaproof_fakes._money import exponent, is_currency, major
from sagaproof_fakes._records import STAMPS, Row

type Properties = Mapping[str, str | None]

_STAGES: Final = {
    "pending": "appointmentscheduled",
    "confirmed": "closedwon",
    "cancelled": "closedlost",
    "fulfilled": "closedwon",
}
_TICKET_STAGES: Final = {"open": "1", "pending": "2", "solved": "4", "closed": "4"}
_PRIORITIES: Final = {"low": "LOW", "normal": "MEDIUM", "high": "HIGH", "urgent": "URGENT"}
_RESERVED: Final = frozenset({"id", "archived", "associations", *STAMPS})
_ESCAPE: Final = "property_"
"""The prefix of the field for a property that is named like one of the fake's fields."""

_AMOUNT_DIGITS_MAX: Final = 18


class Kind(NamedTuple):
    """A type of object, and the table that holds it.

    `blank` has the fake's fields of a new row. `shown` are the properties that a read returns by default.
    `derive` returns the properties that the fields imply, and `translate` the fields that properties imply.
    """

    name: str
    table: str
    blank: Row
    required: tuple[str, ...]
    shown: tuple[str, ...]
    derive: Callable[[Row], Properties]
    translate: Callable[[Properties], Row]

    def properties(self, row: Row) -> dict[str, str | None]:
        """Return the properties of a row. A cleared one that the fields imply is stored as ""."""
        own = {
            field.removeprefix(_ESCAPE): value or None
            for field, value in row.items()
            if field not in _RESERVED and field not in self.blank and value is not None
        }
        return {**self.derive(row), **own}

    def changes(self, row: Row, given: Properties) -> dict[str, Any]:
        """Return the fields of a row that change when these properties are written."""
        before = self.properties(row)
        after = {**before, **given}
        old, new = self.translate(before), self.translate(after)
        fields = {field: value for field, value in new.items() if value != old[field]}
        implied = self.derive({**row, **fields})
        for name, value in after.items():
            is_taken = name in _RESERVED or name in self.blank or name.startswith(_ESCAPE)
            field = _ESCAPE + name if is_taken else name
            fields[field] = None if value == implied.get(name) else value or ""
        return {field: value for field, value in fields.items() if row.get(field) != value}


def _key_of(names: Mapping[str, str], value: str | None, default: str) -> str:
    return next((key for key, name in names.items() if name == value), default)


def _of_contact(row: Row) -> Properties:
    first, _, last = row["name"].partition(" ")
    return {
        "email": row["email"],
        "firstname": first or None,
        "lastname": last or None,
        "lifecyclestage": "lead",
    }


def _to_contact(given: Properties) -> Row:
    return {"email": given["email"], "name": f"{given['firstname'] or ''} {given['lastname'] or ''}".rstrip()}


def _of_deal(row: Row) -> Properties:
    return {
        "amount": major(row["total"], row["currency"]) if row["total"] else None,
        "deal_currency_code": row["currency"].upper(),
        "dealstage": _STAGES[row["status"]],
        "pipeline": "default",
    }


def _to_deal(given: Properties) -> Row:
    currency = given["deal_currency_code"] or "USD"
    try:
        amount = Decimal(given["amount"] or 0)
    except InvalidOperation:
        amount = Decimal("NaN")
    if not (amount.is_finite() and amount.adjusted() < _AMOUNT_DIGITS_MAX and is_currency(currency.lower())):
        raise Refusal(400, "invalid", f"Property values were not valid: {given['amount']} {currency}")
    return {
        "total": max(0, int(amount.scaleb(exponent(currency)))),
        "currency": currency,
        "status": _key_of(_STAGES, given["dealstage"], "pending"),
    }


def _of_ticket(row: Row) -> Properties:
    return {
        "subject": row["subject"],
        "hs_pipeline": "0",
        "hs_pipeline_stage": _TICKET_STAGES[row["status"]],
        "hs_ticket_priority": _PRIORITIES[row["priority"]],
        "hubspot_owner_id": row["assignee"],
    }


def _to_ticket(given: Properties) -> Row:
    return {
        "subject": given["subject"],
        "status": _key_of(_TICKET_STAGES, given["hs_pipeline_stage"], "open"),
        "priority": _key_of(_PRIORITIES, given["hs_ticket_priority"], "normal"),
        "assignee": given["hubspot_owner_id"],
    }


KINDS: Final = {
    "contacts": Kind(
        "contact",
        "contacts",
        {"name": "", "email": None},
        (),
        ("email", "firstname", "lastname"),
        _of_contact,
        _to_contact,
    ),
    "deals": Kind(
        "deal",
        "orders",
        {"total": 0, "currency": "USD", "status": "pending", "contact": None},
        (),
        ("dealname", "amount", "closedate", "pipeline", "dealstage"),
        _of_deal,
        _to_deal,
    ),
    "tickets": Kind(
        "ticket",
        "tickets",
        {
            "subject": None,
            "status": "open",
            "priority": "normal",
            "assignee": None,
            "contact": None,
            "order": None,
        },
        ("hs_pipeline_stage",),
        (
            "subject",
            "content",
            "hs_pipeline",
            "hs_pipeline_stage",
            "hs_ticket_category",
            "hs_ticket_priority",
        ),
        _of_ticket,
        _to_ticket,
    ),
    "notes": Kind(
        "note",
        "notes",
        {"text": None, "ticket": None},
        ("hs_timestamp",),
        (),
        lambda row: {"hs_note_body": row["text"]},
        lambda given: {"text": given["hs_note_body"]},
    ),
}
"""The types of object by their name in a path."""
