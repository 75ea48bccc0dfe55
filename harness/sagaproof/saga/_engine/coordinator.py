"""Coordinate the sagas of one runtime: start, find and recover them, and route decisions."""

import gc
import logging
import threading
from asyncio import CancelledError
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from typing import Any, Final
from weakref import WeakSet, WeakValueDictionary

from sagaproof.saga._cases.case import Desk, LogDesk
from sagaproof.saga._engine.access import Access, checkpoint
from sagaproof.saga._engine.approval import send_questions
from sagaproof.saga._engine.core import Config, Core, MonotonicEpochClock
from sagaproof.saga._engine.decisions import apply_pending_decision, record_decision
from sagaproof.saga._engine.escalation import report_parked, report_unreadable_journal, send_case
from sagaproof.saga._engine.ports import Port
from sagaproof.saga._engine.recovery import (
    Recovery,
    read_partial_state,
    recover_saga,
    write_off,
    written_off_state,
)
from sagaproof.saga._journal.keys import id_problem, key_of
from sagaproof.saga._journal.leases import ATTEMPTS_MAX, LEASE_S, LeasedJournal, ParkedSaga
from sagaproof.saga._journal.state import SagaState
from sagaproof.saga.decision import Decision, DecisionRefused
from sagaproof.saga.errors import SagaMisuse, ToolMistake
from sagaproof.saga.journal import Journal, JournalError, Leased, Parked, Superseded, UnreadableJournal
from sagaproof.saga.tool import Retry, Tool

DESK_RETRY = Retry(attempts=6)
"""The default retry policy for the desk. After that, a case waits for `send_cases` or `recover`."""

_LOG: Final = logging.getLogger("sagaproof.saga")

_DECISION_ATTEMPTS: Final = 5
"""How often a decision is validated again when another process writes concurrently."""


def build_config(
    tools: Iterable[Tool],
    journal: Journal,
    port: Port,
    *,
    desk: Desk | None,
    desk_retry: Retry,
    before_pivot: Callable[..., Any] | None,
    clock: Callable[[], float] | None,
    approval: bool | Callable[..., Any] = False,
    approval_lifetime_s: float | None = None,
    lease_s: float = LEASE_S,
    attempts_max: int = ATTEMPTS_MAX,
    redact: Iterable[str] = (),
    access: Access | None = None,
) -> Config:
    """Validate the arguments of a runtime. Raise `ToolMistake` or `SagaMisuse` for an invalid one."""
    tools_by_name: dict[str, Tool] = {}
    for tool in tools:
        if not isinstance(tool, Tool):
            raise ToolMistake(f"{tool!r} is not a Tool. Decorate the function with @tool(effect=...)")
        if tool.name in tools_by_name:
            raise ToolMistake(f"two tools are named {tool.name!r}. Pass name=... to one of them")
        tools_by_name[tool.name] = tool
    if not isinstance(journal, Journal):
        raise SagaMisuse(f"journal={journal!r} is not a Journal. Pass SqliteJournal(path)")
    if lease_s <= 0 or attempts_max < 1:
        raise SagaMisuse(f"lease_s={lease_s} and attempts_max={attempts_max} must both be positive")
    return Config(
        tools=tools_by_name,
        journal=journal,
        port=port,
        desk=desk or LogDesk(),
        desk_retry=desk_retry,
        before_pivot=before_pivot,
        clock=clock or MonotonicEpochClock(),
        approval=approval,
        approval_lifetime_s=approval_lifetime_s,
        leases=journal if isinstance(journal, LeasedJournal) else None,
        lease_s=lease_s,
        attempts_max=attempts_max,
        redact=_redacted_names(redact),
        access=access or Access(),
    )


def _redacted_names(redact: object) -> tuple[str, ...]:
    if isinstance(redact, Iterable) and not isinstance(redact, str):  # a string would yield its letters
        names = tuple(redact)
        if all(isinstance(name, str) and name.strip("_- ") for name in names):
            return tuple(map(str, names))
    raise SagaMisuse(f"redact={redact!r} is not a list of field names. Pass one, such as ['pin', 'iban']")


class Coordinator:
    """Manages the sagas of one runtime. It tracks those in use, so that none is run twice."""

    def __init__(self, config: Config) -> None:
        self.config = config
        # Weak, so that the lease of a saga ends when the application drops it, and recovery can claim it.
        self._live: WeakValueDictionary[str, Core] = WeakValueDictionary()
        self._reserved_ids: set[str] = set()
        self._lock = threading.RLock()
        self._run = config.access.run

    async def start(self, saga: str, goal: str | None) -> Core:
        """Start a saga. Raise `SagaMisuse` if the id is in use, even by one that has ended."""
        _require_valid_id(saga)
        core = await self._begin(saga, goal)
        if core is None:
            raise SagaMisuse(
                f"saga {saga!r} already exists. Continue it with resume(), or use another id"
            ) from None
        return core

    async def _begin(self, saga: str, goal: str | None) -> Core | None:
        """Start and claim a saga in one write. Return None if it exists."""
        core = Core(self.config, SagaState(saga))
        body: dict[str, Any] = {"goal": goal, "at": self.config.clock()}
        if self.config.redact:
            # The names are journalled for `sagaproof saga`, which has no runtime.
            body["redact"] = list(self.config.redact)
        try:
            await core.begin(body)
        except Superseded:
            return None
        await _assign_driver(core)
        with self._lock:
            self._live[saga] = core
        return core

    async def find(self, saga: str) -> Core:
        """Return a running or ended saga. Raise `SagaMisuse` if there is none."""
        _require_valid_id(saga)
        try:
            return await self._find(saga)
        except UnreadableJournal, SagaMisuse:
            # An operator may have settled a saga whose records are corrupt or missing.
            state = await self._run(written_off_state, self.config, saga)
            if state is None:
                raise
            return Core(self.config, state)

    async def _find(self, saga: str) -> Core:
        records = await self._run(self.config.journal.read, saga)
        if not records:
            raise SagaMisuse(f"there is no saga {saga!r} in the journal")
        return self._core_for(SagaState.of(saga, records))

    def _core_for(self, state: SagaState) -> Core:
        """Return the saga that is in use here, unless the state from the journal is newer."""
        with self._lock:
            live = self._live.get(state.id)
            # During a write, the journal is ahead of the state.
            if live is not None and (live.is_writing or live.state.number >= state.number):
                return live
            core = self._live[state.id] = Core(self.config, state)
            return core

    async def resume(self, saga: str, goal: str | None) -> Core:
        """Claim a saga, or start it. May raise `Leased` or `Parked`.

        The read only chooses which write to try. Each of the two is atomic and has one winner.
        """
        _require_valid_id(saga)
        state, read_error = await self._run(read_partial_state, self.config.journal, saga)
        await checkpoint()
        if read_error is None and state.is_closed:
            # Nothing is left to claim, so any number of late deliveries can have the ending at once.
            finished = Core(self.config, state)
            if (live := self._live.get(saga)) is not None:
                # The journal has only the text of the exception.
                finished.original_error = live.original_error
            return finished
        with self._reserved(saga):
            if not state.number:
                if (core := await self._begin(saga, goal)) is not None:
                    return core
                # Another runner wrote first. Without leases, nothing shows whether it is still alive.
                if self.config.leases is None:
                    await self._find_or_report(saga)  # its first record may be unreadable instead
                    raise Leased(saga, "a process that has just started it", self.config.lease_s)
            return await self._claim_for_caller(saga)

    async def retry(self, saga: str) -> Core:
        """Resume a saga even if it is parked. Raise `Parked` if it is parked again."""
        _require_valid_id(saga)
        state, read_error = await self._run(read_partial_state, self.config.journal, saga)
        if read_error is not None and not state.number and not await self._run(self._is_claimed, saga):
            raise SagaMisuse(f"there is no saga {saga!r} in the journal")
        with self._reserved(saga):
            return await self._claim_for_caller(saga, parked=True)

    async def recover(self) -> list[Core]:
        """Recover all open sagas, and return those that are still running.

        Errors are collected and raised as one group at the end, so that one saga does not block the others.
        Sagas that are parked, or in use here or elsewhere, are skipped.
        """
        running: list[Core] = []
        errors: list[Exception] = []
        recovered = 0
        already_in_use = WeakSet(self._in_use())
        recovery = self._new_recovery()
        for saga in await self.open_sagas():
            await checkpoint()
            try:
                core = await self._claim_abandoned(saga, recovery)
            except (Leased, Parked) as error:
                _LOG.info("recovery skipped a saga: %s", error)
            except Exception as error:  # noqa: BLE001 - raised below, after the others are recovered
                error.add_note(f"while recovering saga {saga!r}")
                errors.append(error)
            else:
                if core is not None:
                    recovered += 1
                    if core.state.status is None:
                        running.append(core)
        if recovery is not None:
            await recovery.flush()
            # Recovery parks a saga whose own records are unreadable, so this error is about the whole file.
            unreadable = [error for error in errors if isinstance(error, UnreadableJournal)]
            if unreadable:
                await report_unreadable_journal(self.config, unreadable[0])
        if errors:
            # The caller will not receive these sagas, so release them for the next recovery.
            await _release_all(core for core in running if core not in already_in_use)
            raise ExceptionGroup(
                f"recovery failed for {len(errors)} of {len(errors) + recovered} sagas", errors
            )
        return running

    async def claim_abandoned(self, saga: str) -> Core | None:
        """Recover one saga for the recovery loop. Return None if this runtime is busy with it."""
        recovery = self._new_recovery()
        assert recovery is not None
        recovery.has_collected = True  # a full collection in each pass would stall the process
        core = await self._claim_abandoned(saga, recovery)
        await recovery.flush()
        return core

    async def parked(self) -> list[ParkedSaga]:
        """Return the parked sagas."""
        if self.config.leases is None:
            return []
        return await self._run(self.config.leases.parked)

    async def close(self) -> None:
        """Release the leases of idle sagas, so that other runners need not wait."""
        for core in self._in_use():
            await core.release()

    def _in_use(self) -> list[Core]:
        cores = (reference() for reference in self._live.valuerefs())  # a copy: other threads add to it
        return [core for core in cores if core is not None]

    async def decide(
        self, saga: str, decision: Decision, by: str, decision_id: str | None, case: int | None
    ) -> Core:
        """Journal a decision and apply it. May raise `DecisionRefused`."""
        if not isinstance(decision, Decision):
            raise SagaMisuse(f"{decision!r} is not a Decision. Pass one, such as Decision.retry(why)")

        if not by or not by.strip():
            raise SagaMisuse(f"by={by!r} is blank. Pass the name of the person who decides")
        for _ in range(_DECISION_ATTEMPTS):
            try:
                problem = await self._run(self._unreadable_reason, saga)
                if problem is not None:
                    # A record after corrupt ones could not be read back, so this decision is stored apart.
                    await self._run(
                        write_off, self.config, saga, problem, decision, by=by, name=decision_id, case=case
                    )
                    self._live.pop(saga, None)
                    return await self.find(saga)
                core = await self.find(saga)
                await record_decision(core, decision, by, decision_id, case)
            except Superseded:  # another process wrote in between: read again
                self._live.pop(saga, None)
                continue
            try:
                await apply_pending_decision(core)
            except (Leased, Superseded) as error:  # the other runner or recover() will apply it
                _LOG.warning("the decision is recorded; another runner or recover() will apply it: %s", error)
                return await self.find(saga)
            return core
        raise DecisionRefused(
            "contradictory",
            f"the decision was not recorded, because another runner keeps writing to saga {saga!r}. "
            "Check its state and try again",
        )

    async def send_cases(self) -> int:
        """Send pending cases, and return how many remain unsent.

        The cases of a saga that another runner holds are left to that runner and count as unsent.
        """
        sagas = await self.open_sagas()
        is_reported = {parked.saga: parked.told for parked in await self.parked()}
        # `open_sagas` has just tried to report the parked sagas, so those are only counted.
        unsent = list(is_reported.values()).count(False)
        for saga in sagas:
            if saga not in is_reported:
                unsent += await self._send_pending(saga)
        return unsent

    async def _send_pending(self, saga: str) -> int:
        try:
            core = await self.find(saga)
            if core.is_busy:
                return 0
            unsent = 0
            is_escalated = core.state.status is not None and core.state.case is not None
            if is_escalated and not await send_case(core):
                unsent += 1
            if not await send_questions(core):
                unsent += 1
        except JournalError as error:  # recover() reports this error
            _LOG.info("saga %r: any pending case remains unsent: %s", saga, error)
            return 1
        return unsent

    # Recovery ---------------------------------------------------------------------------------------------

    def _new_recovery(self) -> Recovery | None:
        leases = self.config.leases
        return None if leases is None else Recovery(self.config, leases)

    @contextmanager
    def _reserved(self, saga: str) -> Iterator[None]:
        """Be the only caller in this runtime that starts or claims a saga, or raise `Leased`."""
        with self._lock:
            if saga in self._reserved_ids:
                raise self._leased_here(saga)
            self._reserved_ids.add(saga)
        try:
            yield
        finally:
            self._reserved_ids.discard(saga)

    def _leased_here(self, saga: str) -> Leased:
        return Leased(saga, "another thread or task of this process", self.config.lease_s)

    async def _claim_for_caller(self, saga: str, *, parked: bool = False) -> Core:
        """Claim and recover a saga for `resume` or `retry`, and make the caller its driver."""
        recovery = self._new_recovery()
        if not self._has_other_driver(saga):
            core = await self._claim(saga, recovery, parked=parked)
        elif recovery is not None:  # as for another process, the lease decides
            core = await recovery.claim(saga, None, self._live, parked=parked)
        else:
            gc.collect()  # the driver's saga may be unreachable but not yet collected
            if self._has_other_driver(saga):
                raise self._leased_here(saga)
            core = await self._claim(saga, None)
        if recovery is not None:
            await recovery.flush()
        await _assign_driver(core)
        return core

    def _has_other_driver(self, saga: str) -> bool:
        """Return whether another thread or task has the saga. Raise `Leased` if it is busy right now."""
        live = self._live.get(saga)
        if live is None:
            return False
        if live.is_busy:
            del live  # the traceback must not keep the lease alive
            raise self._leased_here(saga)
        driver = live.driver
        if driver is None or live.is_over or driver.may_resume_again():
            return False
        if not driver.has_left():
            return True
        # Probably only a traceback refers to it. If anyone does use it again, the journal stops them.
        if (lease := live.lease.current) is not None:
            lease.abandon()
        self._live.pop(saga, None)
        return False

    async def _claim_abandoned(self, saga: str, recovery: Recovery | None) -> Core | None:
        """Recover a saga on behalf of `recover`. Return None if this runtime is busy with it.

        Between two calls, a saga still belongs to the code that drives it, for as long as its lease lasts.
        """
        with self._reserved(saga):
            live = self._live.get(saga)
            if live is not None and live.is_busy:
                return None
            is_driven = live is not None and not live.is_over
            del live  # this reference must not keep an abandoned saga's lease alive
            if is_driven and recovery is not None:
                # Claim without the driver's lease, which raises `Leased` while that is valid.
                core = await recovery.claim(saga, None, self._live)
            else:
                core = await self._claim(saga, recovery)
            if core.driver is None:
                await _assign_driver(core)
            return core

    async def _claim(self, saga: str, recovery: Recovery | None, *, parked: bool = False) -> Core:
        """Claim and recover a saga, reusing this runtime's own lease on it if there is one."""
        live = self._live.get(saga)
        if live is not None:
            # Counts as busy, so that `close` and `send_cases` leave the saga alone meanwhile.
            live.is_recovering = True
        try:
            if recovery is not None:
                return await recovery.claim(saga, live, self._live, parked=parked)
            core = await self._find_or_report(saga)
            await recover_saga(core)
            return core
        finally:
            if live is not None:
                live.is_recovering = False

    async def _find_or_report(self, saga: str) -> Core:
        try:
            return await self.find(saga)
        except UnreadableJournal as error:  # a journal without leases cannot park it
            state, _ = await self._run(read_partial_state, self.config.journal, saga)
            await report_parked(self.config, state, str(error), key_of(saga, "parked"))
            raise

    async def open_sagas(self) -> list[str]:
        """Report parked sagas to the desk, then return the ids of the open sagas."""
        self.config.rejected_by_desk.clear()  # each pass offers a rejected case to the desk once more
        try:
            await self._report_parked()
            return await self._run(self.config.journal.open_sagas)
        except UnreadableJournal as error:
            await report_unreadable_journal(self.config, error)
            raise

    def _unreadable_reason(self, saga: str) -> str | None:
        """Return why a saga is unreadable; None if it is readable or does not exist."""
        _require_valid_id(saga)
        state, read_error = read_partial_state(self.config.journal, saga)
        if read_error is None:
            return None
        # An unknown id looks like a saga that has lost all its records, except that it was never claimed.
        if state.number or read_error.readable or self._is_claimed(saga):
            return str(read_error)
        return None

    def _is_claimed(self, saga: str) -> bool:
        if self.config.leases is None:
            return False
        return saga in self.config.journal.open_sagas() or written_off_state(self.config, saga) is not None

    async def _report_parked(self) -> None:
        for parked in await self.parked():
            if not parked.told and self.config.leases is not None:
                state, _ = await self._run(read_partial_state, self.config.journal, parked.saga)
                if await report_parked(self.config, state, parked.reason, parked.key):
                    await self._run(self.config.leases.told, parked)


def _require_valid_id(saga: str) -> None:
    """Raise `SagaMisuse` for an id that cannot be journalled."""
    if (problem := id_problem(saga)) is not None:
        raise SagaMisuse(f"the saga id {saga!r} is invalid: {problem}")


async def _assign_driver(core: Core) -> None:
    """Make the caller the driver of a claimed saga, unless it was cancelled while waiting for the journal."""
    try:
        await checkpoint()
    except CancelledError:
        if core.driver is None:
            await _release_all([core])
        raise
    core.assign_driver()


async def _release_all(cores: Iterable[Core]) -> None:
    for core in cores:
        lease = core.lease.current
        try:
            await core.release()
        except JournalError:
            if lease is not None:
                lease.abandon()  # the stored lease will expire
