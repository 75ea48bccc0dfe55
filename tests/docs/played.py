"""Measure `AgentMachine`: `./dev exec python tests/docs/played.py [PART ...]`.

Each part is a table in tests/bench/results/machines.md: `bugs` that depend on an agent's decisions, and
`right` sagas that must have no findings. A part takes minutes and depends on the version of Hypothesis, so
the tests do not measure it again.
"""

from __future__ import annotations

import argparse
import re
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from statistics import median
from typing import Final

sys.path.insert(0, str(Path(__file__).parents[2]))

from tests.bench.provenance import stamp
from tests.harness.machine.playing import play

from sagaproof._api.registry import planted, scenario
from sagaproof_scenarios.planted.agent_decisions import DECIDING

PAGE: Final = Path(__file__).parents[1] / "bench" / "results" / "machines.md"
ON_OUR_RUNTIME: Final = ("credit-runtime", "goodwill-parallel", "goodwill-decided", "triage-convergent")

Row = Sequence[object]


def bugs(examples: int, seeds: int) -> Iterator[Row]:
    """With which example each bug was found, and how small its case is."""
    yield "bug", "", f"found with example, by seed (of {examples})", "calls", "faults", "final pass helped"
    for one in DECIDING:
        if one.is_control or one.scenario is None:
            continue
        plays = [play(one.scenario, examples=examples, seeded=n, checks=one.expect) for n in range(seeds)]
        found = ", ".join(str(this.first or "-") for this in plays)
        sizes = [this.size for this in plays if this.first]
        medians = (f"{median(size):g}" for size in zip(*sizes, strict=True))
        helped = sum(this.size != this.size_before_final_pass for this in plays if this.first)
        yield one.id, one.story, found, *medians, f"{helped} of {len(sizes)}"


def right(examples: int, seeds: int) -> Iterator[Row]:
    """How much was played over each right saga, and what was found in it."""
    yield "saga", "examples", "steps", "runs", "findings"
    (dispatcher,) = planted(["A00"])
    assert dispatcher.scenario is not None
    for one in (*map(scenario, ON_OUR_RUNTIME), dispatcher.scenario):
        plays = [play(one, examples=examples, seeded=n) for n in range(seeds)]
        tables = [this.result.session.tables for this in plays]
        yield (
            one.name,
            sum(table.examples for table in tables),
            sum(count.drawn for table in tables for count in table.rules.values()),
            sum(this.result.session.trials.runs for this in plays),
            sum(this.first is not None for this in plays),
        )


PARTS: Final[dict[str, Callable[[int, int], Iterable[Row]]]] = {"bugs": bugs, "right": right}


def filled(text: str, part: str, lines: Iterable[Row]) -> str:
    """The text of the page with the table of a part, whose first row is the head."""
    first, *rest = lines
    table = "\n".join("| " + " | ".join(map(str, row)) + " |" for row in (first, ["---"] * len(first), *rest))
    where = re.compile(rf"(?<=<!-- played: {part} -->\n).*?(?=<!-- end -->)", re.DOTALL)
    return where.sub(lambda _: f"\n{table}\n\n", text, count=1)


def main() -> None:
    """Measure, and write the page."""
    parser = argparse.ArgumentParser(description="What machines find and reach.")
    parser.add_argument("parts", nargs="*", metavar="PART", choices=[*PARTS, []], default=[])
    parser.add_argument("--examples", type=int, default=1000)
    parser.add_argument("--seeds", type=int, default=5)
    wanted = parser.parse_args()
    for part in wanted.parts or PARTS:
        lines = list(PARTS[part](wanted.examples, wanted.seeds))
        PAGE.write_text(filled(PAGE.read_text(encoding="utf-8"), part, lines), encoding="utf-8")
        stamp(PAGE, f"played: {part}")
        sys.stdout.write(f"{part}: {PAGE} is up to date again\n")


if __name__ == "__main__":
    main()
