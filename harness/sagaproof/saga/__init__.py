"""The production runtime: run tool calls as a saga that completes, is compensated or is escalated.

Most names are imported on first use, because the harness needs `redaction` and `advice` without the engine.
`advice` and `tool` cannot be lazy: importing their modules would rebind the names.
"""

from sagaproof.saga.advice import advice
from sagaproof.saga.errors import NotApplied, NothingToUndo, PartialEffect, SagaError, SagaMisuse, ToolMistake
from sagaproof.saga.tool import ABSENT, IN_FLIGHT, EffectClass, Found, Retry, Step, Tool, Unseen, tool
lazy from sagaproof.saga._cases.case import CallableDesk, Case, CaseStep, Desk, LogDesk
lazy from sagaproof.saga._engine.admission import Call
lazy from sagaproof.saga._engine.ending import Ending, Status
lazy from sagaproof.saga._engine.pivot import PivotView
lazy from sagaproof.saga._journal.leases import Lease, LeasedJournal, ParkedSaga
lazy from sagaproof.saga._journal.spent_keys import spent_keys_of
lazy from sagaproof.saga._journal.sqlite import SqliteJournal
lazy from sagaproof.saga._journal.state import Decided
lazy from sagaproof.saga._tools.classify import Verdict
lazy from sagaproof.saga._tools.result import Outcome, Result
lazy from sagaproof.saga.aio import AsyncRuntime, AsyncSaga
lazy from sagaproof.saga.decision import Choice, Decision, DecisionRefused
lazy from sagaproof.saga.journal import (
    Journal,
    JournalError,
    Leased,
    Parked,
    Record,
    Superseded,
    UnreadableJournal,
)
lazy from sagaproof.saga.runtime import Runtime, Saga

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
