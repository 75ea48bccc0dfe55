"""What passes between a tap and the gate: a call on its way in, and what its caller is to see."""

from __future__ import annotations

from typing import Any, NamedTuple, Protocol

from sagaproof._inject.logical_calls import LogicalCall
from sagaproof._inject.store import Store
from sagaproof._model.fault import Applied, Fault, Learnt
from sagaproof._model.operation import Operation
from sagaproof._model.point import Phase, Point
from sagaproof._world.delivery import Delivery, Handled
from sagaproof._world.system import System

__all__ = ["Admission", "Delay", "Reply", "Write", "answer", "silent"]


class Reply(NamedTuple):
    """What a tap has to make its caller see. `body` is what was answered, where anything was."""

    call: int
    point: Point
    phase: Phase
    learnt: Learnt
    ok: bool
    status: int | None
    body: Any
    retry_after: str | None = None
    wire: Any = None
    wait_s: float = 0.0
    """How long an asynchronous caller has yet to wait for it."""


class Admission(NamedTuple):
    """A call between its arrival and its effect."""

    system: System
    delivery: Delivery
    operation: Operation
    logical: LogicalCall
    point: Point
    fault: Fault | None
    timeout_s: float | None
    awaits: bool = False
    """Whether the caller waits in an event loop instead of blocking its thread."""


class Delay(Protocol):
    """How callers wait for a slow or missing response."""

    async def wait(self, seconds: float) -> None:
        """Wait in the running event loop."""

    def give_way(self) -> None:
        """Let others go first, after a wait that blocked the calling thread."""


class Write(NamedTuple):
    """A write into a store of the saga's own, before it is made; `before` is what its store held then."""

    point: Point
    record: object
    fault: Fault | None
    site: str
    store: Store
    before: Any = None

    @property
    def kept(self) -> bool:
        """Whether it is to be made at all."""
        return self.fault is None or self.fault.applied is Applied.YES


def answer(admission: Admission, handled: Handled) -> Reply:
    """The answer of the service itself."""
    logical, status = admission.logical, handled.status
    ok = status < 400
    learnt = Learnt.ANSWER if ok else Learnt.STATUS
    return Reply(
        logical.index, admission.point, logical.phase, learnt, ok, status, handled.body, None, handled.wire
    )


def silent(reply: Reply) -> Reply:
    """The reply as its caller has it that was cancelled: nothing."""
    return reply._replace(ok=False, status=None, body=None)
