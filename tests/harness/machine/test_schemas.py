"""Arguments are generated from the schemas of tools."""

from datetime import date
from enum import Enum
from types import SimpleNamespace
from typing import Annotated, Literal
from uuid import UUID

import pytest
from hypothesis import seed, settings
from pydantic import BaseModel, Field, create_model
from tests.harness.machine.till import Seller, Till
from tests.messages import raises_message

from sagaproof import AgentMachine
from sagaproof._api.machine_results import RESULTS
from sagaproof.errors import UsageError


class Colour(Enum):
    RED = "red"
    BLUE = "blue"


class Line(BaseModel):
    sku: Annotated[str, Field(pattern=r"^[A-Z]{3}-[0-9]{2}$")]
    count: Annotated[int, Field(gt=0, le=5)]


class Tree(BaseModel):
    children: "list[Tree]"


def machine_for(schema, calls, **body):
    class Agent(Seller):
        tools = (SimpleNamespace(name="order", json_schema=lambda: schema),)

        def call(self, tool, args, call_id):
            calls.append(args)
            return super().call(tool, {"amount": 5}, call_id)

    options = {"level": "basic", "families": ["rejection"], "exclude": {"till.void=*": "it never fails"}}
    body = {"agent": Agent, "systems": (Till,), "options": options, "call_after_end": None, **body}
    body["repeat_call"] = body["call_in_parallel"] = None
    return seed(1)(type("Machine", (AgentMachine,), body))


def plausible_arguments(machine):
    with machine._new_session() as session:
        return session.choices.plausible_call(SimpleNamespace(weighted=min), session.start_run())[1]


TYPES = {
    "enum": Colour,
    "literal": Literal["open", "solved"],
    "nullable": int | None,
    "bounded": Annotated[int, Field(ge=500, le=900)],
    "pattern": Annotated[str, Field(pattern=r"^T-[0-9]{4}$")],
    "date": date,
    "uuid": UUID,
    "tuple": tuple[int, str],
    "models": Annotated[list[Line], Field(min_length=1)],
    "mapping": dict[str, float],
}


@pytest.mark.parametrize("name", TYPES)
def test_a_plausible_call_is_valid(name):
    model = create_model("Arguments", value=(TYPES[name], ...), note=(str, ""))
    arguments = plausible_arguments(machine_for(model.model_json_schema(), []))
    assert list(arguments) == ["value"]
    model.model_validate(arguments)


def test_other_calls_vary_within_the_schema():
    model, calls = create_model("Arguments", line=(Line, ...), note=(str, "")), []
    machine_for(model.model_json_schema(), calls).run(
        settings(max_examples=200, stateful_step_count=6, database=None)
    )
    RESULTS.pop()
    assert len({repr(call["line"]) for call in calls}) > 5
    assert any("note" in call for call in calls)
    for call in calls:
        model.model_validate(call)
        assert call["line"].keys() == {"sku", "count"}


UNSUPPORTED = {
    "recursive": create_model("Arguments", value=(Tree, ...)).model_json_schema(),
    "remote": {"properties": {"value": {"$ref": "https://schemas.example.test/line.json"}}},
    "impossible": {"properties": {"value": {"type": "integer", "minimum": 3, "maximum": 2}}},
    "invalid": {"properties": {"value": {"type": "text"}}},
}


@pytest.mark.parametrize("name", UNSUPPORTED)
def test_an_unsupported_schema_names_the_argument_and_the_remedy_works(name):
    schema = UNSUPPORTED[name]
    with raises_message(
        UsageError, "'value'", "'order'", "tools = ", varying=r"(?s)(?<=schema: ).*(?=\. Recursive)"
    ):
        plausible_arguments(machine_for(schema, []))
    assert plausible_arguments(machine_for(schema, [], tools={"order": {"value": [7]}})) == {"value": 7}
