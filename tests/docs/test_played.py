"""What the page about machines says that they find and reach keeps its promises."""

from __future__ import annotations

import re
import runpy
from pathlib import Path
from typing import Any, Final

import pytest

from sagaproof_scenarios.planted.deciding import DECIDING

SCRIPT: Final[dict[str, Any]] = runpy.run_path(str(Path(__file__).with_name("played.py")))


def table(part: str) -> list[list[str]]:
    """The rows of a part of the page, without its head."""
    text = SCRIPT["PAGE"].read_text(encoding="utf-8")
    shown = text.partition(f"<!-- played: {part} -->")[2].partition("<!-- end -->")[0]
    rows = [line.strip("| ").split(" | ") for line in shown.splitlines() if line.startswith("| ")]
    return rows[2:]


def test_every_bug_is_found_with_every_seed_and_small() -> None:
    rows = table("bugs")
    assert [name for name, *_ in rows] == [one.id for one in DECIDING if not one.is_control]
    for _, _, found, calls, faults, _ in rows:
        assert re.fullmatch(r"\d+(, \d+){4}", found)
        assert float(calls) <= 4
        assert float(faults) <= 2


def test_nothing_is_found_in_right_sagas_in_20_000_steps_on_our_runtime() -> None:
    rows = table("right")
    assert [name for name, *_ in rows] == [*SCRIPT["ON_OUR_RUNTIME"], "A00"]
    assert {found for *_, found in rows} == {"0"}
    assert sum(int(steps) for _, _, steps, *_ in rows[:-1]) >= 20_000


@pytest.mark.parametrize("before", ["", "old\n"])
def test_a_part_is_put_where_it_belongs(before: str) -> None:
    page = f"a\n<!-- played: bugs -->\n{before}<!-- end -->\nb\n<!-- played: right -->\n<!-- end -->\n"
    filled = SCRIPT["filled"](page, "bugs", [("bug", "calls"), ("A01", 2)])
    assert filled.startswith(
        "a\n<!-- played: bugs -->\n\n| bug | calls |\n| --- | --- |\n| A01 | 2 |\n\n<!-- end -->"
    )
    assert filled.endswith("b\n<!-- played: right -->\n<!-- end -->\n")
