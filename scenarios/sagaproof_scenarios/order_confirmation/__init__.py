"""Confirm an order in the CRM, draft its invoice and email the customer.

Two faulty variants use a list of (execute, compensate) pairs, as many code bases do:

- `order-pairs` only logs a failed undo, and re-raises the original error.
- `order-undo-once` retries undos, but treats "already undone" as a failure.

Two variants are correct:

- `order-by-hand` uses idempotency keys, fences and escalation, without any framework.
- `order-runtime` uses `sagaproof.saga`, and also resumes after a crash.
"""

from sagaproof_scenarios.order_confirmation.scenarios import SCENARIOS

__all__ = ["SCENARIOS"]
