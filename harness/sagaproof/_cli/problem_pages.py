"""The pages that `sagaproof explain` prints for a problem and for a warning."""

import textwrap
from importlib.resources import files
from typing import Final

from sagaproof._checks.catalogue import TRAITS
from sagaproof._checks.fate.policy import Kind
from sagaproof._checks.mistakes import Mistake, severity_text, title_of
from sagaproof._problems.advice import general_advice
from sagaproof._problems.warnings import WARNINGS
from sagaproof._report.check_docs import explanations

_WIDTH: Final = 110

EXAMPLES: Final = {traits.illustrates: slug for slug, traits in TRAITS.items() if traits.illustrates}
"""The check whose page has a test with this problem, and the same test without it."""


def problem_page(mistake: Mistake) -> str:
    """Return the page of a problem. It needs no other id to be understood."""
    summary = f"{_headline(title_of(mistake, ''))} Severity: {severity_text(mistake)}."
    parts = [f"# {mistake}", summary, "## The fix", _filled(general_advice(mistake))]
    details = files("sagaproof") / "_explain_problems" / f"{mistake}.md"
    if details.is_file():
        parts.append(details.read_text(encoding="utf-8").strip())
    if mistake in EXAMPLES:
        check = explanations()[EXAMPLES[mistake]]
        parts += ["## An example", check.section("The bug"), check.section("The fix")]
    parts.append(f'To accept this problem in a test: `@explore(accept={{"{mistake}": "the reason"}})`.')
    return "\n\n".join(parts) + "\n"


def warning_page(kind: Kind) -> str:
    """Return the page of a kind of warning."""
    summary, advice = WARNINGS[kind]
    parts = (f"# {kind}", f"**A warning: {summary}.** It does not fail the test.", "## What to do", advice)
    return "\n\n".join(map(_filled, parts)) + "\n"


def _headline(title: str) -> str:
    return f"**{title[0].upper()}{title[1:]}.**"


def _filled(text: str) -> str:
    return textwrap.fill(text, _WIDTH, break_on_hyphens=False, break_long_words=False)
