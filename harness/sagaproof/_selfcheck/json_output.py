"""Build the output of `sagaproof selfcheck --json`."""

from typing import Any

from sagaproof._selfcheck.comparison import Comparison, Row
from sagaproof._selfcheck.trials import BugTrial, SelfCheck, TrialStatus


def selfcheck_data(result: SelfCheck) -> dict[str, Any]:
    """Return the counts, the kill matrix, the ablation and the controls."""
    return {
        "mutants": {
            "total": len(result.mutants),
            "killed": len(result.of(TrialStatus.KILLED)),
            "wrong_check": len(result.of(TrialStatus.WRONG_CHECK)),
            "survived": [trial.planted.id for trial in result.of(TrialStatus.SURVIVED)],
            "broken": [{"id": t.planted.id, "problem": t.problem} for t in result.of(TrialStatus.BROKEN)],
            "deferred": [
                {"id": t.planted.id, "reason": t.planted.deferred} for t in result.of(TrialStatus.DEFERRED)
            ],
        },
        "false_alarms": len(result.of(TrialStatus.FALSE_ALARM)),
        "matrix": [_trial_data(trial) for trial in result.mutants if trial.fate is not TrialStatus.DEFERRED],
        "ablation": [
            {"without": ablation.family, "killed": ablation.killed, "missed": list(ablation.missed)}
            for ablation in result.ablation
        ],
        "controls": [
            {"id": t.planted.id, "fate": t.fate.value, "runs": t.runs, "k": t.planted.faults}
            | {"fired": {slug: str(plan) for slug, plan in t.fired.items()}}
            for t in result.controls
        ],
    }


def _trial_data(trial: BugTrial) -> dict[str, Any]:
    return {
        "id": trial.planted.id,
        "bug": trial.planted.bug,
        "fate": trial.fate.value,
        "expected": list(trial.planted.expect),
        "fired": {slug: str(plan) for slug, plan in trial.fired.items()},
        "k": trial.k,
        "runs": trial.runs,
        "plan": None if trial.plan is None else str(trial.plan),
    }


def comparison_data(result: Comparison) -> dict[str, Any]:
    """Return the `baseline` section: the counts, and the first run that showed each bug, or null."""
    return {
        "compared": len(result.bugs),
        "not_compared": list(result.left_out),
        "explored": {"killed": result.explored},
        "single_errors": {"killed": result.errors},
        "machine": [_random_search_data(result, examples) for examples in result.examples],
        "false_alarms": result.false_alarms,
        "bugs": [_comparison_row(row) for row in result.bugs],
        "controls": [_comparison_row(row) for row in result.controls],
    }


def _random_search_data(result: Comparison, examples: int) -> dict[str, Any]:
    spread = result.spread(examples)
    return {
        "examples": examples,
        "seeds": list(result.seeds),
        "killed": {"min": spread.least, "median": spread.median, "max": spread.most},
        "killed_by_seed": result.by_seed(examples),
    }


def _comparison_row(row: Row) -> dict[str, Any]:
    return {
        "id": row.planted.id,
        "explored": row.explored,
        "single_errors": row.errors,
        "machine": {str(examples): list(by_seed) for examples, by_seed in row.machine.items()},
    }
