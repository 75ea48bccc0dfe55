"""The `sagaproof selfcheck` command: run the planted bugs, the ablation and the comparison with baselines."""

import json
from collections.abc import Sequence
from typing import Annotated

import typer

from sagaproof._api.registry import Planted, planted
from sagaproof._api.subjects import subject_of_scenario
from sagaproof._cli.common import CommandExit, JsonFlag, Output
from sagaproof._search.subject import Subject
from sagaproof._selfcheck.comparison import Comparison, Row, compare, shows_in_a_run
from sagaproof._selfcheck.json_output import comparison_data, selfcheck_data
from sagaproof._selfcheck.text_output import print_comparison, print_selfcheck
from sagaproof._selfcheck.trials import BugTrial, SelfCheck, TrialStatus, run_ablation, run_trial
from sagaproof.errors import UsageError

EPILOG = (
    "Exit codes: 0 passed. 1 a bug was missed or found by the wrong check, or a control had a finding. "
    "3 a harness or usage error."
)
EXAMPLES = (100, 1000)
SEEDS = 5


def selfcheck_command(
    names: Annotated[
        list[str] | None,
        typer.Argument(metavar="NAME", help="Ids of planted bugs, such as M22. Default: all."),
    ] = None,
    *,
    with_ablation: Annotated[
        bool, typer.Option("--ablation/--no-ablation", help="Repeat without each fault family in turn.")
    ] = True,
    with_baseline: Annotated[
        bool, typer.Option("--baseline", help="Compare with single errors and a plain Hypothesis test.")
    ] = False,
    examples: Annotated[
        list[int], typer.Option("--examples", metavar="N", help="Examples for that test; repeatable.")
    ] = list(EXAMPLES),  # noqa: B006  # typer copies it
    seeds: Annotated[int, typer.Option("--seeds", metavar="N", help="Run it with N seeds, from 0.")] = SEEDS,
    as_json: JsonFlag = False,
) -> None:
    """Verify that the checks find each planted bug and report nothing on the controls."""
    output = Output(as_json=as_json)
    with output.exit_on_error(), output.redirected():
        result = run_selfcheck(names or (), output, with_ablation=with_ablation)
        comparison = compare_methods(result, examples, seeds, output) if with_baseline else None
    _print_result(result, output, comparison)
    false_alarm = comparison is not None and bool(comparison.false_alarms)
    raise CommandExit(max(result.exit_code, int(false_alarm)))


def run_selfcheck(names: Sequence[str], output: Output, *, with_ablation: bool = True) -> SelfCheck:
    """Run these planted bugs, or all. Raises `UsageError` if there are none."""
    chosen = planted(names)
    if not chosen:
        raise UsageError(
            "no planted bug is registered",
            advice="Install a package that provides planted bugs, such as sagaproof itself.",
        )
    trials = [_trial(bug, output) for bug in chosen]
    return SelfCheck(trials, run_ablation(trials, _subject) if with_ablation else ())


def _print_result(result: SelfCheck, output: Output, comparison: Comparison | None = None) -> None:
    """Print the result and the comparison, as text or as one JSON object."""
    if output.as_json:
        data = selfcheck_data(result)
        if comparison is not None:
            data["baseline"] = comparison_data(comparison)
        output.write_json(json.dumps(data, indent=1, ensure_ascii=False) + "\n")
        return
    print_selfcheck(result, output.out)
    if comparison is not None:
        output.out.print()
        print_comparison(comparison, output.out)


def _trial(one: Planted, output: Output) -> BugTrial:
    if one.deferred:
        return BugTrial(one, TrialStatus.DEFERRED, {})
    if output.err.is_terminal:
        output.err.print(f"{one.id}: {one.story}", soft_wrap=True)
    return run_trial(one, _subject(one))


def _subject(one: Planted) -> Subject:
    assert one.scenario is not None
    return subject_of_scenario(one.scenario)


def compare_methods(result: SelfCheck, examples: Sequence[int], seeds: int, output: Output) -> Comparison:
    """Run the same bugs with the baseline methods. Raises `UsageError` for numbers below 1."""
    _require_positive(examples, seeds)
    rows: list[Row] = []
    left_out: list[str] = []
    for trial in result.trials:
        scenario = trial.planted.scenario
        if scenario is None:
            continue
        subject = subject_of_scenario(scenario)
        if trial.fate is TrialStatus.BROKEN or not shows_in_a_run(trial.planted, subject):
            left_out.append(trial.planted.id)
            continue
        if output.err.is_terminal:
            output.err.print(f"{trial.planted.id}: comparing strategies", soft_wrap=True)
        rows.append(compare(trial, subject, examples, range(seeds)))
    return Comparison(rows, tuple(examples), tuple(range(seeds)), tuple(left_out))


def _require_positive(examples: Sequence[int], seeds: int) -> None:
    for name, number in (*(("examples", count) for count in examples), ("seeds", seeds)):
        if number < 1:
            raise UsageError(f"--{name} {number} is too small", advice="Give 1 or more.")
