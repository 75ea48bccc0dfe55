"""A vendor-neutral form of requests, and helpers that build responses."""

import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final, NamedTuple

from sagaproof._drivers.frameworks.messages import Response as Content
from sagaproof._model.script import ToolCall
from sagaproof._wire.messages import Response

type Json = Mapping[str, Any]

CREATED: Final = 1_700_000_000
"""The timestamp of each response. Reading the clock would turn some pruning rules off."""

NO_ARGUMENTS: Final[Json] = {"type": "object", "properties": {}}


class NotUnderstood(Exception):
    """A request asks for something that is not implemented. The message says what."""


class Message(NamedTuple):
    """A message of the model, of the user, or with a tool's result. Instructions are left out.

    The `text` of the model includes its tool calls. A result has the `call_id` of its call, or the name of
    its `tool`, or both.
    """

    text: str
    is_models: bool = False
    call_id: str = ""
    tool: str = ""
    is_error: bool = False


class Prompt(NamedTuple):
    """A request to a model.

    Attributes:
        messages: The conversation so far, or its new part if the vendor stores the rest.
        tools: The JSON Schema of the arguments of each function that the model may call.
        must_call: The model may not respond with text.
        schema: The JSON Schema of a structured response. It is empty if any JSON object will do.
        is_parallel: A response may have several calls.
        other_tools: The types of the tools that are no functions.
        declarations: The declaration of each function, in the form of the vendor.
    """

    messages: Sequence[Message]
    tools: Mapping[str, Json]
    must_call: bool = False
    schema: Json | None = None
    is_parallel: bool = True
    other_tools: Sequence[str] = ()
    declarations: Sequence[Json] = ()

    def description_of(self, tool: str) -> str | None:
        """Return what the model is told about a function."""
        return next((one.get("description") for one in self.declarations if one.get("name") == tool), None)


class Reply(NamedTuple):
    """A response of the model. `id` is unique in a run, since frameworks merge messages with equal ids.

    If it `is_cut`, the token limit ends it within the last argument of its last call. If it
    `is_malformed` too, the model has ended that call there by itself.
    """

    id: str
    content: Content
    is_cut: bool = False
    is_malformed: bool = False

    @property
    def text(self) -> str | None:
        """The text, unless the model calls tools."""
        return self.content if isinstance(self.content, str) else None

    @property
    def calls(self) -> Sequence[ToolCall]:
        """The tool calls."""
        return () if isinstance(self.content, str) else self.content

    def cuts(self, call: ToolCall) -> bool:
        """Return whether a call is incomplete."""
        return self.is_cut and call is self.calls[-1]

    def arguments_text(self, call: ToolCall) -> str:
        """Return the arguments of a call as JSON."""
        text = json.dumps(dict(call.args), default=str)
        # A lenient parser makes a valid call of this, but with another amount or half a text.
        return text.rstrip('"]}')[:-1] if self.cuts(call) else text

    def arguments_of(self, call: ToolCall) -> dict[str, Any]:
        """Return the arguments of a call as JSON data, which can only have whole values."""
        arguments = dict(json.loads(json.dumps(dict(call.args), default=str)))
        if self.cuts(call):
            arguments.popitem()
        return arguments


class Api(NamedTuple):
    """One API of a vendor.

    Attributes:
        name: Its name in messages.
        read: Converts the body of a request. Raises `NotUnderstood`.
        write: Returns the response, given the body of the request and its URL.
        overloaded: The response during an outage.
        stream_error: The event with which an outage ends a stream that has begun.
        parses_calls: As in `Request`.
    """

    name: str
    read: Callable[[Json], Prompt]
    write: Callable[[Reply, Json, str], Response]
    overloaded: Response
    stream_error: Json
    parses_calls: bool = False


def only(tools: Mapping[str, Json], names: Iterable[str]) -> dict[str, Json]:
    """Return the tools to which a request restricts the model's choice."""
    return {name: tools[name] for name in names if name in tools}


def event_stream(events: Iterable[Json | str], *, named: bool = False) -> Response:
    """Return server-sent events. If they are `named`, the name of each is its `type`."""
    lines = []
    for event in events:
        if named and not isinstance(event, str):
            lines.append(f"event: {event['type']}\n")
        lines.append(f"data: {event if isinstance(event, str) else json.dumps(event)}\n\n")
    return Response(200, [("content-type", "text/event-stream")], "".join(lines).encode())


def with_error(stream: Response, error: Json) -> Response:
    """Return a stream that ends with an error event."""
    event = (
        error if "sequence_number" not in error else {**error, "sequence_number": stream.body.count(b"\n\n")}
    )
    return replace(stream, body=stream.body + event_stream([event], named="type" in event).body)


def ended_within(stream: Response, arguments: str) -> Response:
    """Return a stream without the events that follow these arguments. An API may send none in parts."""
    events = stream.body.split(b"\n\n")
    quoted = json.dumps(arguments).encode()
    count = next((number for number, event in enumerate(events, start=1) if quoted in event), 0)
    return replace(stream, body=b"".join(event + b"\n\n" for event in events[:count]))
