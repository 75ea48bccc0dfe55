"""The values that pass between an interceptor and the gate."""

from collections.abc import Sequence
from typing import Any, NamedTuple, Protocol

from sagaproof._inject.logical_calls import LogicalCall
from sagaproof._model.claim import CallTag
from sagaproof._model.event import Event
from sagaproof._model.fault import Fault, Observed
from sagaproof._model.operation import Operation
from sagaproof._model.point import Phase, Point
from sagaproof._world.delivery import Delivery, Handled
from sagaproof._world.system import System


class Reply(NamedTuple):
    """The outcome of a call, which an interceptor turns into a response or an exception."""

    call: int
    point: Point
    phase: Phase
    learnt: Observed
    ok: bool
    status: int | None
    body: Any
    retry_after: str | None = None
    wire: Any = None
    wait_s: float = 0.0
    """How long an asynchronous caller still has to wait for it."""
    replayed: bool = False
    """Whether it is the response that the service stored under the idempotency key."""
    is_error_page: bool = False
    """Whether a proxy has sent it, so that it has neither the format nor the headers of the service."""

    @property
    def tag(self) -> CallTag:
        """The tag for the exception or the response that the caller gets."""
        return CallTag(self.call, self.point.attempt)


class Admission(NamedTuple):
    """A call that has arrived and is not applied yet."""

    system: System
    delivery: Delivery
    operation: Operation
    logical: LogicalCall
    point: Point
    fault: Fault | None
    timeout_s: float | None
    awaits: bool = False
    """Whether the caller waits in an event loop instead of blocking its thread."""
    is_held: bool = False
    """Whether the response is held back while the other tasks and threads of the saga go on."""


class Delay(Protocol):
    """How callers wait for a slow or missing response."""

    async def wait(self, seconds: float) -> None:
        """Wait in the running event loop."""

    async def hold(self, timeout_s: float) -> None:
        """Wait in the running event loop until its other tasks cannot go on."""

    def hold_thread(self, timeout_s: float, log: Sequence[Event]) -> bool:
        """Wait in a job of a pool until the others cannot go on, and return whether it is still wanted."""

    def is_awaited_thread(self) -> bool:
        """Whether an event loop awaits the calling thread."""

    def block(self, seconds: float) -> None:
        """Wait in such a thread, while the loop's tasks go on."""

    def give_way(self) -> None:
        """Let others go first, after a wait that blocked the calling thread."""


def service_reply(admission: Admission, handled: Handled) -> Reply:
    """Return the service's own response."""
    logical, status = admission.logical, handled.status
    if handled.failure is not None:
        return Reply(
            logical.index, admission.point, logical.phase, handled.failure, ok=False, status=None, body=None
        )
    ok = status < 400
    observed = Observed.ANSWER if ok else Observed.STATUS
    return Reply(
        logical.index, admission.point, logical.phase, observed, ok, status, handled.body, None, handled.wire,
        0.0, handled.replayed,
    )  # fmt: skip


def without_response(reply: Reply) -> Reply:
    """Return the reply for a caller that was cancelled before it received anything."""
    return reply._replace(ok=False, status=None, body=None)
