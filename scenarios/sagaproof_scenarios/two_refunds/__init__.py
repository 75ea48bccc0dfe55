"""Two refunds.

Two support agents refund the shipping fee of the same order at the same time. The payment is large enough for
billing to accept both.

- `two-refunds-naive` checks the order, refunds, and then marks the order. Both requests can pass the check.
- `two-refunds-claimed` first claims the order with a conditional UPDATE, which only one request wins.
"""

from sagaproof_scenarios.two_refunds.scenarios import SCENARIOS

__all__ = ["SCENARIOS"]
