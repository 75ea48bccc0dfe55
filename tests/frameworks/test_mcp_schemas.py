"""The schemas of an MCP server are processed once, and each run still sees the tools that it has then."""

from uuid import uuid4

import jsonschema
import pytest
from fastmcp import FastMCP
from fastmcp.utilities import json_schema
from pydantic import BaseModel, Field, create_model
from tests.frameworks.test_any_release import CREDIT, SERVERS, credit, outcomes, run, server

from sagaproof import ToolCall, agents
from sagaproof._drivers.frameworks.mcp_schemas import remembering_schemas

pytestmark = pytest.mark.integration


def counted(monkeypatch, owner, name):
    calls, original = [], getattr(owner, name)
    monkeypatch.setattr(owner, name, lambda *args, **options: calls.append(1) or original(*args, **options))
    return calls


def test_a_later_run_neither_inlines_nor_checks_a_schema_again(monkeypatch):
    line = create_model("Line", text=(str, Field(description=str(uuid4()))))  # new to this process

    class Note(BaseModel):
        first: line

    def echo(note: Note) -> Note:
        return note

    agent = agents.mcp(server("fastmcp", [echo]))
    call = ToolCall("echo", {"note": {"first": {"text": "Hello"}}})
    inlined = counted(monkeypatch, json_schema, "replace_refs")
    checked = counted(monkeypatch, jsonschema.validators, "validator_for")

    def work_of_a_run():
        del inlined[:], checked[:]
        assert outcomes(run(agent, call)) == ["ok"]
        return len(inlined), len(checked)

    first, second = work_of_a_run(), work_of_a_run()
    assert first[0] > second[0] == 0
    assert first[1] > 5 * second[1]  # each part of a schema or of a result looks up its validator


@pytest.mark.parametrize("kind", SERVERS)
def test_a_tool_that_a_shared_server_gains_between_runs_is_seen(kind):
    def give_up() -> str:
        return "compensated"

    shared = server(kind, [credit])
    agent, plan = agents.mcp(shared), "billing.issue_credit.1=503"
    assert run(agent, CREDIT, plan=plan).claim == "raised"
    shared.tool()(give_up)
    assert run(agent, CREDIT, plan=plan).claim == "compensated"


def test_a_tool_that_appears_during_a_run_can_be_called():
    def build():
        made = FastMCP("test")

        @made.tool
        def sign_in() -> str:
            made.tool(credit)
            return "welcome"

        return made

    agent = agents.mcp(build)
    for _ in range(2):
        assert outcomes(run(agent, ToolCall("sign_in", {}), CREDIT)) == ["ok", "ok"]


def test_wrong_schemas_and_wrong_values_are_refused_each_time():
    with remembering_schemas():
        for _ in range(2):
            jsonschema.validate([1], {"type": "array", "required": ["id"]})
            with pytest.raises(jsonschema.ValidationError):
                jsonschema.validate(1, {"type": "array", "required": ["id"]})
            with pytest.raises(jsonschema.SchemaError):
                jsonschema.validate([1], {"type": "array", "required": ("id",)})


def test_a_change_to_an_inlined_schema_does_not_reach_the_next_listing():
    schema = {"$defs": {"Id": {"type": "string"}}, "properties": {"id": {"$ref": "#/$defs/Id"}}}
    with remembering_schemas():
        for _ in range(3):
            assert json_schema.dereference_refs(schema)["properties"].pop("id") == {"type": "string"}
