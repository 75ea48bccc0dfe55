"""A goodwill credit, with parallel tool calls or with an operator's decision.

The agent requests two calls in one turn: a credit of 20.00 in billing, and a ledger transfer of the same
amount from goodwill to receivables. When both have returned, it emails the customer. The calls can arrive in
either order. Compensation must work in both cases, and the mail must wait until both outcomes are known.

- `goodwill-parallel` runs this on the async runtime.
- `goodwill-decided` issues the credit, sends the mail and then updates a ticket. If the saga escalates, an
  operator sends two conflicting decisions, and only the first is applied.
"""

from sagaproof_scenarios.goodwill.scenarios import SCENARIOS

__all__ = ["SCENARIOS"]
