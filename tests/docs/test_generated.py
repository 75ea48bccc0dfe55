"""The generated parts of pages are up to date, and each thing that there is has its part."""

from collections.abc import Callable
from typing import Any

from sagaproof._model.fault_table import FAULTS


def test_no_generated_part_is_stale(generate: dict[str, Any]) -> None:
    stale = [path.name for path, _ in generate["stale"]()]
    assert not stale, f"{', '.join(stale)} is out of date. Run: {generate['COMMAND']}"


def test_a_stale_part_is_seen_and_text_around_it_is_kept(generate: dict[str, Any]) -> None:
    page = "before\n<!-- generated: faults -->\nold\n<!-- end -->\nafter\n"
    filled = generate["filled"](page)
    assert filled.startswith("before\n")
    assert filled.endswith("\nafter\n")
    assert "| `timeout` |" in filled
    assert "\nold\n" not in filled
    assert generate["filled"](filled) == filled


def test_every_fault_has_a_row(page: Callable[[str], Any]) -> None:
    text = page("docs/reference/faults.md").text
    assert [name for name in FAULTS if f"| `{name}` |" not in text] == []
