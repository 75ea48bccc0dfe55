"""The `sagaproof explain` command: the documentation of any id that sagaproof prints."""

import re
import textwrap
from collections.abc import Callable, Iterator, Mapping
from difflib import get_close_matches
from functools import partial
from importlib.resources import files
from typing import Annotated, Any, Final

import typer
from rich.console import Console
from rich.markdown import Markdown
from rich.table import Table
from rich.text import Text

from sagaproof._api.registry import Planted, planted
from sagaproof._checks import catalogue
from sagaproof._checks.mistakes import Mistake, title_of
from sagaproof._cli.common import Output
from sagaproof._cli.listing import fault_data
from sagaproof._cli.problem_pages import problem_page, warning_page
from sagaproof._model.fault_table import FAULTS
from sagaproof._problems.warnings import WARNINGS
from sagaproof._report.check_docs import Explanation, error_pages, explanations
from sagaproof._search.levels import LEVELS, Profile
from sagaproof._sometimes.agent import gave_up_at
from sagaproof._sometimes.catalogue import sometimes
from sagaproof._sometimes.protocol import Sometimes
from sagaproof.errors import UsageError, suggest

EPILOG: Final = "Exit codes: 0 explained. 3 no such id."

_WIDTH = 110


def explain_command(
    slug: Annotated[
        str | None,
        typer.Argument(
            metavar="SLUG", help="An id from any output, or a plan. Default: list the problems and warnings."
        ),
    ] = None,
) -> None:
    """Explain a problem, or any other id that sagaproof prints."""
    output = Output(as_json=False)
    with output.exit_on_error():
        print_explanation(slug, output.out)


def explanation_page(slug: str) -> str:
    """Return the Markdown page for an id. Raises `UsageError` with a suggestion if there is none."""
    slug = slug.strip().removeprefix("[").removesuffix("]")  # a problem's id is printed in brackets
    known = list(_pages())
    # Ids of two kinds can be equal, as a fault and its family are. Each then gets its page.
    pages = [render() for name, render in known if name == slug]
    if faults := _fault_pages(slug):
        pages.insert(0, faults)
    if depth := re.fullmatch(r"agent-gave-up-at-depth-(\d{1,4})", slug):
        pages.append(_sometimes_page(gave_up_at(int(depth[1]))))
    # Looking for a planted bug imports all scenarios, so it comes last.
    pages = pages or [_planted_page(bug) for bug in planted() if bug.id == slug]
    if pages:
        return "\n".join(pages)
    nearest = get_close_matches(slug, [*(name for name, _ in known), *FAULTS], n=1, cutoff=0.5)
    advice = suggest(slug, nearest) if nearest else "`sagaproof explain` lists the problems and warnings."
    raise UsageError(f"{slug!r} is not a built-in id", advice=advice)


def _pages() -> Iterator[tuple[str, Callable[[], str]]]:
    """Yield each id of a fixed list, with the function that renders its page."""
    for mistake in Mistake:
        yield mistake.value, partial(problem_page, mistake)
    for kind in WARNINGS:
        yield kind, partial(warning_page, kind)
    for slug, check in explanations().items():
        yield slug, partial(_check_page, check)
    for state in sometimes():
        yield state.slug, partial(_sometimes_page, state)
    for name, level in LEVELS.items():
        yield name, partial(_level_page, level)
    for family in dict.fromkeys(fault.family for fault in FAULTS.values()):
        for spelling in {family, family.replace(" ", "-")}:
            yield spelling, partial(_family_page, family)
    for slug, text in (*error_pages().items(), *_other_ids()):
        yield slug, partial("# {}\n\n{}".format, slug, text)


def _other_ids() -> Iterator[tuple[str, str]]:
    """Yield the ids that a sentence explains, each with that sentence and the heading of its section."""
    text = (files("sagaproof") / "_cli" / "other_ids.md").read_text(encoding="utf-8")
    for section in text.split("\n## ")[1:]:
        heading = section.partition("\n")[0]
        for slug, meaning in re.findall(r"^- `(.+?)`: (.+)$", section, re.MULTILINE):
            yield slug, textwrap.fill(f"{heading}: {meaning}", _WIDTH) + "\n"


def _check_page(check: Explanation) -> str:
    parts = [f"# {check.slug}", f"**{check.effect}**", "\n".join(_facts(check)), check.page.strip()]
    return "\n\n".join([*parts, _skip_hint(check), "## Exact definition", check.exactly]) + "\n"


def _sometimes_page(state: Sometimes) -> str:
    stages = "".join(f"{number}. {words}\n" for number, words in enumerate(state.words, start=1))
    return (
        f"# {state.slug}\n\nA sometimes property: at least one run should pass through these stages.\n\n"
        f"{stages}\nMissing it fails a test only if `require_sometimes=` asks for it.\n"
    )


def _level_page(level: Profile) -> str:
    lines = [f"# {level.name}", "", f'A level. Select it with `level="{level.name}"` or `--saga-level`.', ""]
    if level.adds:
        lines.append(_item(f"To the level below, it adds {level.adds}."))
    faults = "all that are not opt-in" if level.faults is None else ", ".join(sorted(level.faults))
    return "\n".join([*lines, _item(f"Faults: {faults}."), ""])


def _family_page(family: str) -> str:
    names = ", ".join(name for name, fault in FAULTS.items() if fault.family == family)
    return f"# {family}\n\n" + textwrap.fill(f"A family of faults, for `families=`: {names}.", _WIDTH) + "\n"


def _planted_page(bug: Planted) -> str:
    kind = "A correct saga" if bug.is_control else "A planted bug"
    story = textwrap.fill(bug.story, _WIDTH)
    return f"# {bug.id}\n\n{story}\n\n{kind}. Run it with `sagaproof selfcheck {bug.id}`.\n"


def print_explanation(slug: str | None, console: Console) -> None:
    """Print a page, or without a slug a list of ids. Markdown is rendered only on a terminal."""
    if slug is None:
        _print_ids(console)
        return
    text = explanation_page(slug)
    if console.is_terminal:
        console.print(Markdown(text))
    else:
        console.print(Text(text), end="", soft_wrap=True)


def _facts(one: Explanation) -> Iterator[str]:
    if mistake := catalogue.TRAITS[one.slug].mistake:
        yield _item(f"Reported as the problem that causes the violation, or else as `{mistake}`.")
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


def _print_ids(console: Console) -> None:
    table = Table(box=None, show_header=False, padding=(0, 2, 0, 0))
    table.add_column(no_wrap=True)
    table.add_column(overflow="fold")
    table.add_row(Text("problems", style="bold"))
    for mistake in sorted(Mistake):
        table.add_row(Text(f"  {mistake}"), Text(title_of(mistake, "")))
    table.add_row(Text("warnings", style="bold"))
    for kind, meaning in WARNINGS.items():
        table.add_row(Text(f"  {kind}"), Text(meaning.summary))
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
        lines.append("- It makes no call fail, and does not count against `faults=`.")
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
