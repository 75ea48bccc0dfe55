"""Run one machine of the benchmark, and print its figures as JSON. It also has to work with release 0.3.0."""

import json
import sys
from contextlib import suppress
from time import process_time

from hypothesis import seed, settings
from tests.bench.measured_agents import behind_runtime, first_draft, set_up
from tests.frameworks.api_agents import chat_loop
from tests.harness.machine.mutants import machine_of

import sagaproof
from sagaproof import AgentMachine, agents
from sagaproof._api.machine_results import RESULTS
from sagaproof._machine.profiles import usual
from sagaproof._report.build.scenario import build_scenario
from sagaproof._search.expected_findings import Outcome


def machine_named(name):
    if name == "dispatcher":
        return machine_of()
    build = behind_runtime if name == "runtime" else first_draft
    attributes = {"agent": agents.model_api(build(chat_loop)), "set_up": staticmethod(set_up)}
    return type("Support", (AgentMachine,), attributes)


def main(name, seeded, examples):
    machine = seed(int(seeded))(machine_named(name))
    began = process_time()
    with suppress(AssertionError, ExceptionGroup):  # its problems are in the result
        machine.run(settings(usual(), database=None, max_examples=int(examples)))
    seconds, result = process_time() - began, RESULTS.pop()
    report = build_scenario(Outcome(result.campaign(name)))
    figures = {
        "seconds": seconds,
        "runs": result.as_json()["runs"],
        "cells": report.cells.covered,
        "problems": [problem.id for problem in report.problems],
        "source": sagaproof.__file__,
    }
    sys.stdout.write(json.dumps(figures) + "\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
