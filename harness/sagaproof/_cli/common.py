"""Options, output streams and exit codes that the subcommands share.

`sagaproof saga` imports this module without the dependencies of the harness.
"""

import inspect
import os
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, redirect_stdout
from typing import Annotated, Any, Final

import typer

from _sagaproof_options import CAMPAIGN_OPTIONS, options_for
from sagaproof._printable import printable, printable_json
from sagaproof.errors import SagaproofError
lazy from sagaproof._api.progress import ProgressLine
lazy from sagaproof._report.json_file import as_json
lazy from sagaproof._report.schema import Report
lazy from sagaproof._report.text.console import EscapingConsole

USAGE_ERROR: Final = 3
EXIT_CODES: Final = (
    "Exit codes: 0 clean, or only the expected findings. 1 findings, or different ones than expected. "
    "2 incomplete, or a gate failed. 3 a harness or usage error."
)

JsonFlag = Annotated[bool, typer.Option("--json", help="Print only JSON on standard output.")]
VerboseFlag = Annotated[
    int,
    typer.Option(
        "--verbose",
        "-v",
        count=True,
        metavar="",
        show_default=False,
        help="Add checks, tallies and notes. -vv adds every finding.",
    ),
]


def table_options[Command: Callable[..., None]](name: str) -> Callable[[Command], Command]:
    """Give a command the options that the table lists for it. They arrive unparsed in its `**options`."""

    def decorate(command: Command) -> Command:
        signature = inspect.signature(command, eval_str=True)
        *parameters, _ = signature.parameters.values()
        for option in options_for(name):
            info = typer.Option(
                option.flag,
                metavar=option.metavar or None,
                help=option.help,
                show_default=False,
                rich_help_panel="Campaign" if option in CAMPAIGN_OPTIONS else None,
            )
            annotated: Any = Annotated
            parameters.append(
                inspect.Parameter(
                    option.name,
                    inspect.Parameter.KEYWORD_ONLY,
                    default=None,
                    annotation=annotated[option.argument_type | None, info],
                )
            )
        vars(command)["__signature__"] = signature.replace(parameters=parameters)
        return command

    return decorate


class CommandExit(SystemExit):
    """A command's own exit code. A plain `SystemExit` comes from Typer."""


_AFTER_S = 1.0


def echo(text: str, *, err: bool = False, nl: bool = True) -> None:
    """Print plain text with its control characters escaped."""
    encoding = (sys.stderr if err else sys.stdout).encoding or "utf-8"
    typer.echo(printable(text.replace("\r\n", "\n").expandtabs(), encoding), err=err, nl=nl)


class Output:
    """The streams of a command: results go to standard output, and messages to standard error.

    With `as_json`, standard output receives only one JSON value. `verbosity` counts -v.
    """

    def __init__(self, *, as_json: bool, verbosity: int = 0) -> None:
        self.as_json = as_json
        self.verbosity = verbosity
        self._stdout = sys.stdout
        self.out = EscapingConsole(file=sys.stdout, highlight=False, markup=False, emoji=False)
        self.err = EscapingConsole(stderr=True, highlight=False, markup=False, emoji=False)

    def write_report(self, report: Report) -> None:
        """Write a report as JSON to standard output."""
        self.write_json(as_json(report))

    def write_json(self, text: str) -> None:
        """Write JSON text to standard output."""
        self._stdout.write(printable_json(text, self.out.encoding))
        self._stdout.flush()

    @contextmanager
    def exit_on_error(self) -> Iterator[None]:
        """Print a `SagaproofError` that is raised inside, and exit with the code of a usage error."""
        try:
            yield
        except SagaproofError as error:
            self.err.print(f"error: {error}", soft_wrap=True)
            raise CommandExit(USAGE_ERROR) from error

    @contextmanager
    def redirected(self) -> Iterator[None]:
        """With `as_json`, redirect standard output to standard error, also for child processes."""
        if not self.as_json:
            yield
            return
        self._stdout.flush()
        saved = os.dup(1)
        os.dup2(2, 1)
        try:
            with redirect_stdout(sys.stderr):
                yield
        finally:
            os.dup2(saved, 1)
            os.close(saved)

    @contextmanager
    def show_progress(self, name: str) -> Iterator[ProgressLine | None]:
        """Yield a progress callback for a scenario, or None without a terminal."""
        if not self.err.is_terminal:
            yield None
            return

        def show(line: str) -> None:
            text = printable(f"{name}: {line}")[: max(20, self.err.width - 1)]
            self.err.file.write(f"\r\x1b[2K{text}")
            self.err.file.flush()

        progress_line = ProgressLine(show, after_s=_AFTER_S)
        try:
            yield progress_line
        finally:
            if progress_line.shown:
                self.err.file.write("\r\x1b[2K")
                self.err.file.flush()
