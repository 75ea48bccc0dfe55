"""The driver for an agent's tool dispatcher, which receives the calls of a script one by one."""

import inspect
from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import Any, Protocol

from sagaproof._drivers.protocol import recovered
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.script import Script, ToolCall
from sagaproof._signatures import hints_of


class FedSaga(Protocol):
    """The interface of a tool dispatcher. Each method may be async.

    The agent receives the return value of `call`. If that has an `outcome` ("ok", "failed, not applied" or
    "unknown"), later calls use its `value`.

    Two members are optional. `call_all` takes the calls of one turn together, each with `tool`, `args` and
    `call_id`. `tools` lists objects with a `name` and optionally an `undo`, so that untested tools are
    reported.
    """

    def call(self, tool: str, args: dict[str, Any], call_id: str) -> Any:
        """Call a tool on behalf of the agent and return its result."""

    def give_up(self) -> Any:
        """Compensate, and return the outcome."""

    def finish(self) -> Any:
        """Return the outcome after the last call of a script."""


class FedDriver:
    """Creates a dispatcher for each run with `make(world)`, or with `recover(world)` after a crash."""

    def __init__(
        self,
        make: Callable[[WorldHandle], FedSaga],
        recover: Callable[[WorldHandle], Any] | None = None,
    ) -> None:
        self._make = make
        self._recover = recover
        self.restarts = recover is not None
        self._saga: FedSaga | None = None
        self.asynchronous = inspect.iscoroutinefunction(getattr(class_made_by(make), "call", None))

    def __getstate__(self) -> dict[str, Any]:
        """Pickle without the state of a run."""
        return {**vars(self), "_saga": None}

    def start(self, world: WorldHandle, _script: Script) -> None:
        """Make the saga of this run."""
        self._saga = self._make(world)

    def restart(self, world: WorldHandle) -> Any:
        """Make the saga that goes on after a crash."""
        self._saga = None
        made = recovered(self._recover, world)
        if inspect.isawaitable(made):
            return self._keep(made)
        self._saga = made
        return None

    async def _keep(self, made: Awaitable[FedSaga]) -> None:
        self._saga = await made

    def call(self, call: ToolCall) -> Any:
        """Feed one tool call."""
        return self._current.call(call.tool, dict(call.args), call.call_id)

    def call_all(self, calls: Sequence[ToolCall]) -> Any:
        """Feed the calls of one turn, if the saga takes them together."""
        together = getattr(self._current, "call_all", None)
        if together is None:
            return None
        return together(list(calls))

    @property
    def has_threads(self) -> bool:
        """Whether a synchronous dispatcher has `call_all`, and so may use threads."""
        return not self.asynchronous and hasattr(self._saga, "call_all")

    def give_up(self) -> Any:
        """Let the saga unwind; what it returns is the claim."""
        return self._current.give_up()

    def claim(self) -> Any:
        """Let the saga finish; what it returns is the claim."""
        return self._current.finish()

    @property
    def tools(self) -> tuple[Any, ...]:
        """The tools that the dispatcher declares. Its own attribute of that name may hold anything else."""
        tools = getattr(self._saga, "tools", ())
        return tuple(tool for tool in tools if hasattr(tool, "name")) if isinstance(tools, Iterable) else ()

    @property
    def _current(self) -> FedSaga:
        assert self._saga is not None
        return self._saga


def class_made_by(make: Callable[..., Any]) -> object:
    """Return the class that `make` creates: itself or its return annotation. None if that is unknown."""
    if inspect.isclass(make):
        return make
    return hints_of(make).get("return") if inspect.isfunction(make) else None
