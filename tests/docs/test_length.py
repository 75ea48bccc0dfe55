"""The manual stays short enough to read."""

from pathlib import Path

DOCS = Path(__file__).parents[2] / "docs"
WORDS_MAX = 45_000


def test_the_manual_has_at_most_45000_words():
    """Words are counted as `wc -w` does, with code and tables."""
    words = sum(len(path.read_text(encoding="utf-8").split()) for path in DOCS.rglob("*.md"))
    assert 0 < words <= WORDS_MAX, "Drop a topic that the output or the API reference already explains."
