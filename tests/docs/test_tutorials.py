"""Whoever follows a tutorial sees what it shows."""

import inspect
import re

import pytest

from sagaproof import observed, write

integration = pytest.mark.integration


@pytest.mark.parametrize(
    ("name", "commands"),
    [
        pytest.param("getting_started", 4, marks=integration),
        pytest.param("testing_with_fakes", 6, marks=integration),
        ("existing_tests", 1),
        ("verdicts", 1),
    ],
)
def test_the_page_can_be_followed_from_top_to_bottom(page, walk, name, commands):
    walk.take(page(f"docs/{name}.md"))
    assert walk.commands == commands


@pytest.mark.parametrize("name", ["getting_started", "testing_with_fakes", "existing_tests"])
def test_every_block_is_a_file_or_a_command(page, name):
    blocks = page(f"docs/{name}.md").blocks
    assert [b.text for b in blocks if not b.name and b.language != "console"] == []


@pytest.mark.parametrize("function", [observed, write])
def test_every_option_of_a_declaration_is_documented(page, function):
    documented = set(re.findall(r"^\| `(\w+)[`=]", page("docs/existing_tests.md").text, re.MULTILINE))
    assert set(list(inspect.signature(function).parameters)[1:]) <= documented
