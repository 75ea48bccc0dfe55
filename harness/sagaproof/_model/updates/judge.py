"""Work out from the record of changes what each update and commit is, and what it takes back.

A write is one of three things:

- A **step** is part of the saga's work. It may set an old value, as the release of a lock does.
- A **restore** follows a failure, and gives a field a value that it had before a step.
- A **mark** follows a failure, and sets any other value, such as `stopping` or `failed`. It is no undo.

While the saga runs, the gate has to guess this, because its guess is the address of a call in a plan. The
judge replaces those guesses. It reads values and their order, and no source lines or names of tools. A guess
stands only for a write that never succeeds, and that is both a step and a restore by its values.
"""

from collections.abc import Iterable

from sagaproof._model.changes import Field, FieldChange, field_changes, names_failure
from sagaproof._model.event import Applied, Called, Wrote
from sagaproof._model.history import History
from sagaproof._model.interleaving import owners
from sagaproof._model.updates.assumptions import unknown_fields, with_assumed_values
from sagaproof._model.updates.course import Course, Stretch
from sagaproof._model.updates.roles import Judgement, WriteKind, WriteRole, rewritten
from sagaproof._model.updates.stacks import Restoration, Stacks
from sagaproof._model.updates.writes import (
    Retries,
    WriteAttempt,
    changes_of,
    is_failed_undo,
    request_of,
    writes_of,
)


def judged(history: History, fault_free: History | None) -> History:
    """Return a run with the roles of its updates and commits. `fault_free` has been judged already."""
    if not any(call.sets_fields for call in history.calls):
        return history
    judgement = _judgement(history, fault_free)
    filled = with_assumed_values(history, judgement)
    if filled is not history:
        unknown, judgement = unknown_fields(judgement), _judgement(filled, fault_free)
        judgement.assumed = unknown
    result = rewritten(filled, judgement)
    result.twin, result.serial, result.is_aborted = history.twin, history.serial, history.is_aborted
    return result


def _judgement(history: History, fault_free: History | None) -> Judgement:
    judgement = Judgement(writes_of(history))
    sagas = owners(history) if history.is_interleaved else [0] * len(history.events)
    for saga in sorted({sagas[position] for position in judgement.writes}):
        judge = _Judge(history, fault_free, judgement)
        for position, event in enumerate(history.events):
            if isinstance(event, Called):
                if position in judgement.writes and sagas[position] == saga:
                    judge.attempt(judgement.writes[position])
            elif isinstance(event, Applied):
                judge.apply(event, is_own=sagas[position] == saga)
            elif isinstance(event, Wrote):
                judge.follow(event)
    return judgement


class _Judge:
    """Goes through the events of one saga, and adds to a judgement."""

    def __init__(self, history: History, fault_free: History | None, judgement: Judgement) -> None:
        self._history = history
        self._judgement = judgement
        self._course = Course(history, fault_free)
        self._retries = Retries(history)
        self._stacks = Stacks()
        self._write_behind = {one.id: write for write in judgement.writes.values() for one in write.effects}
        self._rows = {one.field.row for write in judgement.writes.values() for one in write.sets}
        self._rolled_back: set[tuple[Stretch, Field]] = set()
        self._committed: set[Field] = set()
        """The fields of earlier commits, with or without effect."""

    def attempt(self, write: WriteAttempt) -> None:
        """Decide what an attempt is, from what it asks for."""
        stacks = self._stacks
        if not write.operation.is_commit:
            write.sets = tuple(one._replace(before=stacks.value_before(one)) for one in write.sets)
        matches = self._matches(write, write.sets)
        is_mock = bool(write.called.sets)
        may_restore = any(stacks.is_old_value(change, may_be_unknown=is_mock) for change in write.sets)
        stretch = self._course.stretch_at(write.position)
        parallel_turn = stretch if stretch.is_parallel else None
        self._retries.link(write, may_restore=may_restore, parallel_turn=parallel_turn)
        if write.retries is not None:
            return
        role = (
            self._role_of_commit(write, matches) if write.operation.is_commit else self._role(write, matches)
        )
        self._judgement.roles[write.call] = role
        if role.kind is WriteKind.STEP:
            for change in write.sets:
                stacks.add_request(write.call, change)
        else:
            # A step that changed nothing is dealt with now, and an equal restore is for an earlier one.
            stacks.remove(match for match in matches if all(one.effect is None for one in match.removed))
        write.is_reaction = role.kind in {WriteKind.RESTORE, WriteKind.MARK}
        if write.is_reaction:
            self._rolled_back.update((stretch, change.field) for change in write.sets)

    def apply(self, applied: Applied, *, is_own: bool) -> None:
        """Work out what an effect takes back. That of a late call may differ from what it was meant to."""
        effect, stacks = applied.effect, self._stacks
        write = self._write_behind.get(effect.id) if is_own else None
        if write is None and all((effect.system, *one[:2]) not in self._rows for one in effect.changes):
            return
        changes = changes_of(self._history, effect)
        stacks.note_values(changes)
        if write is None:
            if is_own and effect.undoes is not None:  # a declared undo, such as one by key
                stacks.remove(stacks.matches(changes, by_amount=False))
            return
        matches = []
        if self._judgement.roles[write.call].kind is not WriteKind.STEP:
            matches = self._matches(write, changes)
        targets = [match.target.effect for match in matches if match.target.effect is not None]
        if targets:
            self._judgement.targets[effect.id] = min(targets)
        self._judgement.taken_back[effect.id] = stacks.remove(matches)
        if not matches:
            stacks.add_effect(write.call, effect.id, changes)

    def follow(self, wrote: Wrote) -> None:
        """Note the change of another writer."""
        change = wrote.change
        if (wrote.system, change.table, change.key) in self._rows:
            self._stacks.note_values(field_changes(self._history.tables[wrote.system, change.table], change))

    def _matches(self, write: WriteAttempt, changes: Iterable[FieldChange]) -> list[Restoration]:
        return self._stacks.matches(changes, by_amount=write.operation.is_commit)

    def _role(self, write: WriteAttempt, matches: list[Restoration]) -> WriteRole:
        changed = {change.field for change in write.sets if change.before != change.after}
        stretch = self._course.stretch_at(write.position)
        if not self._is_step(write, matches, has_change=bool(changed)):
            return _role_of_reaction(matches)
        # status=locked ... status=open releases a lock. In two tool calls, these are two steps.
        released = [
            one for one in matches if one.target.effect is not None and one.target.call >= stretch.began
        ]
        if changed and not stretch.is_parallel and changed <= {match.field for match in released}:
            return _role_of_reaction(released)._replace(kind=WriteKind.RELEASE)
        return WriteRole(WriteKind.STEP)

    def _is_step(self, write: WriteAttempt, matches: list[Restoration], *, has_change: bool) -> bool:
        course, position = self._course, write.position
        if matches and is_failed_undo(self._history, write):
            return False
        stretch = course.stretch_at(position)
        is_rolling_back = any((stretch, change.field) in self._rolled_back for change in write.sets)
        if not is_rolling_back and course.takes_due(write, write.sets):
            return True
        sets_back = bool(matches) and has_change
        if not sets_back and course.has_started_again(position) and self._repeats_step(write):
            return True
        requests = course.requests_for(write)
        if matches:  # a rollback may set the value of a tool call that it has kept from running
            return course.may_set_back(position) or ("ok" in requests and not is_rolling_back)
        if requests or course.is_of_new_attempt(write):
            return True
        return not course.is_after_failure(position) and not self._is_in_rollback(write)

    def _repeats_step(self, write: WriteAttempt) -> bool:
        request = request_of(write.operation, write.called.args)
        writes, roles = self._judgement.writes, self._judgement.roles
        steps = (writes[call] for call, role in roles.items() if role.kind is WriteKind.STEP)
        return any(request_of(step.operation, step.called.args) == request for step in steps)

    def _is_in_rollback(self, write: WriteAttempt) -> bool:
        """Return whether a restore has come before in the same stretch, although no call has failed."""
        began = self._course.stretch_at(write.position).began
        roles = self._judgement.roles
        return any(call >= began and role.kind is WriteKind.RESTORE for call, role in roles.items())

    def _role_of_commit(self, write: WriteAttempt, matches: list[Restoration]) -> WriteRole:
        """A commit may write many rows. Only those that earlier commits have written show its purpose."""
        course = self._course
        restored = {match.field for match in matches}
        again = [change for change in write.sets if change.field in restored] or self._written_again(write)
        if all(change.field.name for change in write.sets):  # it adds no row, as with status=stopping
            again = again or list(write.sets)
        self._committed.update(change.field for change in write.sets)
        is_due = course.takes_due(write, again)
        if not again or not course.is_after_failure(write.position):
            return WriteRole(WriteKind.STEP)
        if matches:
            role = _role_of_reaction(matches)
            return role._replace(kind=WriteKind.RELEASE) if is_due else role
        has_failed = course.stretch_at(write.position).has_failed or any(map(names_failure, again))
        return WriteRole(WriteKind.MARK if has_failed and not is_due else WriteKind.STEP)

    def _written_again(self, write: WriteAttempt) -> list[FieldChange]:
        """Return the changes to a column that an earlier commit has set, and those that mark its rows."""
        rows = {field.row for field in self._committed}
        columns = {field.column for field in self._committed if field.name}
        return [
            change
            for change in write.sets
            if change.field.column in columns or (change.field.row in rows and names_failure(change))
        ]


def _role_of_reaction(matches: list[Restoration]) -> WriteRole:
    if not matches:
        return WriteRole(WriteKind.MARK)
    applied = [match.target for match in matches if match.target.effect is not None]
    target = min(applied or [match.target for match in matches], key=lambda entry: entry.call)
    possible = {entry.call for match in matches for entry in match.possible}
    return WriteRole(WriteKind.RESTORE, target.call, target.effect, tuple(sorted(possible - {target.call})))
