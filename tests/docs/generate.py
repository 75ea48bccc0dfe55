"""Update the generated parts of the manual: `./dev exec python tests/docs/generate.py`.

A generated part lies between `<!-- generated: NAME -->` and `<!-- end -->`.
"""

import inspect
import re
import sys
import textwrap
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from typing import Final

from _sagaproof_options import CAMPAIGN_OPTIONS, PYPROJECT, PYTEST, SESSION_OPTIONS
from sagaproof import explore
from sagaproof._api.registry import systems
from sagaproof._checks.mistakes import Mistake, title_of
from sagaproof._cli.listing import fault_data, invariant_data
from sagaproof._model.operation import EffectClass
from sagaproof._report.check_docs import explanations

DOCS: Final = Path(__file__).parents[2] / "docs"
COMMAND: Final = "./dev exec python tests/docs/generate.py"

_PART = re.compile(r"(<!-- generated: (?P<name>[\w -]+) -->\n).*?(<!-- end -->)", re.DOTALL)


def filled(text: str) -> str:
    """The text of a page with all its generated parts made anew."""
    return _PART.sub(lambda part: f"{part[1]}\n{_made(part['name'])}\n\n{part[3]}", text)


def stale() -> Iterator[tuple[Path, str]]:
    """Each page that is not up to date, with the text that it should have."""
    for path in sorted(DOCS.rglob("*.md")):
        text = path.read_text(encoding="utf-8")
        if filled(text) != text:
            yield path, filled(text)


def _made(name: str) -> str:
    kind, _, argument = name.partition(" ")
    return _PARTS[kind](argument)


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """A table in Markdown."""
    lines = [head, ["---"] * len(head), *rows]
    return "\n".join("| " + " | ".join(cell.replace("|", "\\|") for cell in line) + " |" for line in lines)


def _problems(_argument: str) -> str:
    return table(["id", "meaning"], ([f"`{one}`", title_of(one, "")] for one in Mistake))


def _checks(_argument: str) -> str:
    names = ", ".join(f"`{one.slug}`" for one in explanations().values())
    return textwrap.fill(f"{names}.", 120, break_on_hyphens=False)


def _faults(_argument: str) -> str:
    families: dict[str, list[list[str]]] = {}
    for one in fault_data():
        rows = families.setdefault(one["family"], [])
        rows.append(
            ["" if rows else one["family"], f"`{one['fault']}`", one["means"], _condition(one["tried"])]
        )
    head = ["Family", "Fault", "What happens", "Needs"]
    return table(head, (row for rows in families.values() for row in rows))


def _condition(tried: str) -> str:
    text = re.sub(r"^(always|(only )?with )", "", tried)
    return re.sub(r"\w+=(\[.*\]|all)?|[\w.]+\(\)|sagaproof\.\w+", r"`\g<0>`", text)


def _fakes(_argument: str) -> str:
    """The writes of each bundled fake that have a compensation, and those that are irreversible."""
    rows = []
    for name, system in systems(("crm", "billing", "ledger", "mail")).items():
        declared = {short: one for short, one in system.declarations().items() if one.route}
        undos = {step: short for short, one in declared.items() for step in one.operation.undoes}
        for short, one in declared.items():
            if short in undos or one.operation.cls is EffectClass.IRREVERSIBLE:
                undo = f"`{undos[short]}`" if short in undos else "irreversible"
                rows.append([f"`{name}.{short}`", f"`{one.route}`", undo])
    return table(["Operation", "Route", "Compensation"], rows)


def _invariants(_argument: str) -> str:
    rows = (
        ["" if index else name, f"`{one['invariant']}`", one["says"]]
        for name, system in systems(("crm", "billing", "ledger", "mail", "desk")).items()
        for index, one in enumerate(invariant_data(system))
    )
    return table(["Fake", "Invariant", "Rule"], rows)


def explore_defaults() -> dict[str, str]:
    """Return the defaults of the parameters of `@explore` that are not in the option table."""
    parameters = inspect.signature(explore).parameters.values()
    return {one.name: repr(one.default) for one in parameters if one.kind is one.KEYWORD_ONLY}


def _options(kind: str) -> str:
    """Return the table of the options of a campaign, or of a session."""
    rows = []
    for one in {"campaign": CAMPAIGN_OPTIONS, "session": SESSION_OPTIONS}[kind]:
        flag = f"`{one.pytest_flag}{one.metavar and '='}{one.metavar}`" if PYTEST in one.sources else ""
        row = [f"`{one.name}`" if PYPROJECT in one.sources else ""]
        if kind == "campaign":
            row.append("" if one.default in ((), "", None) else f"`{one.default!r}`")
        rows.append([*row, flag, one.help + (f" [Details]({one.page})." if one.page else "")])
    return table(["Key", *(["Default"] if kind == "campaign" else []), "pytest", "Meaning"], rows)


_PARTS: Final[dict[str, Callable[[str], str]]] = {
    "checks": _checks,
    "fakes": _fakes,
    "faults": _faults,
    "invariants": _invariants,
    "problems": _problems,
    "options": _options,
}

if __name__ == "__main__":
    for path, text in stale():
        path.write_text(text, encoding="utf-8")
        sys.stdout.write(f"{path} is up to date again\n")
