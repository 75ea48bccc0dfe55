"""Assemble the timeline of a run, folding consecutive attempts, waits and store writes into single rows."""

from collections import deque
from collections.abc import Callable, Iterable
from typing import Any, Final

from sagaproof._model.claim import LOST_MESSAGE, Claim, Ending
from sagaproof._model.event import (
    Blocked,
    Called,
    Choice,
    Died,
    Ended,
    Event,
    Finished,
    GaveUp,
    HandlerReturned,
    InvariantFailed,
    Landed,
    Logged,
    Notified,
    Paused,
    RecordDamaged,
    Redelivered,
    Relayed,
    Responded,
    Restarted,
    Sent,
    Slept,
    StateChanged,
    StoreWrite,
    ToolRequested,
    Woke,
    Wrote,
)
from sagaproof._model.fault_table import FAULTS, HELD
from sagaproof._model.history import History
from sagaproof._model.interleaving import owners
from sagaproof._model.overlap import holds_of
from sagaproof._model.state_wording import change_text
from sagaproof._report.formatting import PathShortener, one_line, round_time
from sagaproof._report.schema import Step
from sagaproof._report.timeline.calls import CallRows, changes_text
from sagaproof._report.timeline.events import (
    EventRows,
    agent_rows,
    can_fold,
    end_of_saga,
    gave_up_row,
    process_row,
    writes_row,
)
from sagaproof._report.timeline.faults import FaultIndex

_GAP_S: Final = 120.0
"""The shortest stretch of virtual time that gets a row. An ordinary timeout is shorter."""

_SHIFTS_MAX: Final = 3


def timeline(
    history: History, sites: PathShortener, about: Iterable[int] = (), *, fold: bool = True
) -> tuple[Step, ...]:
    """Return the rows of a history. `about` holds the logical calls that a finding refers to.

    Without `fold`, each store write has its own row, so that two timelines can be compared row by row.
    """
    return _Timeline(history, sites, frozenset(about), fold=fold).steps()


class _Timeline:
    def __init__(self, history: History, sites: PathShortener, about: frozenset[int], *, fold: bool) -> None:
        self._history = history
        self._sites = sites
        self._fold = fold
        self._faults = FaultIndex(history.plan, history)
        self._owners = owners(history) if history.is_interleaved else []
        self._saga = 0
        self._began = False
        self._shown_until = -1.0
        self._slow = {e.point for e in history.of(Called) if e.fault is not None and FAULTS[e.fault].slow}
        self._row: list[Slept | StoreWrite] = []
        self._broken: set[tuple[str, str, str]] = set()
        events = EventRows(history, self._faults)
        self._end = end_of_saga(history)
        calls = CallRows(history, sites, frozenset(about), self._faults, self._end)
        tool_rows = agent_rows(history.events)
        self._rows: dict[type, Callable[[int, Any], Step | None]] = {
            Called: calls.called,
            Landed: calls.landed,
            ToolRequested: lambda position, _: tool_rows[position],
            GaveUp: gave_up_row,
            Relayed: events.relayed,
            Sent: events.sent,
            Notified: events.notified,
            HandlerReturned: events.heard,
            **dict.fromkeys((Died, RecordDamaged, Paused, Woke), process_row),
            Restarted: self._restarted,
            Redelivered: self._redelivered,
            Choice: self._chosen,
            Responded: self._released,
            Blocked: self._blocked,
            Finished: self._ended,
            Wrote: self._wrote,
            StateChanged: _state_changed,
            InvariantFailed: self._broke,
        }
        if self._end is None:
            self._rows[Ended] = self._ended

    def steps(self) -> tuple[Step, ...]:
        found: list[Step] = []
        logs = deque(self._history.logs)
        for position, event in enumerate(self._history.events):
            done = len(found)
            while logs and logs[0].position <= position:
                found.extend((*self._folded(), _logged(logs.popleft())))
            if self._owners and self._owners[position] != self._saga:
                found[done:] = self._in_lane([*found[done:], *self._folded()])
                done, self._saga = len(found), self._owners[position]
            if position == self._end:
                ended = self._ended(position, Ended(max(self._shown_until, 0.0), self._history.ending))
                found.extend(() if ended is None else (*self._folded(), ended))
            gap = self._gap_before(event)
            found.extend(() if gap is None else (*self._folded(), gap))
            self._began = self._began or event.__class__ is Called
            if isinstance(event, Slept | StoreWrite):
                found.extend(() if self._joins(event) else self._folded())
                self._row.append(event)
            elif event.__class__ in self._rows:
                step = self._rows[event.__class__](position, event)
                found.extend(() if step is None else (*self._folded(), step))
            if isinstance(event, Called):
                found.extend(_clock_jump(event))
            found[done:] = self._in_lane(found[done:])
        return (*found, *self._folded())

    def _in_lane(self, steps: list[Step]) -> list[Step]:
        return [step.model_copy(update={"saga": self._saga}) for step in steps] if self._saga else steps

    def _chosen(self, _: int, event: Choice) -> Step | None:
        if event.fault == HELD:
            what = "its response is held back"
        elif event.fault is not None and event.preempts:
            what = f"preempted at {event.site.partition(' < ')[0]}" if event.site else "preempted"
        else:
            return None
        number = self._faults.number_at(event)
        return Step(
            kind="slept",
            at=round_time(event.at),
            what=self._sites.short(what),
            faults=(number,) if number else (),
        )

    def _released(self, _: int, event: Responded) -> Step | None:
        if not any(hold.point == event.point for hold in holds_of(self._history.plan)):
            return None
        return Step(kind="slept", at=round_time(event.at), what=f"the response to {event.call + 1} arrives")

    def _blocked(self, _: int, event: Blocked) -> Step:
        site = event.site.partition(" < ")[0]
        what = f"{'' if event.saga else 'the handler '}waits for {event.what} at {site}"
        return Step(kind="slept", at=round_time(event.at), what=self._sites.short(what))

    def _redelivered(self, _: int, event: Redelivered) -> Step | None:
        return None if event.ending is None else self._ended(0, Ended(event.at, event.ending))

    def _restarted(self, position: int, event: Restarted) -> Step | None:
        events = self._history.events
        end = next((one for one in events[position:] if isinstance(one, Died | Ended | Redelivered)), None)
        if not isinstance(end, Died | None) and end.ending and end.ending.where == LOST_MESSAGE:
            return None  # the new process has nothing to recover
        if not isinstance(events[position - 1], Redelivered):
            return process_row(position, event)
        chosen = events[position - 2]
        number = self._faults.number_at(chosen) if isinstance(chosen, Choice) else None
        return Step(
            kind="restarted",
            at=round_time(event.at),
            what="redelivery",
            n=event.restart,
            faults=(number,) if number else (),
        )

    def _gap_before(self, event: Event) -> Step | None:
        """Return a row for a slow response, or for a long time that passed without a sleep."""
        since, self._shown_until = self._shown_until, max(self._shown_until, event.at)
        gap_s = event.at - since - (event.seconds if isinstance(event, Slept) else 0.0)  # logged at its end
        is_slow = isinstance(event, Responded) and event.point in self._slow and gap_s > 0
        if since < 0 or (gap_s < _GAP_S and not is_slow):
            return None
        return Step(kind="slept", at=round_time(since), what=f"{_duration(gap_s)} passed")

    def _wrote(self, position: int, event: Wrote) -> Step | None:
        if not self._began:
            return None
        if event.cause:
            previous = self._history.events[position - 1]
            if isinstance(previous, Wrote) and previous.cause == event.cause:
                return None
            return Step(kind="wrote", at=round_time(event.at), what=f"{event.system}: {event.cause}")
        row = changes_text(event.system, (event.change,), self._history.tables)
        return Step(kind="wrote", at=round_time(event.at), what=f"{event.system}: {row} (not by the saga)")

    def _broke(self, _: int, event: InvariantFailed) -> Step | None:
        key = (event.system, event.invariant, event.detail)
        if key in self._broken:
            return None
        self._broken.add(key)
        name = f"{event.system}.{event.invariant}" if event.system else event.invariant
        return Step(
            kind="broke", at=round_time(event.at), what=one_line(f"invariant {name} violated: {event.detail}")
        )

    def _ended(self, position: int, event: Ended | Finished) -> Step | None:
        if isinstance(event, Ended) and self._owners and event.ending.how == "returned":
            return None  # each saga has its own row
        if event.ending.where == LOST_MESSAGE:
            return Step(kind="slept", at=round_time(event.at), what=LOST_MESSAGE)
        is_overall = position and any(one.ending for one in self._history.of(Redelivered))
        what = f"{'outcome of all deliveries: ' if is_overall else ''}{_ending(event.ending)}"
        ending = event.ending
        is_stated = ending.how == "returned" and not ending.is_implied and ending.claim is not Claim.RAISED
        return Step(kind="ended", at=round_time(event.at), what=self._sites.short(what), ok=is_stated)

    def _joins(self, event: Slept | StoreWrite) -> bool:
        last = self._row[-1] if self._row else None
        if isinstance(last, StoreWrite) and isinstance(event, StoreWrite):
            return self._fold and can_fold(last, event)
        return isinstance(last, Slept) and isinstance(event, Slept)

    def _folded(self) -> list[Step]:
        row, self._row = self._row, []
        slept = [event for event in row if isinstance(event, Slept)]
        writes = [event for event in row if isinstance(event, StoreWrite)]
        if slept:
            return [_waited(slept)] if any(event.seconds for event in slept) else []
        return [writes_row(writes, self._faults.number_at(writes[0]), self._sites)] if writes else []


def _state_changed(_: int, event: StateChanged) -> Step:
    what = ", ".join(map(change_text, event.shifts[:_SHIFTS_MAX]))
    if len(event.shifts) > _SHIFTS_MAX:
        what += f" and {len(event.shifts) - _SHIFTS_MAX} more"
    if event.call is None:
        what += " (not by a call)"
    return Step(kind="wrote", at=round_time(event.at), what=one_line(what))


def _logged(record: Logged) -> Step:
    return Step(
        kind="logged", at=round_time(record.at), what=one_line(f"logged {record.level}: {record.text}")
    )


def _clock_jump(called: Called) -> list[Step]:
    jump_s = 0.0 if called.fault is None else FAULTS[called.fault].jump_s
    if not jump_s:
        return []
    what = f"the saga's clock jumped {'ahead' if jump_s > 0 else 'back'} by {_duration(abs(jump_s))}"
    return [Step(kind="slept", at=round_time(called.at), what=what)]


def _waited(slept: list[Slept]) -> Step:
    times = "" if len(slept) == 1 else f" in {len(slept)} waits"
    seconds = sum(event.seconds for event in slept)
    return Step(kind="slept", at=round_time(slept[0].at), what=f"waited {_duration(seconds)}{times}")


def _duration(seconds: float) -> str:
    """Format as `1.5 s`, `10 min` or `48 h`."""
    units = ((3600.0, 3600.0, "h"), (120.0, 60.0, "min"))
    size, unit = next(((size, unit) for least, size, unit in units if seconds >= least), (1.0, "s"))
    return f"{seconds / size:.3g} {unit}"


def _ending(ending: Ending) -> str:
    if ending.is_implied:
        return "returned"
    if ending.claim is not None and ending.how == "returned":
        return "reported a failure" if ending.claim.value == "raised" else f"reported '{ending.claim.value}'"
    if ending.how == "hung" and ending.where:
        return f"the saga {ending.where}"
    where = f" at {ending.where}" if ending.where else ""
    if not ending.errors:
        return f"{ending.how}{where}"
    newest = ending.errors[0]
    return one_line(f"{ending.how} {newest.type}: {newest.text}{where}")
