"""Dual write.

A handler stores an order in its own database and mails a confirmation. No transaction covers both. Its queue
delivers the request again after a failure or a crash, and sometimes after a success.

- `dual-write-naive` commits and then sends. If it stops in between, the next delivery finds the order and
  does nothing, so the mail is never sent.
- `dual-write-outbox` commits the mail to an outbox table with the order. A relay sends it from there.
"""

from sagaproof_scenarios.dual_write.scenarios import SCENARIOS

__all__ = ["SCENARIOS"]
