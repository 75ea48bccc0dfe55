"""Respond to the requests that one process of an agent sends to its model."""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from typing import Final

from sagaproof._drivers.frameworks.final_response import OUTPUT_CALL_ID
from sagaproof._drivers.frameworks.messages import (
    ModelCutOff,
    ModelStillUnavailable,
    ModelUnavailable,
    OfferedTool,
    Request,
    Respond,
    ToolOutput,
)
from sagaproof._drivers.model_api import anthropic, gemini, openai_chat, openai_responses
from sagaproof._drivers.model_api.api import Api, Json, NotUnderstood, Prompt, Reply, ended_within, with_error
from sagaproof._drivers.model_api.embeddings import embed
from sagaproof._drivers.model_api.results import results_in
from sagaproof._drivers.model_api.token_counts import TOKEN_COUNTS
from sagaproof._model.fault_table import CALL_MALFORMED, FAULTS, STREAM_CUT, STREAM_ERROR
from sagaproof._model.operation import MODEL_STREAM
from sagaproof._model.script import ToolCall
from sagaproof._sandbox.call_sites import caller_site
from sagaproof._wire import messages as wire
from sagaproof._wire.dialect import json_response
from sagaproof._words import is_data_tool, is_ending_tool, is_named_write
from sagaproof.errors import UsageError

_APIS: Final = {
    "/chat/completions": openai_chat.API,
    "/responses": openai_responses.API,
    "/v1/messages": anthropic.API,
    ":generateContent": gemini.API,
    ":streamGenerateContent": gemini.API,
}
"""The APIs by the end of their paths. Any host will do, since gateways and local servers offer them too."""

_OTHER_ROUTES: Final = {"/embeddings": embed, **TOKEN_COUNTS}
"""The routes whose requests are no part of a conversation."""

_VENDOR_HOST: Final = re.compile(
    r"api\.(openai|anthropic)\.com|.*\.openai\.azure\.com|(generativelanguage|.*aiplatform)\.googleapis\.com"
)
_MODEL_FIELDS: Final = frozenset({"model", "messages", "contents", "prompt"})
"""A body without any of these is for another service that happens to have the same path."""

_OUTPUT_TOOL: Final = re.compile(
    r"final_(answer|result)\w*|set_model_response|structured_output|json_tool_call"
)
"""The names of the tools through which frameworks take the final response."""

_READ_ONLY_TOOL: Final = re.compile(
    r"search|fetch|retrieval|url_?context|code_?(exec|interp)|image", re.IGNORECASE
)
"""The types of the tools that the vendor runs, and that change none of the user's systems."""

_ATTEMPTS_IN_OUTAGE: Final = 10
"""How often a request fails. That outlasts the retries of an SDK, so that the application reacts."""

_FORCED_CALLS_MAX: Final = 25
"""A loop that requires a call in each response has to end by itself. One without a limit then gets a text."""

_SUPPORTED: Final = (
    "sagaproof responds to OpenAI's chat completions, Responses and embeddings, Anthropic's messages and "
    "Gemini's generateContent."
)


class ModelServer:
    """Converts each request for `respond`, and its response for the client.

    The ids of its responses begin with `name`. `note` takes a text and the name of a gap. `error` is the
    first request that it did not understand; the agent may catch what its client makes of that.
    """

    def __init__(self, respond: Respond, name: str, note: Callable[[str, str], None]) -> None:
        self.error: UsageError | None = None
        self._respond = respond
        self._name = name
        self._note = note
        self._responses = 0
        self._previous = Prompt((), {})
        self._calls: Sequence[ToolCall] = ()
        """The latest calls of the model, which were its response to `_previous`."""
        self._tools_by_call: dict[str, str] = {}
        self._failing: list[bytes] = []
        """The body of the request that failed, once for each retry that is going to fail too."""
        self._before_cut: dict[str, Mapping[str, ToolOutput]] = {}
        """By the id of a response that was cut off, the results in its request."""
        self._forced_calls = 0

    def takes(self, target: wire.Target) -> bool:
        """Return whether a request may be for a model."""
        has_path = target.method == "POST" and target.path.endswith((*_APIS, *_OTHER_ROUTES))
        return has_path or bool(_VENDOR_HOST.fullmatch(target.host))

    def handle(self, request: wire.Request) -> wire.Response | wire.Truncated | None:
        """Return the response, or None if the request is for something else."""
        body = request.fields() if request.target.method == "POST" else {}
        api = next((api for path, api in _APIS.items() if request.target.path.endswith(path)), None)
        is_vendors = bool(_VENDOR_HOST.fullmatch(request.target.host))
        if not is_vendors and _MODEL_FIELDS.isdisjoint(body):
            return None
        try:
            if api is not None:
                return self._converse(api, request, body)
            for path, respond in _OTHER_ROUTES.items():
                if request.target.path.endswith(path):
                    with _reading():
                        return respond(body)
        except NotUnderstood as reason:
            return self.refuse(request, str(reason))
        return None

    def refuse(self, request: wire.Request, reason: str) -> wire.Response:
        """Keep the error for a request, and return a response that no client retries."""
        self.error = self.error or UsageError(
            f"cannot respond to {request.target} as the model: {reason}",
            where=caller_site(),
            advice=f"{_SUPPORTED} Mock this request in your test, or configure the agent not to send it.",
        )
        return json_response(400, {"error": {"type": "invalid_request_error", "message": str(self.error)}})

    def _converse(self, api: Api, request: wire.Request, body: Json) -> wire.Response | wire.Truncated:
        if self._failing and self._failing.pop() == request.body:
            return api.overloaded
        self._failing.clear()
        with _reading():
            prompt = api.read(body)
        self._note_other_tools(prompt)
        asked = self._request(prompt)._replace(
            is_streamed=bool(body.get("stream")) or "alt=sse" in request.url, parses_calls=api.parses_calls
        )
        # If the vendor stores the conversation, a request that continues it does not repeat the results.
        stored = self._before_cut.get(body.get("previous_response_id", ""), {})
        asked = asked._replace(outputs={**stored, **asked.outputs})
        try:
            content = self._respond(asked)
        except ModelCutOff as cut:
            self._responses += 1
            reply = Reply(f"{self._name}_{self._responses}", [*cut.whole, cut.call], is_cut=True)
            reply = reply._replace(is_malformed=cut.fault == CALL_MALFORMED)
            self._before_cut[f"resp_{reply.id}"] = asked.outputs
            self._remember(prompt, cut.whole)
            return _cut_off(api, api.write(reply, body, request.url), reply, cut.fault)
        except ModelStillUnavailable:
            return api.overloaded
        except ModelUnavailable:
            self._failing = [request.body] * (_ATTEMPTS_IN_OUTAGE - 1)
            return api.overloaded
        self._responses += 1
        reply = Reply(f"{self._name}_{self._responses}", content)
        if asked.is_forced and [call.call_id for call in reply.calls] == [OUTPUT_CALL_ID]:
            self._forced_calls += 1
            call_id = f"call_forced_{self._forced_calls}"  # frameworks take equal ids for the same call
            reply = reply._replace(content=[reply.calls[0]._replace(call_id=call_id)])
        self._remember(prompt, reply.calls)
        return api.write(reply, body, request.url)

    def _remember(self, prompt: Prompt, calls: Sequence[ToolCall]) -> None:
        """Keep the calls with which the model responds, to find their results in the next request."""
        self._tools_by_call |= {call.call_id: call.tool for call in calls}
        if any(call.tool in _functions(prompt) for call in calls):
            self._previous, self._calls = prompt, calls

    def _request(self, prompt: Prompt) -> Request:
        output, name = None, _output_tool(prompt) or self._last_resort(prompt)
        is_forced = name is None and (name := self._ordinary_tool(prompt)) is not None
        if name is not None:
            output = OfferedTool(name, dict(prompt.tools[name]).copy)
        elif prompt.schema is not None:
            output = OfferedTool("", dict(prompt.schema).copy)
        return Request(
            [
                OfferedTool(name, dict(prompt.tools[name]).copy, description=prompt.description_of(name))
                for name in _functions(prompt)
            ],
            results_in(prompt, self._previous, self._calls),
            output,
            is_parallel=prompt.is_parallel,
            is_forced=is_forced,
        )

    def _last_resort(self, prompt: Prompt) -> str | None:
        """Return the tool to call if a call is required and the script has none. Scripts can call it too."""
        if not prompt.must_call:
            return None
        candidates = [name for name in prompt.tools if len(prompt.tools) == 1 or is_ending_tool(name)]
        # If the agent has run the tool and asks again, another call would only repeat its work.
        executed = {message.tool or self._tools_by_call.get(message.call_id) for message in prompt.messages}
        return next((name for name in candidates if name not in executed), None)

    def _ordinary_tool(self, prompt: Prompt) -> str | None:
        """Return the tool to call if a call is required, the script has none, and no tool ends the task."""
        if not prompt.must_call or len(prompt.tools) < 2 or self._forced_calls >= _FORCED_CALLS_MAX:
            return None
        reads = [name for name in prompt.tools if is_named_write(name) is False]
        # A write that the script does not have would be blamed on the agent, unless the script has no call.
        return next(iter(reads if reads or self._tools_by_call else prompt.tools), None)

    def _note_other_tools(self, prompt: Prompt) -> None:
        for kind in prompt.other_tools:
            if not _READ_ONLY_TOOL.search(kind):
                self._note(
                    f"the agent offers a tool of the type {kind!r}, and sagaproof calls only function tools",
                    f"tools of the type {kind}",
                )


def _cut_off(api: Api, response: wire.Response, reply: Reply, fault: str) -> wire.Response | wire.Truncated:
    """Return what arrives of a response that has reached the token limit, or whose stream breaks off."""
    if FAULTS[fault].trait != MODEL_STREAM.name:
        return response
    ended = ended_within(response, reply.arguments_text(reply.calls[0]))
    if fault == STREAM_ERROR:
        return with_error(ended, api.stream_error)
    if fault != STREAM_CUT:
        return ended
    # Half of a truncated body arrives, which has to be all of these events.
    return wire.Truncated(replace(ended, body=ended.body.ljust(2 * len(ended.body) + 1)))


@contextmanager
def _reading() -> Iterator[None]:
    """Turn the errors of reading a body that lacks the expected structure into `NotUnderstood`."""
    try:
        yield
    except KeyError as error:
        raise NotUnderstood(f"the field {error} is missing") from error
    except (AttributeError, IndexError, TypeError, ValueError) as error:
        raise NotUnderstood(f"its body has an unknown structure ({error})") from error


def _functions(prompt: Prompt) -> list[str]:
    """Return the names of the tools that do something."""
    output = _output_tool(prompt)
    return [name for name in prompt.tools if name != output and not _OUTPUT_TOOL.fullmatch(name)]


def _output_tool(prompt: Prompt) -> str | None:
    """Return the tool that takes the final response. The APIs do not tell it from the other tools."""
    names = list(prompt.tools)
    if known := next((name for name in names if _OUTPUT_TOOL.fullmatch(name)), None):
        return known
    if not prompt.must_call or not names:
        return None
    if len(names) == 1:
        return names[0] if is_data_tool(names[0]) else None
    # Other frameworks name it after the class of the response. A model that has to call a tool with such a
    # name is being asked for data.
    classes = [name for name in names if name[0].isupper()]
    return classes[-1] if 0 < len(classes) < len(names) else None
