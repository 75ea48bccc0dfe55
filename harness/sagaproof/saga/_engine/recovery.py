"""Resume sagas after a restart, park those that cannot be resumed, and write off unreadable ones."""

import gc
import logging
from asyncio import CancelledError
from collections.abc import MutableMapping
from contextlib import nullcontext, suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Final, Protocol, runtime_checkable

from sagaproof.saga._engine.approval import send_questions
from sagaproof.saga._engine.core import Config, Core, describe_error
from sagaproof.saga._engine.decisions import apply_pending_decision
from sagaproof.saga._engine.ending import resume_ending
from sagaproof.saga._engine.escalation import report_parked, send_case
from sagaproof.saga._engine.outcomes import resolve
from sagaproof.saga._journal.leases import Lease, LeasedJournal, is_saga_held_here
from sagaproof.saga._journal.state import Decided, SagaState
from sagaproof.saga.decision import Decision, DecisionRefused
from sagaproof.saga.journal import Journal, JournalError, Leased, Parked, UnreadableJournal


async def recover_saga(core: Core) -> None:
    """Continue from the journal: apply a decision, compensate, send the case or look up unknown calls.

    The calls of a running saga are looked up but not fenced: an absent call may still arrive, and the caller
    decides whether to continue or give up. Safe to repeat and to interrupt.
    """
    state = core.state
    if state.decision is not None:
        await apply_pending_decision(core)
    elif state.status is not None:
        if state.case is not None:
            await send_case(core)
        elif not state.is_closed:
            await core.write("closed", {})
    elif state.case is not None or state.is_unwinding:
        await resume_ending(core)
    else:
        for step in list(state.unsettled.values()):
            await resolve(core, step, fence=False)
        await send_questions(core)


_LOG: Final = logging.getLogger("sagaproof.saga")


def read_partial_state(journal: Journal, saga: str) -> tuple[SagaState, UnreadableJournal | None]:
    """Return the state after the readable records, and the error at the first unreadable one."""
    state = SagaState(saga)
    try:
        records, read_error = journal.read(saga), None
    except UnreadableJournal as error:
        records, read_error = error.readable, error
    try:
        for record in records:
            state.apply(record)
    except UnreadableJournal as error:
        return state, error
    if read_error is None and not records:
        read_error = UnreadableJournal(f"all records of saga {saga!r} are missing")
    return state, read_error


@dataclass(slots=True)
class Recovery:
    """Claims and recovers sagas one at a time.

    Each attempt is counted in the journal before it starts. Its success is recorded with the next claim,
    which needs no extra commit and ensures that a saga that kills the process is the only one charged for it.
    """

    config: Config
    leases: LeasedJournal
    succeeded: list[Lease] = field(default_factory=list)
    has_collected: bool = False

    async def claim(
        self, saga: str, live: Core | None, held: MutableMapping[str, Core], *, parked: bool = False
    ) -> Core:
        """Claim a saga, add it to `held` and recover it.

        Raises `Leased`, `Parked` or the error of the recovery. An error in the last allowed attempt parks the
        saga.
        """
        lease = None
        try:
            # The claim replaces the lease of `live`, which must not write until it has the new one.
            async with nullcontext() if live is None else live.mutex:
                own_lease = None if live is None else live.lease.current
                lease = await self._claim_lease(saga, own_lease, parked=parked)
                core = await self._read(lease, live)
            core.is_recovering = True
            held[saga] = core
            try:
                await self._recover(core, lease)
            finally:
                core.is_recovering = False
        except BaseException:
            if lease is not None:
                lease.abandon()  # the traceback may keep the lease referenced, but nobody drives the saga
            raise
        return core

    async def _read(self, lease: Lease, live: Core | None) -> Core:
        state, read_error = await self.config.access.run(read_partial_state, self.config.journal, lease.saga)
        if read_error is not None:
            raise await self._park(lease, state, str(read_error))
        if lease.attempts > self.config.attempts_max:
            # An exception in the last attempt would have parked the saga, so that attempt never returned.
            times = self.config.attempts_max
            raise await self._park(
                lease, state, f"recovery failed {times} times: the process died during recovery"
            )
        core = live
        if core is None or core.state.number != state.number:  # another process has written since
            core = Core(self.config, state)
        core.lease.adopt(lease)
        return core

    async def flush(self) -> None:
        """Record the success of the last recovery."""
        done, self.succeeded = self.succeeded, []
        try:
            await self.config.access.run(self.leases.settle, done)
        except JournalError as error:  # the recovery itself succeeded and can be repeated
            _LOG.warning("recovery succeeded, but still counts towards attempts_max: %s", error)

    async def _claim_lease(self, saga: str, own: Lease | None, *, parked: bool) -> Lease:
        claim = partial(self.leases.claim, saga, self.config.lease_s, attempt=True, parked=parked, own=own)
        try:
            lease = await self.config.access.run(claim, settled=self.succeeded)
        except Leased:
            if self.has_collected or not is_saga_held_here(saga):
                raise
            self.has_collected = True
            gc.collect()  # the holder may be unreachable but not yet collected
            lease = await self.config.access.run(claim, settled=self.succeeded)
        self.succeeded = []
        return lease

    async def _recover(self, core: Core, lease: Lease) -> None:
        try:
            await recover_saga(core)
        except JournalError, CancelledError:
            with suppress(JournalError):
                await self.config.access.run(self.leases.settle, [lease])  # not the fault of the saga
            raise
        except Exception as error:
            if lease.attempts < self.config.attempts_max:
                raise
            why = f"recovery failed {lease.attempts} times: {core.redactor.text(describe_error(error))}"
            raise await self._park(lease, core.state, why) from error
        if core.lease.current is not None and core.state.is_closed:
            async with core.mutex:
                await self.config.access.run(core.lease.release)
        elif core.lease.current is not None:
            self.succeeded.append(core.lease.current)

    async def _park(self, lease: Lease, state: SagaState, reason: str) -> Parked:
        parked = await self.config.access.run(self.leases.park, lease, reason)
        _LOG.error(
            "saga %r is parked: %s. Its effects remain as they are. Fix the cause, then call retry()",
            lease.saga,
            reason,
        )
        if await report_parked(self.config, state, reason, parked.key):
            await self.config.access.run(self.leases.told, parked)
        return Parked(lease.saga, reason)


@runtime_checkable
class WriteOffs(Protocol):
    """A journal that can store a decision about a saga whose records are unreadable."""

    def write_off(self, saga: str, problem: str, decided: Decided) -> None:
        """Store the decision and retire the saga. Raise `Leased`, or `Superseded` if one is stored."""

    def written_off(self) -> dict[str, Decided]:
        """Return the stored decisions by saga id."""


def written_off_state(config: Config, saga: str) -> SagaState | None:
    """Return the readable state of a saga that was written off; None if it was not."""
    journal = config.journal
    decided = journal.written_off().get(saga) if isinstance(journal, WriteOffs) else None
    if decided is None:
        return None
    state, _ = read_partial_state(journal, saga)
    state.status, state.settled = "escalated", settled_as(decided)
    state.decision, state.is_closed = None, True
    state.decisions.append(decided)
    return state


def settled_as(decided: Decided) -> str:
    """Return the `settled` value for a write-off."""
    return "accepted" if decided.choice == "accept" else "handled"


def write_off(
    config: Config,
    saga: str,
    problem: str,
    decision: Decision,
    *,
    by: str,
    name: str | None,
    case: int | None,
) -> None:
    """Settle an unreadable saga as a whole, once. Raise `DecisionRefused` if the decision does not fit.

    The decision cannot name a case or steps: the case of a parked saga has no number, and its calls are
    uncertain.
    """
    journal = _require_write_offs(config, problem)
    earlier = journal.written_off().get(saga)
    if earlier is not None:
        return _check_repeated_write_off(saga, decision, name, earlier)
    if decision.choice not in {"accept", "handled"} or decision.steps or case is not None:
        raise DecisionRefused(
            "impossible",
            f"saga {saga!r} cannot be read. Settle it as a whole, with 'accept' and a reason or 'handled' "
            f"and what was done, or repair the journal and retry it. Cause: {problem}",
        )
    fields = {"id": name or "decision-1", "number": 1, "choice": decision.choice, "by": by}
    try:
        journal.write_off(saga, problem, Decided.of({**fields, "why": decision.why, "at": config.clock()}))
    except Leased as error:
        raise DecisionRefused("contradictory", str(error)) from error


def _require_write_offs(config: Config, problem: str) -> WriteOffs:
    if not isinstance(config.journal, WriteOffs):
        raise DecisionRefused(
            "impossible", f"this journal cannot store a decision about an unreadable saga: {problem}"
        )
    return config.journal


def _check_repeated_write_off(saga: str, decision: Decision, name: str | None, before: Decided) -> None:
    if decision.says(before):
        return
    if name == before.id:
        raise DecisionRefused(
            "double", f"the id {name!r} belongs to another decision ({before.line}). Use a new id"
        )
    raise DecisionRefused("late", f"saga {saga!r} is already settled: {before.line}")
