"""The driver for an agent that runs in a framework and takes its turns from our model."""

import asyncio
import inspect
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import AbstractContextManager, asynccontextmanager
from typing import Any, Protocol

from sagaproof._drivers.frameworks.factory import Factory, load
from sagaproof._drivers.frameworks.messages import (
    GIVE_UP,
    OfferedTool,
    Request,
    Respond,
    Response,
    ToolOutput,
)
from sagaproof._drivers.protocol import recovered
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.operation import MODEL_REQUEST, Operation
from sagaproof._model.script import Script, ToolCall
from sagaproof._sandbox.thread_pools import lockstep
from sagaproof.errors import InternalError, UsageError


class Framework(Protocol):
    """The interface of this package's module for a framework."""

    NEEDS_LOOP: bool
    """Whether `invoke` needs an event loop even if the run is synchronous."""

    def model(self, respond: Respond) -> object:
        """Return a model that passes each request to `respond`."""

    def is_agent(self, value: object) -> bool:
        """Return whether `invoke` accepts a value."""

    async def invoke(self, agent: Any, *, asynchronous: bool, restarted: bool) -> Any:
        """Run an agent to its end, approving whatever it asks for, and return its result."""

    def outputs_of(self, result: object) -> Mapping[str, ToolOutput]:
        """Return the tool messages in the result of an agent. Any other value has none."""

    def without_tracing(self) -> AbstractContextManager[object]:
        """Return a context in which the framework exports no traces."""


class ModelDriver:
    """Runs `agent`, or `recover` after a crash, with a model that gets its responses from the caller.

    `recover` may also be a plain function of the world that recovers without a model. `set_up` prepares the
    world of each run.
    """

    plays_model = True
    relays: tuple[Operation, ...] = (MODEL_REQUEST,)
    sees_results = True
    """Whether `outputs_of` finds the results of the tools that the model was not shown."""
    forces_tool = False
    """Whether a request has forced the model to call a tool, which it does even if the script has no call."""
    advice_if_unused = (
        "The factory must build the agent with the model that it receives, and either return the agent or "
        "run it."
    )

    def __init__(
        self,
        agent: Factory,
        recover: Callable[..., Any] | None,
        set_up: Callable[[WorldHandle], None] | None,
    ) -> None:
        self.factory = agent
        self.restarts = recover is not None
        self.asynchronous = _is_async(agent) or _is_async(recover)
        self._recover = recover
        self._set_up = set_up
        self._offered: dict[str, OfferedTool] = {}
        self.load()

    def __getstate__(self) -> dict[str, Any]:
        """Pickle without the state of a run."""
        return {**vars(self), "_offered": {}}

    def __setstate__(self, state: dict[str, Any]) -> None:
        """Import the framework before the first run of a worker."""
        vars(self).update(state)
        self.load()

    @property
    def framework(self) -> Framework:
        """The module for the agent's framework."""
        module: Framework = load(self.factory.framework)
        return module

    @property
    def tools(self) -> tuple[OfferedTool, ...]:
        """The tools that the model has been offered so far, except `give_up`."""
        return tuple(tool for tool in self._offered.values() if tool.name != GIVE_UP)

    def load(self) -> None:
        """Import the framework. Raises `UsageError` if it is unusable."""
        load(self.factory.framework)

    def outputs_of(self, result: object) -> Mapping[str, ToolOutput]:
        """Return the tool messages in what `run` returned."""
        return self.framework.outputs_of(result)

    def without_tracing(self) -> AbstractContextManager[object]:
        """Return a context in which the framework exports no traces."""
        return self.framework.without_tracing()

    @asynccontextmanager
    async def process(self) -> AsyncIterator[None]:
        """Enclose one process of the agent."""
        with lockstep(), self.without_tracing():
            yield

    def start(self, world: WorldHandle, script: Script) -> None:
        """Set up the world."""
        if script.afterwards or script.opaque:
            raise UsageError(
                f"script {script.name!r} {'is opaque' if script.opaque else 'has calls in afterwards='}, "
                "but a model can only make the calls of a script while its agent runs",
                advice="Pass scripts= with all calls in `calls`.",
            )
        world.state.declare(self.relays)
        if self._set_up is not None:
            self._set_up(world)

    def restart(self, world: WorldHandle) -> None:
        """Do nothing: the agent keeps no state here, and `run` calls `recover`."""

    async def run(self, world: WorldHandle, respond: Respond, *, restarted: bool) -> Any:
        """Run the agent of one process, and return its result or that of the user's entry point."""

        def record_tools(request: Request) -> Response:
            offered = {tool.name: tool for tool in request.tools}
            if request.output is not None and request.output.name in offered:
                if len(offered) == 1 or request.is_forced:
                    self.forces_tool = True
                else:
                    del offered[request.output.name]  # it only ends the task, so a machine need not try it
            self._offered.update(offered)
            return respond(request)

        return await self.invoke(world, record_tools, restarted=restarted)

    async def invoke(self, world: WorldHandle, respond: Respond, *, restarted: bool) -> Any:
        """Build the agent with a model that passes each request to `respond`, and run it."""
        framework = self.framework
        factory = self._recover if restarted else self.factory
        if isinstance(factory, Factory):
            made = factory.build(world, framework.model(respond))
        else:
            made = recovered(factory, world)
        if inspect.isawaitable(made):
            made = await self._require_loop(made)
        if not framework.is_agent(made):
            return made
        invocation = framework.invoke(made, asynchronous=self.asynchronous, restarted=restarted)
        if self.asynchronous or not framework.NEEDS_LOOP:
            return await invocation
        with asyncio.Runner(loop_factory=asyncio.new_event_loop) as runner:
            return runner.run(invocation)

    def _require_loop(self, awaitable: Any) -> Any:
        if self.asynchronous:
            return awaitable
        if inspect.iscoroutine(awaitable):
            awaitable.close()
        raise UsageError(
            f"the function given to agents.{self.factory.framework}() returned an awaitable",
            advice="Declare it with `async def`, and await the result. A lambda cannot be asynchronous.",
        )

    def call(self, call: ToolCall) -> Any:
        """The framework executes the calls."""
        raise InternalError(f"the driver of a framework was given the tool call {call.tool!r}")

    def call_all(self, calls: Sequence[ToolCall]) -> Any:
        """The framework executes the calls."""
        raise InternalError(f"the driver of a framework was given {len(calls)} tool calls")

    def give_up(self) -> None:
        """The model gives up through the agent's tools."""

    def claim(self) -> None:
        """The outcome comes from `run`."""


def _is_async(function: Any) -> bool:
    function = function.function if isinstance(function, Factory) else function
    return any(
        inspect.iscoroutinefunction(layer) or inspect.isasyncgenfunction(layer)
        for layer in (function, inspect.unwrap(function))
    )
