"""The production runtime: run tool calls as a saga that completes, is compensated or is escalated.

Most names are imported on first use, because the harness needs `redaction` and `advice` without the engine.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

from sagaproof.saga.advice import advice
from sagaproof.saga.errors import NotApplied, NothingToUndo, PartialEffect, SagaError, SagaMisuse, ToolMistake
from sagaproof.saga.tool import ABSENT, IN_FLIGHT, EffectClass, Found, Retry, Step, Tool, Unseen, tool

if TYPE_CHECKING:
    from sagaproof.saga._cases.case import CallableDesk, Case, CaseStep, Desk, LogDesk
    from sagaproof.saga._engine.admission import Call
    from sagaproof.saga._engine.ending import Ending, Status
    from sagaproof.saga._engine.pivot import PivotView
    from sagaproof.saga._journal.leases import Lease, LeasedJournal, ParkedSaga
    from sagaproof.saga._journal.spent_keys import spent_keys_of
    from sagaproof.saga._journal.sqlite import SqliteJournal
    from sagaproof.saga._journal.state import Decided
    from sagaproof.saga._tools.classify import Verdict
    from sagaproof.saga._tools.result import Outcome, Result
    from sagaproof.saga.aio import AsyncRuntime, AsyncSaga
    from sagaproof.saga.decision import Choice, Decision, DecisionRefused
    from sagaproof.saga.journal import (
        Journal,
        JournalError,
        Leased,
        Parked,
        Record,
        Superseded,
        UnreadableJournal,
    )
    from sagaproof.saga.runtime import Runtime, Saga

# `advice` and `tool` cannot be deferred: importing their modules would rebind the names.
_DEFERRED: Final = {
    "_cases.case": ("CallableDesk", "Case", "CaseStep", "Desk", "LogDesk"),
    "_engine.admission": ("Call",),
    "_engine.ending": ("Ending", "Status"),
    "_engine.pivot": ("PivotView",),
    "_journal.leases": ("Lease", "LeasedJournal", "ParkedSaga"),
    "_journal.spent_keys": ("spent_keys_of",),
    "_journal.sqlite": ("SqliteJournal",),
    "_journal.state": ("Decided",),
    "_tools.classify": ("Verdict",),
    "_tools.result": ("Outcome", "Result"),
    "aio": ("AsyncRuntime", "AsyncSaga"),
    "decision": ("Choice", "Decision", "DecisionRefused"),
    "journal": ("Journal", "JournalError", "Leased", "Parked", "Record", "Superseded", "UnreadableJournal"),
    "runtime": ("Runtime", "Saga"),
}

__all__ = [
    "ABSENT",
    "IN_FLIGHT",
    "AsyncRuntime",
    "AsyncSaga",
    "Call",
    "CallableDesk",
    "Case",
    "CaseStep",
    "Choice",
    "Decided",
    "Decision",
    "DecisionRefused",
    "Desk",
    "EffectClass",
    "Ending",
    "Found",
    "Journal",
    "JournalError",
    "Lease",
    "Leased",
    "LeasedJournal",
    "LogDesk",
    "NotApplied",
    "NothingToUndo",
    "Outcome",
    "Parked",
    "ParkedSaga",
    "PartialEffect",
    "PivotView",
    "Record",
    "Result",
    "Retry",
    "Runtime",
    "Saga",
    "SagaError",
    "SagaMisuse",
    "SqliteJournal",
    "Status",
    "Step",
    "Superseded",
    "Tool",
    "ToolMistake",
    "UnreadableJournal",
    "Unseen",
    "Verdict",
    "advice",
    "spent_keys_of",
    "tool",
]

if not TYPE_CHECKING:  # a visible `__getattr__` would make type checkers accept any name

    def __getattr__(name: str) -> Any:
        for module, names in _DEFERRED.items():
            if name in names:
                globals()[name] = getattr(import_module(f"{__name__}.{module}"), name)
                return globals()[name]
        if name in {*_DEFERRED, "redaction"}:
            return import_module(f"{__name__}.{name}")
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})
