"""A CRM with contacts, orders and tickets, at `crm.test`.

| operation | route | effect | undone by |
|---|---|---|---|
| create_contact | POST /contacts | reversible | delete_contact |
| delete_contact | DELETE /contacts/{contact_id} | reversible | |
| get_contact | GET /contacts/{contact_id} | read | |
| list_contacts | GET /contacts | read | |
| get_order | GET /orders/{order_id} | read | |
| list_orders | GET /orders | read | |
| set_order_status | PUT /orders/{order_id}/status | reversible | the status it had |
| fulfil_order | POST /orders/{order_id}/fulfilment | irreversible | nothing |
| get_ticket | GET /tickets/{ticket_id} | read | |
| list_tickets | GET /tickets | read | |
| set_ticket_priority | PUT /tickets/{ticket_id}/priority | convergent | |
| set_ticket_status | PUT /tickets/{ticket_id}/status | reversible | the status it had |
| assign_ticket | PUT /tickets/{ticket_id}/assignee | reversible | the assignee it had |
| add_note | POST /tickets/{ticket_id}/notes | reversible | delete_note |
| delete_note | DELETE /notes/{note_id} | reversible | |
| add_notes | POST /note-batches | reversible | delete_notes |
| delete_notes | DELETE /note-batches/{batch} | reversible | |
| list_notes | GET /tickets/{ticket_id}/notes | read | |
| add_public_reply | POST /tickets/{ticket_id}/replies | irreversible | nothing |
| list_replies | GET /tickets/{ticket_id}/replies | read | |

Every write honours an idempotency key. A response is the current row; a write to one field also returns its
old value as `previous`. Contacts, orders and tickets have a `version` that increases with each change. A
write with If-Match for another version gets 412 (`version_mismatch`), and without If-Match the last write
wins. Amounts are in minor units of `currency`.

These conflicts get 409: an address that is taken (`contact_exists`), deleting a contact that has orders
(`contact_in_use`), changing a closed ticket (`ticket_closed`), and changing a fulfilled order
(`illegal_transition`).
"""

from sagaproof_fakes.crm.system import Crm

__all__ = ["Crm"]
