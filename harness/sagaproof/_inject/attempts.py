"""The calls of one attempt of an activity, which a workflow engine runs apart from the saga."""

from collections.abc import Callable
from contextvars import ContextVar
from typing import Final

from sagaproof._inject.logical_calls import LogicalCall
from sagaproof._inject.process import Process
from sagaproof._model.claim import CallTag
from sagaproof._model.event import Responded
from sagaproof._model.fault import Fault, Observed
from sagaproof._world.world import World

current_attempt: Final[ContextVar[AttemptCalls | None]] = ContextVar("sagaproof_attempt", default=None)


class AttemptCalls:
    """Keeps the history true to what the saga knows.

    The history records what the saga learns of each call. If the engine times an attempt out or cancels it,
    the saga learns only that, whatever responses the attempt itself gets.

    Attributes:
        activity: As in `Called`.
        count: The number of its calls.
        fault: The last fault that was injected into one of them.
        site: The place to report if the activity itself is the call.
        workflow_id: The id of its workflow, which it can read without being given it.
    """

    def __init__(
        self, activity: str, world: World, process: Process, end_fault: Callable[[LogicalCall], None]
    ) -> None:
        self.activity = activity
        self.count = 0
        self.fault: Fault | None = None
        self.site = ""
        self.workflow_id = ""
        self._world = world
        self._log = world.log
        self._process = process
        self._restart = process.restarts
        self._end_fault = end_fault
        self._faulted: LogicalCall | None = None
        self._unconfirmed: list[CallTag] = []
        self._successes: list[int] = []
        """The positions in the log of the responses to its successful writes."""
        self._abandoned_as: Observed | None = None
        self._is_cut_off = False

    @property
    def failed_call(self) -> CallTag | None:
        """The last call that the saga has not seen succeed. The failure of the attempt is linked to it."""
        return self._unconfirmed[-1] if self._unconfirmed else None

    @property
    def is_cut_off(self) -> bool:
        """Whether the engine hears no more from it, because of a fault or a crash."""
        return self._is_cut_off or not self._process.is_alive(self._restart)

    @property
    def is_rejected(self) -> bool:
        """Whether its fault is one that no amount of waiting ends."""
        return self.fault is not None and self.fault.family == "rejection"

    @property
    def repetitions(self) -> int:
        """How often the call that has its fault was made, in this attempt or any other."""
        return 0 if self._faulted is None else self._faulted.attempts

    def note_call(self, call: LogicalCall, fault: Fault | None) -> None:
        """Record the arrival of a call."""
        self.count += 1
        self._unconfirmed.append(CallTag(call.index, call.attempts))
        if fault is not None:
            self.fault, self._faulted = fault, call

    def as_saga_learns(self, response: Responded) -> Responded:
        """Return the event to log next, for a response that the attempt receives."""
        if not response.ok:
            return response
        operation = self._world.operations[response.point.operation]
        if operation.writes and not operation.is_commit and not operation.escalates:
            if self._abandoned_as is not None:
                return _unseen(response, self._abandoned_as)
            self._successes.append(len(self._log))
        self._unconfirmed = [call for call in self._unconfirmed if call != response.call]
        return response

    def cut_off(self) -> None:
        """Keep its result from the engine, so that it times out."""
        self._is_cut_off = True
        self.abandon(Observed.TIMEOUT)

    def abandon(self, how: Observed) -> None:
        """Record that the saga goes on without its result."""
        self._abandoned_as = self._abandoned_as or how
        if self._log is not self._world.log:
            return  # the run is over
        for position in reversed(self._successes):
            response = self._log[position]
            assert isinstance(response, Responded)
            self._log[position] = _unseen(response, how)
            self._unconfirmed.insert(0, CallTag(response.call, response.point.attempt))
        self._successes.clear()

    def end_fault(self) -> None:
        """Let the service recover from the lasting fault that has failed this attempt."""
        if self._faulted is not None:
            self._end_fault(self._faulted)


def _unseen(response: Responded, how: Observed) -> Responded:
    return response._replace(ok=False, learnt=how.value, status=None, body=None)
