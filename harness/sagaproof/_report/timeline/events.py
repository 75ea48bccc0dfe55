"""Timeline rows for agent tool calls, system events, store writes, crashes and restarts."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from sagaproof._model.event import (
    Died,
    Event,
    GaveUp,
    HandlerReturned,
    Notified,
    Paused,
    RecordDamaged,
    Redelivered,
    Relayed,
    Restarted,
    Sent,
    StoreWrite,
    ToolRequested,
    ToolReturned,
    Woke,
)
from sagaproof._model.fault import Damage, Observed
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import History
from sagaproof._model.point import Point
from sagaproof._report.formatting import PathShortener, one_line, round_time, shorten
from sagaproof._report.schema import Step
from sagaproof._report.timeline.calls import args_text, brief_args
from sagaproof._report.timeline.faults import FaultIndex

_TEXT_MAX: Final = 80
_WORD_MAX: Final = 24
_WORDS_MAX: Final = 3
_SUMMARY_MAX: Final = 60
_DAMAGE: Final[dict[str, str]] = {
    Damage.LOST: "is lost",
    Damage.TORN: "is truncated",
    Damage.CORRUPT: "is corrupted",
    Damage.FOREIGN: "is from another version",
}


def agent_rows(events: Iterable[Event]) -> dict[int, Step]:
    """Return a row for each tool call of the agent by position, with the response from the same process."""
    requests: dict[int, ToolRequested] = {}
    results: dict[int, ToolReturned] = {}
    open_at: dict[int, int] = {}
    for position, event in enumerate(events):
        if isinstance(event, ToolRequested):
            requests[position] = event
            open_at[event.step] = position
        elif isinstance(event, ToolReturned) and event.step in open_at:
            results[open_at.pop(event.step)] = event
        elif isinstance(event, Restarted):
            open_at.clear()
    return {position: _agent_row(event, results.get(position)) for position, event in requests.items()}


def _agent_row(request: ToolRequested, result: ToolReturned | None) -> Step:
    brief, response = brief_args(request.args), "no response"
    if result is not None:
        text = shorten(one_line(result.text), _TEXT_MAX)
        response = f"{result.outcome}: {text}" if text else result.outcome
    when = ", after the end" if request.after_end else ""
    if request.rerun:
        when = ", in a new conversation"
    return Step(
        kind="asked",
        at=round_time(request.at),
        what=one_line(f"agent, step {request.step}{when}: {request.tool} {brief}"),
        n=request.step,
        args=args_text(request.args),
        brief=brief,
        key=one_line(request.call_id) or None,
        told=response,
        ok=result is not None and result.outcome == "ok",
    )


def gave_up_row(_: int, event: GaveUp) -> Step:
    """Return the row for the point at which the agent gives up."""
    return Step(kind="gave_up", at=round_time(event.at), what="agent gives up")


def end_of_saga(history: History) -> int | None:
    """Return the position at which the saga ended, if its tasks or its agent went on before `Ended`."""
    found = None
    for position, event in enumerate(history.events[: history.ended_at]):
        if isinstance(event, Restarted):
            found = None  # the ending is that of a later process
        elif found is None and isinstance(event, ToolRequested) and event.after_end:
            found = position
    if found is None and not history.is_interleaved and Redelivered not in history.kinds:
        return history.ending.background
    return found


class EventRows:
    """Builds the rows for system events. An event that is delivered on time gets no delivery row."""

    def __init__(self, history: History, faults: FaultIndex) -> None:
        self._faults = faults
        self._on_time: set[Point] = {e.point for e in history.of(Sent) if e.fault is None}

    def sent(self, _: int, event: Sent) -> Step:
        """Return the row for an event being sent."""
        number = self._faults.number_at(event)
        point = event.point
        return Step(
            kind="event",
            at=round_time(event.at),
            what=f"{point._replace(restart=0)} {event.type}",
            operation=point.operation,
            n=point.n,
            phase=event.phase.value,
            ok=True,
            faults=() if number is None else (number,),
        )

    def relayed(self, _: int, event: Relayed) -> Step | None:
        """Return the row for results that do not reach the model."""
        number = self._faults.number_at(event)
        if number is None:
            return None
        return Step(
            kind="event",
            at=round_time(event.at),
            what=event.point.operation,
            operation=event.point.operation,
            n=event.point.n,
            phase=event.phase.value,
            faults=(number,),
        )

    def notified(self, _: int, event: Notified) -> Step | None:
        """Return the row for a delayed or duplicate delivery."""
        if event.point in self._on_time and not event.late:
            return None
        when = " after the saga finished" if event.late else ""
        again = " again" if event.point.attempt > 1 else ""
        return self._step(event, event.type, f"arrives{again}{when}")

    def heard(self, _: int, event: HandlerReturned) -> Step:
        """Return the row for the handler's result."""
        if event.claim is not None:
            return self._step(event, "the handler", f"reports '{event.claim.value}'", ok=True)
        return self._step(event, "the handler", f"raises {event.error}", ok=False)

    @staticmethod
    def _step(event: Notified | HandlerReturned, what: str, happened: str, *, ok: bool = True) -> Step:
        point = event.point
        return Step(
            kind="event",
            at=round_time(event.at),
            what=what,
            operation=point.operation,
            n=point.n,
            ok=ok,
            happened=one_line(happened),
        )


def can_fold(one: StoreWrite, other: StoreWrite) -> bool:
    """Return whether two consecutive store writes can share a row."""
    same = one.point.operation == other.point.operation and one.kept == other.kept
    return same and one.fault is None and other.fault is None


def writes_row(writes: Sequence[StoreWrite], fault: int | None, sites: PathShortener) -> Step:
    """Return the row for consecutive store writes. `fault` is the number of the fault they met."""
    first, last = writes[0], writes[-1]
    until = f" to {last.point.n}" if len(writes) > 1 else ""
    crashed = first.fault is not None and FAULTS[first.fault].learnt is Observed.DEATH
    became = "written" if first.kept else "lost" if crashed else "failed"
    return Step(
        kind="noted",
        at=round_time(first.at),
        what=f"{_name(first.point)}{until}",
        operation=first.point.operation,
        n=first.point.n,
        phase=first.phase.value,
        attempts=len(writes),
        ok=first.kept,
        happened=became,
        remark=shorten(_records_summary([write.record for write in writes]), _SUMMARY_MAX),
        faults=() if fault is None else (fault,),
        site=sites.short(first.site),
    )


def process_row(_: int, event: Died | RecordDamaged | Paused | Restarted | Woke) -> Step:
    """Return the row for a crash, a corrupted record, a pause, a restart or the end of a pause."""
    at = round_time(event.at)
    if isinstance(event, Restarted):
        does = "recovers" if not event.at_rest else "runs recovery again, after the saga finished"
        what = f"restart {event.restart}: a new process {does}"
        return Step(kind="restarted", at=at, what=what, n=event.restart)
    if isinstance(event, Woke):
        which = f"restart {event.restart}" if event.restart else "the first process"
        return Step(kind="restarted", at=at, what=f"{which} resumes, unaware of the takeover")
    point = event.point
    if isinstance(event, RecordDamaged):
        what = f"{_name(point)} {_DAMAGE[event.harm]}"
        return Step(kind="spoiled", at=at, what=what, operation=point.operation, n=point.n)
    what = f"the process {'crashed' if isinstance(event, Died) else 'was paused'} at {_name(point)}"
    return Step(kind="died", at=at, what=what, operation=point.operation, n=point.n)


def _name(point: Point) -> str:
    """Format a point without its restart count, which earlier rows show."""
    return str(point._replace(restart=0))


def _records_summary(records: Sequence[object]) -> str:
    """Summarize records, omitting the words that each shares with the previous one."""
    gists: list[str] = []
    before: list[str] = []
    for record in records:
        words = _words(record)
        gists.append(" ".join(word for word in words if word not in before))
        before = words
    return "; ".join(filter(None, gists))


def _words(record: object) -> list[str]:
    texts = (one_line(text) for text in _texts(record))
    short = dict.fromkeys(text for text in texts if text and len(text) <= _WORD_MAX)
    return list(short)[:_WORDS_MAX]


def _texts(record: object) -> Iterator[str]:
    if isinstance(record, str):
        yield record
    elif isinstance(record, Mapping):
        for value in record.values():
            yield from _texts(value)
    elif isinstance(record, list):
        for value in record:
            yield from _texts(value)
