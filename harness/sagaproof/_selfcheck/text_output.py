"""Print the results of a self-check and of the comparison with simpler strategies."""

from collections.abc import Iterable, Iterator, Sequence
from statistics import median_low

from rich.console import Console
from rich.table import Table
from rich.text import Text

from sagaproof._selfcheck.comparison import Comparison
from sagaproof._selfcheck.trials import BugTrial, SelfCheck, TrialStatus

_MATRIX_HEADER = ("bug", "faults", "runs", "smallest plan", "detected by")
_CHECKS_HEADER = ("check", "expected", "others")


def print_selfcheck(result: SelfCheck, console: Console) -> None:
    """Print the kill matrix, the ablation, the controls, and any failures."""
    _section(console, "planted bugs that were detected", _MATRIX_HEADER, _matrix_rows(result))
    _section(
        console,
        "bugs detected by each check, up to the first expected finding",
        _CHECKS_HEADER,
        _check_rows(result),
    )
    killed = len(result.of(TrialStatus.KILLED))
    without = ((w.family, f"{w.killed} of {killed}", " ".join(w.missed)) for w in result.ablation)
    _section(console, "with one fault family disabled", ("family", "detected", "missed"), without)
    controls = ((t.planted.id, str(t.planted.faults), str(t.runs), t.planted.story) for t in result.controls)
    _section(console, "controls", ("saga", "faults", "runs", "why it is correct"), controls)
    deferred = ((t.planted.id, t.planted.deferred) for t in result.of(TrialStatus.DEFERRED))
    _section(console, "deferred", ("bug", "what is missing"), deferred)
    bad = ((t.planted.id, _result_text(t.fate), _failure_text(t)) for t in result.trials if t.fate.is_bad)
    _section(console, "FAILURES", ("bug", "result", "reason"), bad)
    console.print(Text(summary(result), style="bold"))


def _matrix_rows(result: SelfCheck) -> Iterator[tuple[str, ...]]:
    for trial in result.of(TrialStatus.KILLED):
        planted = trial.planted
        plan = "\n".join(map(str, trial.plan or ())) or "none"
        seen = "\n".join(slug for slug in trial.fired if slug in planted.expect)
        yield planted.id, str(trial.k), str(trial.runs), plan, seen


def _check_rows(result: SelfCheck) -> Iterator[tuple[str, str, str]]:
    """Yield each check that fired, with the bugs it was expected to detect and the others it detected."""
    slugs = sorted({slug for trial in result.mutants for slug in trial.fired})
    for slug in slugs:
        fired = [trial.planted for trial in result.mutants if slug in trial.fired]
        meant = " ".join(planted.id for planted in fired if slug in planted.expect)
        yield slug, meant, " ".join(planted.id for planted in fired if slug not in planted.expect)


def summary(result: SelfCheck) -> str:
    """Return the counts as one sentence."""
    tried = len(result.mutants) - len(result.of(TrialStatus.DEFERRED))
    words = [f"{len(result.of(TrialStatus.KILLED))} of {tried} planted bugs detected"]
    words += [
        f"{len(result.of(f))} {_result_text(f)}"
        for f in (TrialStatus.WRONG_CHECK, TrialStatus.SURVIVED, TrialStatus.BROKEN)
    ]
    words += [f"{len(result.of(TrialStatus.DEFERRED))} deferred"]
    alarms, controls = len(result.of(TrialStatus.FALSE_ALARM)), len(result.controls)
    return f"{', '.join(words)}; {alarms} false alarms on {controls} controls"


def _result_text(status: TrialStatus) -> str:
    return "missed" if status is TrialStatus.SURVIVED else status.value


def _failure_text(trial: BugTrial) -> str:
    fired = "\n".join(f"{slug} under '{plan}'" for slug, plan in trial.fired.items())
    wanted = f"expected one of {', '.join(trial.planted.expect)}" if trial.planted.expect else ""
    return "\n".join(filter(None, [trial.problem, wanted, fired]))


def _section(console: Console, title: str, head: Sequence[str], rows: Iterable[Sequence[str]]) -> None:
    table = Table(box=None, padding=(0, 2, 0, 0), header_style="dim")
    for name in head:
        table.add_column(name, overflow="fold", no_wrap=name in {"bug", "faults", "runs", "saga", "check"})
    for row in rows:
        table.add_row(*map(Text, row))
    if table.row_count:
        console.print(Text(title, style="bold"))
        console.print(table)
        console.print()


def print_comparison(result: Comparison, console: Console) -> None:
    """Print the comparison as an 80-column table and a summary."""
    console.print(Text("the same bugs by strategy: the first run that detects each", style="bold"))
    table = Table(box=None, padding=(0, 2, 0, 0), header_style="dim")
    for name in comparison_header(result):
        table.add_column(name, no_wrap=True)
    for row in (*comparison_rows(result), comparison_totals(result)):
        table.add_row(*map(Text, row))
    console.print(table)
    console.print()
    for line in comparison_summary(result):
        console.print(Text(line, style="bold"))


def comparison_header(result: Comparison) -> list[str]:
    """Return the column names."""
    return ["bug", "explored", "single errors", *(f"{n} examples" for n in result.examples)]


def comparison_rows(result: Comparison) -> Iterator[list[str]]:
    """Yield a row for each bug, and for each control with a finding."""
    for row in result.rows:
        if not row.planted.is_control or not row.is_silent:
            drawn = map(_seeds, row.machine.values())
            yield [row.planted.id, _run_text(row.explored), _run_text(row.errors), *drawn]


def comparison_totals(result: Comparison) -> list[str]:
    """Return the kill counts; for the random search, the minimum, median and maximum across seeds."""
    of = len(result.bugs)
    spreads = (result.spread(n) for n in result.examples)
    drawn = (f"{s.least} / {s.median:g} / {s.most} of {of}" for s in spreads)
    return ["detected", f"{result.explored} of {of}", f"{result.errors} of {of}", *drawn]


def comparison_summary(result: Comparison) -> Iterator[str]:
    """Yield one sentence per strategy."""
    of, seeds = len(result.bugs), len(result.seeds)
    yield f"explored with up to 2 faults: detected {result.explored} of {of}"
    yield f"single errors: detected {result.errors} of {of}"
    for examples in result.examples:
        least, middle, most = result.spread(examples)
        yield (
            f"plain machine, {examples} examples: detected {least} to {most} of {of} (median {middle:g} "
            f"over {seeds} seeds)"
        )
    alarms = len(result.false_alarms)
    left_out = " ".join(result.left_out) or "none"
    yield f"{alarms} false alarms on {len(result.controls)} controls; not compared: {left_out}"


def _seeds(by_seed: Sequence[int | None]) -> str:
    found = [first for first in by_seed if first is not None]
    return f"{len(found)} of {len(by_seed)}" + (f", run {median_low(found)}" if found else "")


def _run_text(first: int | None) -> str:
    return "-" if first is None else f"run {first}"
