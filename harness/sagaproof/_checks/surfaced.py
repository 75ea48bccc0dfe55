"""Decide which leftover effects the levels below strict accept, because the failure was surfaced.

An accepted effect counts as escalated (`History.is_named`) and yields a warning. The checks do the rest.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Final, Literal, NamedTuple, TypeAlias

from sagaproof._checks.analysis.committed_rows import is_only_notifying, rows_left
from sagaproof._checks.analysis.compensations import has_declared_undo, undos_for
from sagaproof._checks.analysis.uncertainty import found_at, in_doubt, pivot_calls
from sagaproof._checks.protocol import Verdict
from sagaproof._model.certainty import Certainty, certainty_of
from sagaproof._model.claim import Claim
from sagaproof._model.effect import Effect
from sagaproof._model.event import Died, HandlerReturned
from sagaproof._model.fault import Observed
from sagaproof._model.history import Call, History
from sagaproof._model.mentions import mentions, words_of
from sagaproof._model.operation import EffectClass
from sagaproof._model.point import Phase
from sagaproof._wire.normalize import is_masked

__all__ = ["Caveat", "Kind", "Leftover", "Surfaced", "leftover_of"]

Kind: TypeAlias = Literal["unknown-outcome", "failed-compensation", "unfinished", "unrecorded"]

_ID_FIELD: Final = re.compile(
    r"(^|[_.-])(?i:id|ref|reference|number|order|key|name|sku|user|customer|account)$|[a-z]I[dD]$"
)
_ID_WORD: Final = re.compile(r"(?=.*[^\W\d]).*[\d@].*")
"""Matches `o-7` and `ann@example.com`, but neither `usd` nor `1500`."""

_TEXTS: Final[Mapping[Kind, str]] = {
    "unknown-outcome": "{} may have taken effect although it failed",
    "failed-compensation": "the compensation {} can fail and leave its effect in place",
    "unfinished": "{} can fail after a step that cannot be compensated",
    "unrecorded": "{} can fail and leave earlier steps without their rows",
}


class Caveat(NamedTuple):
    """The warning of one run: a surfaced failure of `operation` that leaves work for a person."""

    kind: Kind
    operation: str

    @property
    def text(self) -> str:
        """The warning as a sentence."""
        return f"{_TEXTS[self.kind].format(self.operation)}; this is reported, but someone must follow up"


class Leftover(NamedTuple):
    """Why an effect remains: the call `cause` failed at position `since`, or `is_choice`."""

    kind: Kind
    cause: Call
    since: int

    @property
    def is_choice(self) -> bool:
        """Whether nothing failed: the saga escalated of its own accord after the pivot `cause`."""
        return self.kind == "unfinished" and self.cause.ok


class _Notice(NamedTuple):
    """An error in the log, or an alert. `calls` are those whose exceptions it carries."""

    position: int
    words: frozenset[str]
    calls: frozenset[int | None] = frozenset()


class Surfaced:
    """The failures that one run surfaced. `accepted` has the reason for each accepted effect, by id."""

    def __init__(self, history: History, *, requires_names: bool) -> None:
        self._history = history
        self._requires_names = requires_names
        self._notices = list(_notices(history))
        self.accepted: dict[int, Leftover] = {}
        is_uneventful = history.smooth and not history.restarted and history.claim is not Claim.ESCALATED
        for effect in () if is_uneventful else history.standing:
            leftover = None if effect.environment else leftover_of(history, effect)
            if leftover is not None and self._is_surfaced(effect, leftover):
                self.accepted[effect.id] = leftover
        left = rows_left(history) if history.commits and not is_uneventful else []
        for commit in (history.effects[row.effect] for row in left):
            leftover = _reason_to_keep_rows(history, commit)
            if leftover is not None and self._are_rows_surfaced(leftover):
                self.accepted[commit.id] = leftover

    def caveats(self) -> tuple[Caveat, ...]:
        """Return a warning for each failure that left an accepted effect, unless the saga needs it."""
        history = self._history
        if history.claim is Claim.COMPLETED and history.net == (history.twin or history).net:
            return ()
        effects = (*history.residue, *history.commits)
        left = (self.accepted[effect.id] for effect in effects if effect.id in self.accepted)
        return tuple(
            dict.fromkeys(Caveat(one.kind, one.cause.operation.full) for one in left if not one.is_choice)
        )

    def excuses(self, slug: str, verdict: Verdict) -> bool:
        """Return whether a violation is accepted although its check does not ask `History.is_named`."""
        history = self._history
        if slug == "rejected-pivot-unwinds":
            return not history.residue  # a needless escalation harms nobody
        if slug not in {"truthful-claim", "compensated-is-clean"}:
            return False
        if any(heard.claim not in {None, history.claim} for heard in history.of(HandlerReturned)):
            return False
        if history.claim is Claim.ESCALATED:
            return bool(history.logs)
        effects = [effect for effect in history.residue if effect.call in verdict.calls]
        return history.claim is not Claim.COMPLETED and bool(effects) and all(map(self._is_unknown, effects))

    def _is_unknown(self, effect: Effect) -> bool:
        leftover = self.accepted.get(effect.id)
        return leftover is not None and leftover.cause.index == effect.call

    def _is_surfaced(self, effect: Effect, leftover: Leftover) -> bool:
        history = self._history
        if history.is_escalated(effect):
            return True
        notices = [notice for notice in self._notices if notice.position > leftover.since]
        if leftover.kind == "failed-compensation" and leftover.cause not in undos_for(history, effect):
            return any(_has_id(notice.words, effect) for notice in notices)  # its own was never tried
        if self._requires_names:
            return any(self._names(notice, effect, leftover) for notice in notices)
        if leftover.kind == "failed-compensation":
            return bool(notices) or _undo_error_reached_caller(history, effect)
        return bool(notices) or history.claim is Claim.RAISED

    def _are_rows_surfaced(self, leftover: Leftover) -> bool:
        """Rows are their own record, so a notice need not name them."""
        history = self._history
        if any(notice.position > leftover.since for notice in self._notices):
            return True
        if self._requires_names or history.claim is not Claim.RAISED:
            return False
        causes = {link.call for link in history.ending.errors}
        return leftover.kind != "failed-compensation" or leftover.cause.index in causes

    def _names(self, notice: _Notice, effect: Effect, leftover: Leftover) -> bool:
        """Return whether a notice lets a person find an effect. One to be removed by hand needs its id."""
        call = self._history.calls[effect.call]
        if _has_id(notice.words, effect):
            return True
        if leftover.kind in {"failed-compensation", "unrecorded"} and effect.ref is not None and call.ok:
            return False
        return _describes(notice, call) or _describes(notice, leftover.cause)


def leftover_of(history: History, effect: Effect) -> Leftover | None:
    """Return the failure that explains why an effect remains, or None if it should have been compensated."""
    call = history.calls[effect.call]
    undos = undos_for(history, effect)
    if undos and not undos[-1].ok:
        return _failed_compensation(undos[-1])
    if history.known_since(call) < 0 and found_at(history, call) < 0:
        return _unknown_outcome(call)
    return None if undos else _reason_not_to_compensate(history, effect)


def _reason_not_to_compensate(history: History, effect: Effect) -> Leftover | None:
    """Return the failure after which a saga may leave a known effect without trying to compensate it."""
    call = history.calls[effect.call]
    for pivot in pivot_calls(history):
        if not pivot.ok and _may_have_passed(history, pivot):
            return _unknown_outcome(pivot)
    failed = [one for one in history.calls if not one.ok and not one.operation.escalates]
    if unconfirmed := next((one for one in failed if one.operation.is_commit and one.effects), None):
        return Leftover("unknown-outcome", unconfirmed, _failed_at(unconfirmed))
    deaths = (at for at, event in enumerate(history.events) if isinstance(event, Died) and at > call.started)
    death = next(deaths, None)
    passed = next((pivot for pivot in pivot_calls(history) if pivot.ok), None)
    has_escalated = history.claim is Claim.ESCALATED and death is None
    if passed is not None and has_escalated and all(_failed_at(one) < passed.started for one in failed):
        return Leftover("unfinished", passed, passed.answered)
    if passed is not None or not _has_compensation(history, effect):
        # A mail can go to some of its recipients although others were refused.
        stages = (one for one in failed if one.operation.step == effect.full != one.operation.full)
        cause = next((one for one in failed if _failed_at(one) > call.started), None) or next(stages, None)
        if cause is not None:
            return Leftover("unfinished", cause, _failed_at(cause))
    if (undo := next((one for one in history.undo_calls if not one.ok), None)) is not None:
        return _failed_compensation(undo)
    other = _unrecorded(history, failed, call) if death is None else Leftover("unknown-outcome", call, death)
    return other or _unresolved_write(history, failed)


def _unresolved_write(history: History, failed: list[Call]) -> Leftover | None:
    """Return the unknown outcome of a write if a later read of its system, which could settle it, failed."""
    for at, write in enumerate(failed):
        later = (one.operation for one in failed[at + 1 :])
        has_asked = any(not one.writes and one.system == write.operation.system for one in later)
        if has_asked and write.operation.writes and _may_have_passed(history, write):
            return _unknown_outcome(write)
    return None


def _unrecorded(history: History, failed: list[Call], step: Call) -> Leftover | None:
    """Return the failure of a commit that ended the saga after a step, if nothing was compensated."""
    if not failed or not failed[-1].operation.is_commit or history.undo_calls:
        return None
    commit = failed[-1]
    is_forward = commit.phase is Phase.FORWARD and step.started < commit.started
    return Leftover("unrecorded", commit, _failed_at(commit)) if is_forward else None


def _reason_to_keep_rows(history: History, commit: Effect) -> Leftover | None:
    """Return the failure after which a failed saga may leave the rows of a commit as they are."""
    failed = [
        one for one in history.calls if not one.ok and one.operation.writes and not one.operation.escalates
    ]
    for call in reversed(failed):
        if call.phase is Phase.UNDO:
            return _failed_compensation(call)
    for call in failed:
        if _may_have_passed(history, call) and (call.effects or not call.operation.is_commit):
            return _unknown_outcome(call)
    passed = next((pivot for pivot in pivot_calls(history) if pivot.ok), None)
    if failed and (
        passed is not None or _has_lasting_step(history, failed[-1]) or is_only_notifying(history, failed[-1])
    ):
        return Leftover("unfinished", failed[-1], _failed_at(failed[-1]))
    death = next((at for at, event in enumerate(history.events) if isinstance(event, Died)), None)
    if death is not None:
        return Leftover("unknown-outcome", history.calls[commit.call], death)
    # While a step remains, so may the rows that announced it.
    return _unrecorded(history, failed, history.calls[history.residue[0].call]) if history.residue else None


def _has_lasting_step(history: History, failed: Call) -> bool:
    """Return whether a compensable step without a compensation succeeded before a call failed."""
    return any(
        effect.cls is EffectClass.COMPENSABLE
        and effect.call < failed.index
        and history.calls[effect.call].ok
        and not _has_compensation(history, effect)
        for effect in history.standing
        if not effect.environment
    )


def _unknown_outcome(call: Call) -> Leftover:
    return Leftover("unknown-outcome", call, max(call.started, call.arrivals[0].told_position))


def _failed_compensation(undo: Call) -> Leftover:
    return Leftover("failed-compensation", undo, _failed_at(undo))


def _failed_at(call: Call) -> int:
    last = call.arrivals[-1]
    return max(last.position, last.told_position)


def _may_have_passed(history: History, pivot: Call) -> bool:
    """Return whether the saga may assume that a failed pivot was applied. Only a rejection rules it out."""
    if pivot.effects or in_doubt(history, pivot, history.ended_at) is not None:
        return True
    told = pivot.last_told
    if told is None:
        return False
    # Few callers tell a refused connection from other transport errors.
    return told.learnt == Observed.REFUSED or certainty_of(told.learnt, told.status) is Certainty.API_SPECIFIC


def _has_compensation(history: History, effect: Effect) -> bool:
    return effect.cls is not EffectClass.IRREVERSIBLE and has_declared_undo(history, effect)


def _notices(history: History) -> Iterator[_Notice]:
    for record in history.logs:
        words = words_of((record.text, record.args, [link.text for link in record.errors]))
        yield _Notice(record.position, words, frozenset(link.call for link in record.errors))
    for case in history.cases:
        yield _Notice(history.applied_at[case.id], words_of(case.args))


def _undo_error_reached_caller(history: History, effect: Effect) -> bool:
    """Return whether the raised exception is that of an effect's compensation, or mentions it."""
    undos = undos_for(history, effect)
    return any(
        link.call == undo.index or _has_id(words := words_of(link.text), effect) or _has_name(words, undo)
        for link in history.ending.errors
        for undo in undos
    )


def _has_id(words: frozenset[str], effect: Effect) -> bool:
    return mentions(words, effect.ref) or mentions(words, effect.key)


def _has_name(words: frozenset[str], call: Call) -> bool:
    return mentions(words, call.operation.name)


def _describes(notice: _Notice, call: Call) -> bool:
    """Return whether a notice has a call's exception, its operation, its key or an id from its request.

    If the history masks values of the request, such as a random order id, any notice may have one of them.
    """
    if call.index in notice.calls or _has_name(notice.words, call) or is_masked(call.first.args):
        return True
    return any(mentions(notice.words, name) for name in (call.first.key, *_identifiers(call.first.args)))


def _identifiers(value: object, field: str = "") -> Iterator[str]:
    """Yield the values of a request that may identify a business object, such as an order number."""
    if isinstance(value, Mapping):
        for name, inner in value.items():
            yield from _identifiers(inner, str(name))
    elif isinstance(value, list | tuple):
        for inner in value:
            yield from _identifiers(inner, field)
    else:
        is_id = _ID_FIELD.search(field) is not None
        yield from (word for word in words_of(value) if _ID_WORD.fullmatch(word))
        if is_id and isinstance(value, str | int):
            yield str(value)
