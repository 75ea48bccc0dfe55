"""The recorded runs of an ordinary test, from which its declarations are guessed."""

import re
from dataclasses import dataclass
from functools import cached_property
from typing import Any, Final, NamedTuple

from sagaproof._drivers.saga_call import EntryPoint
from sagaproof._inference.reactions import Trace
from sagaproof._inference.snapshots import Snapshot
from sagaproof._inference.write_watcher import Caller, SeenWrite, looks_like_read
from sagaproof._model.event import Called
from sagaproof._model.history import History
from sagaproof._model.notice import Notice
from sagaproof._model.plan import Injection
from sagaproof._model.point import Point
from sagaproof._wire.messages import Request, Response
from sagaproof._wire.normalize import plain
from sagaproof._words import is_about_messages, is_message, is_notification, is_repeatable

REJECTION: Final = "422"
OUTAGE: Final = "503"
LOST: Final = "lost"
REFUSED: Final = "refused"
ERROR_PAGE: Final = "503-html"
APPLIED_ERROR: Final = "500-applied"

_MUTATION: Final = re.compile(r"(^|})\s*mutation\b", re.MULTILINE)


@dataclass
class RecordedRequest:
    """A request of the saga. `address` is the target for `observed`, and `path` is relative to it.

    `response` is that of the backend; None if the request did not reach it, or if that raised an `error`.
    `callers` are the application's functions that made it, innermost first. It `is_queued` if the task of a
    queue made it, and `is_deferred` if the action has enqueued that task. `event` is its attempt in the
    history. `ids` are the segments of its path that change from run to run, and the login name. Its backend
    `keeps_state` if that is known without comparing responses. It `creates` if a request to its route has
    had the status 201. `params` are the arguments of a function as JSON values, taken at the time: after the
    run, an object may have changed, or need a database to describe itself.
    """

    address: str
    path: str
    route: str
    request: Request
    params: Any
    callers: tuple[Caller, ...] = ()
    is_queued: bool = False
    is_deferred: bool = False
    ids: tuple[str, ...] = ()
    response: Response | None = None
    is_mocked: bool = True
    keeps_state: bool = False
    creates: bool = False
    error: str = ""
    event: Called | None = None

    @property
    def point(self) -> Point:
        """The point at which a fault hits this call."""
        assert self.event is not None
        return self.event.point

    @cached_property
    def fields(self) -> dict[str, Any]:
        """The arguments of its request."""
        return self.request.fields()

    @cached_property
    def data(self) -> Any:
        """The same as JSON values."""
        return plain(self.fields) if self.params is None else self.params

    @property
    def endpoint(self) -> tuple[str, str]:
        """The address and the route."""
        return self.address, self.route

    def repeats(self, write: SeenWrite) -> bool:
        """Whether this is a write that was watched in another run. Their paths may have other ids."""
        watched, recorded = write.target, self.request.target
        if (watched.method or watched.path) != (recorded.method or recorded.path):
            return False
        # A watched write also has the callers in the thread or task that waits for it.
        return watched.host == recorded.host and set(write.callers).issuperset(self.callers)

    @property
    def is_write(self) -> bool:
        """Whether the call probably changes something."""
        target = self.request.target
        if "graphql" in target.path.lower() and isinstance(query := self.request.fields().get("query"), str):
            return _MUTATION.search(query) is not None
        # Searching the bytes first saves decoding a large body.
        may_ask = b"grant_type" in self.request.body or "grant_type" in self.request.query
        if target.method == "POST" and may_ask and "grant_type" in self.request.fields():
            return False  # an OAuth token request has this field, whatever its path (RFC 6749)
        return self.creates or not looks_like_read(target)

    @property
    def is_update(self) -> bool:
        """Whether a write brings an object into a state, such as `PATCH /orders/7` or `cancel_order`."""
        method = self.request.target.method
        if method in {"PUT", "PATCH", "DELETE"}:
            return True
        return is_repeatable(self.path.rstrip("/").rpartition("/")[2] if method else self.path)

    @property
    def is_notification(self) -> bool:
        """Whether the call probably sends a message to a person."""
        return self.is_write and not self.is_update and is_notification(" ".join(self.endpoint))

    @property
    def is_named_irreversible(self) -> bool:
        """Whether it probably sends what cannot be recalled, like `client.reply()` or `POST /replies`."""
        creates_one = self.is_write and not self.is_update and is_about_messages(" ".join(self.endpoint))
        return creates_one or is_message(self.path)

    @property
    def failure(self) -> str:
        """How the backend failed the call, if it did."""
        if self.response is not None and self.response.status >= 400:
            return f"status {self.response.status}"
        body = None if self.response is None else self.response.decoded()
        is_refusal = type(body) is dict and (body.get("ok") is False or body.get("success") is False)
        return "an error in the response" if is_refusal else self.error


class Repetition(NamedTuple):
    """The history of both attempts of a run, and the requests and the return value of the second."""

    history: History
    calls: list[RecordedRequest]
    returned: list[Any]


class Form(NamedTuple):
    """An exception that a mock raises in place of the assumed one, because a handler names it.

    `code` is the vendor's name for the error. `doubt` says why the call may never raise it.
    """

    kind: type[Exception]
    code: str = ""
    doubt: str = ""


class Run(NamedTuple):
    """The history of one run, its requests, and the return value of the saga unless it raised.

    `ending` has the data of its result and its arguments, and `stored` the values of these that are new. It
    `denies_success` if the test's `claim=` says so. `states` are expressions such as `order.status == "paid"`
    that hold for the arguments at the end. `earlier_states` held at its last failure, or else at its start.
    It `meets_handler` unless its failure went straight to the caller. `mocked_as` says how mocks of unknown
    clients were made to fail, and `passed_by` has the classes that the handlers around such a call name.
    All of this describes the first attempt, and `again` the second.
    """

    history: History
    calls: list[RecordedRequest]
    returned: list[Any]
    trace: Trace
    ending: Snapshot
    stored: tuple[str, ...]
    denies_success: bool
    states: frozenset[str]
    earlier_states: frozenset[str]
    mocked_as: tuple[str, ...]
    meets_handler: bool
    again: Repetition | None
    passed_by: tuple[type[Exception], ...]
    form: Form | None

    @property
    def fault(self) -> str:
        """The name of its fault. It is empty if the run has none, or several."""
        plan = self.history.plan
        return plan[0].fault if len(plan) == 1 else ""

    @property
    def failed_index(self) -> int | None:
        """The position of the first call that was made to fail."""
        return next((index for index, call in enumerate(self.calls) if call.event and call.event.fault), None)

    @property
    def failed_call(self) -> RecordedRequest | None:
        """The first call that was made to fail."""
        index = self.failed_index
        return None if index is None else self.calls[index]

    @property
    def raised(self) -> str:
        """The type of the exception that the saga ended with, if any."""
        ending = self.history.ending
        return ending.errors[0].type if ending.errors and not self.returned else ""

    @property
    def commits(self) -> list[Called]:
        """The commits to the database."""
        operations = self.history.operations
        return [event for event in self.history.of(Called) if operations[event.point.operation].is_commit]

    @property
    def open_tables(self) -> set[str]:
        """The tables that had uncommitted changes during a write."""
        # In production, a worker runs a task outside the transaction of the code that has enqueued it.
        events = (call.event for call in self.calls if call.is_write and not call.is_queued)
        return {table.partition(".")[2] for event in events if event for table in event.uncommitted}


class Recording(NamedTuple):
    """The recorded runs of an action.

    `skipped` are the faults for which there was no time. `database_error` says why the saga was recorded
    without its database. `errors` has those of the runs that have no result. `endings` has the `ending` of
    several fault-free runs, which shows what varies anyway.
    """

    name: str
    entry: EntryPoint
    fault_free: Run
    faulted: list[Run]
    skipped: list[Injection]
    errors: list[str]
    endings: list[Snapshot]
    notices: list[Notice]
    database_error: str = ""

    @property
    def is_request(self) -> bool:
        """Whether the action returns a test client's response."""
        return self.entry.is_request

    def runs_that_fail(self, write: SeenWrite) -> list[Run]:
        """Return the runs whose first fault is at a write that was watched."""
        return [run for run in self.faulted if (call := run.failed_call) and call.repeats(write)]

    def failures_of_test(self) -> list[str]:
        """Describe what goes wrong without any fault. The happy path has nothing to list."""
        run = self.fault_free
        failures = [
            f"{call.failure} for {call.route}" for call in run.calls if call.failure and call.is_write
        ]
        if run.raised:
            failures.append(f"{run.raised} from {self.name}")
        elif self.is_request and run.returned and run.returned[0].status_code >= 400:
            failures.append(f"status {run.returned[0].status_code} from {self.name}")
        return failures
