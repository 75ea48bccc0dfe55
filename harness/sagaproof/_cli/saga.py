"""The `sagaproof saga` commands: list, show, resolve and retry the sagas in a production journal."""

from __future__ import annotations

import asyncio
import json
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from importlib import import_module
from pathlib import Path
from typing import Annotated, Any, Final, NoReturn

import typer

from sagaproof._cli.common import USAGE_ERROR, CommandExit, JsonFlag, echo
from sagaproof.errors import SagaproofError, UsageError
from sagaproof.saga import (
    AsyncRuntime,
    Case,
    Decision,
    DecisionRefused,
    Ending,
    JournalError,
    Retry,
    Runtime,
    SagaError,
    SqliteJournal,
    Status,
)
from sagaproof.saga._journal.sqlite import JournalReader
from sagaproof.saga._overview import SagaOverview, overview_of, unsettled_overviews
from sagaproof.saga._text import on_one_line
from sagaproof.saga.redaction import redact_text

__all__ = ["format_details", "format_summary", "read_overview", "saga_app"]

_EPILOG: Final = (
    "Exit codes: 0 done. 1 the decision was refused. 2 the decision is recorded, but an escalation is "
    "still open. 3 a usage error: no such file or saga, or the file is not a journal."
)

saga_app = typer.Typer(
    name="saga",
    no_args_is_help=True,
    epilog=_EPILOG,
    help="Inspect the sagas in a journal, and decide those that were escalated.",
)

_Journal = Annotated[Path, typer.Argument(metavar="JOURNAL", help="The file of a SqliteJournal.")]
_Saga = Annotated[str, typer.Argument(metavar="SAGA", help="The id of the saga.")]
_By = Annotated[str, typer.Option("--by", metavar="NAME", help="Who decides; recorded in the journal.")]
_Id = Annotated[
    str | None,
    typer.Option("--id", metavar="ID", help="An id that makes the decision idempotent."),
]


@saga_app.command("list", epilog=_EPILOG)
def list_sagas(journal: _Journal, *, as_json: JsonFlag = False) -> None:
    """List the unsettled sagas with their state, age, pivot and pending calls."""
    with _exit_on_error():
        found = _unsettled(journal)
    if as_json:
        echo(json.dumps([{**one.to_json(), "case": None, "records": []} for one in found], indent=1))
    else:
        echo("\n".join(map(format_summary, found)) or "every saga is settled")


@saga_app.command("show", epilog=_EPILOG)
def show_saga(journal: _Journal, saga: _Saga, *, as_json: JsonFlag = False) -> None:
    """Show the records of a saga and its open case."""
    with _exit_on_error():
        found = read_overview(journal, saga)
    echo(json.dumps(found.to_json(), indent=1) if as_json else format_details(found))


@saga_app.command("resolve", epilog=_EPILOG)
def resolve_saga(
    journal: _Journal,
    saga: _Saga,
    *,
    choice: Annotated[
        str,
        typer.Option("--as", metavar="WHAT", help="accept or handled; for an approval, approve or reject."),
    ],
    by: _By,
    reason: Annotated[
        str, typer.Option("--reason", metavar="TEXT", help="The reason, or what was done.")
    ] = "",
    steps: Annotated[
        list[str] | None,
        typer.Option("--step", metavar="CALL=TEXT", help="The manual fix for one call; repeatable."),
    ] = None,
    call: Annotated[
        str | None, typer.Option("--call", metavar="CALL", help="The call to approve or reject.")
    ] = None,
    name: _Id = None,
) -> None:
    """Settle a saga without making calls, or answer a request for approval."""
    with _exit_on_error():
        _exit_with(_resolve(journal, saga, _parse_decision(choice, reason, steps or [], call), by, name))


@saga_app.command("retry", epilog=_EPILOG)
def retry_saga(
    journal: _Journal,
    saga: _Saga,
    *,
    runtime: Annotated[
        str,
        typer.Option("--runtime", metavar="MODULE:FACTORY", help="Builds the runtime from the journal."),
    ],
    by: _By,
    reason: Annotated[str, typer.Option("--reason", metavar="TEXT", help="The reason.")] = "",
    forward: Annotated[
        bool, typer.Option("--go-on", help="Make the remaining calls instead of compensating.")
    ] = False,
    anyway: Annotated[
        bool, typer.Option("--anyway", help="Compensate although the pivot has passed.")
    ] = False,
    name: _Id = None,
) -> None:
    """Retry the compensations of an escalated saga, or resume a parked one."""
    decision = Decision.go_on(reason) if forward else Decision.retry(reason, anyway=anyway)
    with _exit_on_error():
        _exit_with(_retry(journal, saga, decision, by, name, factory=runtime))


def _exit_with(result: tuple[str, bool]) -> NoReturn:
    """Print the state of the saga, and exit with 0 if it is settled."""
    text, is_settled = result
    echo(text)
    raise CommandExit(0 if is_settled else 2)


@contextmanager
def _exit_on_error() -> Iterator[None]:
    try:
        yield
    except DecisionRefused as error:
        echo(redact_text(f"refused: {error}"), err=True)
        raise CommandExit(1) from error
    except (SagaproofError, JournalError, SagaError) as error:
        echo(redact_text(f"error: {error}"), err=True)
        raise CommandExit(USAGE_ERROR) from error


class _NoDesk:
    """Leaves a new case for the production runtime, which sends it in `send_cases()` or `recover()`."""

    def open(self, case: Case, key: str) -> None:
        """Raise, so that the case is not marked as sent."""
        raise ConnectionRefusedError(
            f"this command cannot deliver {key} of {case.saga}: the runtime sends it"
        )


def _unsettled(path: Path) -> list[SagaOverview]:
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


def _parse_decision(choice: str, reason: str, steps: list[str], call_id: str | None = None) -> Decision:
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


def _resolve(path: Path, saga: str, decision: Decision, by: str, name: str | None) -> tuple[str, bool]:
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


def _retry(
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
        made: Any = getattr(import_module(module), name)(journal)
    except (ImportError, AttributeError, TypeError) as error:
        raise UsageError(
            f"--runtime {factory} cannot be used: {error}",
            advice="It must be a function that takes the journal and returns a Runtime or an AsyncRuntime.",
        ) from error
    if not isinstance(made, Runtime | AsyncRuntime):
        raise UsageError(
            f"--runtime {factory} returned {made!r}", advice="Return a Runtime or an AsyncRuntime."
        )
    return made


_UNITS = (("d", 86400), ("h", 3600), ("min", 60))


def format_summary(one: SagaOverview) -> str:
    """Return one line for a saga, followed by its pending calls."""
    pivot = f", past {one.pivot}" if one.pivot else ""
    head = f"{one.saga}  {one.state}, {_age(one.age_s)}{pivot}"
    return "\n".join(map(on_one_line, [head, *(f"    {line}" for line in one.due)]))


def format_details(one: SagaOverview) -> str:
    """Return the records, the decisions and the case of a saga."""
    parts = [format_summary(one) if one.case is None else format_summary(one).partition("\n")[0]]
    parts.append("\n".join(["Records", *map(on_one_line, one.lines)]))
    if one.decisions:
        parts.append("\n".join(["Decisions", *(f"  {on_one_line(line)}" for line in one.decisions)]))
    if one.case is not None:
        parts.append(one.case.text())
    return "\n\n".join(parts)


def _age(seconds: float | None) -> str:
    if seconds is None:
        return "age unknown"
    for unit, size in _UNITS:
        if seconds >= size:
            return f"{seconds / size:.0f} {unit} old"
    return f"{seconds:.0f} s old"
