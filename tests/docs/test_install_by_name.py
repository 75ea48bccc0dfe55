"""Nothing tells a user to install sagaproof from an index."""

import re
from pathlib import Path

import pytest

REPO = Path(__file__).parents[2]
ROOTS = ("docs", "harness", "fake_systems", "scenarios")
PAGES = [*REPO.glob("*.md"), *(path for root in ROOTS for path in (REPO / root).rglob("*.md"))]
SOURCES = [path for root in ROOTS for path in (REPO / root).rglob("*.py")]

BY_NAME = re.compile(
    r"""(?<![\w./])sagaproof\[|\b(?:pip[3x]?|uv|poetry|pdm|conda) (?:install|add)\s+(?:-\S+\s+)*["']?"""
    r"sagaproof(?![\w/-]| ?@)"
)


def test_nothing_installs_sagaproof_by_name():
    """The name is on no index, so it would install nothing, or someone else's package."""
    assert [str(path) for path in (*PAGES, *SOURCES) if BY_NAME.search(path.read_text("utf-8"))] == []


@pytest.mark.parametrize(
    ("text", "is_by_name"),
    [
        ("pip install sagaproof", True),
        ("pip install -U 'sagaproof>=0.2'", True),
        ("uv add --dev sagaproof", True),
        ("the extra `sagaproof[mcp]`", True),
        ("pip install '.[mcp]'", False),
        ("pip install --no-deps dist/sagaproof-*.whl", False),
        ("report.sagaproof[name]", False),
    ],
)
def test_an_install_by_name_is_recognized(text, is_by_name):
    assert bool(BY_NAME.search(text)) == is_by_name
