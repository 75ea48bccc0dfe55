"""How many planted bugs each level reports."""

from tests.bench.cores import on_all_cores
from tests.bench.problems import BUGS, problems_at

from sagaproof._search.levels import LEVELS


def measure(bugs=tuple(BUGS)):
    levels = on_all_cores(levels_that_find, bugs).values()
    return {"bugs": len(bugs), "found": {level: sum(level in one for one in levels) for level in LEVELS}}


def levels_that_find(bug):
    return [level for level in LEVELS if problems_at(bug, level, fail_fast=True)]


def rows(figures):
    return [
        (f"Level `{level}`", f"{found} of {figures['bugs']} bugs")
        for level, found in figures["found"].items()
    ]
