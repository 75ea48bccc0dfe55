"""Build a machine whose model calls plain functions. The loop hides their exceptions, as frameworks do."""

import inspect
import json
from contextlib import suppress

import httpx
import pydantic
from hypothesis import settings
from tests.rest.support import URL

from sagaproof import AgentMachine, agents, rest
from sagaproof._api.machine_results import RESULTS
from sagaproof._machine.learning.rest_fakes import RestFakes

FEW = settings(max_examples=3, stateful_step_count=4, database=None, derandomize=True)


def declaration_of(function):
    fields = {
        name: (one.annotation, ... if one.default is one.empty else one.default)
        for name, one in inspect.signature(function).parameters.items()
    }
    schema = pydantic.create_model("Arguments", **fields).model_json_schema()
    declared = {"name": function.__name__, "description": function.__doc__, "parameters": schema}
    return {"type": "function", "function": declared}


def agent_of(*functions):
    declared = [declaration_of(function) for function in functions]
    by_name = {function.__name__: function for function in functions}

    def handle(prompt):
        messages = [{"role": "user", "content": prompt}]
        while True:
            request = {"model": "m", "messages": messages, "tools": declared}
            response = httpx.post("https://model.test/v1/chat/completions", json=request)
            reply = response.raise_for_status().json()["choices"][0]["message"]
            if not reply.get("tool_calls"):
                return reply["content"]
            messages.append(reply)
            for call in reply["tool_calls"]:
                try:
                    result = by_name[call["function"]["name"]](**json.loads(call["function"]["arguments"]))
                except Exception:  # noqa: BLE001
                    result = {"error": "something went wrong"}
                content = json.dumps(result, default=str)
                messages.append({"role": "tool", "tool_call_id": call["id"], "content": content})

    return agents.model_api(handle)


def machine_of(*functions, **body):
    defaults = {
        "agent": agent_of(*functions),
        "systems": [rest(URL)],
        "options": {"level": "basic"},
        "accept": {"no-rollback": "not under test", "repeated-tool-call": "not under test"},
    }
    return type("Machine", (AgentMachine,), defaults | body)


def discovered(*functions, **body):
    """Return the arguments with which each tool has an effect and succeeds, and the lessons."""
    with machine_of(*functions, **body)._new_session() as session:
        working = {
            name: calls.arguments[0] for name, calls in session.vocabulary.working.items() if calls.writes
        }
        return working, RestFakes(session.trials.runner.world.state).lessons.get("shop", ())


def result_of(machine):
    """Run a machine, and return its result whether or not it fails."""
    with suppress(AssertionError, ExceptionGroup):
        machine.run(FEW)
    return RESULTS.pop()
