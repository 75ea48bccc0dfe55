"""The cost of a machine beside plain runs of its agent: `python -m tests.bench.agent_cost`.

A plain run makes the tool calls of one of the machine's examples without faults and without the harness. The
responses of the model and the services are canned at the HTTP transport. The cost of an example is the whole
time of the machine, with its probes, shrinking and systematic runs, divided by its examples.

It also counts the runs that a default `@explore` of an agent on four services needs for its problems.

It stores the results and updates the benchmark page.
"""

import json
from collections import defaultdict, deque
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path
from time import process_time
from unittest.mock import patch

import httpx
import httpx2
from hypothesis import seed, settings
from tests.bench.markdown import PAGE, table_of, with_part
from tests.bench.measured_agents import STACKS, behind_runtime, first_draft, on_four_services, set_up
from tests.bench.provenance import stamp
from tests.bench.rounds import Benchmark, measure

from sagaproof import AgentMachine, agents
from sagaproof._api.campaigns import campaign_of_call
from sagaproof._api.explored_test import exploration_of
from sagaproof._api.machine_results import RESULTS as MACHINES
from sagaproof._drivers.frameworks.messages import PROMPT
from sagaproof._intercept.dispatcher import Dispatcher
from sagaproof._machine.profiles import usual
from sagaproof._machine.run_script import Found
from sagaproof._machine.session import Session
from sagaproof._model.plan import EMPTY
from sagaproof._run.runner import Runner
from sagaproof._search.first_problem import FirstProblem

RESULTS = Path(__file__).with_name("results") / "agent_cost.json"
VERSIONS = {"first draft": first_draft, "behind the runtime": behind_runtime}
PLAIN_RUNS = 40
FIRST_PROBLEM_RUNS_MAX = 250


def searched(machine, how):
    """Run a machine. Return its figures, and the script of each example."""
    scripts, failures, count = [], [], Session._count

    def counting(session, trial, rule_of):
        scripts.append(trial.script)
        if trial.problems:
            failures.append(process_time() - began)
        count(session, trial, rule_of)

    began = process_time()
    with patch.object(Session, "_count", counting):
        try:
            machine.run(how)
        except* Found:
            failures.append(process_time() - began)
    seconds, result = process_time() - began, MACHINES.pop().as_json()
    return {
        "seconds": seconds,
        "first_problem": min(failures, default=None),
        "problems": [finding["problem"] for finding in result["findings"]],
        "examples": result["examples"],
        "runs": result["runs"],
    }, scripts


def recorded(machine, scripts):
    """Return the responses in the fault-free run of each script, by URL."""
    runs, handle = [], Dispatcher.handle

    def recording(dispatcher, request):
        response, _ = result = handle(dispatcher, request)
        runs[-1][request.url].append(response)
        return result

    with machine._trials() as trials, patch.object(Dispatcher, "handle", recording):
        for script in scripts:
            runs.append(defaultdict(list))
            trials.run(script, EMPTY, None)
    return runs


@contextmanager
def plain(entry, runs):
    waiting = {}

    def respond(library, request):
        response = waiting[str(request.url)].popleft()
        return library.Response(response.status, headers=list(response.headers), content=response.body)

    def run_all():
        for run in runs:
            waiting.clear()
            waiting.update({url: deque(responses) for url, responses in run.items()})
            with suppress(httpx.HTTPStatusError):  # a first draft may let a rejection end the run
                entry(PROMPT)
            assert not any(left for url, left in waiting.items() if url.endswith("/completions"))

    with ExitStack() as stack:
        stack.enter_context(patch("time.sleep"))  # the runtime waits before a retry
        for library in (httpx, httpx2):
            canned = staticmethod(partial(respond, library))
            stack.enter_context(patch.object(library.HTTPTransport, "handle_request", canned))
        yield run_all


def one_round(entry, number, effort):
    body = {"agent": agents.model_api(entry), "set_up": staticmethod(set_up)}
    machine = seed(number)(type("Support", (AgentMachine,), body))
    figures, scripts = searched(machine, settings(usual(), database=None, **effort))
    runs = recorded(machine, scripts[:: max(1, len(scripts) // PLAIN_RUNS)])
    seconds = measure([Benchmark("plain", partial(plain, entry, runs), 1)], rounds=3)["plain"]
    return {**figures, "plain": seconds / len(runs)}


def ratio(figures):
    return figures["seconds"] / figures["examples"] / figures["plain"]


def measured(stacks, seeds=1, **effort):
    """Return the figures of each agent for the seed with the median ratio."""
    found = {}
    for name, stack in stacks.items():
        for version, build in VERSIONS.items():
            rounds = sorted((one_round(build(stack), number, effort) for number in range(seeds)), key=ratio)
            assert all(bool(one["problems"]) == (build is first_draft) for one in rounds), rounds
            found[f"{name}, {version}"] = {**rounds[seeds // 2], "ratios": list(map(ratio, rounds))}
            print(name, version, found[f"{name}, {version}"], flush=True)
    return found


def table(found):
    def cost(one, name):
        return "-" if one[name] is None else f"{one[name]:.1f} s, {one[name] / one['plain']:,.0f} plain runs"

    head = [
        "agent",
        "plain run, ms",
        "first problem",
        "verdict",
        "examples",
        "runs",
        "plain runs per example",
    ]
    rows = [
        [
            name,
            f"{one['plain'] * 1000:.1f}",
            cost(one, "first_problem"),
            cost(one, "seconds"),
            str(one["examples"]),
            str(one["runs"]),
            f"**{ratio(one):.1f}** ({one['ratios'][0]:.1f} to {one['ratios'][-1]:.1f})",
        ]
        for name, one in found.items()
    ]
    return table_of(head, rows)


def explored(stack, *, gives_up):
    """Count all runs of a default `@explore`, including those that estimate its size or confirm a finding."""
    runs, first, run, offer = 0, None, Runner.run, FirstProblem.offer

    def counting(*arguments, **keywords):
        nonlocal runs
        runs += 1
        return run(*arguments, **keywords)

    def noticing(search, script, result):
        nonlocal first
        offer(search, script, result)
        if search.found and first is None:
            first = runs

    with patch.object(Runner, "run", counting), patch.object(FirstProblem, "offer", noticing):
        campaign = campaign_of_call(exploration_of(on_four_services(stack, gives_up=gives_up)), (), {})
    assert campaign.status == "findings", campaign.notices
    return {"first_problem": first, "verdict": runs, "level": campaign.settings.level}


def publish_explored():
    head = ["agent", "runs to the first problem", "runs to the verdict", "level"]
    rows = [
        [f"{name}, {model}", *map(str, explored(stack, gives_up=gives_up).values())]
        for name, stack in STACKS.items()
        for model, gives_up in (("may give up", True), ("plays the whole script", False))
    ]
    text = table_of(head, rows)
    print(text)
    PAGE.write_text(with_part(PAGE.read_text(encoding="utf-8"), "default explore", text), encoding="utf-8")
    stamp(PAGE, "default explore")


if __name__ == "__main__":
    publish_explored()
    results = measured(STACKS, seeds=3)
    print(table(results))
    RESULTS.write_text(json.dumps(results, indent=1) + "\n", encoding="utf-8")
    PAGE.write_text(
        with_part(PAGE.read_text(encoding="utf-8"), "agent cost", table(results)), encoding="utf-8"
    )
    stamp(PAGE, "agent cost")
