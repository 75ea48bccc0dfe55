"""A fault-injection harness for sagas and their compensations.

It makes every call fail, alone and in combination, including the calls that compensate. It reports the
smallest case in which the state of the services contradicts the outcome that the code reported. Names are
imported on first use.
"""

lazy from importlib import metadata

lazy from sagaproof._api.agent_machine import AgentMachine
lazy from sagaproof._api.explore import explore
lazy from sagaproof._checks.campaign_check import CampaignCheck
lazy from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, RunCheck, Verdict, violated
lazy from sagaproof._intercept.databases.declaration import database
lazy from sagaproof._intercept.direct import ToolError
lazy from sagaproof._intercept.world_handle import WorldHandle as World
lazy from sagaproof._model.claim import Claim
lazy from sagaproof._model.history import History
lazy from sagaproof._model.plan import Plan
lazy from sagaproof._model.script import AfterRestart, Answer, Script, ToolCall
lazy from sagaproof._rest.declaration import rest
lazy from sagaproof._search.scenario import Scenario
lazy from sagaproof._wire.declarations import observed, write
lazy from sagaproof._world.operation import Refusal, invariant, operation
lazy from sagaproof._world.system import System
lazy from sagaproof._world.table import Table
lazy from sagaproof.errors import SagaproofError

__version__: str
"""The version of the installed package."""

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


def __getattr__(name: str) -> str:
    if name != "__version__":
        raise AttributeError(f"module 'sagaproof' has no attribute {name!r}")
    try:
        return metadata.version("sagaproof")
    except metadata.PackageNotFoundError:
        return "0+unknown"  # a copy of the source that was never installed
