"""An append-only, hash-chained, double-entry ledger at `ledger.test`.

| operation | route | effect | undone by |
|---|---|---|---|
| create_account | POST /accounts | reversible | close_account |
| close_account | POST /accounts/{account_id}/close | reversible | |
| get_account | GET /accounts/{account_id} | read | |
| list_accounts | GET /accounts | read | |
| post_transfer | POST /transfers | compensable | reverse_transfer |
| reverse_transfer | POST /transfers/{transfer_id}/reverse | compensable | |
| post_transfers | POST /transfer-batches | compensable | reverse_transfers |
| reverse_transfers | POST /transfer-batches/{batch}/reverse | compensable | |
| create_pending | POST /pending | compensable | void_pending |
| post_pending | POST /pending/{pending_id}/post | compensable | reverse_transfer |
| void_pending | POST /pending/{pending_id}/void | compensable | |
| get_transfer | GET /transfers/{transfer_id} | read | |
| list_transfers | GET /transfers | read | |
| list_entries | GET /entries | read | |
| get_trial_balance | GET /trial-balance | read | |

Nothing is edited or deleted. Each write appends an entry, sealed by a SHA-256 hash of its content and the
previous hash. Balances and the states of transfers are derived from the entries. A reversed transfer counts
as gone, although its counter-entry remains.

Every write honours an idempotency key. A transfer is `debit`, `credit` and `amount` in minor units, or
`postings` that balance in each currency. Each account has one currency. A pending transfer is posted or
voided once. Posting all or part of it creates a transfer with its own id, and releases the rest.

These conflicts get 409: reversing money that has left an account without overdraft (`insufficient_funds`), a
frozen account (`account_frozen`), a pending transfer that is resolved (`already_posted`, `already_void`,
`pending_settled`, `pending_void`), a second reversal (`already_reversed`), and reversing a reversal
(`is_reversal`). A code that starts with `already_` means that the requested state holds. An unknown id gets
404 (`not_found`), and unbalanced postings get 422.
"""

from sagaproof_fakes.ledger.system import Ledger

__all__ = ["Ledger"]
