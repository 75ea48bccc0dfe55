"""The pages that `sagaproof explain` prints for a problem and for a warning."""

from __future__ import annotations

import textwrap
from importlib.resources import files
from typing import Final

from sagaproof._checks.fate.policy import Kind
from sagaproof._checks.mistakes import Mistake, severity_text, title_of
from sagaproof._checks.rules.catalogue import RULES
from sagaproof._problems.advice import OPERATIONS, general_advice
from sagaproof._problems.warnings import WARNINGS
from sagaproof._report.check_docs import explanations

_WIDTH: Final = 110

EXAMPLES: Final = {
    Mistake.AGENT_MISINFORMED: "truthful-to-agent",
    Mistake.BLIND_RETRY: "errors-classified",
    Mistake.COMPENSATION_AFTER_PIVOT: "no-unwind-past-pivot",
    Mistake.CUT_CALL_EXECUTED: "whole-calls-only",
    Mistake.DAMAGED_JOURNAL: "corrupt-journal-is-loud",
    Mistake.DOUBLE_COMPENSATION: "undone-once",
    Mistake.DUPLICATE_WRITE: "applied-once",
    Mistake.FAILED_ASSERTION: "user-assertion",
    Mistake.FALSE_OUTCOME: "truthful-claim",
    Mistake.FORGOTTEN_AFTER_CRASH: "nothing-forgotten",
    Mistake.INCOMPLETE_COMPENSATION: "books-balance",
    Mistake.INEFFECTIVE_COMPENSATION: "undo-can-work",
    Mistake.LATE_EFFECT: "undo-commutes",
    Mistake.LOST_ESCALATION: "desk-failure-survives",
    Mistake.LOST_EVENT: "events-handled",
    Mistake.MISSING_COMPENSATION: "no-silent-residue",
    Mistake.MISSING_ESCALATION: "forward-after-pivot",
    Mistake.NEEDLESS_COMPENSATION: "empty-undo-succeeds",
    Mistake.NO_END: "terminates",
    Mistake.ORIGINAL_ERROR_LOST: "original-error-kept",
    Mistake.OVERWRITTEN_UPDATE: "no-clobber",
    Mistake.PIVOT_BEFORE_COMMIT: "commit-before-pivot",
    Mistake.RACE: "same-as-serial",
    Mistake.REPEATED_RECOVERY: "recovery-idempotent",
    Mistake.RESUMED_AFTER_ROLLBACK: "no-forward-in-unwind",
    Mistake.RETRY_COUNT: "retry-budgets",
    Mistake.ROLLBACK_STOPS: "no-undo-skipped",
    Mistake.ROWS_LEFT: "rows-match-outcome",
    Mistake.SILENT_COMPENSATION_FAILURE: "no-silent-undo-failure",
    Mistake.STALE_PROCESS: "one-runner",
    Mistake.TWO_PIVOTS: "one-irreversible-per-step",
    Mistake.UNCHECKED_RESPONSE: "completed-is-complete",
    Mistake.UNHANDLED_CANCELLATION: "cancellation-safe",
    Mistake.UNKNOWN_OUTCOME: "compensated-is-clean",
    Mistake.WEAK_COMPENSATION_RETRY: "undo-tries-as-hard",
    Mistake.WRONG_ORDER: "reverse-order",
    Mistake.WRONG_TARGET: "own-effects-only",
}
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
    if rules := [rule for rule in RULES.values() if rule.mistake is mistake]:
        cases = (f"{_headline(rule.title.format('a call'))} {rule.fix}" for rule in rules)
        parts += ["## In an audit", *(_filled(case.replace(OPERATIONS, "the call")) for case in cases)]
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
