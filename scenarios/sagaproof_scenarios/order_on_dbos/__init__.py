"""The saga of `order_confirmation` as a DBOS workflow.

DBOS records the result of each step in SQLite or PostgreSQL, so that another process can resume after a
crash.

- `order-dbos` is correct. Each call and undo is a step with its own retries and a key derived from the
  workflow id. The mail comes last, and anything that cannot be resolved is escalated.
- `order-dbos-keyless` sends no idempotency keys. Steps run at least once, so a crash between a call and its
  record applies the call twice.
- `order-dbos-naive` registers an undo only after its step has succeeded, and never retries it.

They need DBOS: pip install "dbos>=3.4".
"""

from sagaproof_scenarios.order_on_dbos.scenarios import SCENARIOS

__all__ = ["SCENARIOS"]
