"""The contacts of the CRM."""

from typing import TYPE_CHECKING, Any

from sagaproof import Refusal, Table, invariant, operation
from sagaproof_fakes._people import Person, person
from sagaproof_fakes._records import ARCHIVED, STAMPS, Records, Row
from sagaproof_fakes.crm._state import check_version

if TYPE_CHECKING:
    from sagaproof.effects import Effect


class Contacts(Records):
    """Contacts: one e-mail address, one contact."""

    unique_fields = Table()
    contacts = Table(gone=ARCHIVED, volatile=STAMPS)

    def add_contact(
        self,
        contact_id: str | None = None,
        *,
        name: str | None = None,
        email: str | None = None,
        locale: str | None = None,
    ) -> Row:
        """Add a contact and return its row. Missing values are generated deterministically.

        With a `locale`, such as "ja_JP", the name comes from Faker.
        """
        key = self._new_id(self.contacts, "con", contact_id)
        if name is None or email is None:
            made_up = self._somebody_new(locale)
            name, email = name or made_up.name, email or made_up.email
        return self._insert(self.contacts, {"id": key, "name": name, "email": email})

    def make_unique(self, field: str) -> None:
        """Make a custom field unique in each table, as an administrator would. Only a dialect writes one."""
        self.unique_fields.put(field, {"id": field})

    @operation(
        effect="reversible",
        route="POST /contacts",
        status=201,
        ref="id",
        undo="delete_contact",
        meanwhile={"meddled": "_name_corrected", "consumed": "_contact_orders"},
    )
    def create_contact(self, email: str, name: str) -> Row:
        """Create a contact. An address that is taken, in any letter case, gets 409."""
        if "@" not in email:
            raise Refusal(422, "invalid_email", f"{email!r} is not an e-mail address")
        for row in self._with_email(email):
            raise Refusal(409, "contact_exists", f"contact exists, with id {row['id']}")
        key = self._new_id(self.contacts, "con", None)
        return self._insert(self.contacts, {"id": key, "name": name, "email": email})

    @operation(effect="reversible", route="DELETE /contacts/{contact_id}", ref="contact_id")
    def delete_contact(self, contact_id: str, if_match: str | None = None) -> Row:
        """Remove a customer to whom nothing refers yet (else 409)."""
        row = self._find(self.contacts, contact_id)
        check_version(row, if_match)
        users = [table.name for table in self.tables if table.where(contact=contact_id)]
        if users:
            raise Refusal(409, "contact_in_use", f"contact {contact_id} has {' and '.join(users)}")
        self.contacts.drop(contact_id)
        return row

    @operation(effect="read", route="GET /contacts/{contact_id}")
    def get_contact(self, contact_id: str) -> Row:
        """Read one contact."""
        return self._find(self.contacts, contact_id)

    @operation(effect="read", route="GET /contacts")
    def list_contacts(self, email: str | None = None) -> Row:
        """Read all contacts, or the one with an e-mail address."""
        return {"data": list(self.contacts.rows.values()) if email is None else self._with_email(email)}

    @invariant
    def one_contact_per_address(self) -> str:
        """No two contacts share an email address."""
        seen: dict[str, str] = {}
        for row in self._with_address():
            other = seen.setdefault(row["email"].lower(), row["id"])
            if other != row["id"]:
                return f"contacts {other} and {row['id']} have one address, {row['email']}"
        return ""

    def _name_corrected(self, effect: Effect) -> None:
        """A colleague corrects the name of a contact."""
        row = self._find(self.contacts, str(effect.ref))
        self._write(self.contacts, row, name=f"Dr. {row['name']}")

    def _contact_orders(self, effect: Effect) -> None:
        """A contact orders something: it cannot be removed any more. How, is with the orders."""
        raise NotImplementedError

    def _with_email(self, email: str) -> list[Row]:
        return [row for row in self._with_address() if row["email"].lower() == email.lower()]

    def _with_address(self) -> list[Row]:
        return [row for row in self.contacts.rows.values() if row["email"] and not row.get("archived")]

    def _somebody_new(self, locale: str | None) -> Person:
        n = len(self.contacts) + 1
        while self._with_email(person(n, locale).email):
            n += 1
        return person(n, locale)

    def _write(self, table: Table, row: Row, **fields: Any) -> Row:
        """Set fields of a row; its version rises only if one of them is different."""
        if all(row[field] == value for field, value in fields.items()):
            return row
        return self._update(table, row, fields)
