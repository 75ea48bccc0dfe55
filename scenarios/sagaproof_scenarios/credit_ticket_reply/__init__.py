"""Issue a credit, solve the ticket and reply to the customer.

A customer's order arrived broken. An agent reads the order, credits its total of 2,500.00, marks the ticket
as solved and emails the customer. The three services share no transaction, and the mail service may be down.

Four variants have a common bug:

- `credit-rerun` reruns the whole saga after any failure.
- `credit-rederive` searches for the credit to reverse instead of recording its id.
- `credit-mail-first` sends the mail before the last step that can fail.
- `credit-late-push` registers each undo only after the response has arrived.

Three are correct, even if the process crashes:

- `credit-runtime` runs the same agent on `sagaproof.saga`, and sends the mail last.
- `credit-temporal` calls the same tools from a Temporal workflow. It needs `temporalio`.
- `reply-runtime` only sends the mail, and then adds a note to the ticket.
"""

from sagaproof_scenarios.credit_ticket_reply.scenarios import SCENARIOS

__all__ = ["SCENARIOS"]
