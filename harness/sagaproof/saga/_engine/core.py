"""What all parts of one running saga share: its state, the journal, the tools, and what is in flight."""

from __future__ import annotations

import logging
import threading
import time
import traceback
from collections.abc import Callable, Mapping
from contextvars import ContextVar
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final

from pydantic_core import to_jsonable_python

from sagaproof.saga._cases.case import Desk
from sagaproof.saga._cases.redactor import Redactor
from sagaproof.saga._engine.attempts import Attempts, RateLimits
from sagaproof.saga._engine.in_flight import InFlightCalls, Signal
from sagaproof.saga._engine.lease_holder import LeaseHolder
from sagaproof.saga._engine.ports import Port
from sagaproof.saga._journal.leases import ATTEMPTS_MAX, LEASE_S, LeasedJournal
from sagaproof.saga._journal.state import SagaState, StepState
from sagaproof.saga._tools.classify import Verdict, classify, classify_undo
from sagaproof.saga.journal import Journal, Kind, Record
from sagaproof.saga.tool import Retry, Step, Tool

__all__ = ["CALLING_SAGA", "Config", "Core", "MonotonicEpochClock", "describe_error", "json_copy"]


class MonotonicEpochClock:
    """Reads the clock of the machine once, and counts from there.

    A clock that is set forward by a day would make keys look forgotten, one that is set back would make them
    look known. Another process reads its own, so that a moment in the journal is as good as the clock was.
    """

    __slots__ = ("_epoch",)

    def __init__(self) -> None:
        self._epoch = time.time() - time.monotonic()

    def __call__(self) -> float:
        """Seconds since the epoch."""
        return self._epoch + time.monotonic()


CALLING_SAGA: ContextVar[str | None] = ContextVar("WITHIN", default=None)
"""The saga of which a call is being made here: it cannot be ended from inside, for it waits for its calls."""

_LOG: Final = logging.getLogger("sagaproof.saga")

_ERROR_FIELDS: Final = ("error", "cause", "how")
"""The fields of records that quote errors. Nothing needs the credentials in them."""


@dataclass(frozen=True, slots=True)
class Config:
    """What all sagas of one runtime have in common."""

    tools: Mapping[str, Tool]
    journal: Journal
    port: Port
    desk: Desk
    desk_retry: Retry
    before_pivot: Callable[..., Any] | None
    clock: Callable[[], float]
    approval: bool | Callable[..., Any] = False
    approval_lifetime_s: float | None = None
    leases: LeasedJournal | None = None
    lease_s: float = LEASE_S
    attempts_max: int = ATTEMPTS_MAX
    redact: tuple[str, ...] = ()
    rate_limits: RateLimits = field(default_factory=RateLimits)


@dataclass(slots=True, weakref_slot=True, eq=False)
class Core:
    """One saga at work. All that has to outlive the process is in `state`, which only `write` changes.

    `unheard` are the steps that are done and of which the agent was not told: their outcome was found out
    when it was not waiting, or another process may have died before it could tell.
    """

    config: Config
    state: SagaState
    lock: threading.RLock = field(default_factory=threading.RLock)
    unheard: set[str] = field(default_factory=set)
    call_count: int = 0
    original_error: BaseException | None = None
    last_failure: str | None = None
    is_ending: bool = False
    is_recovering: bool = False
    changed: Signal = field(init=False)
    in_flight: InFlightCalls = field(init=False)
    lease: LeaseHolder = field(init=False)
    redactor: Redactor = field(init=False)

    def __post_init__(self) -> None:
        self.unheard |= self.state.unheard.keys()
        self.changed = Signal(self.lock, self.config.port)
        self.in_flight = InFlightCalls(self.lock, self.changed)
        self.lease = LeaseHolder(self.config.leases, self.config.lease_s, self.state, self.lock)
        self.redactor = Redactor(self.state, self.config.redact)

    def write(self, kind: Kind, body: dict[str, Any]) -> None:
        """Append a record and take it into the state. What the journal did not take has not happened."""
        with self.lock:
            body = body | {
                name: self.redactor.text(body[name]) for name in _ERROR_FIELDS if _may_quote(body.get(name))
            }
            record, number = Record(kind, body), self.state.number + 1
            try:
                if self.config.leases is None:
                    self.config.journal.append(self.state.id, number, record)
                else:
                    self.lease.append(number, record)
            except BaseException as error:
                self.lease.abandon_after(error)
                raise
            self.state.apply(record)

    def begin(self, body: dict[str, Any]) -> None:
        """Append the first record; raises `Superseded` if there is one. The saga is claimed with it."""
        record, leases = Record("started", body), self.config.leases
        if leases is None:
            self.config.journal.append(self.state.id, 1, record)
        else:
            self.lease.adopt(leases.begin(self.state.id, record, self.config.lease_s))
        self.state.apply(record)

    async def send(self, function: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
        """Call something that may change the world, or on the answer of which the journal will rely."""
        self.lease.confirm()
        try:
            return await self.config.port.call(function, *args, **kwargs)
        except BaseException as error:
            if not isinstance(error, Exception):
                self.lease.abandon_after(error)
            raise

    async def run(self, attempts: Attempts, *what: str) -> Attempts:
        """Make the attempts at `what`, no sooner than its service asked for when this saga last tried it."""
        config, asked = self.config, (self.state.id, what)
        await attempts.run(config.port, not_before=config.rate_limits.until(asked))
        if until := attempts.retry_at:
            config.rate_limits.note(asked, until, config.clock())
        return attempts

    @property
    def is_busy(self) -> bool:
        """Whether this process is at work on it right now."""
        return bool(self.in_flight) or self.is_ending or self.is_recovering

    @property
    def is_over(self) -> bool:
        """Whether it takes no more calls: it has ended, or an ending has begun."""
        state = self.state
        return self.is_ending or state.is_unwinding or state.case is not None or state.status is not None

    def tool(self, step: StepState) -> Tool | None:
        """The tool of a step; after a restart it may be registered no more."""
        return self.config.tools.get(step.tool)

    def step_view(self, step: StepState) -> Step:
        """The step for a hook: a copy, with which it may do as it likes."""
        return Step(
            saga=self.state.id,
            call_id=step.call_id,
            tool=step.tool,
            args=json_copy(step.args),
            key=step.key,
            undo_key=step.undo_key,
            before=json_copy(step.before),
            answer=json_copy(step.answer),
            ref=json_copy(step.ref),
        )

    def classifier(self, tool: Tool, *, undo: bool = False) -> Callable[[Exception], Verdict]:
        """How errors of a tool are classified: as the tool says, else as usual."""
        usual = classify_undo if undo else classify
        errors = tool.errors
        return self.lease.guard(
            usual if errors is None else partial(_classify_with_override, self, errors, usual)
        )

    def log_error(self, message: str, *, trace: bool = False) -> None:
        """Log without credentials. `trace` adds the exception that is being handled, as text."""
        _LOG.error("%s", self.redactor.text(f"{message}\n{traceback.format_exc()}" if trace else message))

    def next_call_id(self) -> str:
        """The next call id, for a call that came without one."""
        with self.lock:
            self.call_count += 1
            return f"call_{self.call_count}"

    def is_key_valid(self, tool: Tool, since: float) -> bool:
        """Whether a key sent then is still known to the service: else "not there" means nothing."""
        lifetime = tool.key_lifetime_s
        return lifetime is None or self.config.clock() - since < lifetime


def _may_quote(value: object) -> bool:
    return isinstance(value, str) and value != "undone"  # the usual `how`, which saves a search per undo


def _classify_with_override(
    core: Core,
    errors: Callable[[Exception], Verdict | None],
    usual: Callable[[Exception], Verdict],
    error: Exception,
) -> Verdict:
    try:
        said = errors(error)
    except Exception:  # noqa: BLE001 - a caller's function
        # An unwind has to come to its end even so.
        core.log_error(
            f"the errors= of a tool failed on {describe_error(error)}; it is judged as usual", trace=True
        )
        said = None
    return said or usual(error)


def json_copy(value: Any) -> Any:
    """The value as plain JSON that shares nothing with the original; raises `ValueError` if it has none."""
    return to_jsonable_python(value)


def describe_error(error: BaseException) -> str:
    """An error on one line, also one whose text cannot be had."""
    try:
        text = str(error)
    except Exception:  # noqa: BLE001 - a caller's class, whose text may do anything
        text = "(its text cannot be read)"
    name = type(error).__name__
    return f"{name}: {text}" if text else name
