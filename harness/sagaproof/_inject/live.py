"""The interface of a run whose script and plan are decided while it is in progress."""

from collections.abc import Mapping
from typing import Any, NamedTuple, Protocol

from sagaproof._model.event import Called
from sagaproof._model.plan import Injection
from sagaproof._model.point import Point
from sagaproof._model.script import Script


class Progress(NamedTuple):
    """The state of an agent at the end of its script.

    Attributes:
        results: The results of its successful calls, by call id.
        failed: A call of the last turn has failed, and the script does not say how to react.
        ended: The saga has ended, so only `afterwards` can grow.
    """

    results: Mapping[str, Any]
    failed: bool = False
    ended: bool = False


class Live(Protocol):
    """Decides the turns and faults of a run as it goes. The final script and plan replay the run."""

    @property
    def script(self) -> Script:
        """The script so far."""

    def extend(self, progress: Progress) -> None:
        """Block until the script has changed or is final."""

    def note_offer(self, tools: frozenset[str]) -> None:
        """Note the tools of a request to the model, including `give_up`.

        A call of another tool is not sent. The model responds with text instead, which usually ends the
        agent. In a pipeline of agents, a later request may offer the tool, and then gets the call.
        """

    def injection_at(self, point: Point, called: Called | None) -> Injection | None:
        """Return the fault to add at a point that has none. `called` is None for a write or an event."""
