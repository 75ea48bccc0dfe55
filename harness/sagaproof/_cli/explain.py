"""The `sagaproof explain` command: the documentation of a problem, a check, an error or a fault."""

from __future__ import annotations

import textwrap
from collections.abc import Iterator, Mapping
from difflib import get_close_matches
from importlib.resources import files
from typing import Annotated, Any, Final

import typer
from rich.console import Console
from rich.markdown import Markdown
from rich.table import Table
from rich.text import Text

from sagaproof._api.registry import planted
from sagaproof._checks.mistakes import Mistake, severity_text, title_of
from sagaproof._cli.common import Output
from sagaproof._cli.listing import fault_data
from sagaproof._model.fault_table import FAULTS
from sagaproof._problems.advice import general_advice
from sagaproof._report.check_docs import Explanation, error_pages, explanations
from sagaproof.errors import UsageError, suggest

EPILOG: Final = "Exit codes: 0 explained. 3 no such problem, check, error or fault."

_WIDTH = 110


def explain_command(
    slug: Annotated[
        str | None,
        typer.Argument(
            metavar="SLUG", help="A problem, a check, an error or a fault. Default: list all checks."
        ),
    ] = None,
) -> None:
    """Explain a problem, a check, an error or a fault."""
    output = Output(as_json=False)
    with output.exit_on_error():
        print_explanation(slug, output.out)


def explanation_page(slug: str) -> str:
    """Return the Markdown page for a slug. Raises `UsageError` with a suggestion if there is none."""
    known = explanations()
    if slug not in known and slug in error_pages():
        return f"# {slug}\n\n{error_pages()[slug]}"
    if slug in set(Mistake):
        return _problem_page(Mistake(slug))
    if slug not in known:
        if pages := _fault_pages(slug):
            return pages
        names = [*known, *Mistake, *error_pages(), *FAULTS]
        nearest = suggest(slug, get_close_matches(slug, names, n=1, cutoff=0.5) or known)
        raise UsageError(f"there is no check, problem, error or fault named {slug!r}", advice=nearest)
    one = known[slug]
    parts = [f"# {slug}", f"**{one.effect}**", "\n".join(_facts(one)), one.page.strip(), _skip_hint(one)]
    return "\n\n".join([*parts, "## Exact definition", one.exactly]) + "\n"


def _problem_page(mistake: Mistake) -> str:
    title, fix = title_of(mistake, ""), textwrap.fill(general_advice(mistake), _WIDTH)
    summary = f"**{title[0].upper()}{title[1:]}.** Severity: {severity_text(mistake)}."
    page = f"# {mistake}\n\n{summary}\n\n## The fix\n\n{fix}\n"
    details = files("sagaproof") / "_explain_problems" / f"{mistake}.md"
    return f"{page}\n{details.read_text(encoding='utf-8')}" if details.is_file() else page


def print_explanation(slug: str | None, console: Console) -> None:
    """Print a page, or without a slug a line for each check. Markdown is rendered only on a terminal."""
    if slug is None:
        _print_checks(console)
        return
    text = explanation_page(slug)
    if console.is_terminal:
        console.print(Markdown(text))
    else:
        console.print(Text(text), end="", soft_wrap=True)


def _facts(one: Explanation) -> Iterator[str]:
    yield _item(f"Evaluated on: {one.judged}.")
    yield _item(one.applies)
    if one.faults_needed > 1:
        yield _item(f"Reaching it takes up to {one.faults_needed} faults in one run (see `faults=`).")
    bugs = [bug.id for bug in planted() if one.slug in bug.expect]
    if bugs:
        yield _item(
            f"Planted bugs that it should detect: {', '.join(bugs)} (`sagaproof selfcheck {bugs[0]}`)."
        )


def _item(text: str) -> str:
    return textwrap.fill(
        text,
        _WIDTH,
        initial_indent="- ",
        subsequent_indent="  ",
        break_on_hyphens=False,
        break_long_words=False,
    )


def _skip_hint(one: Explanation) -> str:
    return (
        f'To skip it: `@explore(skip_checks={{"{one.slug}": "the reason"}})`. The reason appears in the '
        "report."
    )


def _print_checks(console: Console) -> None:
    table = Table(box=None, show_header=False, padding=(0, 2, 0, 0))
    table.add_column(no_wrap=True)
    table.add_column(overflow="fold")
    for one in explanations().values():
        table.add_row(Text(one.slug), Text(one.effect))
    console.print(table)


_SCOPES: Final = {
    "call": "only the named call",
    "operation": "this and all later calls of the operation",
    "system": "this and all later calls to the system",
}


def _fault_pages(text: str) -> str:
    """Return a page for each distinct fault in `lost`, `503/all` or a plan, or "" if one is unknown."""
    names = list(dict.fromkeys(_fault_name(part) for part in text.split(",")))
    if not all(name in FAULTS for name in names):
        return ""
    known = {one["fault"]: one for one in fault_data()}
    return "\n".join(_fault_page(known[name]) for name in names)


def _fault_name(part: str) -> str:
    """Return the fault in `POINT=FAULT/DURATION`, where the point and the duration are optional."""
    return part.rpartition("=")[2].partition("/")[0].strip()


def _fault_page(one: Mapping[str, Any]) -> str:
    name = one["fault"]
    lines = [f"# {name}", "", f"**{one['means']}** (fault family: {one['family']})", ""]
    if FAULTS[name].is_choice:
        lines.append("- It applies to no call, and does not count against `faults=`.")
        lines += [f"- Injected: {one['tried']}, alone or with one fault.", ""]
        return "\n".join([*lines, "All faults: `sagaproof list --faults`."]) + "\n"
    lines.append(f"- It affects {_SCOPES[one['reaches']]}.")
    lines.append(f"- Injected: {one['tried']}.")
    if one["stands_for_it"] is not None:
        lines.append(f"- By default, `{one['stands_for_it']}` represents it.")
    if one["lasts"]:
        lines.append(f"- `{name}` fails once, `{name}/3` three times, and `{name}/all` on every attempt.")
    lines += ["", f'To exclude it: `@explore(exclude={{"SYSTEM.OPERATION={name}": "the reason"}})`.']
    lines.append("All faults: `sagaproof list --faults`.")
    return "\n".join(lines) + "\n"
