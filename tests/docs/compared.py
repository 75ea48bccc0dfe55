"""Compare search strategies on the planted bugs: `./dev exec python tests/docs/compared.py`.

It takes some minutes, and the figures depend on the version of Hypothesis.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Final

sys.path.insert(0, str(Path(__file__).parents[2]))

from tests.bench.provenance import stamp

from sagaproof._cli.common import Output
from sagaproof._cli.selfcheck import EXAMPLES, SEEDS, compare_methods, run_selfcheck
from sagaproof._selfcheck.comparison import Comparison
from sagaproof._selfcheck.text_output import (
    comparison_header,
    comparison_rows,
    comparison_summary,
    comparison_totals,
)

REPO: Final = Path(__file__).parents[2]
PAGE: Final = REPO / "tests" / "bench" / "results" / "strategies.md"

PART: Final = re.compile(
    r"(?P<begin>^ *<!-- compared -->\n)(?P<text>.*?)(?P<end>^ *<!-- end -->)", re.DOTALL | re.MULTILINE
)


def with_table(text: str, result: Comparison) -> str:
    """The text of the page with what was compared."""
    table = _table(comparison_header(result), [*comparison_rows(result), _bold(comparison_totals(result))])
    *_, controls = comparison_summary(result)
    return _filled(text, f"\n**{sentence(result)}**\n\n{table}\n\n{controls[0].upper()}{controls[1:]}.\n\n")


def sentence(result: Comparison) -> str:
    """How many bugs each means kills."""
    drawn = " and ".join(
        f"{result.spread(n).least} to {result.spread(n).most} with {n} examples" for n in result.examples
    )
    return (
        f"Of {len(result.bugs)} planted bugs, exploring up to two faults finds {result.explored}, "
        f"single errors {result.errors}, and a plain Hypothesis test {drawn} ({len(result.seeds)} seeds)."
    )


def _filled(text: str, part: str) -> str:
    return PART.sub(lambda match: match["begin"] + part + match["end"], text)


def _bold(cells: Sequence[str]) -> list[str]:
    return [f"**{cell}**" for cell in cells]


def _table(first: Sequence[str], lines: Iterable[Sequence[str]]) -> str:
    return "\n".join("| " + " | ".join(line) + " |" for line in (first, ["---"] * len(first), *lines))


if __name__ == "__main__":
    output = Output(as_json=True)
    measured = compare_methods(run_selfcheck((), output, with_ablation=False), EXAMPLES, SEEDS, output)
    PAGE.write_text(with_table(PAGE.read_text(encoding="utf-8"), measured), encoding="utf-8")
    stamp(PAGE, "compared")
    sys.stdout.write(f"{PAGE} is up to date again\n")
