"""Render the comparison with other tools in results/README.md."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any, Final

from tests.bench.markdown import PAGE
from tests.bench.peers.toy import BUGS, Saga

__all__ = ["PAGE", "filled"]


_PART: Final = re.compile(r"(<!-- peers: (?P<name>\w+) -->\n).*?(<!-- end -->)", re.DOTALL)

Found = Mapping[str, Mapping[str, Any]]
"""By requirement (or sagaproof itself): its problem, or what it came to on each saga."""


def filled(text: str, found: Found) -> str:
    """The text of the page with its tables made anew."""
    return _PART.sub(lambda part: f"{part[1]}\n{_PARTS[part['name']](found)}\n\n{part[3]}", text)


def _table(rows: Sequence[Sequence[str]]) -> str:
    head, *others = rows
    return "\n".join("| " + " | ".join(row) + " |" for row in (head, ["---"] * len(head), *others))


def _sagas(_found: Found) -> str:
    rows = [[f"`{name}`", _said(bug.saga), bug.needs] for name, bug in BUGS.items()]
    return _table([["saga", "what it does", "shows with"], *rows])


def _said(saga: type[Saga]) -> str:
    return (saga.__doc__ or "").strip().replace("\n    ", " ")


def _verdicts(found: Found) -> str:
    tools = [name for name, told in found.items() if not told["problem"]]
    rows = [[f"`{bug}`", *(_verdict(bug, found[tool]["bugs"][bug]) for tool in tools)] for bug in BUGS]
    sums = ["**bugs found**", *(f"**{_count(found[tool]['bugs'])} of {len(BUGS) - 1}**" for tool in tools)]
    runs = ["runs", *(f"{_runs(found[tool]):,}" for tool in tools)]
    seconds = ["seconds of a processor", *(f"{found[tool]['seconds']:.0f}" for tool in tools)]
    problems = "".join(f"\n\n`{name}`: {told['problem']}." for name, told in found.items() if told["problem"])
    names = [
        f"`{tool}=={found[tool]['release']}`" if "release" in found[tool] else f"`{tool}`" for tool in tools
    ]
    return _table([["saga", *names], *rows, sums, runs, seconds]) + problems


def _verdict(bug: str, told: Mapping[str, Any]) -> str:
    if not told["found"]:
        return "no complaint" if bug == "right" else "-"
    if told["tries"] == 1:
        return "found"
    return f"{told['found']} of {told['tries']} seeds"


def _count(bugs: Mapping[str, Mapping[str, Any]]) -> int:
    """How many bugs were found by at least one try."""
    return sum(bool(told["found"]) for bug, told in bugs.items() if bug != "right")


def _runs(told: Mapping[str, Any]) -> int:
    return sum(one["runs"] for one in told["bugs"].values())


_PARTS: Final = {"sagas": _sagas, "verdicts": _verdicts}
