"""The consequences of a failure in one run: a row of the failure table.

They are observations. No level, declaration of best effort or log record changes what they list.
"""

from collections import Counter
from collections.abc import Container, Iterable, Iterator
from functools import cached_property
from typing import NamedTuple

from sagaproof._model.claim import Claim, Ending
from sagaproof._model.diff import changed_fields
from sagaproof._model.effect import Change, Effect
from sagaproof._model.event import Ended, Redelivered, Responded
from sagaproof._model.history import Call, History
from sagaproof._model.operation import EffectClass
from sagaproof._model.overlap import holds_of
from sagaproof._model.plan import Plan
from sagaproof._model.reversal import RowKey
from sagaproof._wire.normalize import VARIES


class SecondAttempt(NamedTuple):
    """The fields of a `SecondAttemptPart`."""

    ending: str
    duplicates: tuple[str, ...] = ()
    repeats: tuple[str, ...] = ()
    skips: tuple[str, ...] = ()


class Row(NamedTuple):
    """The fields of a `FailurePart` for one run."""

    plan: Plan
    step: int
    fails: str
    site: str
    faults: tuple[str, ...]
    state: str
    stays: tuple[str, ...]
    undone: tuple[str, ...]
    afterwards: tuple[str, ...]
    missing: tuple[str, ...]
    caller: str
    errors: tuple[str, ...]
    is_logged: bool
    is_doubtful: bool
    second: SecondAttempt | None


def first_attempt(history: History) -> History:
    """Return a run as it was when its request was first delivered again."""
    for position, event in enumerate(history.events):
        if isinstance(event, Redelivered) and event.ending is not None:
            first = history.bare()
            first.plan, first.twin = history.plan.faults, history.twin
            first.events = [*history.events[:position], Ended(event.at, event.ending)]
            first.logs = tuple(record for record in history.logs if record.position <= position)
            return first
    return history


def row_of(history: History, *, faults_max: int) -> Row | None:
    """Return the row of a run in which calls of one saga fail, and nothing else happens to it."""
    faults = history.plan.faults
    if (
        not 0 < len(faults) <= faults_max
        or history.is_interleaved
        or holds_of(history.plan)
        or history.script.give_up_after is not None
    ):
        return None
    consequences = Consequences(history, history.twin or history)
    if consequences.first.restarted or len(consequences.failed) < len(faults):
        return None
    return consequences.row()


class Consequences:
    """Compares a run with the fault-free one."""

    def __init__(self, history: History, fault_free: History) -> None:
        self.history = history
        self.first = first_attempt(history)
        self._usual_logs = Counter(record.site for record in fault_free.logs)
        self._usual = Counter(effect.full for effect in fault_free.effects if self.is_write(effect))

    def is_write(self, effect: Effect) -> bool:
        """Whether an effect is a change that the saga has made."""
        return not effect.environment

    def is_usual(self, effect: Effect) -> bool:
        """Whether the fault-free run has such a write too."""
        return effect.full in self._usual

    def is_creation(self, effect: Effect) -> bool:
        """Whether a write of the second attempt has added an object."""
        is_update = self.history.operations[effect.full].is_update or effect.cls < EffectClass.COMPENSABLE
        adds_row = any(change.before is None for change in effect.changes)
        return adds_row and effect.ref is not None and not is_update

    def is_undone(self, effect: Effect) -> bool:
        """Whether nothing is left of a step after the first attempt."""
        if any(stray.step == effect.id for stray in self.first.shown.strays):
            return False
        is_step = effect.cls > EffectClass.CONVERGENT and not self.first.operations[effect.full].escalates
        return effect not in self.first.residue if is_step else self.first.is_undone(effect)

    def name_of(self, call: Call) -> str:
        """Name a call that fails."""
        point = call.first.point
        return point.operation if point.n == 1 else f"{point.operation} #{point.n}"

    def result_of(self, ending: Ending) -> str:
        """Describe what an attempt has returned."""
        if ending.is_implied:
            return "returns normally"
        return "reports a failure" if ending.claim is Claim.RAISED else f"reports {ending.claim}"

    def is_success(self) -> bool:
        """Whether the first attempt ends like the fault-free one, given that it makes as many writes."""
        first = self.first
        return first.claim is Claim.COMPLETED and (
            first.is_like_twin or first.net == (first.twin or first).net
        )

    @cached_property
    def last_ending(self) -> Ending:
        """The ending of the last delivery. That of the history is the best of all."""
        return next((ended.last for ended in self.history.of(Ended)), None) or self.history.ending

    @cached_property
    def failed(self) -> list[Call]:
        """The calls of the first attempt at which a fault began."""
        points = {injection.point for injection in self.history.plan}
        return [call for call in self.first.calls if any(one.called.point in points for one in call.arrivals)]

    @cached_property
    def _writes(self) -> list[Effect]:
        return list(filter(self.is_write, self.first.effects))

    @cached_property
    def _afterwards(self) -> list[Effect]:
        """The writes of the error path: compensations, alerts, and those of unknown purpose."""
        failed_at = self.failed[0].index if self.failed else len(self.first.calls)
        later = [effect for effect in self._writes if effect.call > failed_at]
        return [effect for effect in later if effect.undoes is not None or not self.is_usual(effect)]

    @cached_property
    def _steps(self) -> list[Effect]:
        afterwards = {effect.id for effect in self._afterwards}
        return [effect for effect in self._writes if effect.id not in afterwards and effect.undoes is None]

    @cached_property
    def stays(self) -> list[Effect]:
        """The steps and commits that are in place when the first attempt has ended."""
        return [effect for effect, is_left in self._fates if is_left]

    @cached_property
    def _fates(self) -> list[tuple[Effect, bool | None]]:
        """Each step and commit, and whether anything is left of it. None means that its rows cannot tell."""
        changed = _committed_changes(self.first)
        fates: list[tuple[Effect, bool | None]] = []
        for effect in self._steps:
            if not self.first.operations[effect.full].is_commit:
                fates.append((effect, not self.is_undone(effect)))
                continue
            rows = {self._is_row_left(effect, one, changed) for one in effect.changes}
            fates.append((effect, True if True in rows else False if False in rows else None))
        return fates

    def _is_row_left(self, commit: Effect, change: Change, changed: Container[RowKey]) -> bool | None:
        row, info = (commit.system, change.table, change.key), self.first.tables[commit.system, change.table]
        if row in changed:
            return True
        if changed_fields(info, change):
            return False
        # A column with random data reads `<varies>` before and after a change, and also after its reversal.
        if not any(
            value == VARIES for name, value in (change.after or {}).items() if name not in info.volatile
        ):
            return None
        writes = [
            (one.call, other)
            for one in self.first.commits
            for other in one.changes
            if (one.system, other.table, other.key) == row
        ]
        (first_call, _), (last_call, last) = writes[0], writes[-1]
        if last.after is None:
            return False
        may_be_restored = any(first_call < failed.index < last_call for failed in self.failed)
        return None if may_be_restored else True

    @cached_property
    def state(self) -> str:
        """The `state` of the row."""
        if self.is_success() and Counter(effect.full for effect in self._writes) == self._usual:
            return "completed"
        if not self.stays:
            return "clean"
        is_confirmed = any(self.first.calls[effect.call].ok for effect in self.stays)
        return "left" if is_confirmed else "unconfirmed"

    def row(self, *, is_required: bool = False) -> Row | None:
        """Return the row. A saga with one write has one only if that write succeeds and stays."""
        if not self.failed or (self._usual.total() < 2 and self.state != "left" and not is_required):
            return None
        ending, planned = self.first.ending, {one.point: one.fault for one in self.history.plan}
        attempts = (one.called.point for call in self.failed for one in call.arrivals)
        return Row(
            self.history.plan,
            step=self.failed[0].index + 1,
            fails=", then ".join(map(self.name_of, self.failed)),
            site=self.failed[0].first.site,
            faults=(" + ".join(planned[point] for point in attempts if point in planned),),
            state=self.state,
            stays=self._names(self.stays),
            undone=self._names(effect for effect, is_left in self._fates if is_left is False),
            afterwards=self._names(self._afterwards),
            missing=self._missing(self._writes),
            caller=self._caller(ending),
            errors=tuple(error.type for error in ending.errors[:1]),
            is_logged=bool(Counter(record.site for record in self.first.logs) - self._usual_logs),
            is_doubtful=any(response.doubt for response in self.first.of(Responded)),
            second=None if self.first is self.history or self.state == "completed" else self.second_attempt(),
        )

    def second_attempt(self) -> SecondAttempt:
        """Describe what follows the first attempt."""
        writes = list(filter(self.is_write, self.history.effects[len(self.first.effects) :]))
        resent = list(self._resent())
        writes += resent
        # A loop may go on where it has stopped, so only the writes beyond the usual number are repeated.
        staying = Counter(effect.full for effect in self.stays)
        surplus = (staying + Counter(effect.full for effect in writes) - self._usual) & staying
        repeated = []
        for effect in writes:
            if surplus[effect.full]:
                surplus[effect.full] -= 1
                repeated.append(effect)
        created = [effect for effect in repeated if effect not in resent and self.is_creation(effect)]
        ending = self.last_ending
        undos = [effect for effect in self._writes if effect.undoes is not None]
        return SecondAttempt(
            " ".join([self._caller(ending), *(error.type for error in ending.errors[:1])]),
            duplicates=self._names(created),
            repeats=self._names(effect for effect in repeated if effect not in created),
            skips=self._missing([*self.stays, *undos, *writes]),
        )

    def _resent(self) -> Iterator[Effect]:
        """Yield the writes that the second attempt sends again to no effect, such as an equal `PUT`."""
        began, history = self.first.ended_at, self.history
        for call in history.calls:
            last = call.arrivals[-1]
            is_applied = any(history.applied_at[effect.id] > began for effect in call.effects)
            if last.position > began and last.told is not None and last.told.ok and not is_applied:
                request = (call.operation.full, last.called.args)
                yield from [one for one in self._writes if (one.full, one.args) == request][:1]

    def _caller(self, ending: Ending) -> str:
        if ending.how == "returned":
            return self.result_of(ending)
        return "does not end" if ending.how == "hung" else "raises"

    def _missing(self, writes: Iterable[Effect]) -> tuple[str, ...]:
        return _counted(self._usual - Counter(effect.full for effect in writes if self.is_usual(effect)))

    def _names(self, effects: Iterable[Effect]) -> tuple[str, ...]:
        names: Counter[str] = Counter()
        for effect in effects:
            name = effect.full
            if self.history.operations[name].is_commit:
                name += f" ({', '.join(sorted({change.table for change in effect.changes}))})"
            names[name] += 1
        return _counted(names)


def _committed_changes(history: History) -> set[tuple[str, str, str]]:
    """Return the database, table and key of each row that later commits have not set back."""
    net: dict[tuple[str, str, str], Change] = {}
    for commit in history.commits:
        for change in commit.changes:
            row = (commit.system, change.table, change.key)
            net[row] = net.get(row, change)._replace(after=change.after)
    touched = {row: change for row, change in net.items() if change.before != change.after}
    return {row for row, change in touched.items() if changed_fields(history.tables[row[:2]], change)}


def _counted(names: Counter[str]) -> tuple[str, ...]:
    return tuple(name if count == 1 else f"{name} ({count} times)" for name, count in names.items())
