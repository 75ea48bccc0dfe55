"""Derive the record of each effect from a history, once."""

from collections import Counter
from collections.abc import Hashable, Iterator
from functools import cached_property
from typing import Final
from weakref import WeakKeyDictionary

from sagaproof._checks.analysis.cancellation import is_cancelled_when_done
from sagaproof._checks.analysis.committed_rows import rows_left
from sagaproof._checks.analysis.crash import death_after, is_adopted
from sagaproof._checks.analysis.fallbacks import fallbacks_of
from sagaproof._checks.analysis.human_decisions import is_known
from sagaproof._checks.fate.abandonment import Abandonment
from sagaproof._checks.fate.compounded import compounded_writes
from sagaproof._checks.fate.duplicates import applied_again, copies_of_requests, is_forced, who_repeated
from sagaproof._checks.fate.markers import marker_of
from sagaproof._checks.fate.missing import missing_effects
from sagaproof._checks.fate.reasons import Why, why_abandoned_step_remains, why_rows_remain, why_step_remains
from sagaproof._checks.fate.record import Fate, Fates, Reason, Repeat, State, Visibility
from sagaproof._checks.fate.shown_state import stray_changes, with_shown_paths
from sagaproof._checks.fate.visibility import Evidence
from sagaproof._checks.fate.window import takes_key
from sagaproof._model.changes import is_false_for_null
from sagaproof._model.claim import Claim
from sagaproof._model.diff import Difference
from sagaproof._model.effect import Effect
from sagaproof._model.history import History
from sagaproof._model.mentions import mentions
from sagaproof._model.point import Phase

_DERIVED: Final[WeakKeyDictionary[History, Fates]] = WeakKeyDictionary()


def fates_of(history: History) -> Fates:
    """Return the records of a run."""
    fates = _DERIVED.get(history)
    if fates is None:
        fates = _DERIVED[history] = _Derivation(history).fates()
    return fates


def share_fates(copy: History, original: History) -> None:
    """Give a run's records to its copy for a report, whose texts may no longer name an effect."""
    _DERIVED[copy] = fates_of(original)


class _Derivation:
    def __init__(self, history: History) -> None:
        self._history = history
        self._fault_free = history.twin or history
        self._evidence = Evidence(history)
        self._abandonment = Abandonment(history)
        self._fallbacks = fallbacks_of(history)
        # A cancellation that comes after all the work is done loses nothing.
        self._has_failed = history.claim is not Claim.COMPLETED and not is_cancelled_when_done(history)

    def fates(self) -> Fates:
        history = self._history
        left: list[Fate] = []
        # Most runs complete like the fault-free one, and then no rows have to be compared.
        if self._has_failed or self._fallbacks.taken or history.decided_otherwise or not history.is_like_twin:
            left = [fate for fate in map(self._if_unwanted, self._in_place) if fate is not None]
        traces: dict[int, Fate] = {}
        rows: dict[int, Fate] = {}
        strays: tuple[Fate, ...] = ()
        if self._has_failed:  # a completed saga is meant to leave rows changed
            strays = tuple(stray_changes(history, self._evidence, self._abandonment))
            traces = self._traces()
            if history.commits:
                rows = self._rows()
        unwanted = {fate.effect.id: fate for fate in left} | traces | rows
        applied = [unwanted.get(effect.id) or self._settled(effect) for effect in history.effects]
        # This replaces records in `applied`, so those of `left` are read from there again.
        self._mark_duplicates(applied, left)
        return Fates(
            tuple(applied),
            left=tuple(applied[fate.effect.id] for fate in left),
            traces=(*strays, *traces.values()),
            rows=tuple(rows.values()),
            missing=missing_effects(history),
        )

    @cached_property
    def _in_place(self) -> list[Effect]:
        """The steps that were not compensated. A repeated upsert changed nothing, and so is none."""
        return [effect for effect in self._history.residue if not self._history.is_hollow(effect)]

    @cached_property
    def _surplus(self) -> Counter[Hashable]:
        """The steps in place beyond those of the fault-free run, by their meaning."""
        return Counter(map(self._history.meaning, self._in_place)) - self._fault_free.net

    def _settled(self, effect: Effect) -> Fate:
        """Return the record of an effect that needs no attention."""
        history = self._history
        state = State.UNDONE if history.is_undone(effect) else State.WANTED
        visibility = Visibility.SILENT
        if history.cases and is_known(history, effect):
            visibility = Visibility.ESCALATED
        return Fate(effect, state, visibility=visibility, marker=marker_of(effect))

    def _if_unwanted(self, effect: Effect) -> Fate | None:
        """Return the record of a step in place, unless the outcome accounts for it."""
        history = self._history
        if self._has_failed:
            return (
                None if self._abandonment.stands_alone(effect) else self._explained(effect, State.REMAINING)
            )
        if history.claim is not Claim.COMPLETED:
            return None  # it was cancelled when its work was done
        return self._if_unwanted_after_success(effect)

    def _if_unwanted_after_success(self, effect: Effect) -> Fate | None:
        history = self._history
        if history.decided_otherwise:
            # The fault-free run does not say what the agent wants now, so only older effects are in doubt.
            death = death_after(history, effect)
            if death is None or is_adopted(history, effect, death):
                return None
            return self._explained(effect, State.EXTRA)
        if self._is_given_up(effect):
            return self._explained(effect, State.REMAINING)
        if history.meaning(effect) not in self._surplus:
            return None
        return self._explained(effect, State.REMAINING if self._is_temporary(effect) else State.EXTRA)

    def _is_given_up(self, effect: Effect) -> bool:
        return effect.call in self._fallbacks.abandoned and not self._is_resumed(effect)

    def _is_resumed(self, effect: Effect) -> bool:
        """Return whether a step succeeded after all, at a retry that followed its alternative."""
        return self._history.calls[effect.call].answered > self._fallbacks.abandoned[effect.call].step.started

    def _done_both_ways(self) -> Iterator[list[Effect]]:
        """Yield the effects of a fallback and of its resumed step, unless the saga wants that step twice."""
        history = self._history
        for effect in self._in_place if self._fallbacks.abandoned else ():
            if effect.call in self._fallbacks.abandoned and self._is_resumed(effect):
                other = [
                    one
                    for one in self._fallbacks.abandoned[effect.call].step.effects
                    if one in self._in_place
                ]
                meaning = history.meaning(effect)
                if other and history.net[meaning] >= self._fault_free.net[meaning] > 0:
                    yield [*other, effect]

    def _is_temporary(self, effect: Effect) -> bool:
        """Return whether the fault-free run undoes this effect, such as the stop of a server."""
        history, fault_free = self._history, self._fault_free
        if not history.routine or history.meaning(effect) not in self._surplus:
            return False
        meaning = history.meaning(effect)
        return any(
            fault_free.meaning(fault_free.effects[undone]) == meaning for undone in fault_free.undone_by
        )

    def _explained(self, effect: Effect, state: State) -> Fate:
        history, evidence = self._history, self._evidence
        has_row = evidence.has_row(history.calls[effect.call])
        fallback = None if self._has_failed else self._fallbacks.abandoned.get(effect.call)
        if fallback is None:
            why = why_step_remains(history, effect, is_temporary=self._is_temporary(effect), has_row=has_row)
        else:
            why = why_abandoned_step_remains(history, effect, fallback)
        visibility = evidence.visibility_of_step(effect, why)
        is_raised = evidence.is_raised(effect, why)
        fate = Fate(effect, state, why.reason, why.cause, visibility, is_raised, marker=marker_of(effect))
        if why.reason is Reason.FELL_BACK and why.cause.index == effect.call:
            fate = fate._replace(is_forced=not takes_key(why.cause.operation))
        if history.calls[effect.call].is_mark:
            fate = fate._replace(
                trace=next((one for one in history.differences if one.effect == effect.id), None)
            )
        return with_shown_paths(history, fate._replace(is_abandoned=self._abandonment.explains(effect)))

    def _traces(self) -> dict[int, Fate]:
        """Return the records of the last writers of changed rows that no step in place explains."""
        history = self._history
        explained: set[tuple[str, str, str]] = set()
        for effect in history.residue:
            # The entry of a partial refund belongs to its charge.
            parts = [undo for undo in history.undone_by.get(effect.id, ()) if undo.out_of]
            for one in (effect, *parts):
                explained.update((one.system, change.table, change.key) for change in one.changes)
        traces: dict[int, Fate] = {}
        for trace in history.differences:
            # An effect has one record, so its first difference represents the others.
            if (trace.system, trace.table, trace.key) in explained or trace.effect in traces:
                continue
            if self._abandonment.stands_alone(history.effects[trace.effect]):
                continue
            fate = self._explained(history.effects[trace.effect], State.REMAINING)._replace(trace=trace)
            if self._is_escalated(trace, fate.effect):
                fate = fate._replace(visibility=Visibility.ESCALATED)
            traces[trace.effect] = fate
        return traces

    def _is_escalated(self, trace: Difference, writer: Effect) -> bool:
        """Return whether an escalation names a changed row, or the step whose compensation changed it."""
        history = self._history
        if mentions(history.told_words, trace.key):
            return True
        return writer.undoes is not None and history.is_escalated(history.effects[writer.undoes])

    def _rows(self) -> dict[int, Fate]:
        history, evidence = self._history, self._evidence
        rows: dict[int, Fate] = {}
        # A commit has one record, so a flag that is false instead of NULL must not hide its other changes.
        for row in sorted(rows_left(history), key=lambda row: is_false_for_null(row.before, row.after)):
            commit = history.effects[row.effect]
            if commit.id not in rows and not self._abandonment.stands_alone(commit):
                why = why_rows_remain(history, commit)
                if (
                    is_false_for_null(row.before, row.after)
                    and history.calls[commit.call].phase is Phase.UNDO
                ):
                    why = Why(Reason.HARMLESS_VALUE, history.calls[commit.call], why.since)
                visibility = evidence.visibility_of_rows(commit, why)
                is_raised = evidence.is_raised(commit, why)
                fate = Fate(commit, State.REMAINING, why.reason, why.cause, visibility, is_raised, row)
                rows[commit.id] = fate._replace(is_abandoned=self._abandonment.explains(commit))
        return rows

    def _mark_duplicates(self, applied: list[Fate], left: list[Fate]) -> None:
        history = self._history
        # If the saga compensated the effect whose response it saw, only the other one is left.
        groups = [[fate.effect] for fate in left if applied_again(history, history.calls[fate.effect.call])]
        for copies, surplus in compounded_writes(history):
            groups.append(copies)
            for effect in copies:
                applied[effect.id] = applied[effect.id]._replace(compounds=surplus.text)
        # An effect may be in several groups. The last one counts, since it may extend the earlier ones.
        for copies in (*groups, *copies_of_requests(history), *self._done_both_ways()):
            calls = {history.calls[effect.call] for effect in copies}
            repeat = who_repeated(history, calls)
            # A model that asks for the same again has chosen no other way, whatever its tool makes of that.
            is_asked_again = bool(applied[copies[0].id].compounds) and repeat is not Repeat.OWN_CODE
            if len(calls) > 1 and any(map(self._is_given_up, copies)) and not is_asked_again:
                continue  # only their masked ids make an abandoned step and its alternative look equal
            forced = is_forced(history, copies[0], calls)
            for effect in copies:
                applied[effect.id] = applied[effect.id]._replace(
                    state=State.DUPLICATE, copies=tuple(copies), repeat=repeat, is_forced=forced
                )
