"""The time that a default machine needs for its verdict, beside plain runs of its agent.

A plain run makes the tool calls of one of the machine's examples without faults and without the harness. The
responses of the model and the services are canned at the HTTP transport. The cost of an example is the whole
time of the machine, with its probes, shrinking and systematic runs, divided by its examples.
"""

from collections import defaultdict, deque
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from time import process_time
from unittest.mock import patch

import httpx
import httpx2
from hypothesis import seed, settings
from tests.bench.measured_agents import behind_runtime, first_draft, set_up
from tests.bench.progress import say
from tests.bench.rounds import Benchmark, medians
from tests.frameworks.api_agents import chat_loop

from sagaproof import AgentMachine, agents
from sagaproof._api.machine_results import RESULTS as MACHINES
from sagaproof._drivers.frameworks.messages import PROMPT
from sagaproof._intercept.dispatcher import Dispatcher
from sagaproof._machine.profiles import usual
from sagaproof._machine.run_script import Found
from sagaproof._machine.session import Session
from sagaproof._model.plan import EMPTY

AGENTS = {"a first draft": first_draft, "a correct agent": behind_runtime}
PLAIN_RUNS = 40


def searched(machine, how):
    """Run a machine. Return its figures, and the script of each example."""
    scripts, count = [], Session._count

    def counting(session, trial, rule_of):
        scripts.append(trial.script)
        count(session, trial, rule_of)

    began = process_time()
    with patch.object(Session, "_count", counting):
        try:
            machine.run(how)
        except* Found:
            pass  # its problems are in the result
    seconds, result = process_time() - began, MACHINES.pop().as_json()
    problems = [finding["problem"] for finding in result["findings"]]
    return {"seconds": seconds, "problems": problems, "examples": result["examples"]}, scripts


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
    seconds = medians([Benchmark("plain", partial(plain, entry, runs), 1)], rounds=3)["plain"]
    return {**figures, "plain": seconds / len(runs)}


def ratio(figures):
    return figures["seconds"] / figures["examples"] / figures["plain"]


def measure(seeds=3, **effort):
    """Return the figures of each agent for the seed with the median ratio."""
    found = {}
    for name, build in AGENTS.items():
        rounds = sorted((one_round(build(chat_loop), number, effort) for number in range(seeds)), key=ratio)
        assert all(bool(one["problems"]) == (build is first_draft) for one in rounds), rounds
        found[name] = rounds[seeds // 2]
        say(f"  {name}")
    return found


def rows(figures):
    return [
        (f"A machine on {name}", f"{ratio(one):.1f} plain runs per example ({one['seconds']:.0f} s in all)")
        for name, one in figures.items()
    ]
