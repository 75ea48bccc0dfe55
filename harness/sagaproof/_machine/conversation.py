"""Extract the tool calls from a list of calls, or from an OpenAI, Anthropic or LangChain conversation.

An entry that is neither a call nor known to contain no call of the agent's own tools is rejected.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from sagaproof._input import parse_json
from sagaproof._model.script import Answer, ToolCall
from sagaproof.errors import UsageError

type Turn = ToolCall | tuple[ToolCall, ...]

_TOOL: Final = ("tool", "name", "function")
_ARGS: Final = ("args", "arguments", "input", "tool_input", "parameters")
_ID: Final = ("call_id", "id", "tool_call_id")
_METADATA: Final = frozenset({*_TOOL, *_ID, "type", "index", "time", "timestamp", "ts"})

_ACTIONS: Final = frozenset({"AgentAction", "AgentActionMessageLog", "ToolAgentAction"})
_CALLS: Final = _ACTIONS | {
    *("", "call", "tool", "function", "function_call", "tool_call", "tool_use", "mcp_call", "mcp_tool_use")
}
# Text, results, and tools that the provider runs without reaching the user's systems.
_NO_CALLS: Final = frozenset(
    {
        *("text", "output_text", "refusal", "image", "audio", "thinking", "redacted_thinking", "reasoning"),
        *("compaction", "function_call_output", "tool_result", "mcp_tool_result", "mcp_list_tools"),
        *("mcp_approval_request", "mcp_approval_response", "AgentFinish", "server_tool_use"),
        *("server_tool_call", "web_search_call", "file_search_call", "code_interpreter_call"),
        *("image_generation_call", "tool_search_call", "tool_search_output", "container_upload"),
    }
)
_MODEL_ROLES: Final = frozenset({"assistant", "ai"})
_ROLES: Final = _MODEL_ROLES | {"user", "human", "system", "developer", "tool", "function"}
_CALL_FIELDS: Final = frozenset({"tool_calls", "function_call"})
_MAY_HOLD_CALLS: Final = re.compile(r"tool|call|function|parts", re.IGNORECASE)
_ADVICE: Final = (
    'Pass the messages of OpenAI, Anthropic or LangChain, or write each call as {"tool": ..., "args": {...}}.'
)


def turns_of(run: Any, name: str) -> list[Turn]:
    """Return the turns of a run; the calls of one message are one turn. Raises `UsageError`."""
    run = _unwrapped(run)
    if isinstance(run, Mapping):
        keys = [key for key in ("messages", "intermediate_steps", "input") if _is_list(run.get(key))]
        if keys and "tool" not in run and "type" not in run:
            rest = [run] if _is_response(run) else []
            return list(_turns([*run[keys[0]], *rest], name))
        run = [run]
    if not _is_list(run):
        raise UsageError(f"{name} contains no list of tool calls", advice=_ADVICE)
    return list(_turns(run, name))


def _turns(entries: Sequence[Any], place: str, *, is_one_response: bool = False) -> Iterator[Turn]:
    entries = [_unwrapped(entry) for entry in entries]
    # In a conversation of the Responses API, adjacent calls are parallel; in a plain list they are not.
    groups = is_one_response or any(
        isinstance(entry, Mapping) and (_role(entry) or _holds_no_call(entry)) for entry in entries
    )
    adjacent: list[ToolCall] = []
    for number, entry in enumerate(entries, start=1):
        where = f"entry {number} of {place}"
        if groups and _type(entry) == "function_call":
            adjacent.append(_call(entry, where))
            continue
        yield from _together(adjacent)
        adjacent = []
        yield from _entry(entry, where)
    yield from _together(adjacent)


def _entry(entry: Any, where: str) -> Iterator[Turn]:
    if _is_list(entry):
        yield from _listed([_unwrapped(one) for one in entry], where)
    elif not isinstance(entry, Mapping):
        raise _unknown(entry, where)
    elif _is_response(entry):
        yield from _response(entry, where)
    elif role := _role(entry):
        if role not in _ROLES:
            raise _unknown(entry, where)
        yield from _together(_calls_of_message(entry, where) if role in _MODEL_ROLES else [])
    elif not _holds_no_call(entry):
        yield _call(entry, where)


def _listed(entries: list[Any], where: str) -> Iterator[Turn]:
    """Read a turn of calls, or one of LangChain's pairs: (action, observation) and (role, text)."""
    if len(entries) == 2:
        first, second = entries
        if isinstance(first, str) and first in _ROLES and isinstance(second, str):
            return
        if _is_action(first) and not _is_action(second):
            yield _call(first, where)
            return
    yield tuple(_call(one, where) for one in entries)


def _response(response: Mapping[str, Any], where: str) -> Iterator[Turn]:
    if "choices" not in response:
        yield from _turns(response["output"], where, is_one_response=True)
        return
    choices = response["choices"]
    if len(choices) != 1:
        raise UsageError(
            f"the completion has {len(choices)} choices", where=where, advice="Keep the one that was used."
        )
    if not isinstance(choices[0], Mapping) or "message" not in choices[0]:
        raise _unknown(choices[0], where)
    yield from _entry(choices[0]["message"], where)


def _calls_of_message(message: Mapping[str, Any], where: str) -> list[ToolCall]:
    """Return each call once: LangChain repeats them in `content` and `additional_kwargs`."""
    for key, value in message.items():
        if value and key not in _CALL_FIELDS and _MAY_HOLD_CALLS.search(str(key)):
            raise UsageError(f"the message has {key!r}, which is not supported", where=where, advice=_ADVICE)
    calls = _calls_in_fields(message, where) or _calls_in_fields(message.get("additional_kwargs"), where)
    listed = {call.call_id for call in calls}
    content = message.get("content")
    for block in map(_unwrapped, content if isinstance(content, list | tuple) else [content]):
        is_call = block is not None and not isinstance(block, str) and not _holds_no_call(block)
        if is_call and not (isinstance(block, Mapping) and _id(block) in listed):
            calls.append(_call(block, where))
    return calls


def _calls_in_fields(message: Any, where: str) -> list[ToolCall]:
    if not isinstance(message, Mapping):
        return []
    found = message.get("tool_calls") or message.get("function_call") or []
    return [_call(_unwrapped(one), where) for one in (found if _is_list(found) else [found])]


def _call(entry: Any, where: str) -> ToolCall:
    if not isinstance(entry, Mapping) or _type(entry) not in _CALLS or _role(entry):
        raise _unknown(entry, where)
    inner = _first(entry, _TOOL)
    fields = inner if isinstance(inner, Mapping) else entry  # {"function": {"name": ..., "arguments": ...}}
    tool = _first(fields, _TOOL)
    given = [key for key in _ARGS if key in fields]
    # Without a known field for the arguments, any other field may hold them.
    is_vague = not given and not _METADATA.issuperset({*entry, *fields})
    if not isinstance(tool, str) or not tool or is_vague or _is_definition(fields):
        raise _unknown(fields, where)
    if any(fields[key] != fields[given[0]] for key in given):
        raise UsageError(f"{tool} has both {' and '.join(given)}", where=where, advice="Keep one of them.")
    return ToolCall(tool, _arguments(_first(fields, _ARGS), tool, where), _id(entry) or _id(fields))


def _arguments(args: Any, tool: str, where: str) -> dict[str, Any]:
    if isinstance(args, str):
        try:
            args = parse_json(args) if args.strip() else None
        except ValueError as error:
            raise UsageError(f"the arguments of {tool} are not valid JSON: {error}", where=where) from error
    if args is not None and not isinstance(args, Mapping):
        raise UsageError(f"the arguments of {tool} are {_shape(args)}", where=where, advice="Use an object.")
    return {name: _value(value, f"argument {name!r} in {where}") for name, value in (args or {}).items()}


def _value(value: Any, where: str) -> Any:
    if isinstance(value, Mapping) and "$answer" in value:
        step = value["$answer"]
        if not {"$answer", "field"}.issuperset(value) or type(step) not in {int, str}:
            advice = 'Write {"$answer": CALL_ID, "field": FIELD}.'
            raise UsageError(f"this $answer is not valid: {value!r:.80}", where=where, advice=advice)
        return Answer(step, str(value.get("field", "id")))
    if _has_answer(value):
        advice = "Only a whole argument can refer to the result of an earlier call."
        raise UsageError("there is a $answer inside a list or an object", where=where, advice=advice)
    return value


def _has_answer(value: Any) -> bool:
    if isinstance(value, Mapping):
        return "$answer" in value or any(map(_has_answer, value.values()))
    return _is_list(value) and any(map(_has_answer, value))


def _unwrapped(entry: Any) -> Any:
    """Return the fields of an SDK object, and of LangChain's `messages_to_dict` and `dumpd` forms."""
    if callable(getattr(type(entry), "model_dump", None)):
        return entry.model_dump()
    if not isinstance(entry, Mapping):
        return entry
    if entry.keys() == {"type", "data"} and isinstance(entry["data"], Mapping):
        return {**entry["data"], "type": entry["type"]}
    if _type(entry) == "non_standard" and "value" in entry:  # a provider's own block, in LangChain
        return entry["value"]
    path, fields = entry.get("id"), entry.get("kwargs")
    if _type(entry) == "constructor" and isinstance(path, list) and path and isinstance(fields, Mapping):
        kind = str(path[-1])
        return {"type": kind.removesuffix("Message").lower() if kind.endswith("Message") else kind, **fields}
    return entry


def _role(entry: Mapping[str, Any]) -> str:
    """Return who speaks in a message; "" for anything else."""
    role = str(entry.get("role") or "")
    if not role and _type(entry) in _ROLES and ("content" in entry or "tool_calls" in entry):
        role = _type(entry)
    is_call = role in _MODEL_ROLES and _first(entry, _TOOL) and any(key in entry for key in _ARGS)
    return "" if is_call else role


def _holds_no_call(entry: Any) -> bool:
    return _type(entry) in _NO_CALLS or _type(entry).endswith("_tool_result")


def _is_response(entry: Mapping[str, Any]) -> bool:
    has_output = _is_list(entry.get("output")) and not _type(entry) and _first(entry, _TOOL) is None
    return _is_list(entry["choices"]) if "choices" in entry else has_output


def _is_action(entry: Any) -> bool:
    return isinstance(entry, Mapping) and (_type(entry) in _ACTIONS or {"tool_input", "log"} <= entry.keys())


def _is_definition(fields: Mapping[str, Any]) -> bool:
    schema = fields.get("parameters")
    return isinstance(schema, Mapping) and schema.get("type") == "object" and "properties" in schema


def _is_list(value: object) -> bool:
    return isinstance(value, Sequence) and not isinstance(value, str | bytes)


def _type(entry: object) -> str:
    return str(entry.get("type") or "") if isinstance(entry, Mapping) else ""


def _id(entry: Mapping[str, Any]) -> str:
    return str(_first(entry, _ID) or "")


def _first(entry: Mapping[str, Any], names: Sequence[str]) -> Any:
    return next((entry[name] for name in names if entry.get(name) is not None), None)


def _together(calls: list[ToolCall]) -> Iterator[Turn]:
    if calls:
        yield calls[0] if len(calls) == 1 else tuple(calls)


def _unknown(entry: object, where: str) -> UsageError:
    return UsageError(f"{_shape(entry)} is not a tool call or a known message", where=where, advice=_ADVICE)


def _shape(entry: object) -> str:
    """Describe a value by its type, role and keys. Its values may be confidential."""
    if not isinstance(entry, Mapping):
        return f"a value of type {type(entry).__name__}"
    named = "".join(f"{key} {entry[key]!r:.40} and " for key in ("type", "role") if key in entry)
    return f"an object with {named}the keys {', '.join(map(str, entry)):.200}" if entry else "an empty object"
