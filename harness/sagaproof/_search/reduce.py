"""Leaving plans out: what goes on alike is explored further through one plan.

Rule R1, a heuristic: two faults at one point whose runs have the same signature are taken to go on alike.
Rule R2: two runs in which a new process comes upon the same state, with no fault still to come, go on alike.
For what the saga does that is sound, as far as all that outlives a process is in the state; but a check may
remember what was before the crash, so that for verdicts it counts as a heuristic.
Rule R4, a heuristic where time matters, else sound: a fault that nobody can tell from none, and that leaves
nothing behind, goes on as its parent does. R5, in `carried`, does without runs that would look alike.
What the rules leave out is counted by the extensions of the representative, and a seeded share of it is run
all the same; where a run is not what its representative showed, the rule is switched off.
"""

from __future__ import annotations

import random
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from sagaproof._model.event import Told
from sagaproof._model.fault import Applied, Fault, Learnt
from sagaproof._model.faults import FAULTS
from sagaproof._model.history import History
from sagaproof._model.plan import Injection
from sagaproof._search.record import Record
from sagaproof._search.shown import Looks
from sagaproof._search.signature import after_crash, certainty, learnt, signature

__all__ = ["RULES", "LeftOut", "as_evidence", "group", "is_inert", "left_out", "look_of"]

RULES: Final = {"R1": "heuristic", "R2": "heuristic", "R4": "heuristic", "R5": "heuristic"}
"""The rules, and whether what they leave out is known, or only likely, to show nothing new."""

_NO_WAKE: Final = Fault("", 0, "", Applied.YES, Learnt.ANSWER, "").wake
_PASSING: Final = frozenset(
    name
    for name, fault in FAULTS.items()
    if not fault.may_kill and replace(fault, jump_s=0.0).wake == _NO_WAKE
)
"""Faults of which nothing comes later, but for a clock that is set: `group` sees to that."""


class Look(NamedTuple):
    """What a run looked like: see `signature`, `learnt` and `certainty`."""

    signature: Hashable
    violated: frozenset[str]
    learnt: tuple[Hashable, ...]
    certainty: Hashable


class LeftOut(NamedTuple):
    """A record that is not extended, the one that stands for it, and the extensions that the audit runs.

    Of each pair the first extends the representative, the second the record.
    """

    record: Record
    representative: Record
    audited: tuple[tuple[Injection, Injection], ...]


def group(made: Sequence[Record], usual: Record, *, restarts: bool, cancels: bool) -> list[Record]:
    """One record of those that go on alike by a rule; it stands for the others. Inert ones are alone.

    `usual` is the fault-free run. `restarts`: a new process may go on with the saga, and ask again for what
    was given up. `cancels`: a deadline may end it without a look at any clock.
    """
    first: dict[object, Record] = {}
    alone: list[Record] = []
    repeated = _repeated(made, usual)
    dated = any(record.dated for record in made)
    timed = cancels or any(record.timed for record in made)
    escalates = any(record.escalated for record in made)
    for record in made:
        assert record.added is not None
        fault = FAULTS[record.added.fault]
        waits = (timed and fault.slow) or (cancels and fault.learnt is Learnt.TIMEOUT)
        record.inert = record.inert and not waits and not (dated and fault.jump_s)
        if record.inert:
            alone.append(record)
            continue
        again = restarts or record.added.point.operation in repeated
        known = first.setdefault((_kind(record, again=again), waits, escalates and record.cause), record)
        if known is not record:
            known.stands_for += (record,)
    return [*first.values(), *alone]


def left_out(parents: Sequence[Record], chance: random.Random, share: float) -> Iterator[LeftOut]:
    """Each record that is not extended, with its seeded sample."""
    for representative in parents:
        for record in representative.stands_for:
            pairs = zip(representative.extensions, record.extensions, strict=False)
            audited = tuple(pair for pair in pairs if chance.random() < share)
            yield LeftOut(record, representative, audited)


def is_inert(record: Record, parent: Record) -> bool:
    """Whether what was added to a plan changed nothing, to nobody, and nothing of it comes later."""
    added = record.added
    if added is None or record.whole is None:
        return False
    if added.times != 1 and FAULTS[added.fault].learnt is not Learnt.STALE:  # a read that is answered is over
        return False
    return added.fault in _PASSING and (record.whole, record.violated) == (parent.whole, parent.violated)


def look_of(history: History, record: Record) -> Look:
    """What two runs must share to go on alike, whichever faults at one point led there."""
    return Look(signature(history), record.violated, learnt(history), certainty(history))


def as_evidence(history: History, record: Record, extensions: int) -> Looks:
    """What two faults must share under one plan to be taken for each other under others.

    A fault that applies an effect and one that does not look alike only where there was nothing to do, and
    an old answer and a new one only where nothing had changed. A check that is violated anyhow does not tell
    whether it would be for this fault alone: there what the caller was told counts as well. An error of a
    store may kill one process and be nothing to the next.
    """
    added = record.added
    assert added is not None
    fault = FAULTS[added.fault]
    if history.crash_state is not None:
        crashed = (after_crash(history), record.violated, extensions, fault.errno is None)
        return Looks(crashed, crashed)
    writes = history.operations[added.point.operation].writes
    look = record.signature if isinstance(record.signature, Look) else look_of(history, record)
    applied = fault.applied if writes else None
    success = fault.learnt if fault.learnt is Learnt.GARBAGE or _succeeds(history, added) else None
    told = look.certainty if record.violated else None
    later = (fault.lands, fault.cancels_next, fault.outlasts_key, fault.stored)
    shows = (added.point, later, look[:3], extensions, applied, success, told)
    return Looks(shows, (shows, added.times, fault.wake, look.certainty))


def _succeeds(history: History, injection: Injection) -> bool:
    """Whether the call of a fault was answered as if all were well."""
    return any(event.ok for event in history.of(Told) if event.point == injection.point)


def _repeated(made: Sequence[Record], usual: Record) -> frozenset[str]:
    """The operations that were called more often for a fault at another call: a saga may begin anew."""
    known = {injection.point for injection in usual.extensions}
    found: set[str] = set()
    for record in made:
        more = {injection.point for injection in record.extensions} - known
        faulted = {(one.point.operation, one.point.n) for one in record.plan}
        found |= {point.operation for point in more if (point.operation, point.n) not in faulted}
    return frozenset(found)


def _kind(record: Record, *, again: bool) -> Hashable:
    """What two records must share to stand for each other: as many extensions anyhow.

    How long a fault lasts shows in what it looked like, unless the same call may be made `again` later.
    """
    if record.crash_state is not None:
        return (record.crash_state, record.violated, len(record.extensions))
    added = record.added
    reach = None if added is None else (added.point, added.times if again else None, FAULTS[added.fault].wake)
    return (record.parent, reach, record.signature, len(record.extensions))
