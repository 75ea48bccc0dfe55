"""The production runtime: run tool calls as a saga that completes, is compensated or is escalated."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sagaproof.saga import _aliases
from sagaproof.saga._cases.case import CallableDesk, Case, CaseStep, Desk, LogDesk
from sagaproof.saga._engine.admission import Call
from sagaproof.saga._engine.ending import Ending, Status
from sagaproof.saga._engine.pivot import PivotView
from sagaproof.saga._journal.leases import Lease, LeasedJournal, ParkedSaga
from sagaproof.saga._journal.sqlite import SqliteJournal
from sagaproof.saga._journal.state import Decided
from sagaproof.saga._tools.classify import Verdict
from sagaproof.saga._tools.result import Outcome, Result
from sagaproof.saga.advice import advice
from sagaproof.saga.aio import AsyncRuntime, AsyncSaga
from sagaproof.saga.decision import Choice, Decision, DecisionRefused
from sagaproof.saga.errors import NotApplied, NothingToUndo, PartialEffect, SagaError, SagaMisuse, ToolMistake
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
from sagaproof.saga.tool import ABSENT, IN_FLIGHT, EffectClass, Found, Retry, Step, Tool, Unseen, tool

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
    "tool",
]

_aliases.install()

if not TYPE_CHECKING:  # a visible `__getattr__` would make type checkers accept any name
    __getattr__ = _aliases.import_alias
