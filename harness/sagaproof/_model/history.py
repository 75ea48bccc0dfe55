"""The history of one run: a flat list of events, and the views of it that checks and reports read.

A position is an index into `events`. The views narrow each other: of all `effects`, `standing` has the steps
that were not compensated, and `residue` has those of them that need attention. Two runs are compared by the
`meaning` of their effects, because ids and timestamps differ between runs.
"""

import copy
from collections import Counter
from collections.abc import Callable, Hashable, Iterator, Mapping
from dataclasses import KW_ONLY, dataclass, fields
from functools import cached_property, wraps
from typing import Any, Final
from weakref import WeakKeyDictionary

from sagaproof._model.changes import Field, FieldWrite, field_changes
from sagaproof._model.claim import Claim, Ending
from sagaproof._model.diff import Difference, changed_fields, differences
from sagaproof._model.effect import Effect
from sagaproof._model.escalations import closing_effects, still_needed, words_of_cases
from sagaproof._model.event import (
    Applied,
    Died,
    Ended,
    Event,
    Logged,
    RecordDamaged,
    Redelivered,
    Relayed,
    StateChanged,
    StoreWrite,
    Together,
    ToolRequested,
    ToolReturned,
)
from sagaproof._model.fault import Damage
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history_index import Arrival, Call, Index
from sagaproof._model.masking import mask
from sagaproof._model.matching import Request, batch_meanings, like_usual, match_requests
from sagaproof._model.mentions import mentions
from sagaproof._model.operation import EffectClass, Operation, TableInfo
from sagaproof._model.plan import Injection, Plan
from sagaproof._model.point import Phase
from sagaproof._model.reversal import Reversals, is_complete
from sagaproof._model.script import Script
from sagaproof._model.shown_state import NOT_SHOWN, ShownState, shown_state
from sagaproof._model.timestamps import (
    Drift,
    same_request,
    volatile_fields,
    without_timestamps,
    without_volatile,
)
from sagaproof._model.tool_calls import is_requested_undo, requests_behind
from sagaproof._model.traces import Traces
from sagaproof._words import makes_final

__all__ = ["Arrival", "Call", "History", "amended", "once_per_history"]


_NOT_IN_BARE: Final = frozenset(
    {"twin", "serial", "other_classes", "has_all_classes", "is_aborted", "inner_loop", "fallbacks"}
)


@dataclass(eq=False, repr=False)
class History:
    """The events of one script under one plan.

    `twin` is the fault-free history of the same script, or None in that history itself. `crash_state` is a
    fingerprint of what the last restarted process found, or None. `killed` says that the crashes were real.
    `dated` says that the saga may have read the wall clock, and `timed` the monotonic clock.

    `logs` has the errors that the saga logged. In the history that a custom check receives, `accepted` has
    the ids of the leftover effects that the level accepts. For each compensation that a fault made fail,
    `said_anyway` has the statements that the saga also makes if that call succeeds. If it escalated without
    calling a compensation, `rollback_error` describes any unintended exception that came before.

    With `world.together`, `serial` has the fault-free runs in which the sagas go one after the other. In the
    history of one of these sagas, `saga` is its number.
    """

    script: Script
    plan: Plan
    events: list[Event]
    _: KW_ONLY
    operations: Mapping[str, Operation]
    tables: Mapping[tuple[str, str], TableInfo]
    injected: Mapping[Injection, int]
    twin: History | None = None
    crash_state: Hashable = None
    killed: bool = False
    dated: bool = True
    timed: bool = True
    logs: tuple[Logged, ...] = ()
    accepted: frozenset[int] = frozenset()
    serial: tuple[History, ...] = ()
    saga: int = 0
    said_anyway: Mapping[int, Counter[str]] = frozendict()
    rollback_error: str = ""

    is_aborted: bool = False
    """Whether the run proves nothing: a machine's request is not modelled, or a read was skipped."""

    is_part: bool = False
    """Whether it is cut out of a larger run, in which other work may have drawn ids from a database."""

    returned: frozenset[tuple[str, str]] = frozenset()
    """The values in the result of a saga with a loop, each with the names of the fields that lead to it."""

    skips_failed_items: bool = False
    """Whether a call has failed in or after a loop in which the saga is known to skip items that fail."""

    refused_steps: frozenset[int] = frozenset()
    """The steps of an agent that fail in the fault-free run of its script too."""

    inner_loop: frozenset[Hashable] = frozenset()
    """For a fault-free run, the lines of a loop with which each of its items is known to begin."""

    remarks: tuple[Logged, ...] = ()
    """The warnings that the saga has logged, and what it has printed."""

    other_classes: tuple[History, ...] = ()
    """The runs of this plan in which a mock raises other classes of exception, since its own is a guess."""

    has_all_classes: bool = False
    """Whether one of these runs, or this one, is as the real client would make it."""

    fallbacks: tuple[tuple[str, str], ...] = ()
    """The pairs of `fallbacks=`. Only the view of the checks has any."""

    def bare(self) -> History:
        """Return a copy without cached views and without the runs to compare it with."""
        kept = {one.name: getattr(self, one.name) for one in fields(History) if one.name not in _NOT_IN_BARE}
        return History(**kept)

    @cached_property
    def index(self) -> Index:
        """The events grouped by call and kind."""
        return Index(self.events, self.operations)

    @cached_property
    def calls(self) -> list[Call]:
        """The logical calls, in the order of their first attempts."""
        return self.index.calls

    @cached_property
    def effects(self) -> list[Effect]:
        """All effects, by id."""
        return self.index.effects

    @cached_property
    def commits(self) -> list[Effect]:
        """The effects that are commits to a database. They are judged by their rows, not as steps."""
        return [effect for effect in self.effects if self.operations[effect.full].is_commit]

    @cached_property
    def records(self) -> list[tuple[int, object]]:
        """The stored records and the committed rows, with their positions."""
        records: list[tuple[int, object]] = []
        for position, event in enumerate(self.events):
            if isinstance(event, StoreWrite) and event.kept:
                records.append((position, event.record))
        for commit in self.commits:
            rows = [change.after for change in commit.changes]
            records.append((self.applied_at[commit.id], rows))
        return sorted(records, key=lambda record: record[0])

    @property
    def is_interleaved(self) -> bool:
        """Whether it has the events of several sagas."""
        return Together in self.kinds

    @cached_property
    def applied_at(self) -> list[int]:
        """The position at which each effect was applied, by effect id."""
        return self.index.applied_at

    @cached_property
    def asked_at(self) -> list[int]:
        """The positions of the agent's tool calls."""
        return [at for at, event in enumerate(self.events) if isinstance(event, ToolRequested)]

    @cached_property
    def reruns_at(self) -> list[int]:
        """The positions of the tool calls that are repeated because the application ran its agent again."""
        events = enumerate(self.events)
        return [at for at, event in events if isinstance(event, ToolRequested) and event.rerun]

    @cached_property
    def effects_of_last_attempt(self) -> list[Effect]:
        """The effects that the agent's last attempt made or inherited.

        If the application runs its agent again, the new attempt inherits what was not compensated by then.
        """
        if not self.reruns_at:
            return self.effects
        rerun = self.reruns_at[-1]
        return [
            effect
            for effect in self.effects
            if not (self.is_undone(effect) and self.is_undone_before(effect, rerun))
        ]

    def is_undone_before(self, effect: Effect, at: int) -> bool:
        """Return whether an effect was compensated before a position, in full where amounts are known."""
        undos = [undo for undo in self.undone_by.get(effect.id, ()) if self.applied_at[undo.id] < at]
        return is_complete(effect, undos, self.operations)

    @cached_property
    def failed_relays(self) -> dict[int, Relayed]:
        """The results of tools that a fault kept from the model, by position."""
        if Relayed not in self.kinds:
            return {}
        return {
            at: event for at, event in enumerate(self.events) if isinstance(event, Relayed) and event.fault
        }

    @cached_property
    def repeated_since(self) -> int | None:
        """The position from which a new delivery or an agent's model may request the same work again."""
        deliveries = [self.events.index(event) for event in self.of(Redelivered)]
        return min([*deliveries, *self.failed_relays], default=None)

    @property
    def ended_at(self) -> int:
        """The position at which the saga ended, or the length of the history if it did not."""
        return self.index.ended_at

    @cached_property
    def script_ended_at(self) -> int:
        """The position of the agent's first tool call after the end of its saga, or else `ended_at`."""
        for at in self.asked_at:
            request = self.events[at]
            if isinstance(request, ToolRequested) and request.after_end:
                return at
        return self.ended_at

    @cached_property
    def ending(self) -> Ending:
        """How the saga ended."""
        if self.ended_at < len(self.events):
            event = self.events[self.ended_at]
            if isinstance(event, Ended):
                return event.ending
        return Ending("hung", None)

    @property
    def claim(self) -> Claim | None:
        """The outcome that the saga reported."""
        return self.ending.claim

    @cached_property
    def moments(self) -> frozenset[str]:
        """The names of volatile fields, which are ignored in comparisons."""
        return frozenset().union(*(info.volatile for info in self.tables.values()))

    @property
    def restarted(self) -> bool:
        """Whether the process crashed before the saga ended."""
        return self.index.restarts > 0

    @property
    def decided_otherwise(self) -> bool:
        """Whether the agent made different calls after a restart, which no fault-free run matches."""
        return self.restarted and isinstance(self.script.after_restart, tuple)

    @property
    def smooth(self) -> bool:
        """Whether every attempt of every call succeeded."""
        return self.index.failed == 0

    def is_best_effort(self, call: Call) -> bool:  # noqa: ARG002
        """Return whether a call may fail. Only the view for `best_effort=` knows of any."""
        return False

    @cached_property
    def has_skipped_steps(self) -> bool:
        """Whether a best-effort step failed."""
        return any(self.is_best_effort(call) and not call.ok for call in self.calls)

    @cached_property
    def optional_objects(self) -> frozenset[str]:
        """The ids of the objects that best-effort steps have created and left in place. See above."""
        return frozenset()

    @property
    def asserted(self) -> bool:
        """Whether an assertion of the test ended the run, so that the saga reported no outcome."""
        return self.ending.how == "failed-assertion"

    @cached_property
    def is_like_twin(self) -> bool:
        """Whether the same effects remain as in the fault-free run, in the same order."""
        # This is a shortcut for most runs. It masks nothing, so after False the caller compares `net`.
        fault_free = self.twin or self
        if len(self.standing) != len(fault_free.standing):
            return False
        for effect, usual in zip(self.standing, fault_free.standing, strict=True):
            if (
                effect.operation != usual.operation
                or effect.args != usual.args
                or effect.system != usual.system
            ):
                return False
        return True

    @cached_property
    def _reversals(self) -> Reversals:
        named = {call.index for call in self.calls if call.undoes is not None and call.undoes.is_named}
        return Reversals(self.effects, self.operations, self.tables, self.index.taken_back, named)

    @cached_property
    def undone_by(self) -> dict[int, list[Effect]]:
        """For each compensated effect, the effects that undid it or deleted its resource."""
        return self._reversals.undone_by

    @cached_property
    def shown(self) -> ShownState:
        """What the state of `state=` says about the effects. It outranks their requests."""
        return shown_state(self.events, self.calls, self.effects) if StateChanged in self.kinds else NOT_SHOWN

    def is_settled(self, system: str, table: str, key: str) -> bool:
        """Return whether a row no longer counts: a reversed entry, its reversal, or deleted content."""
        return (system, table, key) in self._reversals.settled_rows

    def is_undone(self, effect: Effect) -> bool:
        """Return whether an effect was compensated, in full if amounts are known, and not redone."""
        undos = self.undone_by.get(effect.id)
        if not undos or effect.id in self.shown.remaining:
            return False
        # Reversing a compensation puts its effect back in place.
        undos = [undo for undo in undos if not self.is_undone(undo)]
        return is_complete(effect, undos, self.operations)

    @cached_property
    def standing(self) -> list[Effect]:
        """The forward effects that were not compensated, except escalations and commits."""
        return [
            effect
            for effect in self.effects
            if effect.undoes is None and _is_step(self.operations[effect.full]) and not self.is_undone(effect)
        ]

    @cached_property
    def residue(self) -> list[Effect]:
        """The remaining effects that need attention: reversible to irreversible, and caused by the saga.

        A reversible or compensable effect is omitted if no trace of it is left, such as an invoice that was
        created, finalized and then voided by one call. Of the calls that built one object at a vendor, or
        authorized and captured one payment, only the one that can still be compensated counts.
        """
        remaining = []
        for effect in self.standing:
            if effect.cls < EffectClass.REVERSIBLE or effect.environment:
                continue
            # A mail has been sent even if its row is gone.
            is_certain = effect.cls is EffectClass.IRREVERSIBLE or effect.id in self.shown.remaining
            if (later := self._replacement_of(effect)) is not None and not self.is_undone(later):
                continue  # what the state shows of it is left of that later step
            if is_certain or (effect.id not in self.shown.gone and self._traces.shows(effect)):
                remaining.append(effect)
        if len(remaining) < 2:
            return remaining
        return [effect for effect in remaining if not self._is_superseded(effect, remaining)]

    def is_replaced(self, effect: Effect) -> bool:
        """Return whether a later step of an observed service has taken the place of this one."""
        return self._replacement_of(effect) is not None

    def _replacement_of(self, effect: Effect) -> Effect | None:
        for later in reversed(self._replacing):
            is_of_step = any(change.key in later.replaces for change in effect.changes)
            if later.system == effect.system and later.id > effect.id and is_of_step:
                return later if later.undoes is None else None
        return None

    @cached_property
    def _replacing(self) -> list[Effect]:
        return [effect for effect in self.effects if effect.replaces]

    def _is_superseded(self, effect: Effect, remaining: list[Effect]) -> bool:
        """Return whether all that remains of an effect goes away with the compensation of another."""
        if effect.cls is EffectClass.IRREVERSIBLE:
            return False
        owner = self._traces.owner_of(effect, remaining)
        if owner is None or owner.operation == effect.operation:
            return False
        if self.operations[effect.full].vendor is not None:
            return True
        # A capture has changed the row of its authorization, so nothing is left to void.
        is_of_row = any(change.key == owner.ref and change.before is not None for change in owner.changes)
        return is_of_row and makes_final(owner.full, effect.full)

    @cached_property
    def field_writes(self) -> dict[Field, list[FieldWrite]]:
        """The record of changes: the writes to each field since the first call, oldest first."""
        rows = [(at, None, wrote.system, wrote.change) for at, wrote in self.index.outside]
        writes: dict[Field, list[FieldWrite]] = {}
        own = [(self.applied_at[one.id], one, one.system, row) for one in self.effects for row in one.changes]
        for position, effect, system, row in sorted([*rows, *own], key=lambda write: write[0]):
            for change in field_changes(self.tables[system, row.table], row):
                writes.setdefault(change.field, []).append(FieldWrite(position, effect, change))
        return writes

    @cached_property
    def differences(self) -> list[Difference]:
        """How the final rows of services differ from the initial ones, apart from the environment."""
        not_steps = {effect.full for effect in self.effects if not _is_step(self.operations[effect.full])}
        changed = differences(self.events, self.tables, not_steps)
        if self.shown.gone:
            changed = [row for row in changed if row.effect not in self.shown.gone]
        excused = set(self._reversals.settled_rows)
        for effect in self.effects:
            if effect.environment or (self._replacing and self.is_replaced(effect)):
                excused.update((effect.system, change.table, change.key) for change in effect.changes)
        if not excused:
            return changed
        return [row for row in changed if (row.system, row.table, row.key) not in excused]

    @cached_property
    def _traces(self) -> Traces:
        return Traces(self.differences, self.operations, self.tables)

    def is_late(self, effect: Effect) -> bool:
        """Return whether an effect was applied after its caller had got a response."""
        applied = self.events[self.applied_at[effect.id]]
        return isinstance(applied, Applied) and applied.late

    def is_hollow(self, effect: Effect) -> bool:
        """Return whether an effect changed only volatile fields, completed a batch or repeated an update."""
        if effect.id in self.shown.remaining:
            return False
        if self.failed_relays and self._repeats_update(effect):
            return True
        if effect.id in self._batches and self._batches[effect.id] is None:
            return True
        if self._only_renews_time(effect):
            return True
        settled = self._reversals.settled_rows
        for change in effect.changes:
            if change.after is None:
                settled_by = settled.get((effect.system, change.table, change.key), effect.id)
                if settled_by < effect.id:
                    continue  # the row that it deletes had already ceased to count
            if changed_fields(self.tables[effect.system, change.table], change):
                return False
        return True

    def _only_renews_time(self, effect: Effect) -> bool:
        """Return whether the retry of an update has set the same values, apart from a later `seen_at`."""
        call = self.calls[effect.call]
        if not call.operation.is_update:
            return False
        # A model that calls its tool again after a failed read-back makes another call.
        earlier = [one for one in self.standing if one.full == effect.full and one.id < effect.id]
        is_retry = any(one.id < effect.id for one in call.effects)
        if not is_retry and not any(self.same_request(self.calls[one.call], call) for one in earlier):
            return False
        drift = self.drift(self.events[self.applied_at[effect.id]].at)
        volatile = self._volatile(effect.system)
        rows = ((dict(change.before or {}), dict(change.after or {})) for change in effect.changes)
        return all(same_request(before, after, drift, volatile) for before, after in rows)

    def _repeats_update(self, effect: Effect) -> bool:
        """Return whether a model that started again set a value that it had set before.

        A series of updates changes the row at each step when it is repeated, but ends in the same state.
        """
        started_again = min(self.failed_relays)
        if self.operations[effect.full].restores is None or self.applied_at[effect.id] < started_again:
            return False
        for earlier in self.standing:
            is_same_update = earlier.full == effect.full and earlier.args == effect.args
            if is_same_update and self.applied_at[earlier.id] < started_again:
                return True
        return False

    def _opened_cases(self) -> list[Effect]:
        return [
            effect
            for effect in self.effects
            if self.operations[effect.full].escalates and effect.undoes is None
        ]

    @cached_property
    def cases(self) -> list[Effect]:
        """The effects of escalations, except withdrawn ones."""
        return [case for case in self._opened_cases() if case.id not in self.withdrawn]

    @cached_property
    def withdrawn(self) -> dict[int, Effect]:
        """The escalations that the saga closed without resolving them: the closing effect, by id."""
        opened = self._opened_cases()
        closed = closing_effects(opened, self.events, self.applied_at, self.tables)
        if not closed or self._is_resolved:
            return {}
        if len(closed) == len(opened):
            return closed
        # With another case still open, a closed one may have been about something that is no longer left.
        return still_needed(closed, opened, self.residue)

    @property
    def _is_resolved(self) -> bool:
        """Whether nothing needs a person: everything is compensated, or as in a completed run."""
        if not self.residue and not self.differences:
            return True
        fault_free = self.twin or self
        if fault_free.claim is not Claim.COMPLETED:
            return False
        remaining = Counter(map(self.meaning, self.residue))
        wanted = Counter(map(fault_free.meaning, fault_free.residue))
        # `residue` omits convergent writes, so it takes `net` to see that one of them is missing.
        return remaining == wanted and not fault_free.net - self.net

    @cached_property
    def told_words(self) -> frozenset[str]:
        """The words of all escalations."""
        return words_of_cases(self.cases)

    def went_well_unaided(self, call: Call) -> bool:
        """Return whether a call succeeded, and was no longer failing at the first escalation."""
        if not call.ok or not self.cases:
            return call.ok
        escalated_at = self.applied_at[self.cases[0].id]
        return not call.started < escalated_at < call.arrivals[-1].position

    def known_since(self, call: Call) -> int:
        """Return the position from which the saga can know that a call succeeded, or -1 if it never can.

        A process that crashes before it stores a record or does anything else loses the response, as if it
        had crashed during the call. This is not assumed if no durable store is visible.
        """
        if not self.restarted or not (StoreWrite in self.kinds or self.commits):
            return call.answered
        for attempt in call.arrivals:
            has_succeeded = attempt.told is not None and attempt.told.ok
            if has_succeeded and not self._dies_next(attempt.told_position):
                return attempt.told_position
        return -1

    def _dies_next(self, at: int) -> bool:
        """Return whether the process crashes before it leaves anything durable after this position."""
        lost = {event.point for event in self.of(RecordDamaged) if event.harm == Damage.LOST}
        for event in self.events[at:]:
            if isinstance(event, Died):
                return True
            is_stored = isinstance(event, StoreWrite) and event.kept and event.point not in lost
            if is_stored or isinstance(event, Applied):
                return False
        return False

    def is_named(self, effect: Effect) -> bool:
        """Return whether a person knows of an effect: it is escalated, or the level accepts it."""
        return effect.id in self.accepted or self.is_escalated(effect)

    def is_escalated(self, effect: Effect) -> bool:
        """Return whether an open escalation names an effect by its object or key.

        The name of the operation or of the agent's tool is enough if the effect has neither, or if the saga
        never learned of it.
        """
        if not self.cases:
            return False
        words = self.told_words
        if mentions(words, effect.ref) or mentions(words, effect.key):
            return True
        has_name = effect.ref is not None or self.sent_key(effect) is not None
        if has_name and self.known_since(self.calls[effect.call]) >= 0:
            return False  # the saga had an id by which a person could find the effect, and omitted it
        names_operation = mentions(words, effect.operation) or mentions(words, effect.full)
        return names_operation or self.is_tool_escalated(self.calls[effect.call])

    def sent_key(self, effect: Effect) -> str | None:
        """Return the key of an effect, unless it only identifies an activity and the saga cannot know it."""
        return None if self.calls[effect.call].first.is_keyed_by_activity else effect.key

    def is_tool_escalated(self, call: Call) -> bool:
        """Return whether an escalation names the agent's tool that made a call, or one that may have."""
        if not self.asked_at:
            return False
        requests = requests_behind(self.events, call).values()
        return any(mentions(self.told_words, request.tool) for request in requests)

    @cached_property
    def routine(self) -> frozenset[str]:
        """The undo operations that a completed fault-free run also calls, such as releasing a hold."""
        fault_free = self.twin or self
        if fault_free.claim is not Claim.COMPLETED or fault_free.script.give_up_after is not None:
            return frozenset()
        names = frozenset(call.operation.full for call in fault_free.calls if call.phase is Phase.UNDO)
        # A service may reject a call without any fault. The undos of such a run may be real compensations.
        if names and any(call.phase is Phase.FORWARD and not call.ok for call in fault_free.calls):
            return frozenset()
        return names

    def is_routine(self, undo: Call) -> bool:
        """Return whether an undo takes back a step that is temporary in the fault-free run too."""
        binding = undo.undoes
        if binding is None:
            return False
        if undo.sets_fields:
            return not binding.is_rollback
        if undo.operation.full not in self.routine:
            return False
        if binding.call is None:
            return True
        # The same operation may release one hold as a matter of course, and another only in a rollback.
        fault_free, step = self.twin or self, self.calls[binding.call].first
        lasting = (
            fault_free.calls[kept.call].first
            for kept in fault_free.residue
            if kept.id not in fault_free.undone_by
        )
        return not any((usual.point, usual.args) == (step.point, step.args) for usual in lasting)

    @cached_property
    def undo_calls(self) -> list[Call]:
        """The compensating calls, in the order of their first attempts.

        This omits commits, marks, `routine` calls, the closing of an escalation, the undo of an undo, and an
        undo that an agent's model requests as a step.
        """
        return [call for call in self.calls if call.phase is Phase.UNDO and self._compensates(call)]

    @cached_property
    def compensations(self) -> list[Call]:
        """The `undo_calls` and the commits that restore rows, in the order of their first attempts."""
        commits = [call for call in self.calls if call.operation.is_commit and call.undoes is not None]
        restores = [commit for commit in commits if not self.is_routine(commit)]
        return (
            sorted([*self.undo_calls, *restores], key=lambda call: call.index)
            if restores
            else self.undo_calls
        )

    def _compensates(self, undo: Call) -> bool:
        if undo.operation.is_commit or undo.is_mark or self.is_routine(undo) or self._redoes(undo):
            return False
        if undo.undoes is None or undo.undoes.call is None:
            return True
        return not self.calls[undo.undoes.call].operation.escalates and undo.index not in self.requested_undos

    @cached_property
    def failed_steps(self) -> frozenset[int]:
        """The steps of an agent that have got no result, or another than "ok"."""
        succeeded = {result.step for result in self.of(ToolReturned) if result.outcome == "ok"}
        return frozenset(request.step for request in self.of(ToolRequested)) - succeeded

    @cached_property
    def requested_undos(self) -> frozenset[int]:
        """The indexes of the undo calls that an agent's model chose as ordinary steps."""
        if not self.asked_at:
            return frozenset()
        requested = set()
        for call in self.calls:
            target = None if call.undoes is None else call.undoes.call
            if target is not None and is_requested_undo(
                self.events, call, self.calls[target], self.refused_steps
            ):
                requested.add(call.index)
        return frozenset(requested)

    def _redoes(self, call: Call) -> bool:
        """Return whether a call reverses an undo, and so moves forward again."""
        if call.undoes is None or call.undoes.effect is None:
            return False
        # Each further link in a chain of undos changes the direction.
        redoes = False
        target = self.effects[call.undoes.effect]
        while target.undoes is not None:
            redoes = not redoes
            target = self.effects[target.undoes]
        return redoes

    def is_usual_twice(self, call: Call) -> bool:
        """Return whether the fault-free run also repeats this request, at least as often.

        In that case a retry cannot be distinguished from a second intended call.
        """
        if self.twin is None or self.twin is self:
            return False
        intended = sum(self.same_request(usual, call) for usual in self.twin.calls)
        if intended < 2:
            return False
        applied = sum(len(made.effects) for made in self.calls if self.same_request(made, call))
        return applied <= intended

    @cached_property
    def undos_of(self) -> dict[int, list[Call]]:
        """The compensating calls for each logical call that has any."""
        undos: dict[int, list[Call]] = {}
        for call in self.undo_calls:
            if call.undoes is not None and call.undoes.call is not None:
                undos.setdefault(call.undoes.call, []).append(call)
        return undos

    @property
    def unwind_began(self) -> int:
        """The position of the first compensating call, or -1."""
        return self.undo_calls[0].started if self.undo_calls else -1

    @cached_property
    def net(self) -> Counter[Hashable]:
        """The `meaning` of each remaining effect, as a multiset."""
        parts = {part for part, meaning in self._batches.items() if meaning is None}
        return Counter(self.meaning(effect) for effect in self.standing if effect.id not in parts)

    def meaning(self, effect: Effect) -> Hashable:
        """Return an effect's operation and arguments, with ids and timestamps masked."""
        of_batch = self._batches.get(effect.id)
        return self._requests[effect.id].meaning if of_batch is None else of_batch

    def request_of(self, call: Call) -> Hashable:
        """Return the same for a call of this run or of the fault-free one, with or without effect."""
        args = without_volatile(call.first.args, self._volatile(call.operation.system))
        return call.operation.full, without_timestamps(mask(args, self._masked_ids))

    @cached_property
    def _batches(self) -> dict[int, Hashable | None]:
        """The `batch_meanings` of all operations that take a batch."""
        fault_free = self.twin
        meanings: dict[int, Hashable | None] = {}
        if fault_free is None or fault_free is self:
            return meanings
        for name in {effect.full for effect in self.effects}:
            operation = self.operations[name]
            if operation.batch is not None:
                created = self._masked_ids
                meanings |= batch_meanings(
                    operation, self.effects, fault_free.effects, fault_free.meaning, created
                )
        return meanings

    @cached_property
    def _requests(self) -> dict[int, Request]:
        """The request of each effect, by id. Remaining effects are matched with the fault-free run first."""
        requests = []
        created = self._masked_ids
        volatile = {system: self._volatile(system) for system in {effect.system for effect in self.effects}}
        for effect in sorted(self.effects, key=self.is_undone):
            args = mask(without_volatile(effect.args, volatile[effect.system]), created)
            at = self.events[self.applied_at[effect.id]].at
            requests.append(Request(effect.id, effect.full, args, at, (effect.full, args)))
        usual: list[Request] = []
        if self.twin is not None and self.twin is not self:
            usual = list(self.twin._requests.values())  # noqa: SLF001
        matched = match_requests(requests, usual, self.drift)
        # Repeated work, or a saga that has another one beside it, draws other ids from the database.
        if self.is_part or self.repeated_since is not None:
            since = self.repeated_since or 0
            # A request that was made before, such as that of a fallback, has drawn no other id.
            earlier = {one.meaning for one in matched.values() if self.applied_at[one.effect] <= since}
            for effect_id, request in matched.items():
                if request.meaning in earlier:
                    continue
                if self.applied_at[effect_id] > since and not self._has_other_choice(self.effects[effect_id]):
                    made = {one.meaning for one in matched.values()}
                    unmade = [one for one in usual if self.is_part and one.meaning not in made]
                    matched[effect_id] = like_usual(request, [*unmade, *usual])
        return matched

    def _has_other_choice(self, effect: Effect) -> bool:
        """Return whether a part has given up the usual request, such as `depot-1` for `depot-2`."""
        if self.repeated_since is not None:
            return False
        usual = set(map(self.request_of, (self.twin or self).calls))
        alike = (call for call in self.calls[: effect.call] if call.operation.full == effect.full)
        given_up = (call for call in alike if not call.ok or call.index in self.undos_of)
        return any(self.request_of(call) in usual for call in given_up)

    @cached_property
    def _masked_ids(self) -> frozenset[str]:
        """The ids that are ignored when requests are compared with those of the fault-free run."""
        # A call may name an id before the call that counts as its creation, and that one may fail here.
        fault_free = self.twin or self
        own = self.created - fault_free.created
        # In an observed service, an upsert of an older object looks like its creation. The fault-free run can
        # name such an object without having created it.
        usual = fault_free._arguments  # noqa: SLF001
        return fault_free.created | {name for name in own if mask(usual, frozenset({name})) == usual}

    @cached_property
    def _arguments(self) -> Hashable:
        return mask([list(effect.args.values()) for effect in self.effects], self.created)

    def _volatile(self, system: str) -> frozenset[str]:
        return volatile_fields(self.tables.values(), system)

    def drift(self, at: float) -> Drift:
        """Return how far apart clock readings up to this time can be."""
        jumps = sum(abs(FAULTS[injection.fault].jump_s or 0.0) for injection in self.plan)
        return Drift(at + jumps, self.dated)

    def same_request(self, one: Call, other: Call) -> bool:
        """Return whether two calls are equal apart from timestamps and volatile fields."""
        if one.operation.full != other.operation.full:
            return False
        drift = self.drift(max(one.first.at, other.first.at))
        return same_request(one.first.args, other.first.args, drift, self._volatile(one.operation.system))

    @cached_property
    def created(self) -> frozenset[str]:
        """The ids of the rows that this run created in services."""
        ids = set()
        for effect in self.effects:
            if self.operations[effect.full].is_commit:
                continue
            for change in effect.changes:
                if change.before is None:
                    ids.add(change.key)
        return frozenset(ids)

    @cached_property
    def kinds(self) -> frozenset[type[Event]]:
        """The types of the events that occur."""
        return frozenset(map(type, self.events))

    def of(self, kind: type[Event]) -> Iterator[Any]:
        """Return the events of one type."""
        if kind not in self.kinds:  # most kinds are rare, so this usually saves a pass over the events
            return iter(())
        return (event for event in self.events if event.__class__ is kind)


def amended(history: History, **views: object) -> History:
    """Return a copy with other values for attributes that no cached view depends on, such as `ending`."""
    copied = copy.copy(history)
    vars(copied).update(views)
    # A fault-free run may be its own `twin`, and views test for that by identity.
    if history.twin is history:
        copied.twin = copied
    return copied


def once_per_history[T](derive: Callable[[History], T]) -> Callable[[History], T]:
    """Keep a function's result while its history lives. The result is shared, and must not refer to it."""
    known: WeakKeyDictionary[History, T] = WeakKeyDictionary()

    @wraps(derive)
    def derived(history: History) -> T:
        if history not in known:
            known[history] = derive(history)
        return known[history]

    return derived


def _is_step(operation: Operation) -> bool:
    return not (operation.escalates or operation.is_commit)
