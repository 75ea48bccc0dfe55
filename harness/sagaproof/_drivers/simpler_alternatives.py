"""Advise against a saga where the fault-free run shows that something simpler would do."""

from collections.abc import Iterable

from sagaproof._model.claim import Claim
from sagaproof._model.fault import FORWARDED
from sagaproof._model.history import History
from sagaproof._model.point import Phase
from sagaproof.saga.advice import advice


def advice_for(baselines: Iterable[History]) -> list[str]:
    """Return the advice for these runs. Incomplete runs, own backends and vendors get none."""
    whole = [h for h in baselines if h.claim is Claim.COMPLETED and h.script.give_up_after is None]
    operations = [call.operation for history in whole for call in history.calls]
    if any(FORWARDED in one.traits or one.is_commit or one.vendor for one in operations):
        return []
    called = {
        call.operation.full: (int(call.operation.cls), _system(call.operation.system))
        for history in whole
        for call in history.calls
        if call.phase is Phase.FORWARD
    }
    return advice(called.values()) if called else []


def _system(name: str) -> str | None:
    """Return the system of a call. A wrapped callable may reach any."""
    return None if name == "tools" else name
