"""Declare states that a campaign should reach: `@explore(sometimes=[Sometimes(...)])`.

A `Sometimes` consists of stages. Each has a description and a function that tells from a history whether the
run reached it.
"""

from sagaproof._sometimes.protocol import Sometimes, Stage

__all__ = ["Sometimes", "Stage"]
