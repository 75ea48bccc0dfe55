"""Find the requests that a fake does not model, and which of an agent's tools made them."""

from collections.abc import Iterator, Mapping, Sequence

from sagaproof._model.claim import PARSE_ERRORS
from sagaproof._model.event import (
    Applied,
    Called,
    Ended,
    Event,
    Relayed,
    Responded,
    ToolRequested,
    ToolReturned,
)
from sagaproof._model.operation import Operation
from sagaproof._model.tool_calls import before_rollback
from sagaproof._wire.vendor import NotModelled
from sagaproof._world.world import World


class UnusableResponse(NotModelled):
    """The code fails on a response that a REST fake has made up."""


class UnmodelledRequests:
    """Collects the errors of a machine's runs. `by_tool` has the first one of each tool.

    An SDK may wrap the error and the tool may catch it, so it is read from the world after each turn.
    """

    def __init__(self, world: World) -> None:
        self.by_tool: dict[str, NotModelled] = {}
        self._by_site: dict[str, NotModelled] = {}
        self._sites_of_tools: set[str] = set()
        self._world = world
        self._turn_began = 0
        self._latest: NotModelled | None = None

    def begin_run(self) -> None:
        """Forget the turns of the previous run."""
        self._turn_began = 0

    def collect(self) -> bool:
        """At the end of a turn or of a run, return whether the run has made such a request."""
        error, log = self._world.error, self._world.log
        if not isinstance(error, NotModelled):
            self._turn_began = len(log)
            return False
        if error is not self._latest:
            self._latest = error
            self._by_site.setdefault(error.where, error)
            tools = {event.tool for event in log[self._turn_began :] if isinstance(event, ToolRequested)}
            if len(tools) == 1:
                self.by_tool.setdefault(tools.pop(), error)
                self._sites_of_tools.add(error.where)
        return True

    def without_tool(self) -> Iterator[NotModelled]:
        """Yield the errors that occurred only between turns, as in a rollback, or in parallel calls."""
        for site, error in self._by_site.items():
            if site not in self._sites_of_tools:
                yield error


def assumed_route(events: Sequence[Event], operations: Mapping[str, Operation]) -> str:
    """Return the route of the last call if a REST fake has made up its response, or else an empty string."""
    called = next((event for event in reversed(events) if isinstance(event, Called)), None)
    if called is None or called.fault is not None:
        return ""
    operation = operations[called.point.operation]
    if operation.vendor is None or not operation.is_assumed:
        return ""
    return operation.vendor.route or str(called.args["request"])


def note_unusable_response(world: World, turn: Sequence[Event], error: str, *, has_faults: bool) -> None:
    """End a run whose tool has written something and then failed, although no fault is to blame."""
    turn = before_rollback(turn)
    # An undo may be the rollback after a refusal, even if the refused call has named its object.
    has_step = any(isinstance(event, Applied) and event.effect.undoes is None for event in turn)
    if any(isinstance(event, Called) and event.fault for event in turn) or not has_step:
        return  # without a step, the failure leaves nothing that a check could object to
    is_refused = any(isinstance(event, Responded) and not event.ok for event in turn)
    if not (is_refused and has_faults):  # an earlier fault may have left the state that is refused
        _set_error(world, turn, error)


def note_parse_error(world: World) -> None:
    """End a run whose saga has raised while it read a successful response."""
    ended = next((event for event in reversed(world.log) if isinstance(event, Ended)), None)
    if ended is None or not ended.ending.errors or ended.ending.errors[0].type not in PARSE_ERRORS:
        return
    last = next(
        (one for one in reversed(world.log) if isinstance(one, Responded | Relayed | ToolReturned)), None
    )
    error = ended.ending.errors[0]
    # The error may be about a response of the model that was cut off, and a rollback may have followed it.
    is_of_model = any(isinstance(one, Relayed) and one.fault for one in world.log)
    if isinstance(last, Responded) and last.ok and error.call is None and not is_of_model:
        _set_error(world, world.log, f"{error.type}: {error.text}")


def _set_error(world: World, events: Sequence[Event], error: str) -> None:
    route = assumed_route(events, world.operations)
    if route and world.error is None:
        site = next(event.site for event in reversed(events) if isinstance(event, Called))
        world.error = UnusableResponse(
            f"the code cannot use the REST fake's response to {route}: {' '.join(error.split()):.200}",
            where=site.partition(" < ")[0],
            advice="Give it the vendor's form with respond= or openapi= of rest().",
        )
