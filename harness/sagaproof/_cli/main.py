"""The entry point of the `sagaproof` command, which registers the subcommands."""

import sys
from collections.abc import Sequence
from typing import Annotated

import typer

import sagaproof
from sagaproof._cli import saga
from sagaproof._cli.common import EXIT_CODES, USAGE_ERROR, CommandExit, echo
lazy from sagaproof._cli import explain, init, keep, listing, replay, report, run, selfcheck

app = typer.Typer(
    name="sagaproof",
    no_args_is_help=True,
    add_completion=False,
    pretty_exceptions_enable=False,
    epilog=EXIT_CODES,
    help="Inject faults into each call of a saga and its compensations, and check the resulting state.",
)


def _add_harness_commands() -> None:
    app.command("init", epilog=init.EPILOG)(init.init_command)
    app.command("run", epilog=EXIT_CODES)(run.run_command)
    app.command("replay", epilog=EXIT_CODES)(replay.replay_command)
    app.command("keep", epilog=keep.EPILOG)(keep.keep_command)
    app.command("report", epilog=report.EPILOG)(report.report_command)
    app.command("explain", epilog=explain.EPILOG)(explain.explain_command)
    app.command("list")(listing.list_command)
    app.command("selfcheck", epilog=selfcheck.EPILOG)(selfcheck.selfcheck_command)


def _add_unavailable_commands(missing: str) -> None:
    """Let the commands of the harness say what an install for production has left out."""

    def refuse(context: typer.Context) -> None:
        echo(
            f"error: `sagaproof {context.info_name}` needs {missing}, which is not installed. "
            "Repeat the installation without --no-deps. `sagaproof saga` works as it is",
            err=True,
        )
        raise CommandExit(USAGE_ERROR)

    any_arguments = {"allow_extra_args": True, "ignore_unknown_options": True}
    for name in ("init", "run", "replay", "keep", "report", "explain", "list", "selfcheck"):
        app.command(name, help=f"Not available: needs {missing}.", context_settings=any_arguments)(refuse)


try:
    _add_harness_commands()
except ModuleNotFoundError as error:
    if error.name is None or "sagaproof" in error.name:
        raise
    _add_unavailable_commands(error.name)
app.add_typer(saga.saga_app)


@app.callback(invoke_without_command=True)
def _global_options(
    *, show_version: Annotated[bool, typer.Option("--version", help="Print the version.")] = False
) -> None:
    if show_version:
        typer.echo(f"sagaproof {sagaproof.__version__}")
        raise CommandExit(0)


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the command line and return its exit code."""
    try:
        app(list(sys.argv[1:] if arguments is None else arguments), prog_name="sagaproof")
    except CommandExit as ended:
        return int(str(ended.code))
    except SystemExit as ended:
        # Typer exits with 2 on a usage error, but here 2 means incomplete.
        return USAGE_ERROR if ended.code == 2 else int(ended.code or 0)
    return 0
