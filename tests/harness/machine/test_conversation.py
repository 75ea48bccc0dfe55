"""A recorded conversation gives the calls that the agent made; an unknown shape is refused by name."""

import json

import pytest
from pydantic import BaseModel
from tests.messages import raises_message

from sagaproof import Answer, ToolCall
from sagaproof.errors import UsageError
from sagaproof.machine import recorded

CREDIT = ToolCall("credit", {"customer": "cus_7"}, "c1")
NOTE = ToolCall("note", {"text": "Grüße"}, "c2")
REPLY = ToolCall("reply", {}, "c3")
USER = {"role": "user", "content": "hi"}


def chat(*calls):
    listed = [
        {"id": c.call_id, "type": "function", "function": {"name": c.tool, "arguments": json.dumps(c.args)}}
        for c in calls
    ]
    return {"role": "assistant", "content": None, "refusal": None, "tool_calls": listed}


def item(call):
    arguments = json.dumps(call.args) if call.args else ""
    fields = {"id": "fc_1", "call_id": call.call_id, "name": call.tool, "arguments": arguments}
    return {"type": "function_call", "status": "completed", **fields}


def claude(*calls):
    uses = [{"type": "tool_use", "id": c.call_id, "name": c.tool, "input": c.args} for c in calls]
    return {"role": "assistant", "content": [{"type": "thinking", "thinking": "hm"}, *uses]}


def langchain(*calls):
    return {
        "type": "ai",
        "name": "support",
        "content": claude(*calls)["content"],
        "additional_kwargs": {"tool_calls": chat(*calls)["tool_calls"]},
        "tool_calls": [{"name": c.tool, "args": c.args, "id": c.call_id, "type": "tool_call"} for c in calls],
        "invalid_tool_calls": [],
    }


CHAT_RESULT = {"role": "tool", "name": "credit", "tool_call_id": "c1", "content": "ok"}
CHAT = [USER, chat(CREDIT, NOTE), CHAT_RESULT, chat(REPLY), {"role": "assistant", "content": "done"}]
OUTPUT = {"type": "function_call_output", "call_id": "c1", "output": "ok"}
ITEMS = [USER, {"type": "reasoning"}, item(CREDIT), item(NOTE), OUTPUT, {"type": "web_search_call"}]
RESULT = {"role": "user", "content": [{"type": "tool_result", "tool_use_id": "c1", "content": "ok"}]}
LANGCHAIN = [
    {"type": "human", "content": "hi"},
    langchain(CREDIT, NOTE),
    {"type": "tool", "name": "credit", "content": "ok", "tool_call_id": "c1"},
    langchain(REPLY),
]
CLASSES = {"human": "HumanMessage", "ai": "AIMessage", "tool": "ToolMessage"}


class Message(BaseModel, extra="allow"):
    role: str


CONVERSATIONS = {
    "chat": CHAT,
    "chat-request": {"model": "m", "messages": CHAT, "tools": [{"name": "credit"}]},
    "chat-completions": [{"choices": [{"message": one}]} for one in (chat(CREDIT, NOTE), chat(REPLY))],
    "chat-objects": [Message(**one) for one in CHAT],
    "chat-lines": "\n".join(map(json.dumps, CHAT)) + "\n\n",
    "responses": [*ITEMS, item(REPLY)],
    "responses-request-and-output": {"input": ITEMS, "output": [item(REPLY)]},
    "responses-outputs": [{"output": [item(CREDIT), item(NOTE)]}, {"output": [item(REPLY)]}],
    "anthropic": {"system": "s", "messages": [USER, claude(CREDIT, NOTE), RESULT, claude(REPLY)]},
    "langchain": [("system", "be kind"), *LANGCHAIN],
    "langchain-messages-to-dict": [{"type": one["type"], "data": one} for one in LANGCHAIN],
    "langchain-dumpd": [
        {"lc": 1, "type": "constructor", "id": ["langchain", CLASSES[one["type"]]], "kwargs": one}
        for one in LANGCHAIN
    ],
}


@pytest.mark.parametrize("shape", CONVERSATIONS)
def test_a_conversation_gives_its_calls_in_their_turns(shape):
    assert recorded(CONVERSATIONS[shape]).calls == ((CREDIT, NOTE), REPLY)


ACTION = {"tool": "credit", "tool_input": CREDIT.args, "log": "", "type": "AgentAction"}


@pytest.mark.parametrize(
    "run",
    [
        [ACTION],
        {"input": "hi", "output": "done", "intermediate_steps": [[ACTION, {"name": "Kim"}]]},
        [{"name": "credit", "parameters": CREDIT.args}],
        [{"role": "assistant", "name": "credit", "arguments": CREDIT.args}],
        [{"role": "assistant", "function_call": {"name": "credit", "arguments": json.dumps(CREDIT.args)}}],
        [{"tool": "credit", "args": CREDIT.args, "timestamp": 1, "result": "ok"}],
    ],
)
def test_other_forms_of_one_call(run):
    assert recorded(run).calls == (CREDIT._replace(call_id="step_1"),)


def test_a_plain_list_of_function_calls_is_sequential():
    assert recorded([item(CREDIT), item(NOTE)]).calls == (CREDIT, NOTE)


def test_an_answer_in_a_conversation():
    undo = ToolCall("undo", {"id": {"$answer": "c1"}}, "c2")
    assert recorded([chat(CREDIT), chat(undo)]).calls[1].args == {"id": Answer("c1", "id")}


@pytest.mark.parametrize(
    ("entry", "named"),
    [
        ({"name": "credit", "params": {"customer": "cus_7"}}, "keys name, params"),
        ({"tool": "credit", "customer": "cus_7"}, "keys tool, customer"),
        ({"name": "credit", "content": "ok"}, "keys name, content"),
        ({"type": "tool_end", "tool": "credit", "args": {}}, "type 'tool_end'"),
        ({"type": "custom_tool_call", "name": "sql", "input": "{}"}, "type 'custom_tool_call'"),
        ({"type": "AIMessageChunk", "tool_calls": []}, "type 'AIMessageChunk'"),
        ({"role": "model", "parts": [{"functionCall": {"name": "credit"}}]}, "role 'model'"),
        ({"role": "assistant", "content": [{"toolUse": {"name": "credit"}}]}, "keys toolUse"),
        ({"role": "assistant", "toolCalls": [{"name": "credit"}]}, "'toolCalls'"),
        ({**langchain(), "invalid_tool_calls": [{"name": "credit"}]}, "'invalid_tool_calls'"),
        ({"choices": [{"delta": chat(CREDIT)}]}, "keys delta"),
        ({"choices": [{"message": chat(CREDIT)}] * 2}, "2 choices"),
        ({"messages": CHAT}, "keys messages"),
        (CHAT, "role 'user'"),
        ({"name": "credit", "parameters": {"type": "object", "properties": {}}}, "keys name, parameters"),
        ({"tool": "credit", "args": {"a": 1}, "input": {"a": 2}}, "both args and input"),
        ({"tool": "undo", "args": {"ids": [{"$answer": "c1"}]}}, "inside a list"),
        ({"tool": "undo", "args": {"id": {"$answer": "c1", "feild": "ref"}}}, "feild"),
    ],
)
def test_an_unknown_shape_is_refused_by_name(entry, named):
    with raises_message(UsageError, "entry 2", "recorded") as caught:
        recorded([chat(CREDIT), entry])
    assert named in str(caught.value)


@pytest.mark.parametrize("step", [0, 2, 9, "nobody"])
def test_an_answer_of_no_earlier_call_is_refused(step):
    with raises_message(UsageError, "$answer"):
        recorded([chat(CREDIT), {"tool": "undo", "args": {"id": {"$answer": step}}}])


def test_a_conversation_without_calls_is_refused():
    with raises_message(UsageError, "recorded"):
        recorded([USER, {"role": "assistant", "content": "no"}])
