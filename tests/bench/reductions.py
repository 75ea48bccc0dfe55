"""What each rule leaves out of a campaign: `python -m tests.bench.reductions [-k K] [--whole] [NAME ...]`.

A line for each bundled scenario that explores pairs, unless some are named; with `--planted` for each planted
bug and control. With `--whole` each is explored once more with nothing left out, to see whether any finding
is lost.
"""

from __future__ import annotations

import argparse
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace

from sagaproof._api.registry import planted, scenarios
from sagaproof._api.subjects import subject_of_scenario
from sagaproof._search.campaign import Campaign
from sagaproof._search.explorer import explore
from sagaproof._search.pruning import RULES
from sagaproof._search.scenario import Scenario
from sagaproof._search.settings import Settings
from sagaproof._selfcheck.trials import settings_of

_RUNS_MAX = 100_000_000
_HEAD = ("scenario", "k", "reachable", "run", "left out", *RULES, "audited", "differ", "findings", "lost")


def _explored(scenario: Scenario, settings: Settings) -> Campaign:
    return explore(subject_of_scenario(scenario), settings)


def _chosen(names: Sequence[str], *, bugs: bool) -> Iterator[tuple[str, Scenario, Settings]]:
    """What is to be explored, by name, and under which settings it usually is."""
    if bugs:
        for bug in planted(names):
            if bug.scenario is not None and not bug.deferred:
                yield bug.id, bug.scenario, settings_of(bug)
        return
    known = scenarios()
    for name in names or [name for name, one in known.items() if one.settings.faults > 1]:
        yield name, known[name], known[name].settings


def _row(name: str, scenario: Scenario, settings: Settings, *, whole: bool) -> list[object]:
    campaign = _explored(scenario, settings)
    level = campaign.levels[settings.faults]
    known = {finding.key for finding in campaign.findings}
    lost: object = "-"
    if whole:
        lost = len({f.key for f in _explored(scenario, replace(settings, reduce=False)).findings} - known)
    audits = Counter[str]()
    for one in campaign.levels:
        audits.update(audited=one.audited, mismatched=one.mismatched)
    share = level.pruned / max(1, level.run + level.pruned)
    rules = [level.pruned_by.get(rule, 0) for rule in RULES]
    return [
        name, settings.faults, level.reachable, level.run, f"{share:.0%}", *rules,
        audits["audited"], audits["mismatched"], len(known), lost,
    ]  # fmt: skip


def main() -> None:
    """Print a table in Markdown, each line as soon as it is known."""
    parser = argparse.ArgumentParser(description="What is left out, by rule, and whether that was right.")
    parser.add_argument("names", nargs="*", metavar="NAME")
    parser.add_argument("--planted", action="store_true", help="planted bugs and controls, not scenarios")
    parser.add_argument("-k", type=int, default=2, help="the most faults in one plan")
    parser.add_argument("--whole", action="store_true", help="explore with nothing left out as well")
    parser.add_argument("--families", default="", help="only these families of faults, with commas between")
    parser.add_argument("--audit", type=float, default=0.02, help="which share of what is left out is run")
    parser.add_argument("--seed", type=int, default=0, help="which of it that is")
    options = parser.parse_args()
    for cells in (_HEAD, ["---"] * len(_HEAD)):
        print("|", " | ".join(cells), "|", flush=True)
    for name, scenario, usual in _chosen(options.names, bugs=options.planted):
        settings = replace(
            usual, faults=options.k, audit=options.audit, seed=options.seed, runs_max=_RUNS_MAX
        )
        if options.families:
            settings = replace(settings, families=tuple(options.families.split(",")))
        row = _row(name, scenario, settings, whole=options.whole)
        print("|", " | ".join(f"{c:,}" if isinstance(c, int) else str(c) for c in row), "|", flush=True)


if __name__ == "__main__":
    main()
