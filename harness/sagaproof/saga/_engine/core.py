"""The state of one running saga, and the configuration that the sagas of a runtime share."""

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
from sagaproof.saga._engine.access import Access, Mutex
from sagaproof.saga._engine.attempts import Attempts, RateLimits
from sagaproof.saga._engine.driver import Driver
from sagaproof.saga._engine.in_flight import Delivery, InFlightCalls, Signal
from sagaproof.saga._engine.key_age import KeyAges
from sagaproof.saga._engine.lease_holder import LeaseHolder
from sagaproof.saga._engine.ports import Port
from sagaproof.saga._engine.telemetry import Attempt
from sagaproof.saga._engine.unsent import UnsentCalls
from sagaproof.saga._journal.leases import ATTEMPTS_MAX, LEASE_S, LeasedJournal
from sagaproof.saga._journal.spent_keys import SpentKeys
from sagaproof.saga._journal.state import SagaState, StepState
from sagaproof.saga._tools.classify import Verdict, classify
from sagaproof.saga._tools.control_flow import Flow, flow_of
from sagaproof.saga._tools.returned import require_done
from sagaproof.saga._tools.traffic import classify_write
from sagaproof.saga.journal import Journal, Kind, Record
from sagaproof.saga.tool import Retry, Step, Tool


class MonotonicEpochClock:
    """Reads the system clock once, then advances monotonically.

    A clock that jumped forward would make idempotency keys look expired, and one that jumped back would make
    them look valid. Each process takes its own reading, so journalled times are as accurate as that was.
    """

    __slots__ = ("_epoch",)

    def __init__(self) -> None:
        self._epoch = time.time() - time.monotonic()

    def __call__(self) -> float:
        """Return seconds since the epoch."""
        return self._epoch + time.monotonic()


CALLING_SAGA: ContextVar[str | None] = ContextVar("CALLING_SAGA", default=None)
"""The saga whose call is running in this context. Ending it from here would wait on that call forever."""

_LOG: Final = logging.getLogger("sagaproof.saga")

_ERROR_FIELDS: Final = ("error", "cause", "how")
"""The record fields that quote errors. Nothing needs the credentials in them, so they are redacted."""


@dataclass(frozen=True, slots=True)
class Config:
    """The configuration that all sagas of one runtime share.

    `rejected_by_desk` holds the keys that the desk has rejected since the last `send_cases` or `recover`.
    """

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
    access: Access = field(default_factory=Access)
    rate_limits: RateLimits = field(default_factory=RateLimits)
    rejected_by_desk: set[str] = field(default_factory=set)


@dataclass(slots=True, weakref_slot=True, eq=False)
class Core:
    """One running saga. Everything that must survive the process is in `state`, which only `write` changes.

    `unreported` holds the successful steps that the agent may not know of: none of the `deliveries` has
    returned their result, or an earlier process may have died before it did. `failed_reads` describes
    each read request whose latest call failed; reads are not journalled. `origins` holds, by call id, where
    in its conversation an adapter received a call; that is journalled with the call.

    `lock` guards memory, and is never held across a suspension. `mutex` is held while the journal is used.
    """

    config: Config
    state: SagaState
    lock: threading.RLock = field(default_factory=threading.RLock)
    unreported: set[str] = field(default_factory=set)
    deliveries: list[Delivery] = field(default_factory=list)
    call_count: int = 0
    driver: Driver | None = None
    shared_requests: InFlightCalls | None = None
    original_error: BaseException | None = None
    last_failure: str | None = None
    failed_reads: dict[str, str] = field(default_factory=dict)
    failed_checks: dict[str, str] = field(default_factory=dict)
    """For each call, the error of the `still_stands` that was last asked to settle a doubt about it."""
    rejected_lookups: dict[str, int] = field(default_factory=dict)
    """For each call whose lookup was permanently rejected, the number of the last record at that time."""
    origins: dict[str, dict[str, Any]] = field(default_factory=dict)
    is_ending: bool = False
    is_recovering: bool = False
    is_writing: bool = False
    loaded: int = field(init=False)  # the number of records that earlier runners have written
    mutex: Mutex = field(init=False)
    key_ages: KeyAges = field(init=False)
    changed: Signal = field(init=False)
    in_flight: InFlightCalls = field(init=False)
    unsent: UnsentCalls = field(init=False)
    lease: LeaseHolder = field(init=False)
    redactor: Redactor = field(init=False)
    _spent_keys: SpentKeys | None = field(init=False, default=None)

    def __post_init__(self) -> None:
        self.loaded = self.state.number
        self.unreported |= self.state.unreported.keys()
        self.changed = Signal(self.lock, self.config.port)
        self.in_flight = InFlightCalls(self.lock, self.changed)
        self.unsent = UnsentCalls(self.state, self.deliveries, self.lock)
        self.lease = LeaseHolder(self.config.leases, self.config.lease_s, self.state)
        self.mutex = self.config.access.mutex(self.lock)
        self.key_ages = KeyAges(self.config.clock, self.state, self.config.journal)
        self.redactor = Redactor(self.state, self.config.redact)

    async def write(self, kind: Kind, body: dict[str, Any]) -> None:
        """Append a record and apply it to the state. If the journal fails, the state is unchanged."""
        async with self.mutex:
            record = self._build_record(kind, body)
            # The journal accepts only the next number, which stops a runner whose state is out of date.
            number = self.state.number + 1
            self.is_writing = True
            try:
                if self.config.leases is None:
                    await self.config.access.run(self.config.journal.append, self.state.id, number, record)
                else:
                    await self.config.access.run(self.lease.append, number, record)
                self.state.apply(record)
            except BaseException as error:
                self.lease.abandon_after(error)
                raise
            finally:
                self.is_writing = False

    def _build_record(self, kind: Kind, body: dict[str, Any]) -> Record:
        """Redact the errors in a record, and add what is known about a call id that it introduces."""
        body = dict(body)
        for name in _ERROR_FIELDS:
            text = body.get(name)
            if isinstance(text, str) and text != "undone":  # skipping the usual `how` saves a search per undo
                body[name] = self.redactor.text(text)
        introduces_call_id = kind == "intent" or "same_as" in body
        if introduces_call_id and body["call_id"] in self.origins:
            body["origin"] = self.origins[body["call_id"]]
        if introduces_call_id and (unsent := self.unsent.before(body["call_id"])):
            body["unsent"] = unsent
        return Record(kind, body)

    async def begin(self, body: dict[str, Any]) -> None:
        """Append the first record and claim the saga. Raise `Superseded` if the saga exists."""
        record = Record("started", body)
        config = self.config
        if config.leases is None:
            await config.access.run(config.journal.append, self.state.id, 1, record)
        else:
            lease = await config.access.run(config.leases.begin, self.state.id, record, config.lease_s)
            self.lease.adopt(lease)
        self.state.apply(record)

    async def spent_keys(self) -> SpentKeys:
        """Return the keys that deleted runs of this id have spent; none if the journal keeps none.

        They are read once the saga exists. It is not pruned while it is open, so none can be added.
        """
        read = getattr(self.config.journal, "spent_keys", None)
        if read is None:
            return {}
        if self._spent_keys is None:
            async with self.mutex:
                try:
                    self._spent_keys = dict(await self.config.access.run(read, self.state.id))
                except BaseException as error:
                    self.lease.abandon_after(error)
                    raise
        return self._spent_keys

    async def release(self) -> None:
        """Let any other runner take the saga, unless this process is working on it."""
        if self.is_busy:
            return
        async with self.mutex:
            if self._has_active_work():  # work may have begun while this waited for the mutex
                return
            self.driver = None
            if self.lease.current is not None:
                await self.config.access.run(self.lease.release)

    def assign_driver(self) -> None:
        """Make the caller the driver."""
        with self.lock:
            if self.driver is not None and self.shared_requests is None:
                # Resumed twice: two deliveries may now make the same calls. See `calls.serve`.
                self.shared_requests = InFlightCalls(self.lock, self.changed)
            self.driver = Driver()

    async def send(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """Confirm the lease, then call a function that has effects or whose response will be journalled."""
        if self.config.leases is not None:
            async with self.mutex:
                await self.config.access.run(self.lease.confirm)
        try:
            return await self.config.port.call(function, *args, **kwargs)
        except BaseException as error:
            if not isinstance(error, Exception):  # a tool's own error does not end this runner
                self.lease.abandon_after(error)
            raise

    async def send_write(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """`send` a write, an undo or a case, whose work must have ended when it returns."""
        return require_done(await self.send(function, *args, **kwargs))

    async def run(
        self,
        attempts: Attempts,
        operation: str,
        tool: str = "",
        call_id: str = "",
        *,
        limit: tuple[str, ...] = (),
    ) -> Attempts:
        """Run the attempts, honouring any Retry-After from this saga's last run with the same `limit`.

        By default, that is the last run of this operation of this tool.
        """
        config = self.config
        limit_key = (self.state.id, limit or (operation, tool))
        first = Attempt(self.state.id, operation, tool, call_id)
        await attempts.run(config.port, first, not_before=config.rate_limits.until(limit_key))
        if until := attempts.retry_at:
            config.rate_limits.record(limit_key, until, config.clock())
        return attempts

    @property
    def is_busy(self) -> bool:
        """Whether this process is working on the saga right now."""
        return self.is_writing or self.mutex.would_suspend or self._has_active_work()

    def _has_active_work(self) -> bool:
        return bool(self.in_flight) or self.is_ending or self.is_recovering

    @property
    def is_over(self) -> bool:
        """Whether the saga accepts no more calls, because it is ending or has ended."""
        state = self.state
        return self.is_ending or state.is_unwinding or state.case is not None or state.status is not None

    def tool(self, step: StepState) -> Tool | None:
        """Return the tool of a step; None if it is no longer registered after a restart."""
        return self.config.tools.get(step.tool)

    def step_view(self, step: StepState) -> Step:
        """Return a copy of a step for a hook, which may modify it freely."""
        return Step(
            saga=self.state.id,
            call_id=step.call_id,
            tool=step.tool,
            args=json_copy(step.args),
            key=step.key,
            undo_key=step.undo_key,
            before=json_copy(step.before),
            answer=json_copy(step.response),
            ref=json_copy(step.ref),
        )

    def classifier(
        self, tool: Tool, default: Callable[[Exception], Verdict] = classify
    ) -> Callable[[Exception], Verdict]:
        """Return the error classifier of a tool: its `errors` hook, falling back to the default."""
        if tool.errors is None:
            return self.lease.guard(default)
        return self.lease.guard(partial(_classify_with_override, self, tool.errors, default))

    def flow_of(self, error: Exception) -> Flow | None:
        """Return what an exception asks of the agent's framework. A person's decision runs outside any."""
        return flow_of(error) if self.state.decision is None else None

    def forward_classifier(self, tool: Tool, *, writes: bool = False) -> Callable[[Exception], Verdict]:
        """Return the classifier for a call and its `before` hook, which raises a framework's control flow."""
        default = self.classifier(tool, classify_write if writes else classify)

        def classify_or_raise(error: Exception) -> Verdict:
            if self.flow_of(error) is not None:
                raise error
            return default(error)

        return classify_or_raise

    def log_error(self, message: str, *, trace: bool = False) -> None:
        """Log a redacted error. `trace` appends the traceback of the exception being handled."""
        if self.config.port.is_replaying:
            return
        if trace:
            message += f"\n{traceback.format_exc()}"
        _LOG.error("saga %r: %s", self.state.id, self.redactor.text(message))

    def next_call_id(self) -> str:
        """Generate an id for a call that has none."""
        with self.lock:
            self.call_count += 1
            return f"call_{self.call_count}"

    def is_key_valid(self, tool: Tool, since: float) -> bool:
        """Return whether the service still remembers a key sent at `since`; if not, ABSENT proves nothing."""
        lifetime = tool.key_lifetime_s
        return lifetime is None or self.key_ages.of(since) < lifetime


def _classify_with_override(
    core: Core,
    errors: Callable[[Exception], Verdict | None],
    default: Callable[[Exception], Verdict],
    error: Exception,
) -> Verdict:
    try:
        verdict = errors(error)
    except Exception:  # noqa: BLE001 - a caller's function
        # A faulty hook must not stop compensation.
        core.log_error(
            f"a tool's errors= hook raised for {describe_error(error)}; the default classification applies",
            trace=True,
        )
        verdict = None
    return verdict or default(error)


def json_copy(value: Any) -> Any:
    """Return a deep copy as plain JSON. Raise `ValueError` if the value is not serializable."""
    return to_jsonable_python(value)


def describe_error(error: BaseException) -> str:
    """Format an error as "Type: message"."""
    name, text = type(error).__name__, message_of(error)
    return f"{name}: {text}" if text else name


def message_of(error: BaseException) -> str:
    """Return the message of an error, even if its `__str__` raises."""
    try:
        return str(error)
    except Exception:  # noqa: BLE001 - a user's `__str__` may raise
        return "(its text cannot be read)"
