"""Compare the rows that a run committed to the user's database with its start, and with another run."""

from collections import Counter
from collections.abc import Container, Hashable, Iterator, Sequence
from typing import Any, Final, NamedTuple

from sagaproof._checks.analysis.fallbacks import fallbacks_of
from sagaproof._checks.analysis.uncertainty import failed_at
from sagaproof._checks.analysis.wording import call_at, reported
from sagaproof._checks.protocol import HELD, NOT_REACHED, State, Verdict, violated
from sagaproof._model.changes import is_gone
from sagaproof._model.claim import Claim
from sagaproof._model.diff import Difference, changed_fields, failure_statuses
from sagaproof._model.effect import Change, Record
from sagaproof._model.event import Applied, Wrote
from sagaproof._model.history import Call, History
from sagaproof._model.masking import mask
from sagaproof._model.matching import without_numbers
from sagaproof._model.operation import EffectClass, TableInfo
from sagaproof._model.timestamps import without_timestamps
from sagaproof._wire.request_terms import Terms
from sagaproof._words import is_id_field, is_status_field

_DIGITS: Final = 9

_Places = Container[tuple[str, ...]]
"""Tables by their system and name, and single rows by these and their key."""


class _Row(NamedTuple):
    """The net change to a row during a run. None means that the row is absent or cancelled."""

    info: TableInfo
    key: str
    before: Record | None
    after: Record | None
    writers: dict[str, int]
    """The last commit that changed each field, by its effect id. "" means the whole row."""
    is_marked: bool = False
    """Whether the saga left the row in place, and marked it as failed or cancelled."""
    references: frozenset[str] = frozenset()
    """The id columns that refer to rows which existed before the run, and so are compared exactly."""

    @property
    def name(self) -> str:
        return f"{self.info.system}.{self.info.name}[{self.key}]"

    def is_in(self, places: _Places) -> bool:
        table = (self.info.system, self.info.name)
        return table in places or (*table, self.key) in places

    @property
    def first_writer(self) -> int:
        """The id of the first commit that still shows in the row."""
        return min(self.writers.values())

    @property
    def fields(self) -> list[str]:
        """The fields that differ, or "" if the row came or went."""
        if self.before is None or self.after is None:
            return [] if self.before is self.after else [""]
        return sorted(changed_fields(self.info, Change(self.info.name, self.key, self.before, self.after)))


def rows_left(history: History) -> list[Difference]:
    """Return the business state that differs from the start because of the saga."""
    return [
        Difference(
            row.info.system,
            row.info.name,
            row.key,
            field,
            (row.before or {}).get(field) if field else row.before,
            (row.after or {}).get(field) if field else row.after,
            row.writers.get(field, row.writers[""]),
        )
        for row in _rows(history, "business")
        if not row.is_marked and not _reports_failure(history, row)
        for field in row.fields
        if not _links_optional_object(history, row, field)
    ]


def _links_optional_object(history: History, row: _Row, field: str) -> bool:
    """Return whether an empty field has got the id of an object that may stay, such as a new customer."""
    if row.before is None or row.after is None or row.before.get(field):
        return False
    value = row.after.get(field)
    return isinstance(value, str) and value in history.optional_objects


def _reports_failure(history: History, row: _Row) -> bool:
    """Return whether a row was added after a failure, and is unlike any that the fault-free run adds.

    The error handling wrote it, as it does a notification. It is no part of the work that was given up.
    """
    fault_free, added_at = history.twin, history.applied_at[row.first_writer]
    if row.before is not None or fault_free is None or fault_free is history:
        return False
    if not any(not call.ok and failed_at(call) < added_at for call in history.calls):
        return False
    return bool(_beyond([row], _rows(fault_free, "business")))


def pending_rows(history: History) -> list[Record]:
    """Return the committed rows from which someone could resume the work of a failed run.

    Those are the rows that it added, and the rows with a status that it changed or was going to change.
    """
    rows: dict[str, Record | None] = {}
    for role in ("business", "journal", "outbox"):
        for row in _rows(history.twin or history, role):
            if row.before is not None and any(map(is_status_field, row.fields)):
                rows[row.name] = row.before
        for row in _rows(history, role):
            is_pending = row.before is None or any(map(is_status_field, row.after or ()))
            rows[row.name] = row.after if is_pending and not row.is_marked else None
    return [row for row in rows.values() if row is not None]


def _marks(info: TableInfo, row: Record | None) -> set[tuple[str, str]]:
    """Return what says that a row has failed: a rule of `cancelled=`, or else a status such as `failed`."""
    if row is None:
        return set()
    if is_gone(info, row):
        return {(info.name, "")}
    return {(info.name, status) for status in failure_statuses(row)}


def _usual_marks(history: History) -> set[tuple[str, str]]:
    """Return the marks that a successful run sets, such as that of an order which the saga is to cancel."""
    fault_free = history.twin or history
    marks: set[tuple[str, str]] = set()
    for system, change, effect in _changes(fault_free) if fault_free.claim is Claim.COMPLETED else ():
        if effect is not None:
            info = fault_free.tables[system, change.table]
            marks |= _marks(info, change.after) - _marks(info, change.before)
    return marks


def _rows(history: History, role: str) -> list[_Row]:
    """Fold the commits. Changes by another saga in between are taken out; numbers by subtraction."""
    rows: dict[tuple[str, str, str], _Row] = {}
    for system, change, effect in _changes(history) if history.commits else ():
        info, at = history.tables[system, change.table], (system, change.table, change.key)
        if info.role != role or (effect is None and at not in rows):
            continue
        before, after = (None if is_gone(info, one) else one for one in (change.before, change.after))
        row = rows.get(at) or _Row(info, change.key, before, before, {})
        if row.after != before:  # someone else has changed it, on a connection that is not watched
            row = row._replace(before=_rebased(row.before, row.after, before))
        if effect is None:
            row = row._replace(before=_rebased(row.before, before, after))
        else:
            row.writers.update(dict.fromkeys(changed_fields(info, change), effect))
            row.writers.setdefault("", effect)
            old, new = _marks(info, change.before), _marks(info, change.after)
            if old != new:
                row = row._replace(is_marked=bool(new - old - _usual_marks(history)))
        rows[at] = row._replace(after=after)
    return [row for row in rows.values() if row.fields]


def _changes(history: History) -> Iterator[tuple[str, Change, int | None]]:
    for event in history.events:
        if isinstance(event, Applied):
            yield from ((event.effect.system, change, event.effect.id) for change in event.effect.changes)
        elif isinstance(event, Wrote):
            yield event.system, event.change, None


def _rebased(start: Record | None, before: Record | None, after: Record | None) -> Record | None:
    if start is None or before is None or after is None:
        return after  # the other saga has taken the row over
    rebased = dict(start)
    for field, new in after.items():
        old = before.get(field)
        if old != new:
            are_numbers = all(isinstance(one, int | float) for one in (start.get(field), old, new))
            rebased[field] = round(start[field] + new - old, _DIGITS) if are_numbers else new
    return rebased


# Comparing two runs


def _with_references(histories: Sequence[History]) -> list[list[_Row]]:
    """Return the business rows of each run. A number in `x_id` is an old one unless a run has drawn it."""
    # A new row that is marked as failed records an attempt, and a retry may have added another.
    runs = [[row for row in _rows(one, "business") if row.before or not row.is_marked] for one in histories]
    changes = (change for one in histories for _, change, _ in _changes(one))
    added = {(change.table, change.key) for change in changes if change.before is None}
    created = frozenset().union(*(one.created for one in histories))
    is_old: dict[tuple[str, str], bool] = {}
    for row in (row for rows in runs for row in rows):
        for field, value in (row.after or {}).items():
            if (stem := field.removesuffix("_id")) != field and value is not None:
                is_drawn = str(value) in created or any(
                    stem.lower() in table.lower() or (table != row.info.name and key == str(value))
                    for table, key in added
                )
                column = (row.info.name, field)
                is_old[column] = is_old.get(column, True) and isinstance(value, int) and not is_drawn
    old = [column for column, found in is_old.items() if found]
    return [
        [row._replace(references=frozenset(f for table, f in old if table == row.info.name)) for row in rows]
        for rows in runs
    ]


def _comparable(row: _Row, field: str, value: Any) -> Hashable:
    """Blank out what a retry changes although the state is the same: ids, numbers in texts, and times."""
    if value is not None and is_id_field(field) and field not in row.references:
        return "*"
    return without_numbers(value) if isinstance(value, str) else mask(without_timestamps(value), frozenset())


def _shape(row: _Row) -> dict[str, Hashable]:
    if row.after is None:
        return {}
    fields = row.fields if row.before is not None else row.after.keys() - row.info.volatile
    return {field: _comparable(row, field, row.after.get(field)) for field in fields}


def _place(row: _Row) -> tuple[str, str, str | None]:
    return (row.info.system, row.info.name, None if row.before is None else row.key)


def _meaning(row: _Row) -> Hashable:
    return (_place(row), frozenset(_shape(row).items()))


def _beyond(rows: list[_Row], others: list[_Row]) -> list[_Row]:
    """Return the rows that have no equal among the others, each of which counts once."""
    known = Counter(map(_meaning, others))
    extra = []
    for row in rows:
        known[_meaning(row)] -= 1
        extra += [row] if known[_meaning(row)] < 0 else []
    return extra


def compare_with_fault_free(history: History, ignored: _Places = ()) -> Verdict:
    """Check the business rows of a completed run, unless the saga has left some of its work for later."""
    fault_free = history.twin or history
    if (
        fault_free is history
        or fault_free.claim is not Claim.COMPLETED
        or history.saga
        or history.decided_otherwise
    ):
        return NOT_REACHED
    if history.cases or history.has_skipped_steps or has_pending_outbox(history):
        return HELD
    if taken := fallbacks_of(history).taken:
        return _verdict_on(history, _mismatch_in_outline(history, fault_free, taken[-1].failure.started))
    if _shared_rows(history):
        return _verdict_on(history, _mismatch_in_outline(history, fault_free))
    return compare_rows(
        history, fault_free, "the fault-free run", unwritten="no commit wrote it", ignored=ignored
    )


def _shared_rows(history: History) -> set[tuple[str, ...]]:
    """Return the rows of a part that the rest of its job writes too, such as a budget."""
    changes = list(_changes(history.twin)) if history.is_part and history.twin is not None else []
    own = {(system, change.table, change.key) for system, change, effect in changes if effect is not None}
    others = {(system, change.table, change.key) for system, change, effect in changes if effect is None}
    return {*(own & others)}


def rows_differ(history: History) -> bool:
    """Return whether a completed run fails the comparison of its rows."""
    return compare_with_fault_free(history).state is State.VIOLATED


def compare_rows(
    history: History, other: History, name: str, *, unwritten: str = "", ignored: _Places = ()
) -> Verdict:
    """Check the business rows against the run `name`. `unwritten` is the reason if no commit is to blame."""
    return _verdict_on(history, _first_mismatch(history, other, name, ignored), unwritten)


def _verdict_on(history: History, mismatch: tuple[str, Call | None] | None, unwritten: str = "") -> Verdict:
    if mismatch is None:
        return HELD
    text, call = mismatch
    return violated(
        f"{reported(history)}, but {text}",
        because=unwritten if call is None else f"{call_at(call)} wrote it last",
        calls=[] if call is None else [call.index],
    )


def _first_mismatch(
    history: History, other: History, name: str, ignored: _Places = ()
) -> tuple[str, Call | None] | None:
    """Describe the first business row that differs from the run `name`, with the commit to blame."""
    ours, theirs = _with_references([history, other])
    more = [row for row in _beyond(ours, theirs) if not row.is_in(ignored)]
    fewer = _beyond([row for row in theirs if not row.is_in(ignored)], ours)
    for row in more:
        wanted = next((one for one in fewer if _place(one) == _place(row)), None)
        field, text = _contrast(row, wanted, name)
        return f"{row.name}{text}", history.calls[
            history.effects[row.writers.get(field, row.writers[""])].call
        ]
    for row in fewer:
        field, text = _contrast(row._replace(after=row.before), row, name)
        return f"{row.name}{text}", None
    return None


def _mismatch_in_outline(
    history: History, fault_free: History, fell_back_at: int = 0
) -> tuple[str, Call | None] | None:
    """Describe a row that a fallback has not written, or that the attempt before it has left.

    Another provider means other values, and another warehouse other rows. After a skipped item, a budget has
    another balance. So only the number of changed rows in each table is compared, and whether a status has
    moved on.
    """
    shared, runs = _shared_rows(history), _with_references([history, fault_free])
    ours, theirs = ([row for row in rows if not row.is_in(shared)] for rows in runs)
    surplus = Counter(map(_kind, ours))
    surplus.subtract(map(_kind, theirs))
    for row in _beyond(theirs, ours):
        if surplus[_kind(row)] < 0:
            _, text = _contrast(row._replace(after=row.before), row, "the fault-free run")
            return f"{row.name}{text}", None
    passed = _passed_statuses(fault_free, theirs)
    for row in ours:
        last_write = max(row.writers.values())
        writer = history.calls[history.effects[last_write].call]
        is_surplus = surplus[_kind(row)] > 0 and _kind(row) in map(_kind, theirs)
        if is_surplus and history.applied_at[last_write] < fell_back_at:
            return f"{row.name} is left from the attempt that failed", writer
        for _, field, value in sorted(_statuses(row.info.name, row.after) & passed):
            return f"{row.name}.{field} is still {value!r}, unlike in the fault-free run", writer
    return None


def _statuses(table: str, row: Record | None) -> set[tuple[str, str, str]]:
    return {(table, field, str(value)) for field, value in (row or {}).items() if is_status_field(field)}


def _passed_statuses(fault_free: History, rows: list[_Row]) -> set[tuple[str, str, str]]:
    """Return the statuses, such as `pending`, that changed rows have had and that none of them ends with."""
    earlier = (_statuses(change.table, change.before) for _, change, _ in _changes(fault_free))
    final = (_statuses(row.info.name, row.after) for row in rows)
    return set[tuple[str, str, str]]().union(*earlier).difference(*final)


def _kind(row: _Row) -> tuple[str, str, bool]:
    return (row.info.system, row.info.name, row.before is None)


def _contrast(row: _Row, wanted: _Row | None, name: str) -> tuple[str, str]:
    """Return the field in which a row differs from the wanted one, and a text to follow its name."""
    expected = row.before if wanted is None else wanted.after
    if row.after is None:
        return "", f" is missing or cancelled, unlike in {name}"
    if expected is None:
        return "", f" exists, unlike in {name}"
    fields = sorted((row.after.keys() | expected.keys()) - row.info.volatile)
    differing = [
        one
        for one in fields
        if _comparable(row, one, row.after.get(one)) != _comparable(row, one, expected.get(one))
    ]
    field = next(iter(differing or [one for one in fields if row.after.get(one) != expected.get(one)]), "")
    return field, f".{field} is {row.after.get(field)!r}, not {expected.get(field)!r} as in {name}"


def has_pending_outbox(history: History, other: History | None = None) -> bool:
    """Whether an outbox row is left in another state than in the other run, by default the fault-free one."""
    other = other or history.twin
    if other is None or not history.commits:
        return False
    ours = [row for row in _rows(history, "outbox") if row.after is not None]
    return bool(_beyond(ours, _rows(other, "outbox")))


def is_only_notifying(history: History, failed: Call) -> bool:
    """Whether the rows are as after a success, and the failed call is irreversible but has no amount.

    An order stays valid if its confirmation cannot be mailed. A debit does not if its payout is refused.
    """
    fault_free, operation = history.twin, failed.operation
    if (
        fault_free is None
        or fault_free is history
        or operation.cls is not EffectClass.IRREVERSIBLE
        or operation.amount
        or Terms.of(failed.first.args).amounts
    ):
        return False
    has_other_steps = any(
        EffectClass.CONVERGENT < one.cls < EffectClass.IRREVERSIBLE for one in fault_free.standing
    )
    return not has_other_steps and _first_mismatch(history, fault_free, "") is None
