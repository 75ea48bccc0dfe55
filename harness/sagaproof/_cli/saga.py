"""The `sagaproof saga` commands: list, show, resolve, retry and prune the sagas in a production journal."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Annotated, Final, NoReturn

import typer

from sagaproof._cli.common import USAGE_ERROR, CommandExit, JsonFlag, echo
from sagaproof.errors import SagaproofError
from sagaproof.saga.redaction import redact_text
lazy from sagaproof._cli import journals
lazy from sagaproof.saga import Decision, DecisionRefused, JournalError, SagaError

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
        found = journals.unsettled(journal)
    if as_json:
        echo(
            json.dumps([{**overview.to_json(), "case": None, "records": []} for overview in found], indent=1)
        )
    else:
        echo("\n".join(map(journals.format_summary, found)) or "every saga is settled")


@saga_app.command("show", epilog=_EPILOG)
def show_saga(journal: _Journal, saga: _Saga, *, as_json: JsonFlag = False) -> None:
    """Show the records of a saga and its open case."""
    with _exit_on_error():
        found = journals.read_overview(journal, saga)
    echo(json.dumps(found.to_json(), indent=1) if as_json else journals.format_details(found))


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
        _exit_with(
            journals.resolve(
                journal, saga, journals.parse_decision(choice, reason, steps or [], call), by, name
            )
        )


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
    with _exit_on_error():
        decision = Decision.go_on(reason) if forward else Decision.retry(reason, anyway=anyway)
        _exit_with(journals.retry(journal, saga, decision, by, name, factory=runtime))


@saga_app.command("prune", epilog=_EPILOG)
def prune_sagas(
    journal: _Journal,
    *,
    older_than: Annotated[
        str,
        typer.Option(
            "--older-than", metavar="AGE", help="The time since a saga finished, such as 90d or 12h."
        ),
    ],
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only count the sagas.")] = False,
) -> None:
    """Delete old, finished sagas. A request for a deleted saga runs again."""
    with _exit_on_error():
        echo(journals.prune(journal, older_than, dry_run=dry_run))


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
