"""Set the priorities of three tickets.

Each write is convergent: it sets a desired state, is safe to repeat and needs no undo. Retries and escalation
are enough, so sagaproof advises that a saga is unnecessary here.

- `triage-convergent` runs the agent on `sagaproof.saga`.
"""

from sagaproof_scenarios.triage.scenarios import SCENARIOS

__all__ = ["SCENARIOS"]
