"""The driver for an agent that is started through its own entry function, and finds our model at its API."""

import asyncio
import inspect
import os
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from dataclasses import replace
from typing import Any, Final

from sagaproof._drivers.frameworks.driver import ModelDriver
from sagaproof._drivers.frameworks.factory import Factory
from sagaproof._drivers.frameworks.messages import Respond, ToolOutput
from sagaproof._drivers.frameworks.tracing import environment, without_tracing
from sagaproof._drivers.model_api.server import ModelServer
from sagaproof._drivers.protocol import recovered
from sagaproof._intercept.model_endpoint import serving
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.event import Relayed
from sagaproof._model.operation import HAS_CALLER, MODEL_CALL, MODEL_REQUEST, MODEL_RESPONSE, MODEL_STREAM

_KEYS: Final = ("OPENAI_API_KEY", "ANTHROPIC_API_KEY", "GEMINI_API_KEY")
"""An SDK refuses to create a client without a key."""


class ApiDriver(ModelDriver):
    """Calls the entry function, and responds to the requests that it sends to a model meanwhile."""

    relays = (
        replace(MODEL_REQUEST, traits=MODEL_REQUEST.traits | {HAS_CALLER}),
        MODEL_RESPONSE,
        MODEL_STREAM,
        MODEL_CALL,
    )
    sees_results = False
    advice_if_unused = (
        "The agent must send its tools to the model through httpx, requests or aiohttp, without a mock or a "
        "cache in between. Agents that write their actions as text or code, Bedrock and gRPC are not "
        "supported. A forced tool that is named like data, such as Verdict or extract_order, counts as "
        "structured output. If a guardrail or a router ended the run, set its response with output=."
    )

    def load(self) -> None:
        """Do nothing: no framework is needed."""

    def without_tracing(self) -> AbstractContextManager[object]:
        """Return a context in which no framework that the agent has imported exports traces."""
        return without_tracing()

    def outputs_of(self, _result: object) -> Mapping[str, ToolOutput]:
        """Return nothing: the entry function may return anything."""
        return {}

    async def invoke(self, world: WorldHandle, respond: Respond, *, restarted: bool) -> Any:
        """Run the entry function to its end."""
        entry = self._recover if restarted else self.factory
        gate = world.gate
        name = f"sagaproof_{gate.actor.process.restarts}"
        if any(isinstance(event, Relayed) and event.caller_tried_again for event in world.state.log):
            name += "_again"
        server = ModelServer(respond, name, gate.hooks.note)
        with serving(server), _made_up_keys(), _raising_error_of(server):
            result = entry.build(world) if isinstance(entry, Factory) else recovered(entry, world)
            if inspect.isgenerator(result):
                return _last(list(result))
            if not (inspect.isawaitable(result) or isinstance(result, AsyncIterator)):
                return result
            if self.asynchronous:
                return await _finished(result)
            # A lambda that returns a coroutine did not look asynchronous.
            with asyncio.Runner(loop_factory=asyncio.new_event_loop) as runner:
                return runner.run(_finished(result))


async def _finished(result: Any) -> Any:
    if inspect.isawaitable(result):
        result = await result
    return _last([item async for item in result]) if isinstance(result, AsyncIterator) else result


def _last(streamed: list[Any]) -> Any:
    return streamed[-1] if streamed else None


def _made_up_keys() -> AbstractContextManager[None]:
    return environment({name: "made-up" for name in _KEYS if name not in os.environ})


@contextmanager
def _raising_error_of(server: ModelServer) -> Iterator[None]:
    """Raise the error of a request that was not understood, whatever the agent made of it."""
    try:
        yield
    except Exception:
        if server.error is None:
            raise
    if server.error is not None:
        raise server.error
