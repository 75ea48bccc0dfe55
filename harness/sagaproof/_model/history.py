"""A history: the flat list of events of one run, and the views of it that checks and reports read.

Everything here is derived from the events; nothing is asked of the world any more.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Hashable, Iterable, Iterator, Mapping
from functools import lru_cache
from typing import Any, Final

from sagaproof._model.cached import cached
from sagaproof._model.case_closure import closed_by
from sagaproof._model.claim import Claim, Ending
from sagaproof._model.diff import Difference, changed_fields, differences
from sagaproof._model.effect import Effect
from sagaproof._model.event import Applied, Asked, Died, Ended, Event, Noted, Spoiled
from sagaproof._model.fault import Harm
from sagaproof._model.faults import FAULTS
from sagaproof._model.index import Arrival, Call, Index
from sagaproof._model.matching import Request, match_requests
from sagaproof._model.mentions import mentions, words_of
from sagaproof._model.operation import EffectClass, Operation, TableInfo
from sagaproof._model.plan import Injection, Plan
from sagaproof._model.point import Phase
from sagaproof._model.reversal import TakenBack, amount_left
from sagaproof._model.script import Script
from sagaproof._model.timestamps import (
    Drift,
    same_request,
    volatile_fields,
    without_volatile,
)

__all__ = ["Arrival", "Call", "History", "mask"]

_ID_MIN: Final = 3


class History:
    """What happened in one run of one script under one plan.

    `twin` is the fault-free history of the same script, or None for that history itself. `crash_state` is all
    that the last process to be started before the end came upon; None if there was none, or it is not known.
    `killed` says that its processes died of a signal, and not of an exception, `dated` that the wall clock
    may have been looked at, `timed` the same of the monotonic one.
    """

    def __init__(
        self,
        script: Script,
        plan: Plan,
        events: list[Event],
        *,
        operations: Mapping[str, Operation],
        tables: Mapping[tuple[str, str], TableInfo],
        injected: Mapping[Injection, int],
        twin: History | None = None,
        crash_state: Hashable = None,
        killed: bool = False,
        dated: bool = True,
        timed: bool = True,
    ) -> None:
        self.script = script
        self.plan = plan
        self.events = events
        self.operations = operations
        self.tables = tables
        self.injected = injected
        self.twin = twin
        self.crash_state = crash_state
        self.killed = killed
        self.dated = dated
        self.timed = timed

    def bare(self) -> History:
        """This history without what was worked out from it, and without its twin: both can be had again."""
        return History(
            self.script,
            self.plan,
            self.events,
            operations=self.operations,
            tables=self.tables,
            injected=self.injected,
            crash_state=self.crash_state,
            killed=self.killed,
            dated=self.dated,
            timed=self.timed,
        )

    @cached
    def index(self) -> Index:
        """The events sorted out in one pass; most views begin here."""
        return Index(self.events, self.operations)

    @cached
    def calls(self) -> list[Call]:
        """Logical calls in the order of their first arrival."""
        return self.index.calls

    @cached
    def effects(self) -> list[Effect]:
        """All effects, by id."""
        return self.index.effects

    @cached
    def applied_at(self) -> list[int]:
        """The position in the history at which each effect was applied, by its id."""
        return self.index.applied_at

    @cached
    def asked_at(self) -> list[int]:
        """The positions at which an agent asked for anything."""
        return [at for at, event in enumerate(self.events) if isinstance(event, Asked)]

    @property
    def ended_at(self) -> int:
        """The position at which the saga ended; the length of the history if it did not."""
        return self.index.ended_at

    @cached
    def ending(self) -> Ending:
        """How the saga ended."""
        event = self.events[self.ended_at] if self.ended_at < len(self.events) else None
        return event.ending if isinstance(event, Ended) else Ending("hung", None)

    @property
    def claim(self) -> Claim | None:
        """What the saga said of itself."""
        return self.ending.claim

    @cached
    def moments(self) -> frozenset[str]:
        """The names of fields that never count as a difference, as in the answers of the systems."""
        return frozenset().union(*(info.volatile for info in self.tables.values()))

    @property
    def restarted(self) -> bool:
        """Whether the process died before the saga came to its end, so that another one had to go on."""
        return self.index.restarts > 0

    @property
    def decided_otherwise(self) -> bool:
        """Whether the agent made other calls after a restart: what it then wanted, no fault-free run has."""
        return self.restarted and isinstance(self.script.after_restart, tuple)

    @property
    def smooth(self) -> bool:
        """Whether every arrival of every call was answered with success: a quick look."""
        return self.index.failed == 0

    @property
    def asserted(self) -> bool:
        """Whether it was the test body that ended the run, so that the saga itself has claimed nothing."""
        return self.ending.how == "failed-assertion"

    @cached
    def is_like_twin(self) -> bool:
        """Whether just the same stands as after the fault-free run, in the same order: a quick look."""
        ours, theirs = self.standing, (self.twin or self).standing
        return len(ours) == len(theirs) and all(
            a.operation == b.operation and a.args == b.args and a.system == b.system
            for a, b in zip(ours, theirs, strict=True)
        )

    @cached
    def _taken_back(self) -> TakenBack:
        return TakenBack(self.effects, self.operations, self.tables)

    @cached
    def undone_by(self) -> dict[int, list[Effect]]:
        """For each effect that something took back: the effects that did so, or that deleted its resource."""
        return self._taken_back.undone_by

    def is_settled(self, system: str, table: str, key: str) -> bool:
        """Whether a row no longer counts: an entry or its reversal, or the content of a deleted resource."""
        return (system, table, key) in self._taken_back.settled_rows

    def is_undone(self, effect: Effect) -> bool:
        """Whether an effect has been taken back, in full where amounts are known, and has not been redone."""
        undos = self.undone_by.get(effect.id)
        if not undos:
            return False
        undos = [undo for undo in undos if not self.is_undone(undo)]
        return bool(undos) and (amount_left(effect, undos) or 0) <= 0

    @cached
    def standing(self) -> list[Effect]:
        """Forward effects that were not taken back; calls for help are not among them."""
        return [
            e
            for e in self.effects
            if e.undoes is None and not self.operations[e.full].escalates and not self.is_undone(e)
        ]

    @cached
    def residue(self) -> list[Effect]:
        """Standing effects that somebody would have to take back: class 3 to 5, not the environment's.

        One of class 3 or 4 whose every trace is gone again, by whatever means, is none: an invoice that was
        made, finalized and then voided by one call, a hold whose capture was refunded.
        """
        return [
            e
            for e in self.standing
            if e.cls >= EffectClass.REVERSIBLE
            and not e.environment
            and (e.cls is EffectClass.IRREVERSIBLE or self._left_a_trace(e))
        ]

    @cached
    def differences(self) -> list[Difference]:
        """Where the rows that this run touched are not as at its beginning; the environment's aside."""
        escalating = {name for name, op in self.operations.items() if op.escalates}
        found = differences(self.events, self.tables, escalating)
        excused = {(e.system, c.table, c.key) for e in self.effects if e.environment for c in e.changes}
        excused.update(self._taken_back.settled_rows)
        return [d for d in found if (d.system, d.table, d.key) not in excused] if excused else found

    @cached
    def _traces(self) -> dict[tuple[str, str, str], set[str]]:
        """The fields that are different at the end, by row."""
        traces: dict[tuple[str, str, str], set[str]] = {}
        for different in self.differences:
            at = (different.system, different.table, different.key)
            traces.setdefault(at, set()).add(different.field)
        return traces

    def _left_a_trace(self, effect: Effect) -> bool:
        for change in effect.changes:
            left = self._traces.get((effect.system, change.table, change.key))
            if left is None:
                continue
            changed = changed_fields(self.tables[effect.system, change.table], change)
            if changed and ("" in left or "" in changed or not left.isdisjoint(changed)):
                return True
        return False

    def is_hollow(self, effect: Effect) -> bool:
        """Whether an effect changed nothing that counts: a value set to what it was, with a new version."""
        settled = self._taken_back.settled_rows
        return not any(
            changed_fields(self.tables[effect.system, c.table], c)
            for c in effect.changes
            if c.after is not None or settled.get((effect.system, c.table, c.key), effect.id) >= effect.id
        )

    @cached
    def cases(self) -> list[Effect]:
        """What a person was told: the effects of operations that escalate, except withdrawn ones."""
        opened = [e for e in self.effects if self.operations[e.full].escalates and e.undoes is None]
        return [case for case in opened if case.id not in self.withdrawn] if opened else opened

    @cached
    def withdrawn(self) -> dict[int, Effect]:
        """The cases that the saga closed itself without resolving them: the closing effect, by case id."""
        opened = [e for e in self.effects if self.operations[e.full].escalates and e.undoes is None]
        closed = {
            case.id: closing
            for case in opened
            if (closing := closed_by(case, self.events[self.applied_at[case.id] + 1 :], self.tables))
        }
        if not closed or self._is_resolved:
            return {}
        if len(closed) < len(opened):  # a closed case may have been about something else than what is left
            names = [name for e in self.residue for name in (e.ref, e.key, e.operation)]
            open_words = _words_of_cases(case for case in opened if case.id not in closed)
            names = [name for name in names if not mentions(open_words, name)]
            about = {case.id: _words_of_cases([case]) for case in opened}
            return {at: by for at, by in closed.items() if any(mentions(about[at], name) for name in names)}
        return closed

    @property
    def _is_resolved(self) -> bool:
        """Whether nothing is left for a person: all is taken back, or all is as in a completed run."""
        if not self.residue and not self.differences:
            return True
        twin = self.twin or self
        ours, theirs = (Counter(map(one.meaning, one.residue)) for one in (self, twin))
        return twin.claim is Claim.COMPLETED and ours == theirs and not twin.net - self.net

    @cached
    def told_words(self) -> frozenset[str]:
        """Every word of every case."""
        return _words_of_cases(self.cases)

    def went_well_unaided(self, call: Call) -> bool:
        """Whether a call succeeded, and was not failing still when a person was first told of anything."""
        return call.ok and not (
            self.cases and call.started < self.applied_at[self.cases[0].id] < call.arrivals[-1].position
        )

    def known_since(self, call: Call) -> int:
        """The position from which the saga can know of the success of a call; -1 if it never can.

        A process that dies before it keeps a record, or does anything else, takes the answer with it: to the
        next one that is the same as a death in the call. Where no store is seen, nothing says that it is so.
        """
        if not self.restarted or Noted not in self.kinds:
            return call.answered
        answers = (one.told_position for one in call.arrivals if one.told is not None and one.told.ok)
        return next((at for at in answers if not self._dies_next(at)), -1)

    def _dies_next(self, at: int) -> bool:
        lost = {event.point for event in self.of(Spoiled) if event.harm == Harm.LOST}
        for event in self.events[at:]:
            kept = isinstance(event, Noted) and event.kept and event.point not in lost
            if kept or isinstance(event, Applied | Died):
                return isinstance(event, Died)
        return False

    def is_named(self, effect: Effect) -> bool:
        """Whether an open case names an effect: by its object or key, or by its operation if it has neither.

        The operation is also enough where the saga never learnt of the effect.
        """
        if not self.cases:
            return False
        words = self.told_words
        if mentions(words, effect.ref) or mentions(words, effect.key):
            return True
        has_name = effect.ref is not None or effect.key is not None
        learnt = has_name and self.known_since(self.calls[effect.call]) >= 0
        return not learnt and (mentions(words, effect.operation) or mentions(words, effect.full))

    @cached
    def routine(self) -> frozenset[str]:
        """The undo operations that belong to the ordinary way: a hold that is released after use.

        They are those that the fault-free run calls although nothing fails in it and it is not given up.
        """
        twin = self.twin or self
        if twin.claim is not Claim.COMPLETED or twin.script.give_up_after is not None:
            return frozenset()
        names = frozenset(call.operation.full for call in twin.calls if call.phase is Phase.UNDO)
        failed = any(call.phase is Phase.FORWARD and not call.ok for call in twin.calls) if names else False
        return frozenset() if failed else names

    @cached
    def undo_calls(self) -> list[Call]:
        """The calls that were meant to undo something, in the order of their first arrival.

        Left out are routine, the closing of a case, and what takes back an undo: that is going forward again.
        """
        found = [call for call in self.calls if call.arrivals[0].called.phase is Phase.UNDO]
        if not found:
            return found
        found = [c for c in found if c.operation.full not in self.routine and not self._redoes(c)]
        return [c for c in found if not self._closes_a_case(c)]

    def _closes_a_case(self, call: Call) -> bool:
        target = None if call.undoes is None else call.undoes.call
        return target is not None and self.calls[target].operation.escalates

    def _redoes(self, call: Call) -> bool:
        """Whether a call takes back an undo (or the undo of an undo of an undo)."""
        redoes = False
        target = None if call.undoes is None else call.undoes.effect
        while target is not None:
            target = self.effects[target].undoes
            redoes = not redoes if target is not None else redoes
        return redoes

    def is_usual_twice(self, call: Call) -> bool:
        """Whether the fault-free run asks for the very same more than once, and no oftener here.

        Then nobody can tell from outside whether an arrival is another attempt or another intent.
        """
        if self.twin is None or self.twin is self:
            return False
        usual = sum(self.same_request(other, call) for other in self.twin.calls)
        return usual > 1 and sum(len(c.effects) for c in self.calls if self.same_request(c, call)) <= usual

    @cached
    def undos_of(self) -> dict[int, list[Call]]:
        """For each logical call that something was meant to take back: the calls that were meant to."""
        found: dict[int, list[Call]] = {}
        for call in self.undo_calls:
            if call.undoes is not None and call.undoes.call is not None:
                found.setdefault(call.undoes.call, []).append(call)
        return found

    @property
    def unwind_began(self) -> int:
        """The position of the first call that was meant to undo something; -1 if there was none."""
        return self.undo_calls[0].started if self.undo_calls else -1

    @cached
    def net(self) -> Counter[Hashable]:
        """The standing effects as a bag of meanings, with ids of this run masked."""
        return Counter(self.meaning(effect) for effect in self.standing)

    def meaning(self, effect: Effect) -> Hashable:
        """What an effect means, whatever ids and timestamps it got: its operation and masked arguments."""
        return self._requests[effect.id].meaning

    @cached
    def _requests(self) -> dict[int, Request]:
        """What each effect asked for, by id. Effects that stand are matched with the fault-free run first."""
        requests = []
        volatile = {system: self._volatile(system) for system in {effect.system for effect in self.effects}}
        for effect in sorted(self.effects, key=self.is_undone):
            args = mask(without_volatile(effect.args, volatile[effect.system]), self.created)
            at = self.events[self.applied_at[effect.id]].at
            requests.append(Request(effect.id, effect.full, args, at, (effect.full, args)))
        usual = [] if self.twin is None or self.twin is self else [*self.twin._requests.values()]  # noqa: SLF001
        return match_requests(requests, usual, self._drift)

    def _volatile(self, system: str) -> frozenset[str]:
        return volatile_fields(self.tables.values(), system)

    def _drift(self, at: float) -> Drift:
        """How far clock readings that were made up to this time can be apart."""
        jumps = sum(abs(FAULTS[injection.fault].jump_s or 0.0) for injection in self.plan)
        return Drift(at + jumps, self.dated)

    def same_request(self, one: Call, other: Call) -> bool:
        """Whether two calls ask for the same, apart from timestamps and volatile fields."""
        if one.operation.full != other.operation.full:
            return False
        drift = self._drift(max(one.first.at, other.first.at))
        return same_request(one.first.args, other.first.args, drift, self._volatile(one.operation.system))

    @cached
    def created(self) -> frozenset[str]:
        """The ids of the rows that this run made."""
        return frozenset([c.key for e in self.effects for c in e.changes if c.before is None])

    @cached
    def kinds(self) -> frozenset[type[Event]]:
        """The kinds of event that occur: most checks speak of some that most runs have not."""
        return frozenset(map(type, self.events))

    def of(self, kind: type[Event]) -> Iterator[Any]:
        """The events of one kind."""
        return (event for event in self.events if event.__class__ is kind) if kind in self.kinds else iter(())


def _words_of_cases(cases: Iterable[Effect]) -> frozenset[str]:
    return frozenset().union(*(words_of((case.args, *(c.after for c in case.changes))) for case in cases))


def _masked_text(text: str, created: frozenset[str]) -> str:
    found = _any_of(created) if created else None
    return text if found is None else found.sub("*", text)


@lru_cache(maxsize=16)
def _any_of(created: frozenset[str]) -> re.Pattern[str] | None:
    names = sorted((name for name in created if len(name) >= _ID_MIN), key=len, reverse=True)
    return re.compile(rf"(?<!\w)(?:{'|'.join(map(re.escape, names))})(?!\w)") if names else None


def mask(value: object, created: frozenset[str]) -> Hashable:
    """A value with the ids that this run made blanked out, in a form that can be compared and hashed.

    So are ids within longer texts (a link, a sentence), unless they are shorter than three characters.
    """
    if isinstance(value, str):
        return "*" if value in created else _masked_text(value, created)
    if value is None or isinstance(value, (int, float)):
        return value
    if isinstance(value, (dict, Mapping)):
        return tuple(sorted([(str(k), mask(v, created)) for k, v in value.items()]))
    if isinstance(value, list | tuple):
        return tuple(mask(v, created) for v in value)
    return value if callable(getattr(value, "__hash__", None)) else repr(value)
