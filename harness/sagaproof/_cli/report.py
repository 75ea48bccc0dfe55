"""The `sagaproof report` command: merge, compare, convert or show existing reports."""

import json
from pathlib import Path
from typing import Annotated, Any

import typer

from _sagaproof_options import REPORT, parse_arguments
from sagaproof._api.report_outputs import Publisher
from sagaproof._cli.common import CommandExit, JsonFlag, Output, VerboseFlag, table_options
from sagaproof._input import REPORT_BYTES_MAX, read_text, reason
from sagaproof._report.diff import diff_lines, difference
from sagaproof._report.files import write_atomically
from sagaproof._report.html.page import as_html
from sagaproof._report.json_file import as_json, from_json, json_schema
from sagaproof._report.merge.reports import merge
from sagaproof._report.merge.sources import Source, preserve_originals
from sagaproof._report.schema import Report
from sagaproof._report.text.console import print_scenario, print_summary
from sagaproof.errors import UsageError

EPILOG = (
    "Exit codes: those of the run that the report describes. With --diff: 0 no regression. "
    "1 something is newly violated, uncovered or found. 3 a usage error, or an unreadable file."
)
_FILE = "report.json"


@table_options(REPORT)
def report_command(
    files: Annotated[
        list[Path] | None, typer.Argument(metavar="FILE", help="A report.json, or its directory.")
    ] = None,
    *,
    merges: Annotated[
        bool, typer.Option("--merge", help="Merge the reports of tests, shards or days.")
    ] = False,
    diffs: Annotated[bool, typer.Option("--diff", help="Compare the second report with the first.")] = False,
    schema: Annotated[bool, typer.Option("--schema", help="Print the JSON schema of report.json.")] = False,
    out: Annotated[
        Path | None, typer.Option("--out", "-o", metavar="FILE", help="Write the report as JSON.")
    ] = None,
    html: Annotated[Path | None, typer.Option(metavar="FILE", help="Write the report as HTML.")] = None,
    verbose: VerboseFlag = 0,
    as_one_json: JsonFlag = False,
    **options: Any,
) -> None:
    """Merge reports, compare two, or show one."""
    output = Output(as_json=as_one_json, verbosity=verbose)
    with output.exit_on_error():
        if schema:
            output.write_json(json.dumps(json_schema(), indent=1) + "\n")
            raise CommandExit(0)
        sources = _read_reports(files or [], merges=merges, diffs=diffs)
        if diffs:
            raise CommandExit(_print_diff(sources, output))
        publisher = Publisher.read(parse_arguments(options))
        merged = merge(sources) if merges else sources[0].report
        report = preserve_originals(publisher.evaluate(merged), merged)
        texts = {} if out is None else {out: as_json(report)}
        texts |= {} if html is None else {html: as_html(report)}
        write_atomically(texts)
        for line in (*(f"report: {path}" for path in texts), *publisher.write(report)):
            output.err.print(line, soft_wrap=True)
    _print_report(report, output, in_full=not merges)
    raise CommandExit(report.exit_code)


def _read_reports(files: list[Path], *, merges: bool, diffs: bool) -> list[Source]:
    """Read the reports. Raises `UsageError` if their number does not suit the mode."""
    if merges and diffs:
        raise UsageError("--merge and --diff cannot be combined", advice="Merge first, into a file.")
    least, most = (2, 2) if diffs else (1, len(files) if merges else 1)
    if not least <= len(files) <= max(least, most):
        wants = "two files, the older first" if diffs else "a file"
        advice = (
            "Pass --merge or --diff."
            if len(files) > 1 and not diffs
            else "Pass a report that a run has written."
        )
        raise UsageError(f"got {len(files)} files, expected {wants}", advice=advice)
    return [_read_report(path) for path in files]


def _read_report(path: Path) -> Source:
    path = path / _FILE if path.is_dir() else path
    try:
        text = read_text(path, REPORT_BYTES_MAX)
    except (OSError, ValueError) as error:
        advice = "Pass the report.json that a run has written, or its folder."
        raise UsageError(f"{path} cannot be read: {reason(error)}", advice=advice) from error
    return Source(str(path), from_json(text, where=str(path)))


def _print_diff(sources: list[Source], output: Output) -> int:
    found = difference(sources[0].report, sources[1].report)
    if output.as_json:
        text = json.dumps(found.model_dump(mode="json", by_alias=True), indent=1, ensure_ascii=False)
        output.write_json(text + "\n")
    else:
        for line in diff_lines(found):
            output.out.print(line, soft_wrap=True)
    return found.exit_code


def _print_report(report: Report, output: Output, *, in_full: bool) -> None:
    if output.as_json:
        output.write_report(report)
        return
    for scenario in report.scenarios if in_full else ():
        print_scenario(scenario, output.out, verbosity=output.verbosity)
        output.out.print()
    print_summary(report, output.out, verbose=output.verbosity > 0)
    for one in report.conflicts:
        place = " ".join(filter(None, (one.scenario, one.where)))
        output.out.print(f"conflict: {one.what} {place}: {one.text}", soft_wrap=True)
