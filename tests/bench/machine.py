"""The cost of an `AgentMachine` example, relative to a plain run: `python -m tests.bench.machine`.

It measures each framework's example agent, stores the results and updates the benchmark page.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import sys
import time
from collections import defaultdict
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import replace
from functools import partial
from importlib import import_module
from itertools import groupby
from pathlib import Path
from typing import NamedTuple
from unittest.mock import patch

import httpx
from hypothesis import seed, settings
from tests.bench import plain_models
from tests.bench.markdown import PAGE, table_of, with_part
from tests.bench.provenance import stamp
from tests.bench.rounds import Benchmark, measure
from tests.frameworks.example_agents import EXAMPLES, FRAMEWORKS, behind_adapter

from sagaproof._api import machine_results
from sagaproof._drivers.frameworks.factory import Factory
from sagaproof._drivers.frameworks.openai_agents import without_tracing
from sagaproof._machine.live_run import LiveRun
from sagaproof._machine.profiles import PROFILES
from sagaproof._machine.run_script import Trials
from sagaproof._machine.session import Session
from sagaproof._model.claim import Claim
from sagaproof._model.event import ToolRequested, ToolReturned
from sagaproof._model.script import Wait
from sagaproof._run.runner import Runner
from sagaproof._run.supervisor import Supervisor
from sagaproof.saga import SqliteJournal

RESULTS = Path(__file__).with_name("results") / "machine.json"
NAMES = {
    "langgraph": "LangGraph",
    "pydantic_ai": "pydantic-ai",
    "openai_agents": "OpenAI Agents",
    "mcp": "MCP",
}
PHASES = (
    ("Live run, including restarts", LiveRun, "_resume"),
    ("Fault-free runs, and core faults after the examples", Runner, "run"),
    ("Checks and statistics", Trials, "judged"),
    ("Checks and statistics", Session, "_count_run"),
)


class Recording(NamedTuple):
    """A script without faults: turns of (call id, tool, arguments), and the responses of the services."""

    turns: list
    responses: dict


def machine_of(framework, **body):
    """Return a machine for the agent behind the adapter. It draws the same examples each time."""
    agent = behind_adapter(framework)
    body |= {"agent": agent, "recover": agent, "__module__": __name__}
    return seed(1)(type("Support", (import_module("test_support_machine").Support,), body))


def run_machine(machine, examples):
    """Run a machine as a test does, and collect what its report needs. Return its statistics."""
    result = machine.run(settings(**PROFILES["default"] | {"max_examples": examples}, database=None))
    machine_results.RESULTS.remove(result)
    result.campaign(result.name)
    return result.as_json()


def timed(owner, method, seconds):
    """Return a context that appends the CPU time of each call of a method to the list `seconds`."""
    original = getattr(owner, method)

    def call(*args):
        began = time.process_time()
        try:
            return original(*args)
        finally:
            seconds.append(time.process_time() - began)

    return patch.object(owner, method, call)


def scripts_of(framework, examples):
    """Return the script of each example, the machine's statistics, and its runs and agent starts."""
    scripts, runs, starts = [], [], []

    def teardown(self):
        super(machine, self).teardown()
        if sys.exception() is None:  # otherwise Hypothesis has discarded the example
            scripts.append(self._run.script)

    machine = machine_of(framework, teardown=teardown)
    with timed(Supervisor, "run", runs), timed(Factory, "build", starts):
        statistics = run_machine(machine, examples)
    assert len(scripts) == statistics["examples"] >= examples  # with those of the lower levels
    return scripts, statistics, {"runs": len(runs), "starts": len(starts)}


def record(trials, script):
    """Run a script without faults, waits or calls after its end, and record it."""
    responses = defaultdict(list)

    def keep(response):
        request = response.request
        responses[request.method, request.url].append((response.status_code, response.read()))

    calls = tuple(Wait(0) if isinstance(turn, Wait) else turn for turn in script.calls)
    with patch.dict(import_module("support_api").HTTP.event_hooks, response=[keep]):
        history = trials.fault_free(replace(script, calls=calls, afterwards=()))
    turns = []
    steps = (event for event in history.events if isinstance(event, ToolRequested | ToolReturned))
    for kind, events in groupby(steps, type):
        if kind is ToolRequested:
            turns.append([(event.call_id, event.tool, dict(event.args)) for event in events])
    if history.claim is not Claim.COMPLETED:
        turns.append([("call_give_up", "give_up", {"reason": "The task cannot be completed."})])
    return Recording(turns, dict(responses))


@contextmanager
def plain_runs(framework, recordings):
    """Yield a function that plays all recordings without the harness. They must make the same requests."""
    play = partial(getattr(plain_models, framework), import_module(f"{framework}_saga"))
    left = [{request: list(responses) for request, responses in one.responses.items()} for one in recordings]
    current, unexpected = {}, []

    def respond(request):
        responses = current.get((request.method, request.url))
        if not responses:
            unexpected.append(request)
            return httpx.Response(400)
        status, body = responses.pop(0)
        return httpx.Response(status, content=body)

    async def play_all():
        nonlocal current
        for recording, journal, responses in zip(recordings, journals, left, strict=True):
            current = responses
            await play(journal, recording.turns)

    with ExitStack() as stack:
        journals = [stack.enter_context(SqliteJournal(":memory:")) for _ in recordings]
        client = stack.enter_context(httpx.Client(transport=httpx.MockTransport(respond)))
        stack.enter_context(patch("support_api.HTTP", client))
        stack.enter_context(without_tracing())
        yield lambda: asyncio.run(play_all())
    unsent = [request for one in left for request, responses in one.items() if responses]
    assert (unexpected, unsent) == ([], []), f"the plain runs differ: {unexpected=}, {unsent=}"


def compare(framework, examples, rounds):
    """Return the CPU seconds of an example and of a plain run, the counts per example and a profile."""
    scripts, statistics, counts = scripts_of(framework, examples)  # this also pays for lazy imports
    machine = machine_of(framework)
    with machine._trials() as trials:
        recordings = [record(trials, script) for script in scripts]
    with plain_runs(framework, recordings[:5]) as warm_up:
        warm_up()

    def same_examples():
        assert run_machine(machine, examples) == statistics

    benchmarks = [
        Benchmark("example", lambda: nullcontext(same_examples), 1),
        Benchmark("plain", partial(plain_runs, framework, recordings), 1),
    ]
    calls = sum(len(turn) for one in recordings for turn in one.turns)
    totals = {**measure(benchmarks, rounds), **counts, "calls": calls}
    found = {name: total / len(scripts) for name, total in totals.items()}
    found["phases"] = profile(framework, examples)
    print(framework, found, f"ratio {found['example'] / found['plain']:.2f}", file=sys.stderr, flush=True)
    return found


def profile(framework, examples):
    """Return the share of each phase in the CPU time of a machine."""
    machine, seconds = machine_of(framework), defaultdict(list)
    with ExitStack() as stack:
        for phase, owner, method in (*PHASES, ("all", machine, "run")):
            stack.enter_context(timed(owner, method, seconds[phase]))
        run_machine(machine, examples)
    shares = {phase: sum(seconds[phase]) / sum(seconds["all"]) for phase, _, _ in PHASES}
    return shares | {"Hypothesis, rules and set-up": 1 - sum(shares.values())}


def filled(page, found):
    head = ["framework", "tool calls", "plain run, ms", "example, ms", "runs", "agent starts", "ratio"]
    rows = [
        [
            NAMES[framework],
            f"{one['calls']:.1f}",
            f"{one['plain'] * 1000:.1f}",
            f"{one['example'] * 1000:.1f}",
            f"{one['runs']:.2f}",
            f"{one['starts']:.2f}",
            f"**{one['example'] / one['plain']:.2f}**",
        ]
        for framework, one in found.items()
    ]
    page = with_part(page, "machine: cost", table_of(head, rows))
    profiles = [one["phases"] for one in found.values()]
    rows = [[phase, *(f"{one[phase]:.0%}" for one in profiles)] for phase in profiles[0]]
    return with_part(page, "machine: phases", table_of(["phase", *map(NAMES.get, found)], rows))


def main():
    parser = argparse.ArgumentParser(description="The cost of an AgentMachine example (8 minutes).")
    parser.add_argument("frameworks", nargs="*", metavar="FRAMEWORK", help=f"any of {', '.join(FRAMEWORKS)}")
    parser.add_argument("--quick", action="store_true", help="one round of 25 examples, which is not stored")
    options = parser.parse_args()
    if unknown := [name for name in options.frameworks if name not in FRAMEWORKS]:
        parser.error(f"unknown framework {unknown[0]!r}; choose from {', '.join(FRAMEWORKS)}")
    sys.path.insert(0, str(EXAMPLES))
    size = (25, 1) if options.quick else (100, 3)
    new = {framework: compare(framework, *size) for framework in options.frameworks or FRAMEWORKS}
    if options.quick:
        return
    found = json.loads(RESULTS.read_text(encoding="utf-8")) | new
    RESULTS.write_text(json.dumps(found, indent=1) + "\n", encoding="utf-8")
    PAGE.write_text(filled(PAGE.read_text(encoding="utf-8"), found), encoding="utf-8")
    stamp(PAGE, "machine: cost", "machine: phases", partly=bool(options.frameworks))
    print(f"{PAGE} is up to date again")


if __name__ == "__main__":
    main()
