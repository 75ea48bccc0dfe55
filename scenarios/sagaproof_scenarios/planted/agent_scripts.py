"""The bugs of `agent_decisions.py`, each with a minimal script that exposes it.

An `AgentMachine` generates the agent's decisions itself, but the explorer needs them as a script.
"""

from dataclasses import replace
from typing import Final

from sagaproof import Script, ToolCall
from sagaproof.machine import IfFailed
from sagaproof.planted import Planted
from sagaproof_scenarios.planted.agent_decisions import DECIDING

_CUSTOMER: Final = ToolCall(
    "customer", {"name": "Kim", "email": "kim@example.test", "reference": "4921"}, "call_1"
)
_BOOK: Final = ToolCall(
    "book", {"debit": "receivables", "credit": "sales", "amount": 250000, "reference": "4921"}, "call_2"
)
_MAIL: Final = ToolCall(
    "mail", {"to": "kim@example.test", "subject": "Order 4921", "body": "Ready."}, "call_3"
)

_ASKS_AGAIN: Final = Script(
    "asks again under a new id", (_CUSTOMER._replace(if_failed=(_CUSTOMER._replace(call_id="call_9"),)),)
)
_CONTINUES: Final = Script(
    "goes on after a failure", (_CUSTOMER, _BOOK._replace(if_failed=IfFailed.GO_ON), _MAIL)
)
_MAILS_EARLY: Final = Script("mails in the middle", (_CUSTOMER, _MAIL, _BOOK))
_CHANGES_PLAN: Final = Script("decides otherwise after a restart", (_CUSTOMER,), after_restart=(_BOOK,))
_REPLANS: Final = Script(
    "plans anew after a restart", (_CUSTOMER,), after_restart=(_CUSTOMER._replace(call_id="call_9"),)
)

_SCRIPTS: Final = {
    "A01": (_ASKS_AGAIN,),
    "A02": (_ASKS_AGAIN,),
    "A03": (_CONTINUES,),
    "A04": (_CONTINUES,),
    "A05": (_MAILS_EARLY,),
    "A06": (_CHANGES_PLAN,),
    "A00": (_ASKS_AGAIN, _CONTINUES, _CHANGES_PLAN, _REPLANS),
}


_FAMILIES: Final = ("crash", "lost answer", "rejection")
"""The faults that hide an outcome from the agent or reject its call. All families would take minutes."""


def _with_scripts(planted: Planted) -> Planted:
    """Attach the scripts of a bug. A07 already has its own."""
    if planted.id not in _SCRIPTS:
        return planted
    assert planted.scenario is not None
    scenario = replace(planted.scenario, scripts=_SCRIPTS[planted.id])
    # The agent's decisions alone expose A05, without any fault.
    faults = 0 if planted.id == "A05" else planted.faults
    return replace(
        planted, scenario=scenario, faults=faults, families=_FAMILIES if planted.is_control else ()
    )


PLANTED = tuple(_with_scripts(planted) for planted in DECIDING if not planted.is_control)
CONTROLS = tuple(_with_scripts(planted) for planted in DECIDING if planted.is_control)
