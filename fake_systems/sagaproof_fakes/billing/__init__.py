"""A billing service with customers, invoices, payments and credits, at `billing.test`.

| operation | route | effect | undone by |
|---|---|---|---|
| create_customer | POST /customers | reversible | delete_customer |
| delete_customer | DELETE /customers/{customer_id} | reversible | |
| set_customer_email | PUT /customers/{customer_id}/email | reversible | the address it had |
| get_customer | GET /customers/{customer_id} | read | |
| list_customers | GET /customers | read | |
| create_invoice | POST /invoices | reversible | delete_invoice |
| delete_invoice | DELETE /invoices/{invoice_id} | reversible | |
| finalize_invoice | POST /invoices/{invoice_id}/finalize | reversible | void_invoice |
| void_invoice | POST /invoices/{invoice_id}/void | reversible | |
| mark_uncollectible | POST /invoices/{invoice_id}/uncollectible | reversible | reopen_invoice |
| reopen_invoice | POST /invoices/{invoice_id}/reopen | reversible | |
| pay_invoice | POST /invoices/{invoice_id}/pay | compensable | refund_payment |
| get_invoice | GET /invoices/{invoice_id} | read | |
| list_invoices | GET /invoices | read | |
| authorize_payment | POST /authorizations | reversible | void_payment |
| void_payment | POST /payments/{payment_id}/void | reversible | |
| capture_payment | POST /payments/{payment_id}/capture | compensable | refund_payment |
| charge | POST /payments | compensable | refund_payment |
| refund_payment | POST /payments/{payment_id}/refund | compensable | |
| get_payment | GET /payments/{payment_id} | read | |
| list_payments | GET /payments | read | |
| list_refunds | GET /refunds | read | |
| issue_credit | POST /credits | compensable | reverse_credit |
| reverse_credit | POST /credits/{credit_id}/reverse | compensable | |
| issue_credits | POST /credit-batches | compensable | reverse_credits |
| reverse_credits | POST /credit-batches/{batch}/reverse | compensable | |
| get_credit | GET /credits/{credit_id} | read | |
| list_credits | GET /credits | read | |

Every write honours an idempotency key. Amounts are integers in minor units of the customer's currency, whose
code is lower case (`usd`). An unknown id gets 404 (`not_found`), a call that the current state forbids gets
409, and an invalid amount gets 422; nothing is applied then. A 409 whose code starts with `already_` means
that the requested state holds (`already_reversed`).

As in real services, not everything can be undone. A finalized invoice can be voided but never becomes a draft
again. A paid invoice cannot be voided (409 `invoice_paid`); credit it, or refund its payments, which reopens
it. A captured payment cannot be voided (409 `captured`), only refunded. A spent credit cannot be reversed
(409 `credit_spent`). A reversal adds a line and keeps the credit. An authorization that is not reusable is
gone once its capture is refunded.
"""

from sagaproof_fakes.billing.system import Billing

__all__ = ["Billing"]
