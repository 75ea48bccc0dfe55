"""Load the documentation of built-in checks and errors."""

import inspect
import textwrap
from functools import cache
from importlib.resources import files
from typing import NamedTuple

from sagaproof._checks import catalogue
from sagaproof._checks.campaign_check import CampaignCheck, Check
from sagaproof._checks.mistakes import Mistake
from sagaproof._checks.protocol import RunCheck
from sagaproof._search.no_leftovers import NoLeftovers

_WIDTH = 110


class Explanation(NamedTuple):
    """The documentation of a check.

    `effect` is a one-sentence summary, `exactly` the definition, `applies` the precondition, and `judged`
    whether it evaluates single runs or all runs. `page` is its Markdown page, or "" if it has none.
    """

    slug: str
    effect: str
    exactly: str
    applies: str
    judged: str
    faults_needed: int
    page: str

    def section(self, heading: str) -> str:
        """Return the part of the page under a heading."""
        return self.page.partition(f"## {heading}\n")[2].partition("\n## ")[0].strip()


def explanation(check: Check) -> Explanation:
    """Collect the documentation of a check from its docstrings and its page."""
    words = inspect.getdoc(type(check)) or ""
    first, _, rest = words.partition("\n\n")
    applies = " ".join((inspect.getdoc(type(check).applies) or "").split())
    page = files("sagaproof") / "_explain" / f"{check.slug}.md"
    return Explanation(
        slug=check.slug,
        effect=_effect(check),
        exactly=_wrapped(rest or first),
        applies=applies,
        judged=_scope(check),
        faults_needed=getattr(check, "faults_needed", 1),
        page=page.read_text(encoding="utf-8") if page.is_file() else "",
    )


@cache
def explanations() -> dict[str, Explanation]:
    """Return the documentation of every built-in check by slug, in report order."""
    return {check.slug: explanation(check) for check in catalogue.ALL}


def effect_of(slug: str) -> str:
    """Return the one-sentence summary of a built-in check, or "" for a custom check."""
    found = explanations().get(slug)
    return "" if found is None else found.effect


def fix_of(slug: str) -> str:
    """Return the text between "The fix" and its example on the page of a check, or "" for a custom check."""
    found = explanations().get(slug)
    if found is None:
        return ""
    return " ".join(found.section("The fix").partition("```")[0].split())


@cache
def error_pages() -> dict[str, str]:
    """Return the Markdown page of each error by slug."""
    folder = files("sagaproof") / "_explain_errors"
    pages = (page for page in folder.iterdir() if page.name.endswith(".md"))
    return {
        page.name.removesuffix(".md"): page.read_text(encoding="utf-8") for page in sorted(pages, key=str)
    }


def explain_command(slug: str) -> str:
    """Return the command that explains a problem, a check or an error, or "" for a custom check."""
    checks = (check.slug for check in catalogue.ALL)  # `explanations` would read all of their pages
    is_built_in = slug in {*Mistake, NoLeftovers.slug, *checks} or slug in error_pages()
    return f"sagaproof explain {slug}" if is_built_in else ""


def _effect(check: Check) -> str:
    """Return the text after the slug in the docstring of the check's module."""
    words = " ".join((inspect.getdoc(inspect.getmodule(type(check))) or "").partition("\n\n")[0].split())
    says = words.partition("`: ")[2]
    return says[:1].upper() + says[1:]


def _scope(check: Check) -> str:
    by_run, over_runs = isinstance(check, RunCheck), isinstance(check, CampaignCheck)
    if by_run and over_runs:
        return "each run, and all runs of a test together"
    return "each run" if by_run else "all runs of a test together"


def _wrapped(text: str) -> str:
    parts = (" ".join(part.split()) for part in text.split("\n\n"))
    return "\n\n".join(textwrap.fill(part, _WIDTH, break_on_hyphens=False) for part in parts)
