"""Each check has a page; its two tests run: the bug is found by that check, and the fix is clean."""

import re
from collections.abc import Callable
from typing import Any

import pytest
from tests.docs.explored import campaign_of
from tests.messages import assert_any_message, assert_message, raises_message
from tests.snapshot import FOLDER, require_kept
from tests.verdict_snapshot import require_verdict

import sagaproof
from sagaproof import SagaproofError
from sagaproof._api.explored_test import exploration_of
from sagaproof._checks import catalogue
from sagaproof._cli.explain import explanation_page
from sagaproof._report.build.scenario import build_scenario
from sagaproof._report.text.card import card
from sagaproof._search.campaign import Campaign, Status
from sagaproof._search.expected_findings import Outcome

PAGES = "harness/sagaproof/_explain"
INDEX = "docs/reference/problems.md"
SLUGS = [check.slug for check in catalogue.ALL]
HEADINGS = ["Meaning", "The bug", "The fix", "When to turn it off"]
LINES_MAX = 85
NEVER_HOLDS = {"user-assertion"}
"""An assertion that did not fail is not seen."""


def campaign_in(code: str) -> Campaign:
    """Explore the one test in a block."""
    names: dict[str, Any] = {"__name__": "page"}
    exec(compile(code, "page.py", "exec"), names)
    (exploration,) = filter(None, map(exploration_of, names.values()))
    return campaign_of(exploration)


@pytest.mark.parametrize("slug", SLUGS)
def test_a_page_says_what_how_to_fix_and_when_not_in_a_bug_and_a_fix(
    page: Callable[[str], Any], slug: str
) -> None:
    found = page(f"{PAGES}/{slug}.md")
    assert re.findall(r"^## (.+)$", found.text, re.MULTILINE) == HEADINGS
    assert len(found.of("python")) == 2
    assert found.text.index("## The bug") < found.text.index("```python") < found.text.index("## The fix")
    assert len(found.text.splitlines()) <= LINES_MAX
    assert found.text.startswith("## Meaning\n\n")
    assert found.text.endswith("\n")


def test_no_page_is_left_of_a_check_that_is_gone(page: Callable[[str], Any]) -> None:
    handwritten = page("README.md").path.parent / PAGES
    assert {path.stem for path in handwritten.iterdir()} == set(SLUGS)
    assert {path.stem for path in (FOLDER / "findings").iterdir()} == set(SLUGS)


@pytest.mark.parametrize("slug", SLUGS)
def test_the_bug_of_a_page_is_found_by_its_check_and_told_in_the_words_that_are_kept(
    page: Callable[[str], Any], slug: str
) -> None:
    bug, _ = page(f"{PAGES}/{slug}.md").of("python")
    campaign = campaign_in(bug.text)
    assert not campaign.errors
    require_verdict(f"explain/{slug}/bug", campaign)
    part = build_scenario(Outcome(campaign), stable=True)
    shown = next(finding for finding in part.findings if finding.check == slug)
    require_kept(f"findings/{slug}", "\n".join(card(shown, problems=part.problems, width=80)))


@pytest.mark.parametrize("slug", SLUGS)
def test_the_fix_of_a_page_is_clean_and_was_put_to_the_test(page: Callable[[str], Any], slug: str) -> None:
    _, fix = page(f"{PAGES}/{slug}.md").of("python")
    campaign = campaign_in(fix.text)
    assert campaign.status is Status.CLEAN, [*campaign.errors, *campaign.incomplete, *campaign.findings]
    assert slug in NEVER_HOLDS or campaign.checks[slug].held > 0
    assert campaign.runs > 1
    require_verdict(f"explain/{slug}/fix", campaign)


def test_the_manual_names_each_check(page: Callable[[str], Any]) -> None:
    listed = page(INDEX).text.partition("<!-- generated: checks -->")[2]
    assert re.findall(r"`([\w-]+)`", listed) == SLUGS


def test_the_head_of_a_page_is_made_from_the_code() -> None:
    text = explanation_page("desk-failure-survives")
    assert text.startswith("# desk-failure-survives\n\n**")
    lines = text.splitlines()
    assert_message(lines[2])
    assert_any_message([line for line in lines if line.startswith("- ")], "escalates")
    assert_any_message(lines, "3 faults", "`faults=`")
    assert '`@explore(skip_checks={"desk-failure-survives": ' in text
    assert_any_message(explanation_page("applied-once").splitlines(), "- ", "M01", varying=r"[A-Z]\d\d.*")


def test_pages_are_part_of_the_package() -> None:
    folder = page_folder()
    assert all((folder / f"{slug}.md").is_file() for slug in SLUGS)


def page_folder() -> Any:
    from importlib.resources import files  # noqa: PLC0415

    return files(sagaproof) / "_explain"


def test_an_unknown_slug_gets_the_nearest_one() -> None:
    with raises_message(SagaproofError, "'aplied-once'", "'applied-once'"):
        explanation_page("aplied-once")
