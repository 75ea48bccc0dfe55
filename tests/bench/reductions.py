"""Measure what each pruning rule saves: `python -m tests.bench.reductions [-k K] [--whole] [NAME ...]`.

Prints a row for each named scenario, by default for all that explore pairs, or with `--planted` for each
planted bug and control. `--whole` also explores without pruning and counts the findings that pruning lost.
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
_HEAD = ("scenario", "k", "reachable", "run", "pruned", *RULES, "audited", "mismatched", "findings", "lost")


def _explored(scenario: Scenario, settings: Settings) -> Campaign:
    return explore(subject_of_scenario(scenario), settings)


def _chosen(names: Sequence[str], *, bugs: bool) -> Iterator[tuple[str, Scenario, Settings]]:
    """Yield the name, scenario and default settings of each campaign."""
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
    parser = argparse.ArgumentParser(description="Measure and audit the pruning rules.")
    parser.add_argument("names", nargs="*", metavar="NAME")
    parser.add_argument("--planted", action="store_true", help="planted bugs and controls, not scenarios")
    parser.add_argument("-k", type=int, default=2, help="the most faults in one plan")
    parser.add_argument("--whole", action="store_true", help="also explore without pruning")
    parser.add_argument("--families", default="", help="only these families of faults, with commas between")
    parser.add_argument("--audit", type=float, default=0.02, help="the share of pruned plans to audit")
    parser.add_argument("--seed", type=int, default=0, help="the seed of the audit sample")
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
