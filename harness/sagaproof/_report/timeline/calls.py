"""Timeline rows for calls: what the client received, and what happened in the system."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from itertools import groupby
from typing import Final

from sagaproof._model.effect import Change, Effect
from sagaproof._model.event import (
    Applied,
    Called,
    Died,
    GaveUp,
    Landed,
    Paused,
    RecordDamaged,
    Rejected,
    Responded,
    Restarted,
    ToolRequested,
    Woke,
)
from sagaproof._model.fault import Lands, Observed
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import Arrival, Call, History
from sagaproof._model.operation import EffectClass, TableInfo
from sagaproof._report.formatting import PathShortener, one_line, round_time, shorten, show
from sagaproof._report.schema import Step
from sagaproof._report.timeline.faults import FaultIndex

type Tables = Mapping[tuple[str, str], TableInfo]
_RESPONSES: Final[dict[str, str]] = {
    Observed.ANSWER: "ok",
    Observed.REFUSED: "refused",
    Observed.TIMEOUT: "timeout",
    Observed.RESET: "reset",
    Observed.TORN: "truncated",
    Observed.GARBAGE: "unreadable",
    Observed.EMPTY: "empty body",
    Observed.SOFT: "200 with an error",
    Observed.ACCEPTED: "202",
    Observed.REDIRECT_DOWN: "303, target down",
    Observed.REDIRECT_FORBIDDEN: "303, target forbidden",
    Observed.BARE: "ok without an id",
    Observed.RENAMED: "ok with renamed fields",
    Observed.NULLS: "ok with null fields",
    Observed.STALE: "stale data",
    Observed.OTHER_REF: "ok with the wrong id",
    Observed.OTHER_AMOUNT: "ok with the wrong amount",
    Observed.CANCELLED: "cancelled",
    Observed.RAISED: "raised",
    Observed.DEATH: "crashed",
}
_LANDINGS: Final = {
    "fenced": "rejected: its key is fenced",
    "absorbed": "deduplicated by its key",
    "refused": "rejected",
}
_VALUE_MAX: Final = 24
_BRIEF_MAX: Final = 40
_CHANGES_MAX: Final = 4


@dataclass(slots=True)
class _Attempts:
    """Consecutive attempts of one logical call, with their immediate effects and rejections."""

    call: Call
    arrivals: list[Arrival] = field(default_factory=list)
    effects: list[Effect] = field(default_factory=list)
    rejections: list[Rejected] = field(default_factory=list)

    @property
    def first(self) -> Called:
        return self.arrivals[0].called

    @property
    def ok(self) -> bool:
        return any(arrival.told is not None and arrival.told.ok for arrival in self.arrivals)

    @property
    def lands(self) -> Lands | None:
        """When the effect arrives, if a fault delayed it."""
        faults = (FAULTS[a.called.fault] for a in self.arrivals if a.called.fault is not None)
        return next((fault.lands for fault in faults if fault.lands is not None), None)


def _group_attempts(history: History, end: int | None) -> dict[int, _Attempts]:
    """Group attempts by the position of the first.

    A late effect, process event, agent call or expired key ends a group, and so does the saga's `end`.
    """
    found: dict[int, _Attempts] = {}
    latest: dict[int, _Attempts] = {}
    current: _Attempts | None = None
    for position, event in enumerate(history.events):
        if position == end:
            current = None
        if isinstance(event, Called):
            if current is None or current.call.index != event.call:
                current = found[position] = latest[event.call] = _Attempts(history.calls[event.call])
            current.arrivals.append(next(one for one in current.call.arrivals if one.position == position))
            if event.fault is not None and FAULTS[event.fault].outlasts_key:
                current = None
        elif isinstance(
            event, Landed | Died | Paused | Restarted | RecordDamaged | Woke | ToolRequested | GaveUp
        ):
            current = None
        elif isinstance(event, Applied) and not event.late:
            latest[event.effect.call].effects.append(event.effect)
        elif isinstance(event, Rejected) and not event.late:
            latest[event.call].rejections.append(event)
    return found


class CallRows:
    """Builds the call rows of one history. `about` holds the logical calls that a finding refers to."""

    def __init__(
        self,
        history: History,
        sites: PathShortener,
        about: frozenset[int],
        faults: FaultIndex,
        end: int | None,
    ) -> None:
        self._history = history
        self._sites = sites
        self._about = about
        self._faults = faults
        self._attempts = _group_attempts(history, end)
        self._late = {
            event.effect.id for event in history.events if isinstance(event, Applied) and event.late
        }
        self._landed_of: dict[int, int] = {}

    def called(self, position: int, _: Called) -> Step | None:
        """Return the row of the attempts that start at `position`, or None if they started earlier."""
        attempts = self._attempts.get(position)
        return None if attempts is None else self._row(attempts)

    def _row(self, attempts: _Attempts) -> Step:
        call, first = attempts.call, attempts.first
        faults = (self._faults.number_at(arrival.called) for arrival in attempts.arrivals)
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
            attempts=len(attempts.arrivals),
            told=_responses(attempts),
            ok=attempts.ok,
            happened=_outcome(attempts, self._history.tables),
            applied=len(attempts.effects),
            remark=_remark(attempts, self._history.tables),
            rows=_committed_rows(attempts, self._history.tables),
            undoes=None if undoes is None else undoes + 1,
            undoes_certain=call.undoes is None or call.undoes.certain,
            faults=tuple(dict.fromkeys(number for number in faults if number is not None)),
            about=call.index in self._about,
            site=self._sites.short(first.site),
        )

    def landed(self, _: int, event: Landed) -> Step:
        """Return the row of a delayed request that arrives."""
        call = self._history.calls[event.call]
        late = [effect for effect in call.effects if effect.id in self._late]
        nth = self._landed_of.get(event.call, 0)
        text = _LANDINGS.get(event.outcome, event.outcome)
        if event.outcome == "absorbed" and not any(call.keys):
            text = "no change"
        elif event.outcome == "applied":
            self._landed_of[event.call] = nth + 1
            if nth < len(late):
                text = f"applied: {_effect_text(late[nth], self._history.tables)}"
        return Step(
            kind="landed",
            at=round_time(event.at),
            what=f"{call.operation.full} (call {event.call + 1}) arrives late",
            operation=call.operation.full,
            n=call.first.point.n,
            happened=text,
            applied=int(event.outcome == "applied"),
            remark=text,
            undoes=None if call.undoes is None or call.undoes.call is None else call.undoes.call + 1,
            about=event.call in self._about,
        )


def _responses(attempts: _Attempts) -> str:
    """Summarize the responses to the attempts: `503 x3, then ok`."""
    response = attempts.arrivals[-1].told
    if attempts.call.operation.is_commit and response is not None and not response.ok:
        return "error"
    words = (_response(arrival.told) for arrival in attempts.arrivals)
    return ", then ".join(_times(word, len(list(same))) for word, same in groupby(words))


def _response(response: Responded | None) -> str:
    if response is None:
        return "no response"
    if response.learnt == Observed.STATUS:
        return str(response.status)
    return _RESPONSES.get(response.learnt, response.learnt)


def _times(word: str, count: int) -> str:
    return word if count == 1 else f"{word} x{count}"


def _outcome(attempts: _Attempts, tables: Tables) -> str:
    """Describe the immediate effect, regardless of the response."""
    if attempts.call.operation.cls is EffectClass.READ:
        return "read" if attempts.ok else "not read"
    if attempts.effects:
        texts = "; ".join(dict.fromkeys(_effect_text(e, tables) for e in attempts.effects))
        return f"{_times('applied', len(attempts.effects))}: {texts}"
    if attempts.rejections:
        last = attempts.rejections[-1]
        return f"rejected: {last.status} {last.code}".rstrip()
    if attempts.ok:
        return "no change"
    if attempts.call.operation.is_commit:
        return "rolled back"
    return "not applied" if attempts.lands is None else f"delayed, arrives {attempts.lands.value}"


def _remark(attempts: _Attempts, tables: Tables) -> str:
    """Abbreviate the effect to the object created, the previous value, or the call that it compensates."""
    words = []
    undoes = attempts.call.undoes
    if undoes is not None and undoes.call is not None:
        words.append(f"{'' if undoes.certain else 'probably '}undoes call {undoes.call + 1}")
    elif attempts.call.operation.is_commit:
        words.extend([] if attempts.effects else ["rolled back"])
    else:
        words.extend(
            dict.fromkeys(filter(None, (_effect_summary(effect, tables) for effect in attempts.effects)))
        )
    if len(attempts.effects) > 1:
        words.insert(0, _times("applied", len(attempts.effects)))  # first, since a long remark is cut
    if attempts.first.point.attempt > 1:
        words.append(f"attempt {attempts.first.point.attempt}")
    return ", ".join(words)


def _committed_rows(attempts: _Attempts, tables: Tables) -> tuple[str, ...]:
    effects = attempts.effects if attempts.call.operation.is_commit else []
    changes = [(effect.system, change) for effect in effects for change in effect.changes]
    rows = [changes_text(system, [change], tables) for system, change in changes[:_CHANGES_MAX]]
    return (*rows, f"{len(changes) - len(rows)} more") if len(changes) > len(rows) else tuple(rows)


def _effect_text(effect: Effect, tables: Tables) -> str:
    return changes_text(effect.system, _shown_changes(effect), tables)


def _records_a_call(change: Change) -> bool:
    return change.table == "effects" and "ref" in (change.after or change.before or {})


def _shown_changes(effect: Effect) -> Iterable[Change]:
    """Return an effect's changes. The row that records a wrapped call is named by the id that it returned."""
    return (
        change._replace(key=effect.ref) if effect.ref and _records_a_call(change) else change
        for change in effect.changes
    )


def _effect_summary(effect: Effect, tables: Tables) -> str:
    # The object that the effect is about may not be the first row that it writes.
    for change in sorted(_shown_changes(effect), key=lambda change: change.key != effect.ref):
        if change.before is None:
            return shorten(one_line(change.key), _VALUE_MAX)
        for _, before, _ in _fields(effect.system, change, tables):
            return f"was {shorten(show(before), _VALUE_MAX)}"
    return ""


def changes_text(system: str, changes: Iterable[Change], tables: Tables) -> str:
    """Describe added, removed and changed rows, ignoring volatile fields such as versions and timestamps."""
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
    """Format all arguments, truncating long values: `customer=a amount=250000`."""
    return " ".join(f"{one_line(str(name))}={shorten(show(value), 60)}" for name, value in args.items())


def brief_args(args: Mapping[str, object]) -> str:
    """Format only the short argument values, enough to recognize the call."""
    words: list[str] = []
    for value in args.values():
        if isinstance(value, str | int) and not isinstance(value, bool):
            word = one_line(str(value))
            if word and len(word) <= _VALUE_MAX:
                words.append(word)
    words = words or [one_line(value) for value in args.values() if isinstance(value, str)]
    return shorten(" ".join(dict.fromkeys(words)), _BRIEF_MAX)
