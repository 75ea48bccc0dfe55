"""Operate on a production journal and describe it, for the `sagaproof saga` commands."""

import asyncio
import re
import sys
import time
from datetime import timedelta
from importlib import import_module
from pathlib import Path
from typing import Any

from sagaproof.errors import UsageError
from sagaproof.saga import (
    AsyncRuntime,
    Case,
    Decision,
    Ending,
    Retry,
    Runtime,
    SqliteJournal,
    Status,
)
from sagaproof.saga._journal.sqlite import JournalReader
from sagaproof.saga._overview import SagaOverview, overview_of, unsettled_overviews
from sagaproof.saga._text import on_one_line


class _NoDesk:
    """Leaves a new case for the production runtime, which sends it in `send_cases()` or `recover()`."""

    def open(self, case: Case, key: str) -> None:
        """Raise, so that the case is not marked as sent."""
        raise ConnectionRefusedError(
            f"this command has no desk. The application sends {key} of saga {case.saga!r} with its next "
            "send_cases() or recover()"
        )


def unsettled(path: Path) -> list[SagaOverview]:
    """Return the sagas that are not settled."""
    with JournalReader(path) as journal:
        return list(unsettled_overviews(journal, time.time()))


def read_overview(path: Path, saga: str) -> SagaOverview:
    """Return the overview of a saga. Raises `UsageError` if there is none."""
    with JournalReader(path) as journal:
        found = overview_of(journal, saga, time.time(), journal.parking_reasons())
    if found is None:
        raise UsageError(f"there is no saga {saga!r} in {path}", advice=f"See sagaproof saga list {path}.")
    return found


def parse_decision(choice: str, reason: str, steps: list[str], call_id: str | None = None) -> Decision:
    """Return a decision that needs no tools. Raises `UsageError` or `SagaMisuse` if it is incomplete."""
    if choice == "accept":
        return Decision.accept(reason)
    if choice == "handled":
        return Decision.handled(reason, steps=dict(map(_parse_step, steps)))
    if choice == "approve":
        return Decision.approve(call_id, why=reason)
    if choice == "reject":
        return Decision.reject(reason, call_id=call_id)
    raise UsageError(f"--as {choice} is unknown", advice="Use accept, handled, approve or reject.")


def resolve(path: Path, saga: str, decision: Decision, by: str, name: str | None) -> tuple[str, bool]:
    """Apply a decision without tools. Return the resulting state and whether the saga is settled."""
    read_overview(path, saga)
    with SqliteJournal(path) as journal:
        runtime = Runtime([], journal=journal, desk=_NoDesk(), desk_retry=Retry(1, wait_s=0))
        ending = runtime.decide(saga, decision, by=by, id=name).ending
    if decision.is_answer and ending is None:
        return (
            f"{saga}: the decision is recorded ({decision.choice}) and applies when the call is repeated",
            True,
        )
    return _describe_ending(saga, ending)


def retry(
    path: Path, saga: str, decision: Decision, by: str, name: str | None, *, factory: str
) -> tuple[str, bool]:
    """Apply a decision with the user's runtime, or resume the saga if it is parked."""
    is_parked = read_overview(path, saga).state == "parked"
    with SqliteJournal(path) as journal:
        runtime = _load_runtime(factory, journal)
        if isinstance(runtime, AsyncRuntime):
            return _describe_ending(
                saga, asyncio.run(_retry_async(runtime, saga, None if is_parked else decision, by, name))
            )
        done = runtime.retry(saga) if is_parked else runtime.decide(saga, decision, by=by, id=name)
        return _describe_ending(saga, done.ending)


async def _retry_async(
    runtime: AsyncRuntime, saga: str, decision: Decision | None, by: str, name: str | None
) -> Ending | None:
    if decision is None:
        return (await runtime.retry(saga)).ending
    return (await runtime.decide(saga, decision, by=by, id=name)).ending


def prune(path: Path, older_than: str, *, dry_run: bool) -> str:
    """Delete or count the sagas that finished longer ago than an age such as "90d", and say how many."""
    age = _parse_age(older_than)
    JournalReader(path).close()  # refuses a file that is missing or damaged
    with SqliteJournal(path) as journal:
        count = journal.prune(age, dry_run=dry_run)
    verb = "would delete" if dry_run else "deleted"
    noun = "saga" if count == 1 else "sagas"
    return f"{verb} {count} finished {noun}"


def _parse_age(text: str) -> timedelta:
    seconds = dict(_UNITS, s=1)
    found = re.fullmatch(r"([1-9]\d{0,8})([a-z]+)", text)
    if found is None or found[2] not in seconds:
        raise UsageError(
            f"--older-than {text!r} is not an age",
            advice="Write a positive whole number and d, h, min or s, such as 90d.",
        )
    return timedelta(seconds=int(found[1]) * seconds[found[2]])


def _describe_ending(saga: str, ending: Ending | None) -> tuple[str, bool]:
    if ending is None:
        return f"{saga}: the saga was resumed and is running; continue, finish or abort it", True
    if ending.settled and ending.status is Status.ESCALATED:
        return f"{saga}: {ending.status}, {ending.settled}", True
    if ending.status is not Status.ESCALATED:
        return f"{saga}: {ending.status}", True
    case = "" if ending.case is None else f"\n\n{ending.case.text()}"
    return f"{saga}: {ending.status}, an escalation is open{case}", False


def _parse_step(text: str) -> tuple[str, str]:
    call_id, equals, done = text.partition("=")
    if not equals:
        raise UsageError(f"--step {text!r} has no text", advice="Write --step CALL=TEXT.")
    return call_id, done


def _load_runtime(factory: str, journal: SqliteJournal) -> Runtime | AsyncRuntime:
    """Call the user's factory with the journal. Raises `UsageError` unless it returns a runtime."""
    module, _, name = factory.partition(":")
    if not module or not name:
        raise UsageError(
            f"--runtime {factory} does not name a factory", advice="Write --runtime MODULE:FACTORY."
        )
    if "" not in sys.path:
        sys.path.insert(0, "")
    try:
        runtime: Any = getattr(import_module(module), name)(journal)
    except (ImportError, AttributeError, TypeError) as error:
        raise UsageError(
            f"--runtime {factory} cannot be used: {error}",
            advice="It must be a function that takes the journal and returns a Runtime or an AsyncRuntime.",
        ) from error
    if not isinstance(runtime, Runtime | AsyncRuntime):
        raise UsageError(
            f"--runtime {factory} returned {runtime!r}", advice="Return a Runtime or an AsyncRuntime."
        )
    return runtime


_UNITS = (("d", 86400), ("h", 3600), ("min", 60))


def format_summary(overview: SagaOverview) -> str:
    """Return one line for a saga, followed by its pending calls."""
    pivot = f", past {overview.pivot}" if overview.pivot else ""
    head = f"{overview.saga}  {overview.state}, {_age(overview.age_s)}{pivot}"
    return "\n".join(map(on_one_line, [head, *(f"    {line}" for line in overview.due)]))


def format_details(overview: SagaOverview) -> str:
    """Return the records, the decisions and the case of a saga."""
    parts = [
        format_summary(overview) if overview.case is None else format_summary(overview).partition("\n")[0]
    ]
    parts.append("\n".join(["Records", *map(on_one_line, overview.lines)]))
    if overview.decisions:
        parts.append("\n".join(["Decisions", *(f"  {on_one_line(line)}" for line in overview.decisions)]))
    if overview.case is not None:
        parts.append(overview.case.text())
    return "\n\n".join(parts)


def _age(seconds: float | None) -> str:
    if seconds is None:
        return "age unknown"
    for unit, size in _UNITS:
        if seconds >= size:
            return f"{seconds / size:.0f} {unit} old"
    return f"{seconds:.0f} s old"
