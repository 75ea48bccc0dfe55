"""The pruning rules. Both are heuristics: a pruned search can miss a finding.

`SAME_TRACE`: of the faults at one point whose runs have the same signature, only one is extended. This is
wrong for a saga that remembers which error it got and acts on that only after a further fault.

`NO_EFFECT`: a fault that changes nothing observable and has no delayed effect is not extended. This is wrong
for a saga that measures time in a way that the harness does not detect.

Pruned plans are counted through the extensions of their representative. The audit runs a seeded sample of
them. After a mismatch, the search runs what the rule pruned for that record; the rule stays on
elsewhere.
"""

from __future__ import annotations

import random
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from sagaproof._model.fault import Applied, Fault, Learnt
from sagaproof._model.faults import FAULTS
from sagaproof._model.history import History
from sagaproof._model.plan import Injection
from sagaproof._search.pruning.fingerprints import certainty, learnt, signature
from sagaproof._search.results import (
    NO_EFFECT,
    SAME_TRACE,
    Record,
)

__all__ = ["RULES", "PrunedRecord", "fingerprint_of", "group", "is_inert", "left_out"]

RULES: Final = dict.fromkeys((SAME_TRACE, NO_EFFECT), "heuristic")
"""The report key of each rule, and whether the rule is sound or heuristic."""

_NO_WAKE: Final = Fault("", 0, "", Applied.YES, Learnt.ANSWER, "").wake
_PASSING: Final = frozenset(
    name
    for name, fault in FAULTS.items()
    if not fault.may_kill and replace(fault, jump_s=0.0).wake == _NO_WAKE
)
"""Faults with no delayed effect other than a clock jump, which `group` handles."""


class Fingerprint(NamedTuple):
    """The observable behavior of a run: see `signature`, `learnt` and `certainty`."""

    signature: Hashable
    violated: frozenset[str]
    learnt: tuple[Hashable, ...]
    certainty: Hashable


class PrunedRecord(NamedTuple):
    """A record that is not extended, its representative, and the extensions to audit.

    In each pair, the first injection extends the representative and the second extends the record.
    """

    record: Record
    representative: Record
    audited: tuple[tuple[Injection, Injection], ...]


def group(made: Sequence[Record], usual: Record, *, restarts: bool, cancels: bool) -> list[Record]:
    """Return one representative for each class of equivalent records, plus all inert records.

    `usual` is the fault-free run. `restarts`: a new process may resume the saga and repeat abandoned calls.
    `cancels`: a deadline may cancel the saga without it reading a clock.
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


def left_out(parents: Sequence[Record], rng: random.Random, share: float) -> Iterator[PrunedRecord]:
    """Yield each pruned record with its seeded audit sample."""
    for representative in parents:
        for record in representative.stands_for:
            pairs = zip(representative.extensions, record.extensions, strict=False)
            audited = tuple(pair for pair in pairs if rng.random() < share)
            yield PrunedRecord(record, representative, audited)


def is_inert(record: Record, parent: Record) -> bool:
    """Return whether the added fault had no observable effect and has no delayed one."""
    added = record.added
    if added is None or record.whole is None:
        return False
    if added.times != 1 and FAULTS[added.fault].learnt is not Learnt.STALE:  # an answered read is not retried
        return False
    return added.fault in _PASSING and (record.whole, record.violated) == (parent.whole, parent.violated)


def fingerprint_of(history: History, record: Record) -> Fingerprint:
    """Return the fingerprint that two faults at one point must share to be extended as one."""
    return Fingerprint(signature(history), record.violated, learnt(history), certainty(history))


def _repeated(made: Sequence[Record], usual: Record) -> frozenset[str]:
    """Return the operations that a fault elsewhere caused to be called again, as when a saga starts over."""
    known = {injection.point for injection in usual.extensions}
    found: set[str] = set()
    for record in made:
        more = {injection.point for injection in record.extensions} - known
        faulted = {(one.point.operation, one.point.n) for one in record.plan}
        found |= {point.operation for point in more if (point.operation, point.n) not in faulted}
    return frozenset(found)


def _kind(record: Record, *, again: bool) -> Hashable:
    """Return the key that records must share to represent each other, including their extension count.

    A fault's duration already shows in the signature, unless the call may be made `again` later.
    """
    added = record.added
    reach = None if added is None else (added.point, added.times if again else None, FAULTS[added.fault].wake)
    return (record.parent, reach, record.signature, len(record.extensions))
