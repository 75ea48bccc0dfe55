"""The recorded runs of an ordinary test, from which its declarations are guessed."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Any, Final, NamedTuple

from sagaproof._inference.reactions import Place
from sagaproof._inference.saga_choice import Saga
from sagaproof._inference.write_watcher import Caller, looks_like_read
from sagaproof._wire.messages import Request, Response

_MUTATION: Final = re.compile(r"(^|})\s*mutation\b", re.MULTILINE)
_NOTIFICATION: Final = re.compile(r"mail|smtp|sms|notif|slack|twilio|telegram|discord|\bses\b", re.IGNORECASE)


class Call(NamedTuple):
    """A request of the saga. `address` is the target for `observed`, and `path` is relative to it.

    `response` is that of the backend; None if the request did not reach it, or if that raised an `error`.
    `callers` are the application's functions that made it, innermost first.
    """

    address: str
    path: str
    route: str
    request: Request
    callers: tuple[Caller, ...] = ()
    response: Response | None = None
    is_mocked: bool = True
    error: str = ""

    @property
    def endpoint(self) -> tuple[str, str]:
        """The address and the route."""
        return self.address, self.route

    @property
    def is_write(self) -> bool:
        """Whether the call probably changes something."""
        target = self.request.target
        if "graphql" in target.path.lower() and isinstance(query := self.request.fields().get("query"), str):
            return _MUTATION.search(query) is not None
        if target.method == "POST" and "grant_type" in self.request.fields():
            return False  # an OAuth token request has this field, whatever its path (RFC 6749)
        return not looks_like_read(target)

    @property
    def is_notification(self) -> bool:
        """Whether the call probably sends a message to a person."""
        return self.is_write and _NOTIFICATION.search(" ".join(self.endpoint)) is not None

    @property
    def failure(self) -> str:
        """How the backend failed the call, if it did."""
        if self.response is not None and self.response.status >= 400:
            return f"status {self.response.status}"
        body = None if self.response is None else self.response.decoded()
        is_refusal = type(body) is dict and (body.get("ok") is False or body.get("success") is False)
        return "an error in the response" if is_refusal else self.error


class Fault(Enum):
    """A way in which a call is made to fail, with all its retries, or a commit."""

    REJECTION = auto()
    OUTAGE = auto()
    LOST_RESPONSE = auto()
    FAILING_COMPENSATIONS = auto()
    FAILED_COMMIT = auto()


@dataclass
class Run:
    """The calls of one run, and the return value of the saga unless it raised.

    `fault` applies from the call, or to the commit, with that index. `open_tables` had uncommitted changes
    during a write. `reaction` has the lines of the application that ran after its last failure, and that do
    something about it. `passed_to` names what was given the failed response instead: a mock, or the caller.
    `states` are expressions such as `order.status == "paid"` that hold for the arguments of the saga when it
    ends. `earlier_states` held at its last failure, or else at its start.
    """

    fault: tuple[int, Fault] | None = None
    calls: list[Call] = field(default_factory=list)
    commits: int = 0
    open_tables: set[str] = field(default_factory=set)
    returned: list[Any] = field(default_factory=list)
    raised: str = ""
    reaction: frozenset[Place] = frozenset()
    passed_to: str = ""
    has_logged_error: bool = False
    states: frozenset[str] = frozenset()
    earlier_states: frozenset[str] = frozenset()

    @property
    def failed_call(self) -> Call | None:
        """The first call that was made to fail, if the run has reached it."""
        if self.fault is None or self.fault[1] is Fault.FAILED_COMMIT or self.fault[0] >= len(self.calls):
            return None
        return self.calls[self.fault[0]]


class Recording(NamedTuple):
    """The recorded runs of a test. `is_request` says that the saga returns a test client's response.

    `skipped` are the faults for which there was no time.
    """

    saga: Saga
    is_request: bool
    fault_free: Run
    faulted: list[Run]
    skipped: list[tuple[int, Fault]]

    def failures_of_test(self) -> list[str]:
        """Describe what goes wrong without any fault. The happy path has nothing to list."""
        run = self.fault_free
        failures = [
            f"{call.failure} for {call.route}" for call in run.calls if call.failure and call.is_write
        ]
        if run.raised:
            failures.append(f"{run.raised} from {self.saga.name}")
        elif self.is_request and run.returned[0].status_code >= 400:
            failures.append(f"status {run.returned[0].status_code} from {self.saga.name}")
        return failures
