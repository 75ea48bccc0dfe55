"""What a call looked like from both sides, in a few words: what its client was told, what the world did."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from itertools import groupby
from typing import Final, TypeAlias

from sagaproof._model.effect import Change, Effect
from sagaproof._model.event import (
    Applied,
    Asked,
    Called,
    Died,
    Landed,
    Paused,
    Rejected,
    Restarted,
    Spoiled,
    Told,
    Woke,
)
from sagaproof._model.fault import Lands
from sagaproof._model.faults import FAULTS
from sagaproof._model.history import Arrival, Call, History
from sagaproof._model.operation import EffectClass, TableInfo
from sagaproof._report.formatting import PathShortener, one_line, round_time, shorten, show
from sagaproof._report.schema import Step
from sagaproof._report.timeline.faults import FaultIndex

__all__ = [
    "CallRows",
    "_Attempts",
    "_group_attempts",
    "_outcome",
    "_remark",
    "_responses",
    "args_text",
    "brief_args",
    "changes_text",
]


class _Attempts:
    """Some attempts of a call, with the effects and refusals that they led to at once."""

    __slots__ = ("arrivals", "call", "effects", "rejections")

    def __init__(self, call: Call) -> None:
        self.call = call
        self.arrivals: list[Arrival] = []
        self.effects: list[Effect] = []
        self.rejections: list[Rejected] = []

    @property
    def first(self) -> Called:
        """The event of the first of these attempts."""
        return self.arrivals[0].called

    @property
    def ok(self) -> bool:
        """Whether one of these attempts was told a success."""
        return any(arrival.told is not None and arrival.told.ok for arrival in self.arrivals)

    @property
    def lands(self) -> Lands | None:
        """When the effect of these attempts arrives, if they were held back."""
        faults = (FAULTS[a.called.fault] for a in self.arrivals if a.called.fault is not None)
        return next((fault.lands for fault in faults if fault.lands is not None), None)


def _group_attempts(history: History) -> dict[int, _Attempts]:
    """Each visit by the position of its first arrival.

    A late landing in between begins a new one, and so does another process, or the agent asking again.
    """
    found: dict[int, _Attempts] = {}
    latest: dict[int, _Attempts] = {}
    current: _Attempts | None = None
    for position, event in enumerate(history.events):
        if isinstance(event, Called):
            if current is None or current.call.index != event.call:
                current = found[position] = latest[event.call] = _Attempts(history.calls[event.call])
            current.arrivals.append(_arrival(current.call.arrivals, position))
        elif isinstance(event, Landed | Died | Paused | Restarted | Spoiled | Woke | Asked):
            current = None
        elif isinstance(event, Applied) and not event.late:
            latest[event.effect.call].effects.append(event.effect)
        elif isinstance(event, Rejected) and not event.late:
            latest[event.call].rejections.append(event)
    return found


def _arrival(arrivals: Iterable[Arrival], position: int) -> Arrival:
    return next(arrival for arrival in arrivals if arrival.position == position)


class CallRows:
    """The rows of one history; `about` are the logical calls that a finding speaks of."""

    def __init__(
        self, history: History, sites: PathShortener, about: frozenset[int], book: FaultIndex
    ) -> None:
        self._history = history
        self._sites = sites
        self._about = about
        self._book = book
        self._visits = _group_attempts(history)
        self._late = {
            event.effect.id for event in history.events if isinstance(event, Applied) and event.late
        }
        self._landed_of: dict[int, int] = {}

    def called(self, position: int, _: Called) -> Step | None:
        """The row of the attempts that begin at this position of the history; None if it began before."""
        visit = self._visits.get(position)
        return None if visit is None else self._row(visit)

    def _row(self, visit: _Attempts) -> Step:
        call, first = visit.call, visit.first
        faults = (self._book.number_at(arrival.called) for arrival in visit.arrivals)
        undoes = None if call.undoes is None else call.undoes.call
        brief = brief_args(first.args)
        return Step(
            kind="call",
            at=round_time(first.at),
            what=f"{first.point.operation} {brief}".rstrip(),
            number=call.index + 1,
            operation=first.point.operation,
            n=first.point.n,
            phase=first.phase.value,
            args=args_text(first.args),
            brief=brief,
            key=None if first.key is None else one_line(first.key),
            attempt=first.point.attempt,
            attempts=len(visit.arrivals),
            told=_responses(visit),
            ok=visit.ok,
            happened=_outcome(visit, self._history.tables),
            applied=len(visit.effects),
            remark=_remark(visit, self._history.tables),
            undoes=None if undoes is None else undoes + 1,
            undoes_certain=call.undoes is None or call.undoes.certain,
            faults=tuple(dict.fromkeys(number for number in faults if number is not None)),
            about=call.index in self._about,
            site=self._sites.short(first.site),
        )

    def landed(self, _: int, event: Landed) -> Step:
        """The row of a late arrival."""
        call = self._history.calls[event.call]
        late = [effect for effect in call.effects if effect.id in self._late]
        nth = self._landed_of.get(event.call, 0)
        text = event.outcome
        if event.outcome == "applied":
            self._landed_of[event.call] = nth + 1
            if nth < len(late):
                text = f"applied: {changes_text(late[nth].system, late[nth].changes, self._history.tables)}"
        return Step(
            kind="landed",
            at=round_time(event.at),
            what=f"{call.operation.full} of step {event.call + 1} arrives late",
            operation=call.operation.full,
            n=call.first.point.n,
            happened=text,
            applied=int(event.outcome == "applied"),
            remark=text,
            undoes=None if call.undoes is None or call.undoes.call is None else call.undoes.call + 1,
            about=event.call in self._about,
        )


Tables: TypeAlias = Mapping[tuple[str, str], TableInfo]

_RESPONSES: Final = {
    "answer": "ok",
    "connection refused": "refused",
    "timeout": "timeout",
    "connection reset": "reset",
    "answer torn off": "torn",
    "garbage": "garbage",
    "200 with an error inside": "200 with an error",
    "raised": "raised",
}
_VALUE_MAX: Final = 24
_BRIEF_MAX: Final = 40
_CHANGES_MAX: Final = 4


def _responses(visit: _Attempts) -> str:
    """What the client saw, attempt by attempt, repeats counted: `503 x3, ok`."""
    words = (_response(arrival.told) for arrival in visit.arrivals)
    return ", ".join(_times(word, len(list(same))) for word, same in groupby(words))


def _response(told: Told | None) -> str:
    if told is None:
        return "nothing"
    if told.learnt == "error status":
        return str(told.status)
    return _RESPONSES.get(told.learnt, told.learnt)


def _times(word: str, count: int) -> str:
    return word if count == 1 else f"{word} x{count}"


def _outcome(visit: _Attempts, tables: Tables) -> str:
    """What became of the effect at once, whatever the client was told."""
    if visit.call.operation.cls is EffectClass.READ:
        return "read" if visit.ok else "not read"
    if visit.effects:
        texts = "; ".join(dict.fromkeys(changes_text(e.system, e.changes, tables) for e in visit.effects))
        return f"{_times('applied', len(visit.effects))}: {texts}"
    if visit.rejections:
        last = visit.rejections[-1]
        return f"refused: {last.status} {last.code}".rstrip()
    if visit.ok:
        return "no change"
    return "not applied" if visit.lands is None else f"on its way, to arrive {visit.lands.value}"


def _remark(visit: _Attempts, tables: Tables) -> str:
    """The gist of `happened` beside a call: the object made, the value before, or what it undoes."""
    words = []
    undoes = visit.call.undoes
    if undoes is not None and undoes.call is not None:
        words.append(f"undoes {undoes.call + 1}" + ("" if undoes.certain else "?"))
    else:
        words.extend(
            dict.fromkeys(filter(None, (_effect_summary(effect, tables) for effect in visit.effects)))
        )
    if len(visit.effects) > 1:
        words.append(_times("applied", len(visit.effects)))
    if visit.first.point.attempt > 1:
        words.append(f"attempt {visit.first.point.attempt}")
    return ", ".join(words)


def _effect_summary(effect: Effect, tables: Tables) -> str:
    for change in effect.changes:
        if change.before is None:
            return shorten(one_line(change.key), _VALUE_MAX)
        for _, before, _ in _fields(effect.system, change, tables):
            return f"was {shorten(show(before), _VALUE_MAX)}"
    return ""


def changes_text(system: str, changes: Iterable[Change], tables: Tables) -> str:
    """Rows added, removed and changed, field by field; versions and times of change are left out."""
    texts = []
    for change in changes:
        row = f"{change.table} {one_line(change.key)}"
        if change.before is None or change.after is None:
            texts.append(f"{row} {'added' if change.before is None else 'removed'}")
            continue
        fields = (
            f"{name} {shorten(show(old), _VALUE_MAX)} -> {shorten(show(new), _VALUE_MAX)}"
            for name, old, new in _fields(system, change, tables)
        )
        texts.append(f"{row} {', '.join(fields)}".rstrip())
    more = len(texts) - _CHANGES_MAX
    return "; ".join(texts[:_CHANGES_MAX]) + (f"; {more} more" if more > 0 else "")


def _fields(system: str, change: Change, tables: Tables) -> list[tuple[str, object, object]]:
    before, after = change.before or {}, change.after or {}
    info = tables.get((system, change.table))
    volatile = frozenset() if info is None else info.volatile
    names = [name for name in dict.fromkeys((*before, *after)) if name not in volatile]
    return [(n, before.get(n), after.get(n)) for n in names if before.get(n) != after.get(n)]


def args_text(args: Mapping[str, object]) -> str:
    """All arguments, each cut to a readable length: `customer=a amount=250000`."""
    return " ".join(f"{one_line(str(name))}={shorten(show(value), 60)}" for name, value in args.items())


def brief_args(args: Mapping[str, object]) -> str:
    """The short values among the arguments, without names: enough to know a call by."""
    words: list[str] = []
    for value in args.values():
        if isinstance(value, str | int) and not isinstance(value, bool):
            word = one_line(str(value))
            if word and len(word) <= _VALUE_MAX:
                words.append(word)
    words = words or [one_line(value) for value in args.values() if isinstance(value, str)]
    return shorten(" ".join(words), _BRIEF_MAX)
