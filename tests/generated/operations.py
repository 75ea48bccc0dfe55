"""The operations of the four fakes from which sagas are built. The mocks imitate the same API."""

from dataclasses import dataclass, field

TICKET = {"id": "t_9104", "contact": "con_3", "status": "open", "assignee": "ada"}
FIELD_VALUES = {"status": ("open", "pending", "solved"), "assignee": ("ada", "bo", "cy")}


@dataclass(frozen=True)
class Operation:
    service: str
    name: str
    route: str
    argument: str  # the one that differs from step to step
    noun: str  # what it creates or changes
    fixed: dict[str, str] = field(default_factory=dict, compare=False)
    undo: str = ""
    undo_route: str = ""
    other_field: str = ""  # of its result, which a bug takes for the id
    replaces: Operation | None = None  # the call that comes first in the same step

    @property
    def is_pivot(self):
        return not self.undo

    @property
    def is_update(self):
        """Whether it is compensated by writing the old value back."""
        return self.undo == self.name

    @property
    def compensation(self):
        """The name of the saga's function that compensates it."""
        if self.replaces:
            return f"undo_{self.name}"
        return f"restore_{self.argument}" if self.is_update else self.undo

    @property
    def has_fallback(self):
        """Whether another customer can take the place of its own."""
        return "customer" in self.fixed


_CUSTOMER = {"customer": "cus_7"}
_ACCOUNTS = {"debit": "goodwill", "credit": "cash"}
_TICKET = {"ticket_id": TICKET["id"]}
_MAIL = {"to": "kim@acme.test", "subject": "Your order"}

_AUTHORIZE = Operation("billing", "authorize_payment", "POST /authorizations", "amount", "payment", _CUSTOMER,
                       "void_payment", "POST /payments/{payment_id}/void")  # fmt: skip
UNDOABLE = (
    Operation("billing", "issue_credit", "POST /credits", "amount", "credit", _CUSTOMER,
              "reverse_credit", "POST /credits/{credit_id}/reverse", "customer"),
    Operation("billing", "charge", "POST /payments", "amount", "payment", _CUSTOMER,
              "refund_payment", "POST /payments/{payment_id}/refund", "customer"),
    Operation("billing", "capture_payment", "POST /payments/{payment_id}/capture", "amount", "payment", {},
              "refund_payment", "POST /payments/{payment_id}/refund", "customer", _AUTHORIZE),
    Operation("crm", "add_note", "POST /tickets/{ticket_id}/notes", "text", "note", _TICKET,
              "delete_note", "DELETE /notes/{note_id}", "text"),
    Operation("crm", "set_ticket_status", "PUT /tickets/{ticket_id}/status", "status", "ticket", _TICKET,
              "set_ticket_status", "PUT /tickets/{ticket_id}/status", "contact"),
    Operation("crm", "assign_ticket", "PUT /tickets/{ticket_id}/assignee", "assignee", "ticket", _TICKET,
              "assign_ticket", "PUT /tickets/{ticket_id}/assignee", "contact"),
    Operation("ledger", "post_transfer", "POST /transfers", "amount", "transfer",
              {**_ACCOUNTS, "reference": "order_7"},
              "reverse_transfer", "POST /transfers/{transfer_id}/reverse", "reference"),
    Operation("mail", "create_draft", "POST /drafts", "body", "draft", _MAIL,
              "delete_draft", "DELETE /drafts/{draft_id}", "to"),
)  # fmt: skip
PIVOTS = (
    Operation("mail", "send", "POST /messages", "body", "message", _MAIL),
    Operation("crm", "add_public_reply", "POST /tickets/{ticket_id}/replies", "text", "reply", _TICKET),
)
