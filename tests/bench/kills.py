"""Real SIGKILLs and power losses at every durable boundary of the runtime: nothing is lost or done twice.

A boundary is a place at which a process of a saga can die with something of it kept: before or after a write
into the journal, before, after or during a call, of each kind of step, phase and process (the first one, or
one that recovers from a crash). Each of the first process is tried once; then the recoveries are killed, and
the recoveries from that, until N processes have been killed. The power goes at a random write or sync of a
disk in memory, which keeps a random part of what was not synced.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from tests.bench.progress import say
from tests.saga.power.losses import lose

from sagaproof._api.registry import scenario
from sagaproof._api.subjects import subject_of_scenario
from sagaproof._checks.protocol import RunCheck, State
from sagaproof._model.event import Called, StoreWrite
from sagaproof._model.history import History
from sagaproof._model.plan import ALL, EMPTY, Injection, Plan
from sagaproof._run.runner import Runner
from sagaproof._search.candidates import Candidates
from sagaproof._search.results import is_crash
from sagaproof._search.settings import Settings
from sagaproof._search.subject import Subject, runner_of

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


def measure(times=1000, names=SCENARIOS):
    killed = kill(times, names)
    say(f"  {killed.kills:,} kills")
    losses = lose(times)
    return {
        "kills": {"times": killed.kills, "violations": killed.findings},
        "power losses": {"times": losses.after.total(), "violations": losses.findings},
    }


def rows(figures):
    return [
        (f"{one['times']:,} {name}", f"{len(one['violations'])} violations") for name, one in figures.items()
    ]
