"""`same-as-twin`: a saga that completes despite faults leaves the same data as the fault-free run."""

from collections import Counter
from collections.abc import Hashable

from sagaproof._checks.analysis.final_rows import FinalRow, final_rows
from sagaproof._checks.analysis.human_decisions import is_ordered
from sagaproof._checks.analysis.wording import call_at, reported
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.claim import Claim
from sagaproof._model.history import History
from sagaproof._model.operation import EffectClass


class SameAsTwin(Builtin):
    """The final state equals that of the fault-free run.

    If a saga reports *completed* under faults, with exactly the effects of its fault-free run, the rows that
    either run wrote are equal in the end. An old value that arrives after a newer one, or a counter that is
    incremented twice, gives the right list of effects but the wrong data. Ids, versions, timestamps and rows
    that other writers changed may differ. Missing and extra effects are left to `completed-is-complete` and
    `applied-once`. Reached by such a run.
    """

    slug = "same-as-twin"
    traits = Traits("basic", Mistake.LATE_EFFECT, "symptom", scope="single", needs_journal=False, rank=27)

    def applies(self, _facts: Facts) -> bool:
        """Applies only to runs that complete despite a fault."""
        return False

    def judge(self, history: History) -> Verdict:
        """Check the final rows of a run that completed despite its faults."""
        fault_free = history.twin
        if (
            fault_free is None
            or fault_free is history
            or not history.plan
            or not _is_comparable(history, fault_free)
        ):
            return NOT_REACHED
        any_ids = history.repeated_since is not None  # repeated work generates other ids
        ours, theirs = (final_rows(one, any_ids=any_ids) for one in (history, fault_free))
        more, fewer = _without(ours, theirs), _without(theirs, ours)
        # A value may equal an id that only one run created, so that identical rows are masked differently.
        same = [_content(row) for row in more if _content(row) in map(_content, fewer)]
        more, fewer = ([row for row in rows if _content(row) not in same] for rows in (more, fewer))
        if not more and not fewer:
            return HELD
        return _differs(history, more, fewer)


def _is_comparable(history: History, fault_free: History) -> bool:
    """Whether both runs completed with the same effects, none of them partly compensated."""
    if (
        history.claim is not Claim.COMPLETED
        or fault_free.claim is not Claim.COMPLETED
        or history.decided_otherwise
    ):
        return False
    if history.index.outside or any(effect.environment for effect in history.effects):
        return False
    in_part = any(not history.is_undone(history.effects[target]) for target in history.undone_by)
    if in_part or fault_free.net - history.net:
        return False
    if any(is_ordered(history, e) and history.meaning(e) not in fault_free.net for e in history.standing):
        return False
    return _lasting(history) == _lasting(fault_free)


def _lasting(history: History) -> Counter[Hashable]:
    return Counter(
        history.meaning(effect)
        for effect in history.standing
        if effect.cls >= EffectClass.REVERSIBLE and not history.is_hollow(effect)
    )


def _content(row: FinalRow) -> tuple[object, ...]:
    return row.system, row.table, row.key, row.fields


def _without(rows: list[FinalRow], others: list[FinalRow]) -> list[FinalRow]:
    """The rows that are not among the others as well, each of them counted once."""
    known = Counter(row.meaning for row in others)
    left = []
    for row in rows:
        if known[row.meaning]:
            known[row.meaning] -= 1
        else:
            left.append(row)
    return left


def _differs(history: History, more: list[FinalRow], fewer: list[FinalRow]) -> Verdict:
    """Name the first row that is not as it should be, beside the one that should be there."""
    if not more:
        return violated(
            f"{reported(history)}, but {_name(fewer[0])} was not changed, unlike in the fault-free run"
        )
    row = more[0]
    wanted = next((other for other in fewer if other[:2] == row[:2]), None)
    call = history.calls[history.effects[row.effect].call]
    return violated(
        f"{reported(history)}, but {_name(row)}{_how(row, wanted)}",
        because=f"{call_at(call)} wrote it last",
        calls=[call.index],
    )


def _name(row: FinalRow) -> str:
    return f"{row.system}.{row.table}[{row.key}]"


def _how(row: FinalRow, wanted: FinalRow | None) -> str:
    """In which field a row differs from the one of the fault-free run."""
    if row.fields is None:
        return " is missing, but exists in the fault-free run"
    if wanted is None or wanted.fields is None:
        return " was changed, unlike in the fault-free run"
    fields = sorted(row.fields.keys() | wanted.fields.keys())
    field = next((f for f in fields if row.fields.get(f) != wanted.fields.get(f)), fields[0])
    return f".{field} is {row.fields.get(field)!r}, not {wanted.fields.get(field)!r} as in the fault-free run"
