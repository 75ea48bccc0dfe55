"""The requests and responses of a model, in a form that is the same for all frameworks."""

import ast
import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final, NamedTuple

from sagaproof._drivers.frameworks.stated_failures import Setback, is_error_object, troubles_in
from sagaproof._model.event import Event, Hint, Responded
from sagaproof._model.script import PROMPT, ToolCall
from sagaproof._words import is_error_text, mentions_trouble

__all__ = [
    "GIVE_UP",
    "PROMPT",
    "ModelCutOff",
    "ModelStillUnavailable",
    "ModelUnavailable",
    "OfferedTool",
    "Request",
    "Respond",
    "Response",
    "Result",
    "ToolOutput",
    "has_failure",
    "read_result",
    "text_of",
]

GIVE_UP: Final = "give_up"
"""The tool with which an agent offers to compensate."""


class ModelUnavailable(Exception):
    """A fault makes this request to the model fail. A model object raises it, and an API responds 503."""


class ModelStillUnavailable(ModelUnavailable):
    """A lasting fault makes a further request fail, and decides about the next one too."""


class ModelCutOff(ModelUnavailable):
    """A `fault` ends the model's response within the arguments of this `call`, after the `whole` ones."""

    def __init__(self, fault: str, call: ToolCall, whole: Sequence[ToolCall] = ()) -> None:
        super().__init__(fault, call, whole)
        self.fault, self.call, self.whole = fault, call, whole


class OfferedTool(NamedTuple):
    """A tool that the model may call. `json_schema()` returns the schema of its arguments.

    `writes` is None unless the tool declares whether it does, as with the annotations of MCP.
    """

    name: str
    json_schema: Callable[[], dict[str, Any]]
    writes: bool | None = None
    hints: tuple[Hint, ...] = ()
    description: str | None = None


class ToolOutput(NamedTuple):
    """The content of a tool's message, and whether the framework marked it as an error."""

    content: Any
    is_error: bool = False


class Request(NamedTuple):
    """One request to the model. `outputs` holds all tool messages of the conversation, by call id.

    If the final response must be structured, `output` has its schema. It is given as a call of that tool, or
    as JSON text if the name is empty. `is_parallel` says that a response may have several calls. If
    `is_forced`, `output` is an ordinary tool, which the model calls because it has to call one. An API that
    `parses_calls` reports a call that is not well formed, and does not pass it on.
    """

    tools: Sequence[OfferedTool]
    outputs: Mapping[str, ToolOutput]
    output: OfferedTool | None = None
    is_parallel: bool = True
    is_streamed: bool = False
    is_forced: bool = False
    parses_calls: bool = False


type Response = str | Sequence[ToolCall]
type Respond = Callable[[Request], Response]


class Result(NamedTuple):
    """The model's reading of a tool's message. `outcome` is `ok`, `failed` or `unknown`."""

    outcome: str
    value: Any
    text: str
    is_unmarked: bool = False
    """As in `ToolReturned`."""
    troubles: tuple[int, ...] = ()

    @property
    def is_inferred(self) -> bool:
        """Whether the message does not state its outcome."""
        return not self.text.startswith(tuple(_PREFIXES))


_PREFIXES: Final = {"ok: ": "ok", "failed, not applied: ": "failed", "unknown: ": "unknown"}
"""How the results of `sagaproof.saga` begin."""


def read_result(output: ToolOutput, *, after_failure: bool, setback: Setback | None = None) -> Result:
    """Read a tool's message as a model would. An error does not say what was applied, so it is unknown.

    `after_failure` says that a call to a system failed while the tool ran. Only then does a mere mention of
    trouble count, since it may also be part of the data that a tool returns. `setback` says more about that.
    """
    content = output.content
    text = content if isinstance(content, str) else json.dumps(content, default=str)
    for prefix, outcome in _PREFIXES.items():
        if text.startswith(prefix):
            rest = text.removeprefix(prefix)
            with suppress(ValueError):  # a remark may follow the value
                return Result(outcome, json.JSONDecoder().raw_decode(rest)[0], text)
            return Result(outcome, rest, text)
    value = _parse(text)
    if isinstance(value, dict):
        is_error, hint = is_error_object(value), str(value.get("status"))
    else:
        is_error, hint = is_error_text(text), text
    is_suspect = after_failure and mentions_trouble(hint)
    is_error |= is_suspect if setback is None else setback.is_stated_in(value, is_suspect=is_suspect)
    if output.is_error or is_error:
        return Result("unknown", value, text)
    return Result("ok", value, text, troubles=troubles_in(value))


def text_of(content: Any) -> str:
    """Return the text of a message's content, which is a string or a list of parts."""
    if content is None or isinstance(content, str):
        return content or ""
    return "".join(part if isinstance(part, str) else part.get("text", "") for part in content)


def has_failure(events: Iterable[Event]) -> bool:
    """Return whether a call to a system failed in this part of a log."""
    return any(isinstance(event, Responded) and not event.ok for event in events)


def _parse(text: str) -> Any:
    """Return the value of JSON or of a Python literal, which is how some frameworks show a dict."""
    with suppress(ValueError):
        return json.loads(text)
    if text.startswith(("{", "[")):
        with suppress(ValueError, SyntaxError, TypeError):
            return ast.literal_eval(text)
    return text
