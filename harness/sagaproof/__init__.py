"""A fault-injection harness for sagas and their compensations.

It makes every call fail, alone and in combination, including the calls that compensate. It reports the
smallest case in which the state of the services contradicts the outcome that the code reported. Names are
imported on first use.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from sagaproof._api.agent_machine import AgentMachine
    from sagaproof._api.explore import explore
    from sagaproof._checks.campaign_check import CampaignCheck
    from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, RunCheck, Verdict, violated
    from sagaproof._intercept.databases.declaration import database
    from sagaproof._intercept.direct import ToolError
    from sagaproof._intercept.world_handle import WorldHandle as World
    from sagaproof._model.claim import Claim
    from sagaproof._model.history import History
    from sagaproof._model.plan import Plan
    from sagaproof._model.script import AfterRestart, Answer, Script, ToolCall
    from sagaproof._rest.declaration import rest
    from sagaproof._search.scenario import Scenario
    from sagaproof._wire.declarations import observed, write
    from sagaproof._world.operation import Refusal, invariant, operation
    from sagaproof._world.system import System
    from sagaproof._world.table import Table
    from sagaproof.errors import SagaproofError

__version__: str
"""The version of the installed package."""

_WHERE = {
    "AgentMachine": "_api.agent_machine",
    "Facts": "_checks.protocol",
    "HELD": "_checks.protocol",
    "NOT_REACHED": "_checks.protocol",
    "violated": "_checks.protocol",
    "AfterRestart": "_model.script",
    "Answer": "_model.script",
    "CampaignCheck": "_checks.campaign_check",
    "Claim": "_model.claim",
    "History": "_model.history",
    "Plan": "_model.plan",
    "Refusal": "_world.operation",
    "RunCheck": "_checks.protocol",
    "SagaproofError": "errors",
    "Scenario": "_search.scenario",
    "Script": "_model.script",
    "System": "_world.system",
    "Table": "_world.table",
    "ToolCall": "_model.script",
    "ToolError": "_intercept.direct",
    "Verdict": "_checks.protocol",
    "World": "_intercept.world_handle",
    "database": "_intercept.databases.declaration",
    "explore": "_api.explore",
    "invariant": "_world.operation",
    "observed": "_wire.declarations",
    "operation": "_world.operation",
    "rest": "_rest.declaration",
    "write": "_wire.declarations",
}

__all__ = [
    "HELD",
    "NOT_REACHED",
    "AfterRestart",
    "AgentMachine",
    "Answer",
    "CampaignCheck",
    "Claim",
    "Facts",
    "History",
    "Plan",
    "Refusal",
    "RunCheck",
    "SagaproofError",
    "Scenario",
    "Script",
    "System",
    "Table",
    "ToolCall",
    "ToolError",
    "Verdict",
    "World",
    "database",
    "explore",
    "invariant",
    "observed",
    "operation",
    "rest",
    "violated",
    "write",
]


def __getattr__(name: str) -> Any:
    if name == "__version__":
        metadata = import_module("importlib.metadata")
        try:
            return metadata.version("sagaproof")
        except metadata.PackageNotFoundError:
            return "0+unknown"  # a copy of the source that was never installed
    if name not in _WHERE:
        msg = f"module 'sagaproof' has no attribute {name!r}"
        raise AttributeError(msg)
    module = import_module(f"sagaproof.{_WHERE[name]}")
    found = getattr(module, "WorldHandle" if name == "World" else name)
    globals()[name] = found
    return found


def __dir__() -> list[str]:
    return sorted([*globals(), *__all__])
