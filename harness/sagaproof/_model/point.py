"""The places where a fault can be injected: points for replay, and point classes for coverage."""

from enum import StrEnum
from typing import NamedTuple


class Phase(StrEnum):
    """The purpose of a call: forward, undo, a query during compensation, or escalation.

    Durable writes, events and the results on their way to an agent's model have phases of their own.
    """

    FORWARD = "forward"
    UNDO = "undo"
    QUERY = "query"
    ESCALATE = "escalate"
    JOURNAL = "journal"
    EVENT = "event"
    MODEL = "model"


class Point(NamedTuple):
    """Attempt number `attempt` of logical call number `n` of an operation, both counted from 1.

    `restart` is the number of restarts before it.
    """

    operation: str
    n: int
    attempt: int = 1
    restart: int = 0

    def __str__(self) -> str:
        attempt = f":{self.attempt}" if self.attempt > 1 else ""
        restart = f"@{self.restart}" if self.restart else ""
        return f"{self.operation}.{self.n}{attempt}{restart}"


class PointClass(NamedTuple):
    """A point without its counts. It is the unit of coverage, and distinguishes findings."""

    operation: str
    phase: Phase
    attempt: str  # first | retry
    position: str  # before-pivot | pivot | after-pivot

    def __str__(self) -> str:
        return f"{self.operation}/{self.phase}/{self.attempt}/{self.position}"
