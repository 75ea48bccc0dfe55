"""Planted bugs: a correct saga, and faulty variants of it for each class of bug.

Most variants override one behaviour of `Reference`, which their docstring describes. `sagaproof selfcheck`
verifies that each bug is detected, and that the controls, which are correct, have no findings.
"""

from sagaproof_scenarios.planted import (
    agent_scripts,
    cancellation,
    compensation,
    controls,
    error_handling,
    file_journal,
    incomplete_undo,
    keyless,
    keys,
    late_effects,
    leases,
    pivots,
    recovery,
    reruns,
    transactions,
    undo_registration,
)

__all__ = ["PLANTED"]

PLANTED = [
    *keys.PLANTED,
    *reruns.PLANTED,
    *undo_registration.PLANTED,
    *compensation.PLANTED,
    *recovery.PLANTED,
    *late_effects.PLANTED,
    *leases.PLANTED,
    *pivots.PLANTED,
    *keyless.PLANTED,
    *incomplete_undo.PLANTED,
    *cancellation.PLANTED,
    *file_journal.PLANTED,
    *error_handling.PLANTED,
    *agent_scripts.PLANTED,
    *transactions.PLANTED,
    *controls.CONTROLS,
    *transactions.CONTROLS,
    *leases.CONTROLS,
    *file_journal.CONTROLS,
    *agent_scripts.CONTROLS,
]
