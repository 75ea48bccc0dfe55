"""The tools of `on_runtime`, unchanged, as activities. This module stays outside Temporal's sandbox."""

from typing import Final

from sagaproof.saga import CallableDesk
from sagaproof.saga.temporal import TemporalRuntime
from sagaproof_scenarios.credit_ticket_reply.on_runtime import issue_credit, read_order, reply, set_status
from sagaproof_scenarios.keyed_api import KeyedApi

__all__ = ["RUNTIME"]

RUNTIME: Final = TemporalRuntime(
    [read_order, issue_credit, set_status, reply], desk=CallableDesk(KeyedApi().open_case)
)
