"""How many planted bugs two simpler strategies find: single errors, and random faults."""

from functools import partial

from tests.bench.cores import on_all_cores
from tests.bench.problems import BUGS

from sagaproof._api.subjects import subject_of_scenario
from sagaproof._selfcheck.comparison import compare
from sagaproof._selfcheck.trials import run_trial


def measure(bugs=tuple(BUGS), examples=(100, 1000), seeds=5):
    firsts = on_all_cores(partial(first_runs, examples=examples, seeds=seeds), bugs).values()
    random = []
    for count in examples:
        by_seed = [sum(drawn[count][seed] is not None for _, drawn in firsts) for seed in range(seeds)]
        random.append({"examples": count, "least": min(by_seed), "most": max(by_seed)})
    single_errors = sum(first is not None for first, _ in firsts)
    return {"bugs": len(bugs), "single_errors": single_errors, "random": random}


def first_runs(bug, examples, seeds):
    """Return the run that first shows a bug, or None: for single errors, and by examples and seed."""
    subject = subject_of_scenario(BUGS[bug].scenario)
    row = compare(run_trial(BUGS[bug], subject), subject, examples, range(seeds))
    return row.errors, row.machine


def rows(figures):
    of_all = f"of {figures['bugs']} bugs"
    random = [
        (f"Random faults, {one['examples']:,} examples", f"{one['least']} to {one['most']} {of_all}")
        for one in figures["random"]
    ]
    return [("One error per run", f"{figures['single_errors']} {of_all}"), *random]
