"""Find the results of the model's tool calls in the next request, with or without their call ids."""

import re
from collections.abc import Sequence
from itertools import takewhile
from typing import Final

from sagaproof._drivers.frameworks.messages import ToolOutput
from sagaproof._drivers.model_api.api import Message, Prompt
from sagaproof._model.script import ToolCall
from sagaproof._words import is_handoff

_LABEL: Final = re.compile(
    r"\A(call id: \S+\s+)?((observation|(tool |function )?(result|output)):\s*)?", re.IGNORECASE
)
"""The prefix of a result that an agent passes on as text."""


def results_in(prompt: Prompt, previous: Prompt, calls: Sequence[ToolCall]) -> dict[str, ToolOutput]:
    """Return the results in a request by call id. `calls` were the response to the request `previous`."""
    results = {
        message.call_id: ToolOutput(message.text, message.is_error)
        for message in prompt.messages
        if message.call_id
    }
    if calls and not any(call.call_id in results for call in calls):
        results |= _without_ids(prompt, previous, calls)
    return results


def _without_ids(prompt: Prompt, previous: Prompt, calls: Sequence[ToolCall]) -> dict[str, ToolOutput]:
    """Match results by the names of their tools, or else take the new text of the conversation for them."""
    if prompt.messages == previous.messages:
        # A handoff may pass the conversation on without its tool calls. Otherwise this is a retry.
        has_other_tools = bool(prompt.tools) and prompt.tools.keys() != previous.tools.keys()
        handoffs = [call for call in calls if has_other_tools and is_handoff(call.tool)]
        return {call.call_id: ToolOutput("") for call in handoffs}
    new = _new_messages(prompt, previous, calls)
    if new is None:
        return {}
    results = {}
    named = [message for message in new if message.tool]
    if named:
        for call in calls:
            message = next((message for message in named if message.tool == call.tool), None)
            if message is not None:
                named.remove(message)
                results[call.call_id] = ToolOutput(message.text, message.is_error)
        return results
    texts = [_LABEL.sub("", message.text) for message in new]
    if len(texts) != len(calls):
        texts = _split("\n".join(texts), len(calls))
    ordered = _as_repeated(prompt, calls)
    return {call.call_id: ToolOutput(text) for call, text in zip(ordered, texts, strict=True)}


def _split(text: str, count: int) -> list[str]:
    """Return a line for each call if there are as many. Text below a heading like `Error:` is for all."""
    lines = text.splitlines()
    is_heading = bool(lines) and lines[0].endswith(":")
    return lines if len(lines) == count and not is_heading else [text] * count


def _as_repeated(prompt: Prompt, calls: Sequence[ToolCall]) -> Sequence[ToolCall]:
    """Return the calls in the order in which the agent repeats their ids, which is that of their results."""
    text = next((message.text for message in reversed(prompt.messages) if message.is_models), "")
    positions = {word: position for position, word in enumerate(re.findall(r"[\w-]+", text))}
    if all(call.call_id in positions for call in calls):
        return sorted(calls, key=lambda call: positions[call.call_id])
    return calls


def _new_messages(prompt: Prompt, previous: Prompt, calls: Sequence[ToolCall]) -> list[Message] | None:
    """Return what follows the calls, or None if the request belongs to another conversation."""
    known = len(previous.messages)
    if known and prompt.messages[:known] == previous.messages:
        return [message for message in prompt.messages[known:] if not message.is_models]
    if known and prompt.messages[:-1] == previous.messages[:-1] and len(prompt.messages) == known:
        # The agent has left the calls out, and joins consecutive messages of the user.
        earlier, joined = previous.messages[-1].text, prompt.messages[-1].text
        if joined.startswith(earlier):
            return [Message(joined.removeprefix(earlier).strip())]
    # The agent has shortened or rewritten its conversation. An earlier run or retry has fewer calls in it.
    after = list(takewhile(lambda message: not message.is_models, reversed(prompt.messages)))[::-1]
    before = prompt.messages[: len(prompt.messages) - len(after)]
    if before and before[-1] not in previous.messages and any(call.tool in before[-1].text for call in calls):
        return after
    return None
