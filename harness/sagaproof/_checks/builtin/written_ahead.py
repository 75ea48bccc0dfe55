"""`written-ahead`: a saga records each call durably before it sends it."""

import re
from collections.abc import Iterator
from typing import Final

from sagaproof._checks.analysis.crash import (
    CRASHES,
    came_back,
    deaths,
    is_named_in_escalation,
    last_note,
    steps_forward,
)
from sagaproof._checks.analysis.wording import call_at, call_text
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.event import Died, ToolRequested
from sagaproof._model.history import Call, History
from sagaproof._model.mentions import mentions, words_of
from sagaproof._model.operation import EffectClass

_TOOLS: Final = "tools"
_RANDOM: Final = re.compile(r"[\da-f]{8}-[\da-f]{4}-4[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}")
"""A UUID of version 4 (RFC 9562, section 5.4): it cannot be derived again."""


class WrittenAhead(Builtin):
    """Write-ahead logging.

    When the process crashes, each reversible, compensable or irreversible call since its last durable write
    must have been recorded before it was first sent. A record names the call's key, its operation, its tool
    or, if it has no key, all of its string arguments. A random key must itself be in a record. Alternatively,
    a later process shows that it knows of the call: it retries it with its key, compensates it, looks it up,
    or names it in an escalation. An agent that repeats its own call does not show this. Compensations are not
    checked. Reached when a process crashed after such a call.
    """

    slug = "written-ahead"
    traits = Traits(
        "strict",
        Mistake.FORGOTTEN_AFTER_CRASH,
        "symptom",
        scope="saga",
        needs_journal=True,
        best_effort="exempt",
        is_risk=True,
    )

    def applies(self, facts: Facts) -> bool:
        """Applies if the saga has a durable store, can be restarted, and has effects to compensate."""
        return (
            facts.durable
            and bool(facts.faults & CRASHES)
            and any(c >= EffectClass.REVERSIBLE for c in facts.classes)
        )

    def judge(self, history: History) -> Verdict:
        """Check the calls that were open at each crash."""
        if not history.restarted or not _writes_durably(history):
            return NOT_REACHED
        reached = False
        for death in deaths(history):
            for call in _open_at(history, death):
                reached = True
                if not _is_known(history, call, death):
                    return _unwritten(history, call, death)
        return HELD if reached else NOT_REACHED


def _writes_durably(history: History) -> bool:
    """Whether the fault-free run writes to a durable store."""
    return bool((history.twin or history).records)


def _open_at(history: History, death: int) -> Iterator[Call]:
    """Return the calls that the crashed process had started since its last durable write."""
    since = max(last_note(history, death), max((d for d in deaths(history) if d < death), default=-1))
    return (call for call in steps_forward(history) if since < call.started < death)


def _is_known(history: History, call: Call, death: int) -> bool:
    by_agent = history.script.opaque
    return any(
        _is_written(history, one)
        or is_named_in_escalation(history, one)
        or came_back(history, one, death, by_agent=by_agent)
        for one in (call, *_tools_around(history, call))
    )


def _tools_around(history: History, call: Call) -> Iterator[Call]:
    """The wrapped tools that were at work when a call was first made: it may well be part of them."""
    for other in history.calls:
        if other.operation.system == _TOOLS and other is not call:
            spans = ((a.position, a.told_position) for a in other.arrivals)
            if any(begun < call.started and not begun < ended < call.started for begun, ended in spans):
                yield other


def _is_written(history: History, call: Call) -> bool:
    records = [words_of(record) for at, record in history.records if at < call.started]
    key = call.first.key
    if key is not None and any(mentions(words, key) for words in records):
        return True
    drawn = [] if key is None else _RANDOM.findall(key)
    if not all(any(mentions(words, part) for words in records) for part in drawn):
        return False
    names = {call.operation.name, call.operation.full, _tool_of(history, call)}
    if any(mentions(words, name) for name in names for words in records):
        return True
    texts = {text for text in call.first.args.values() if isinstance(text, str)}
    if key is not None or not texts:
        return False  # another call may have the same arguments, and a key was there to tell them apart
    return any(all(mentions(words, text) for text in texts) for words in records)


def _tool_of(history: History, call: Call) -> str | None:
    """The tool that the agent had called last when this call was first made."""
    requests = (e for e in reversed(history.events[: call.started]) if isinstance(e, ToolRequested))
    return next((event.tool for event in requests), None)


def _unwritten(history: History, call: Call, death: int) -> Verdict:
    died = history.events[death]
    assert isinstance(died, Died)
    key = f" with key {call.first.key}" if call.first.key else ""
    return violated(
        f"the process crashed after sending {call_text(call)}, which it had not recorded",
        because=f"{call_at(call)}{key} was sent before any record named it; "
        f"the process crashed at {died.point}, and recovery never returned to the call",
        calls=[call.index],
    )
