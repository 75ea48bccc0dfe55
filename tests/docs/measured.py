"""Update the self-check results: `./dev exec python tests/docs/measured.py`.

This takes minutes, so it is not part of `generate.py`.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterable, Sequence
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[2]))

from tests.bench.markdown import PAGE
from tests.bench.provenance import stamp

from sagaproof._cli.common import Output
from sagaproof._cli.selfcheck import run_selfcheck
from sagaproof._selfcheck.text_output import summary
from sagaproof._selfcheck.trials import SelfCheck, TrialStatus

_PART = re.compile(r"(<!-- selfcheck -->\n).*?(<!-- end -->)", re.DOTALL)


def filled(text: str, result: SelfCheck) -> str:
    """The text of the page with what this self-check came to."""
    return _PART.sub(lambda part: f"{part[1]}\n{_measured(result)}\n\n{part[2]}", text)


def _measured(result: SelfCheck) -> str:
    killed = len(result.of(TrialStatus.KILLED))
    rows = ([w.family, f"{w.killed} of {killed}", " ".join(w.missed)] for w in result.ablation)
    ablation = _table(("without", "killed", "missed"), rows)
    return f"**{summary(result)}.**\n\n{ablation}"


def _table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    return "\n".join("| " + " | ".join(line) + " |" for line in (head, ["---"] * len(head), *rows))


if __name__ == "__main__":
    PAGE.write_text(
        filled(PAGE.read_text(encoding="utf-8"), run_selfcheck((), Output(as_json=True))), encoding="utf-8"
    )
    stamp(PAGE, "selfcheck")
    sys.stdout.write(f"{PAGE} is up to date again\n")
