"""The one place that lists the sometimes properties, in the order in which reports name them."""

from collections.abc import Sequence

from sagaproof._model.script import OPAQUE, Script
from sagaproof._sometimes.agent import agent
from sagaproof._sometimes.compensation import UNDOING, UNWINDING
from sagaproof._sometimes.concurrent_writes import CONCURRENT_WRITES
from sagaproof._sometimes.crashes import CRASH_PROPERTIES
from sagaproof._sometimes.late_calls import LATE_CALLS
from sagaproof._sometimes.pivots import MAILING, PAST_PIVOT, PIVOTS
from sagaproof._sometimes.protocol import Sometimes
from sagaproof._sometimes.retries import COMPLETING, THROTTLING


def sometimes(scripts: Sequence[Script] = (OPAQUE,)) -> tuple[Sometimes, ...]:
    """Return all built-in properties. Those about giving up depend on the length of the scripts."""
    return (
        *COMPLETING,
        *UNDOING,
        *UNWINDING,
        *LATE_CALLS,
        *PIVOTS,
        *PAST_PIVOT,
        *CRASH_PROPERTIES,
        *THROTTLING,
        *CONCURRENT_WRITES,
        *MAILING,
        *agent(scripts),
    )
