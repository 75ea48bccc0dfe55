"""`undo-commutes`: the final state is the same whether a call arrives before or after its compensation."""

from collections.abc import Hashable, Iterator
from typing import NamedTuple

from sagaproof._checks.analysis.final_rows import final_rows
from sagaproof._checks.analysis.wording import call_text
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, RunName, Verdict, violated
from sagaproof._model.claim import Claim
from sagaproof._model.event import Landed
from sagaproof._model.fault import Application, Observed
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import Call, History
from sagaproof._model.plan import Injection
from sagaproof._model.point import Point

_Pair = tuple[str, Point, frozenset[tuple[Injection, Hashable]], Claim | None]
"""What two runs share that differ in when one call landed: script, point, other faults as met, claim."""


class UndoCommutes(Builtin):
    """A call and its compensation commute.

    Take two runs in which a call times out and the saga compensates it. In one the request arrives before the
    compensation, and in the other after it. If both report the same outcome, their final rows are equal. The
    runs differ in nothing else: the timeout occurs once, and every other fault hits the same calls. Runs that
    escalate are ignored, because their escalations may differ. Reached when two such runs exist.
    """

    slug = "undo-commutes"
    traits = Traits(
        "strict",
        Mistake.LATE_EFFECT,
        "conduct",
        scope="saga",
        needs_journal=False,
        rank=13,
        illustrates=Mistake.LATE_EFFECT,
    )

    def applies(self, _facts: Facts) -> bool:
        """Applies only to runs that compensate a call with an unknown outcome."""
        return False

    def begin(self) -> Landings:
        """Return an empty record for a new campaign."""
        return Landings()


class _End(NamedTuple):
    """The final rows of a run in which a call was compensated, and the calls concerned."""

    rows: tuple[Hashable, ...]
    names: tuple[str, ...]
    run: RunName
    call: str
    calls: tuple[int, int]


class Landings:
    """The final states of comparable runs, split by whether the request arrived in time or late."""

    def __init__(self) -> None:
        self._in_time: dict[_Pair, _End] = {}
        self._late: dict[_Pair, list[_End]] = {}

    def observe(self, history: History) -> None:
        """Record one run."""
        if history.cases or history.index.outside or history.claim in {None, Claim.COMPLETED}:
            return
        for injection in history.plan:
            fault = FAULTS[injection.fault]
            is_plain = fault.learnt is Observed.TIMEOUT and injection.times == 1 and not fault.outlasts_key
            if is_plain and fault.applied in {Application.YES, Application.LATE}:
                self._observe_landing(history, injection, late=fault.applied is Application.LATE)

    def _observe_landing(self, history: History, injection: Injection, *, late: bool) -> None:
        call = next((c for c in history.calls if c.first.point == injection.point), None)
        undo = None if call is None else next(_undos(history, call, late=late), None)
        if call is None or undo is None:
            return
        rows = sorted(final_rows(history), key=lambda row: repr(row.meaning))
        end = _End(
            tuple(row.meaning for row in rows),
            tuple(f"{row.system}.{row.table}[{row.key}]" for row in rows),
            (history.script.name, history.plan),
            call_text(call),
            (call.index, undo.index),
        )
        others = frozenset((other, _met(history, other)) for other in history.plan if other is not injection)
        pair = (history.script.name, injection.point, others, history.claim)
        if late:
            self._late.setdefault(pair, []).append(end)
        else:
            self._in_time.setdefault(pair, end)

    def join(self, later: Landings) -> None:
        """Merge the results of later runs."""
        for pair, ends in later._late.items():
            self._late.setdefault(pair, []).extend(ends)
        for pair, end in later._in_time.items():
            self._in_time.setdefault(pair, end)

    def conclude(self) -> Verdict:
        """Compare; of several that differ, the one with the smallest plan is shown."""
        late = ((at, end) for at, ends in self._late.items() for end in ends)
        both = [(self._in_time[at], end) for at, end in late if at in self._in_time]
        differ = [pair for pair in both if pair[0].rows != pair[1].rows]
        if not differ:
            return HELD if both else NOT_REACHED
        return _differs(*min(differ, key=lambda pair: len(pair[1].run[1])))


def _met(history: History, injection: Injection) -> Hashable:
    """What a fault met: the same point can be the undo of another call in another run, or not be reached."""
    call = next((c for c in history.calls for one in c.arrivals if one.called.point == injection.point), None)
    target = None if call is None or call.undoes is None else call.undoes.call
    return (history.injected.get(injection), None if target is None else history.calls[target].first.point)


def _undos(history: History, call: Call, *, late: bool) -> Iterator[Call]:
    """Return the successful undos of a call. For a `late` call, only those that preceded its arrival."""
    landed = (at for at, e in enumerate(history.events) if isinstance(e, Landed) and e.call == call.index)
    at = next(landed, -1)
    return (
        undo for undo in history.undos_of.get(call.index, ()) if undo.ok and (not late or undo.started < at)
    )


def _differs(in_time: _End, late: _End) -> Verdict:
    left = next(
        name
        for one, other in ((late, in_time), (in_time, late))
        for name, row in zip(one.names, one.rows, strict=True)
        if one.rows.count(row) != other.rows.count(row)
    )
    return violated(
        f"the final state depends on whether {late.call} arrives before or after its compensation",
        because=f"{left} differs from the run with plan '{in_time.run[1]}', where the call arrived first",
        calls=late.calls,
        run=late.run,
        beside=in_time.run,
    )
