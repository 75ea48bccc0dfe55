"""A mail service with drafts, scheduled mails, sent mails and bounces, at `mail.test`.

| operation | route | effect | undone by |
|---|---|---|---|
| create_draft | POST /drafts | reversible | delete_draft |
| delete_draft | DELETE /drafts/{draft_id} | reversible | |
| get_draft | GET /drafts/{draft_id} | read | |
| list_drafts | GET /drafts | read | |
| send_draft | POST /drafts/{draft_id}/send | irreversible | nothing |
| schedule_send | POST /scheduled | reversible | cancel_scheduled, until it is due |
| cancel_scheduled | POST /scheduled/{scheduled_id}/cancel | reversible | |
| get_scheduled | GET /scheduled/{scheduled_id} | read | |
| list_scheduled | GET /scheduled | read | |
| send | POST /messages | irreversible | nothing |
| send_many | POST /mailings | irreversible | nothing |
| get_message | GET /messages/{message_id} | read | |
| list_messages | GET /messages | read | |
| list_bounces | GET /bounces | read | |

Every write honours an idempotency key; without one, a retry sends a second mail. A sent mail can only be
corrected, by another one that names it in `corrects`. A scheduled mail counts as sent once it is due on the
world's clock, and cancelling it then gets 409 (`already_sent`). An accepted mail may bounce later without
notice: read `GET /bounces`.
"""

from sagaproof_fakes.mail.system import Mail

__all__ = ["Mail"]
