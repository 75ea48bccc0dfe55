"""Relative links and anchors in Markdown files resolve, and the manual's index leads to every page."""

import re
from pathlib import Path

import pytest

REPO = Path(__file__).parents[2]
README = REPO / "README.md"
LINK = re.compile(r"\]\((?!https?:)(?P<path>[^)#]*)#?(?P<anchor>[^)]*)\)")
CODE = re.compile(r"^```.*?^```$", re.DOTALL | re.MULTILINE)
FOLDERS = ("docs", "fake_systems", "harness", "scenarios", "tests")
PAGES = [
    *REPO.glob("*.md"),
    REPO / "reports" / "README.md",
    *(path for folder in FOLDERS for path in (REPO / folder).rglob("*.md")),
]


def prose(page):
    return CODE.sub("", page.read_text(encoding="utf-8"))


def anchors(page):
    headings = re.findall(r"^#+ (.+)$", prose(page), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", text).lower().replace(" ", "-") for text in headings}


def broken_links(page):
    broken = []
    for path, anchor in LINK.findall(prose(page)):
        target = page.parent / path if path else page
        if not target.exists() or (anchor and anchor not in anchors(target)):
            broken.append(f"{path}#{anchor}")
    return broken


def test_links_resolve():
    assert [f"{page.relative_to(REPO)}: {link}" for page in PAGES for link in broken_links(page)] == []


def test_broken_links_are_detected(tmp_path):
    page = tmp_path / "page.md"
    page.write_text("# One two\n[a](#one-two) [b](#three) [c](gone.md) [d](page.md#one-two)\n", "utf-8")
    assert broken_links(page) == ["#three", "gone.md#"]


def linked_from(page):
    return {page.parent / path for path, _ in LINK.findall(prose(page)) if path}


@pytest.mark.parametrize("folder", ["", "api", "guides", "runtime", "reference"])
def test_index_lists_every_page(folder):
    index = REPO / "docs" / "README.md"
    assert set((REPO / "docs" / folder).glob("*.md")) - {index} <= linked_from(index)


def test_readme_links_to_at_most_twelve_pages():
    assert REPO / "docs" / "README.md" in linked_from(README)
    assert len(linked_from(README)) <= 12


def test_readme_is_short():
    lines = README.read_text(encoding="utf-8").splitlines()
    assert len(lines) <= 170
    assert any(line.startswith(" critical: ") for line in lines[:30]), "a problem is on the first screen"
    assert (REPO / "docs" / "report.png").stat().st_size < 150_000
