"""Coordinate the sagas of one runtime: start, find and recover them, and route decisions."""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable, Iterable
from typing import Any, Final
from weakref import WeakSet, WeakValueDictionary

from sagaproof.saga._cases.case import Desk, LogDesk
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

__all__ = ["DESK_RETRY", "Coordinator", "build_config"]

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
) -> Config:
    """Validate the arguments of a runtime. Raise `ToolMistake` or `SagaMisuse` for an invalid one."""
    named: dict[str, Tool] = {}
    for tool in tools:
        if not isinstance(tool, Tool):
            raise ToolMistake(f"{tool!r} is no Tool. Decorate the function with @tool(effect=...)")
        if tool.name in named:
            raise ToolMistake(f"two tools are called {tool.name!r}. Pass name=... to one of them")
        named[tool.name] = tool
    if not isinstance(journal, Journal):
        raise SagaMisuse(f"journal={journal!r} is no journal. Pass SqliteJournal(path)")
    if lease_s <= 0 or attempts_max < 1:
        raise SagaMisuse(f"lease_s={lease_s} and attempts_max={attempts_max}: both have to be above 0")
    return Config(
        named,
        journal,
        port,
        desk or LogDesk(),
        desk_retry,
        before_pivot,
        clock or MonotonicEpochClock(),
        approval,
        approval_lifetime_s,
        journal if isinstance(journal, LeasedJournal) else None,
        lease_s,
        attempts_max,
        _redacted_names(redact),
    )


def _redacted_names(redact: object) -> tuple[str, ...]:
    names = tuple(redact) if isinstance(redact, Iterable) and not isinstance(redact, str) else (None,)
    if not all(isinstance(name, str) and name.strip("_- ") for name in names):
        raise SagaMisuse(f"redact={redact!r} is not a list of field names. Pass one, such as ['pin', 'iban']")
    return tuple(map(str, names))


class Coordinator:
    """Manages the sagas of one runtime. It tracks those in use, so that none is run twice."""

    def __init__(self, config: Config) -> None:
        self.config = config
        self._live: WeakValueDictionary[str, Core] = WeakValueDictionary()
        self._lock = threading.RLock()

    def start(self, saga: str, goal: str | None) -> Core:
        """Start a saga. Raise `SagaMisuse` if the id is in use, even by one that has ended."""
        _require_valid_id(saga)
        core = Core(self.config, SagaState(saga))
        try:
            # The names are journalled for `sagaproof saga`, which has no runtime.
            names = {"redact": list(self.config.redact)} if self.config.redact else {}
            core.begin({"goal": goal, "at": self.config.clock(), **names})
        except Superseded:
            raise SagaMisuse(
                f"there is a saga {saga!r} already. Take it up with recover(), or give this one another id"
            ) from None
        self._live[saga] = core
        return core

    def find(self, saga: str) -> Core:
        """Return a running or ended saga. Raise `SagaMisuse` if there is none."""
        _require_valid_id(saga)
        try:
            return self._find(saga)
        except (UnreadableJournal, SagaMisuse):
            state = written_off_state(self.config, saga)
            if state is None:
                raise
            return Core(self.config, state)

    def _find(self, saga: str) -> Core:
        with self._lock:
            live = self._live.get(saga)
            if live is not None:
                with live.lock:  # during a write, the journal is ahead of the state
                    if live.state.number >= len(self.config.journal.read(saga)):
                        return live
            records = self.config.journal.read(saga)
            if not records:
                raise SagaMisuse(f"there is no saga {saga!r} in the journal")
            core = self._live[saga] = Core(self.config, SagaState.of(saga, records))
            return core

    async def resume(self, saga: str, goal: str | None) -> Core:
        """Resume a saga, or start it. May raise `Leased` or `Parked`."""
        _require_valid_id(saga)
        state, broken = read_partial_state(self.config.journal, saga)
        if broken is not None and not state.number and not self._is_claimed(saga):
            return self.start(saga, goal)
        return await self._take_one(saga)

    async def retry(self, saga: str) -> Core:
        """Resume a saga even if it is parked. Raise `Parked` if it is parked again."""
        _require_valid_id(saga)
        state, broken = read_partial_state(self.config.journal, saga)
        if broken is not None and not state.number and not self._is_claimed(saga):
            raise SagaMisuse(f"there is no saga {saga!r} in the journal")
        return await self._take_one(saga, parked=True)

    async def recover(self) -> list[Core]:
        """Recover all open sagas, and return those that are still running.

        Errors are collected and raised as one group at the end, so that one saga does not block the others.
        Sagas that are parked, or in use here or elsewhere, are skipped.
        """
        self.config.rejected_by_desk.clear()
        found: list[Core] = []
        errors: list[Exception] = []
        count = 0
        in_use = WeakSet(self._live.values())
        recovery = self._recovery()
        for saga in await self._open_sagas():
            try:
                core = await self._take_abandoned(saga, recovery)
            except (Leased, Parked) as error:
                _LOG.info("not recovered: %s", error)
            except Exception as error:  # noqa: BLE001 - raised below, after the others are recovered
                error.add_note(f"while the saga {saga!r} was recovered")
                errors.append(error)
            else:
                count += core is not None
                if core is not None and core.state.status is None:
                    found.append(core)
        if recovery is not None:
            recovery.flush()
            if unreadable := next((e for e in errors if isinstance(e, UnreadableJournal)), None):
                await report_unreadable_journal(self.config, unreadable)
        if errors:
            # The caller will not receive these sagas, so release them for the next recovery.
            _release_all(core for core in found if core not in in_use)
            raise ExceptionGroup(f"{len(errors)} sagas could not be recovered, {count} were", errors)
        return found

    def parked(self) -> list[ParkedSaga]:
        """Return the parked sagas."""
        return [] if self.config.leases is None else self.config.leases.parked()

    def close(self) -> None:
        """Release the leases of idle sagas, so that other runners need not wait."""
        for core in list(self._live.values()):
            with core.lock:
                if not core.is_busy:
                    core.lease.release()

    async def decide(
        self, saga: str, decision: Decision, by: str, name: str | None, case: int | None
    ) -> Core:
        """Journal a decision and apply it. May raise `DecisionRefused`."""
        if not isinstance(decision, Decision):
            raise SagaMisuse(f"{decision!r} is no Decision. Pass one, such as Decision.retry(why)")

        if not by or not by.strip():
            raise SagaMisuse(f"by={by!r}: say who decides, for whoever looks later")
        for _ in range(_DECISION_ATTEMPTS):
            try:
                if (problem := self._damage(saga)) is not None:
                    write_off(self.config, saga, problem, decision, by=by, name=name, case=case)
                    self._live.pop(saga, None)
                    return self.find(saga)
                core = self.find(saga)
                record_decision(core, decision, by, name, case)
            except Superseded:  # another process wrote in between: read again
                self._live.pop(saga, None)
                continue
            try:
                await apply_pending_decision(core)
            except (Leased, Superseded) as error:  # the other runner or recover() will apply it
                _LOG.warning("decided, and left to the runner that is at work: %s", error)
                return self.find(saga)
            return core
        raise DecisionRefused(
            "contradictory", f"another runner is at work on the saga {saga!r}. Decide again"
        )

    async def send_cases(self) -> int:
        """Send pending cases, and return how many remain unsent.

        The cases of a saga that another runner holds are left to that runner and count as unsent.
        """
        self.config.rejected_by_desk.clear()
        sagas = await self._open_sagas()
        left = {parked.saga: parked for parked in self.parked()}
        waiting = sum(not parked.told for parked in left.values())
        for saga in sagas:
            if saga not in left:
                waiting += await self._send_pending(saga)
        return waiting

    async def _send_pending(self, saga: str) -> int:
        try:
            core = self.find(saga)
            if core.is_busy:
                return 0
            waiting = 0
            if core.state.status is not None and core.state.case is not None:
                waiting += not await send_case(core)
            return waiting + (not await send_questions(core))
        except JournalError as error:  # recover() reports this error
            _LOG.info("its case was not sent: %s", error)
            return 1

    # Recovery ---------------------------------------------------------------------------------------------

    def _recovery(self) -> Recovery | None:
        leases = self.config.leases
        return None if leases is None else Recovery(self.config, leases)

    async def _take_one(self, saga: str, *, parked: bool = False) -> Core:
        recovery = self._recovery()
        core = await self._take(saga, recovery, parked=parked)
        if recovery is not None:
            recovery.flush()
        return core

    async def _take_abandoned(self, saga: str, recovery: Recovery | None) -> Core | None:
        """Recover a saga on behalf of `recover`. Return None if this runtime is busy with it.

        Between two calls, a saga still belongs to the code that drives it, for as long as its lease lasts.
        """
        with self._lock:
            live = self._live.get(saga)
            if live is not None and live.is_busy:
                return None
            is_driven = live is not None and not live.is_over
        del live  # this reference must not keep an abandoned saga's lease alive
        if is_driven and recovery is not None:
            return await recovery.take(saga, None, self._live)
        return await self._take(saga, recovery)

    async def _take(self, saga: str, recovery: Recovery | None, *, parked: bool = False) -> Core:
        with self._lock:  # only one thread may recover it
            live = self._live.get(saga)
            if live is not None and live.is_busy:
                return live
            if live is not None:
                live.is_recovering = True
        try:
            if recovery is not None:
                return await recovery.take(saga, live, self._live, parked=parked)
            core = await self._find_or_report(saga)
            await recover_saga(core)
            return core
        finally:
            if live is not None:
                live.is_recovering = False

    async def _find_or_report(self, saga: str) -> Core:
        try:
            return self.find(saga)
        except UnreadableJournal as error:  # a journal without leases cannot park it
            state, _ = read_partial_state(self.config.journal, saga)
            await report_parked(self.config, state, str(error), key_of(saga, "parked"))
            raise

    async def _open_sagas(self) -> list[str]:
        """Report parked sagas to the desk, then return the ids of the open sagas."""
        try:
            await self._report_parked()
            return self.config.journal.open_sagas()
        except UnreadableJournal as error:
            await report_unreadable_journal(self.config, error)
            raise

    def _damage(self, saga: str) -> str | None:
        """Return why a saga is unreadable; None if it is readable or does not exist."""
        _require_valid_id(saga)
        state, broken = read_partial_state(self.config.journal, saga)
        if broken is None or not (state.number or broken.readable or self._is_claimed(saga)):
            return None
        return str(broken)

    def _is_claimed(self, saga: str) -> bool:
        if self.config.leases is None:
            return False
        return saga in self.config.journal.open_sagas() or written_off_state(self.config, saga) is not None

    async def _report_parked(self) -> None:
        for parked in self.parked():
            if not parked.told and self.config.leases is not None:
                state, _ = read_partial_state(self.config.journal, parked.saga)
                if await report_parked(self.config, state, parked.reason, parked.key):
                    self.config.leases.told(parked)


def _require_valid_id(saga: str) -> None:
    """Raise `SagaMisuse` for an id that cannot be journalled."""
    if (problem := id_problem(saga)) is not None:
        raise SagaMisuse(f"the id {saga!r} of a saga cannot be written down: {problem}")


def _release_all(cores: Iterable[Core]) -> None:
    for core in cores:
        lease = core.lease.current
        try:
            core.lease.release()
        except JournalError:
            if lease is not None:
                lease.abandon()  # the stored lease will expire
