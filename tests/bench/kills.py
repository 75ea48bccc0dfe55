"""Real SIGKILLs and power losses at every durable boundary of the runtime: nothing is lost or done twice.

`./dev exec python tests/bench/kills.py [N]` kills N processes (1,000), switches the power off as often, and
prints where, how often, what one costs, and what was wrong after it.

A boundary is a place at which a process of a saga can die with something of it kept: before or after a write
into the journal, before, after or during a call, of each kind of step, phase and process (the first one, or
one that recovers from a crash). Each of the first process is tried once; then the recoveries are killed, and
the recoveries from that, until N processes have been killed. The power goes at a random write or sync of a
disk in memory, which keeps a random part of what was not synced.
"""

from __future__ import annotations

import sys
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parents[2]
if __name__ == "__main__":
    sys.path.insert(0, str(ROOT))

from tests.bench import kill_cost  # noqa: E402
from tests.saga.power.losses import lose  # noqa: E402

from sagaproof._api.registry import scenario  # noqa: E402
from sagaproof._api.subjects import subject_of_scenario  # noqa: E402
from sagaproof._checks.protocol import RunCheck, State  # noqa: E402
from sagaproof._model.event import Called, StoreWrite  # noqa: E402
from sagaproof._model.history import History  # noqa: E402
from sagaproof._model.plan import ALL, EMPTY, Injection, Plan  # noqa: E402
from sagaproof._run.runner import Runner  # noqa: E402
from sagaproof._search.candidates import Candidates  # noqa: E402
from sagaproof._search.results import is_crash  # noqa: E402
from sagaproof._search.settings import Settings  # noqa: E402
from sagaproof._search.subject import Subject, runner_of  # noqa: E402

SCENARIOS = ("credit-runtime", "order-runtime", "reply-runtime", "goodwill-parallel", "goodwill-decided")
KILLS_MAX = 3


class Boundary(NamedTuple):
    """What is about to be done or has just been: a call, or the write of a `record` of some kind."""

    operation: str
    record: str
    phase: str
    fault: str
    process: int


@dataclass
class Tally:
    """How many processes were killed in how many runs, how often at which boundary, and what was violated."""

    kills: int = 0
    runs: int = 0
    at: Counter[Boundary] = field(default_factory=Counter)
    findings: list[str] = field(default_factory=list)


def kill(wanted: int, names: Sequence[str] = SCENARIOS) -> Tally:
    """Kill at least `wanted` processes in runs of these scenarios, each as often as any other."""
    tally = Tally()
    for number, name in enumerate(names, start=1):
        _kill_in(name, wanted * number // len(names), tally)
    return tally


def _kill_in(name: str, until: int, tally: Tally) -> None:
    subject = subject_of_scenario(scenario(name))
    with runner_of(subject, Settings(crash="real")) as runner:
        before = tally.kills
        for history in _crashed(subject, runner):
            tally.runs += 1
            tally.at.update(_boundary(history, one) for one in history.plan if is_crash(one))
            tally.findings += _violated(subject, history, name)
            tally.kills = before + runner.killed
            if tally.kills >= until and history.index.restarts > 1:
                return


def _crashed(subject: Subject, runner: Runner) -> Iterator[History]:
    """Runs with single crashes that meet a new boundary, then with a crash of what recovers, and so on."""
    candidates = Candidates(Settings(families=("crash",)), restarts=True)
    level = [runner.run(script, EMPTY) for script in subject.all_scripts()]
    twins = {history.script.name: history for history in level}
    tried: set[Boundary] = set()
    level += [history for twin in level for history in _refused(runner, twin)]
    for deaths in range(1, KILLS_MAX + 1):
        # All over the runs in turns, so that wherever it ends all of them have been visited.
        options = [(history, one) for history in level for one in candidates.of(history)]
        step = len(options) // 97 + 1
        level = []
        for history, one in (option for at in range(step) for option in options[at::step]):
            boundary = _boundary(history, one)
            if deaths == 1 and boundary in tried:
                continue
            tried.add(boundary)
            level.append(runner.run(history.script, history.plan.plus(one), twins[history.script.name]))
            yield level[-1]


def _refused(runner: Runner, twin: History) -> Iterator[History]:
    """Runs without a crash in which a call is refused for good: for to kill what unwinds or escalates."""
    for one in Candidates(Settings()).of(twin):
        if one.fault == "422" or (one.fault == "503" and one.times == ALL):
            yield runner.run(twin.script, Plan.of(one), twin)


def _boundary(history: History, injection: Injection) -> Boundary:
    point = injection.point
    at = next(e for e in history.events if isinstance(e, Called | StoreWrite) and e.point == point)
    record = at.record[-1].get("kind", "") if isinstance(at, StoreWrite) else ""
    return Boundary(point.operation, record, at.phase.value, injection.fault, point.restart + 1)


def _violated(subject: Subject, history: History, name: str) -> list[str]:
    where = f"{name}, {history.script.name}, {history.plan}"
    judged = {c.slug: c.judge(history) for c in subject.checks if isinstance(c, RunCheck)}
    return [f"{slug}: {where}" for slug, verdict in judged.items() if verdict.state is State.VIOLATED]


def _table(tally: Tally) -> Iterator[str]:
    """How often it was killed where, and how many of these processes were recovering."""
    yield f"{'before':>7}{'after':>7}{'during':>7}{'recovering':>12}  at"
    places: dict[str, Counter[str]] = {}
    for at, times in tally.at.items():
        place = f"{at.operation} ({at.record or at.phase})"
        places.setdefault(place, Counter())[at.fault] += times
        places[place]["recovering"] += times * (at.process > 1)
    for place, count in sorted(places.items()):
        before, after, during = (count[f"crash-{when}"] for when in ("before", "after", "late"))
        yield f"{before:7}{after:7}{during:7}{count['recovering']:12}  {place}"


def _cost() -> str:
    """What a process costs that is killed, beside one that does nothing."""
    taken = kill_cost.in_fresh_process(rounds=9)
    killed, bare = taken["kill"] * 1e3, taken["bare_kill"] * 1e3
    return f"a kill in a crash loop takes {killed:.1f} ms; a bare fork, SIGKILL and wait {bare:.1f} ms"


def main() -> int:
    wanted = int(sys.argv[1]) if len(sys.argv) > 1 else 1000
    began = time.perf_counter()
    tally = kill(wanted)
    took = time.perf_counter() - began
    print(
        f"{tally.kills} processes killed in {tally.runs} runs, at {len(tally.at)} boundaries, in {took:.0f} s"
    )
    print(_cost(), *_table(tally), sep="\n")
    losses = lose(wanted)
    print(f"\n{losses.after.total()} power losses, after each of {len({n for n, _ in losses.after})} records")
    last: Counter[str] = Counter()
    for (_, kind), times in losses.after.items():
        last[kind] += times
    print(*(f"{times:7}  {kind}" for kind, times in sorted(last.items())), sep="\n")
    findings = [*tally.findings, *losses.findings]
    print(f"\nfindings: {len(findings)}", *findings, sep="\n")
    return 1 if findings else 0


if __name__ == "__main__":
    sys.exit(main())
