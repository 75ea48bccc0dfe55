"""The driver for a test body that is itself the saga."""

import inspect
from collections.abc import Callable, Sequence
from typing import Any

from sagaproof._drivers.protocol import recovered
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.script import Script, ToolCall
from sagaproof.errors import InternalError


class CallableDriver:
    """Runs `body(world)`, or `recover(world)` after a crash. The return value is the outcome.

    `redeliver(world)` handles the same request again. Without `recover`, it also runs after a crash.
    """

    def __init__(
        self,
        body: Callable[[WorldHandle], Any],
        recover: Callable[[WorldHandle], Any] | None = None,
        redeliver: Callable[[WorldHandle], Any] | None = None,
    ) -> None:
        self.body = body
        self.asynchronous = inspect.iscoroutinefunction(inspect.unwrap(body))
        self.recovers = recover is not None
        self.recovers_at_rest = self.repeats_failures = True
        self.restarts = self.recovers or redeliver is not None
        self.redeliver = redeliver
        self.engine = ""
        self._recover = recover or redeliver
        self._world: WorldHandle | None = None

    def __getstate__(self) -> dict[str, Any]:
        """Pickle without the state of a run."""
        return {**vars(self), "_world": None}

    def start(self, world: WorldHandle, _script: Script) -> None:
        """Keep the world for the body."""
        self._world = world

    def restart(self, world: WorldHandle) -> Any:
        """Call `recover`. The body never runs twice."""
        return recovered(self._recover, world)

    def call(self, call: ToolCall) -> Any:
        """An opaque script has no calls of its own."""
        raise InternalError(f"a test body was given the tool call {call.tool!r}")

    def call_all(self, calls: Sequence[ToolCall]) -> Any:
        """An opaque script has no calls of its own."""
        raise InternalError(f"a test body was given {len(calls)} tool calls")

    def give_up(self) -> Any:
        """The body decides by itself when to give up."""

    def claim(self) -> Any:
        """Run the body."""
        assert self._world is not None
        return self.body(self._world)
