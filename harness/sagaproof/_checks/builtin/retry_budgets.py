"""`retry-budgets`: a call is retried neither more nor less often than declared."""

from collections.abc import Mapping
from typing import Final

from sagaproof._checks.analysis.responses import is_nothing_to_undo, response_text
from sagaproof._checks.analysis.retries import GivenUp, Tries, attempts, given_up, join_fewest
from sagaproof._checks.analysis.uncertainty import came_through
from sagaproof._checks.analysis.wording import call_at, call_text, times_text
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.event import Died, Responded
from sagaproof._model.fault import Observed
from sagaproof._model.history import Call, History
from sagaproof._model.operation import EffectClass
from sagaproof._model.point import Phase
from sagaproof._model.redacted_names import is_named_by
from sagaproof.errors import UsageError


class Budgets:
    """The fewest attempts of each undo under each fault, in runs with and without earlier retries.

    Outages are omitted: a saga that met one in a forward call may already know of it when it compensates.
    """

    def __init__(self) -> None:
        self._after: dict[tuple[str, bool, str], Tries] = {}
        self._fresh: dict[tuple[str, bool, str], Tries] = {}

    def observe(self, history: History) -> None:
        """Record the undos that one run gave up."""
        for given in given_up(history):
            if given.fault == "outage" or not _takes_back_a_success(given, history):
                continue
            undo = given.call
            at = (undo.operation.full, "by_key" in undo.first.args, given.fault)
            found = self._after if _was_retried_before(undo.started, history) else self._fresh
            tries = Tries(len(undo.arrivals), (history.script.name, history.plan), undo.index)
            found[at] = tries.fewer(found.get(at))

    def join(self, later: Budgets) -> None:
        """Merge the results of later runs."""
        join_fewest(self._after, later._after)
        join_fewest(self._fresh, later._fresh)

    def conclude(self) -> Verdict:
        """Compare; of several undos the one with the smallest plan is shown."""
        both = [at for at in self._after if at in self._fresh]
        worse = [at for at in both if self._after[at].attempts < self._fresh[at].attempts]
        if not worse:
            return HELD if both else NOT_REACHED
        at = min(worse, key=lambda at: (len(self._after[at].run[1]), worse.index(at)))
        after, fresh = self._after[at], self._fresh[at]
        return violated(
            f"gave up on {at[0]} after {times_text(after.attempts)} when earlier calls had been retried, "
            f"but after {fresh.attempts} when none had",
            because=f"under plan '{fresh.run[1]}' it gets {times_text(fresh.attempts)} for the same failure: "
            "forward calls and compensations share one retry budget",
            calls=[after.call],
            run=after.run,
            beside=fresh.run,
        )


def _takes_back_a_success(given: GivenUp, history: History) -> bool:
    undo = given.call
    if undo.phase is not Phase.UNDO or undo.undoes is None or undo.undoes.call is None:
        return False
    return history.calls[undo.undoes.call].ok and undo in history.undo_calls


def _was_retried_before(position: int, history: History) -> bool:
    return any(
        call.phase is Phase.FORWARD and len(call.arrivals) > 1 and call.arrivals[1].position < position
        for call in history.calls
    )


_ATTEMPTS_MAX: Final = 50
"""More than anybody means to make of one call in one process, if nothing else is declared."""

_PASSING_STATUS: Final = frozenset({408, 425, 429, 500, 502, 503, 504})
_PASSING: Final = frozenset({Observed.REFUSED, Observed.TIMEOUT, Observed.RESET, Observed.TORN})


class RetryBudgets(Builtin):
    """Retries stay within their budget.

    No call is attempted more than 50 times. If `attempts` declares a number for its operation, the call is
    not attempted more often than that with one key, and is not abandoned earlier after a transient failure.
    It may stop early after a rate limit of a day, or after a read shows that the call was applied or that an
    undo has nothing to compensate. The count starts again after a restart and with each tool call of an
    agent. Reached when a call was retried, or failed while a number is declared.

    Compensations have their own budget. Under the same lasting failure, the compensation of a successful call
    gets at least as many attempts in a run with earlier retries as in a run without them.
    """

    slug = "retry-budgets"
    traits = Traits(
        "strict",
        Mistake.RETRY_COUNT,
        "conduct",
        scope="saga",
        needs_journal=True,
        rank=23,
        best_effort="exempt",
        illustrates=Mistake.RETRY_COUNT,
    )

    def __init__(self, attempts: Mapping[str, int] | None = None) -> None:
        self._attempts = dict(attempts or {})
        for pattern, count in self._attempts.items():
            if not _is_number(count):
                raise UsageError(
                    f"attempts= has {count!r} for {pattern!r}",
                    advice="Give the total number of attempts, including the first: 1 means no retry.",
                )

    def applies(self, facts: Facts) -> bool:
        """Applies if any run retries a call."""
        return facts.retried

    def begin(self) -> Budgets:
        """Return an empty record for a new campaign."""
        return Budgets()

    def judge(self, history: History) -> Verdict:
        """Check each call that was retried or failed."""
        reached = False
        for call in history.calls:
            if len(call.arrivals) == 1 and (call.ok or not self._attempts):
                continue
            declared = self._declared(call.operation.full)
            reached = reached or len(call.arrivals) > 1 or declared is not None
            verdict = _judge(history, call, declared)
            if verdict is not None:
                return verdict
        return HELD if reached else NOT_REACHED

    def _declared(self, operation: str) -> int | None:
        """The number of the first pattern that fits."""
        return next((n for pattern, n in self._attempts.items() if is_named_by(operation, pattern)), None)


def _is_number(count: object) -> bool:
    return isinstance(count, int) and not isinstance(count, bool) and count >= 1


def _judge(history: History, call: Call, declared: int | None) -> Verdict | None:
    tried = attempts(history, call)
    most = attempts(history, call, one_key=True) if declared else tried
    if most > (declared or _ATTEMPTS_MAX):
        return None if history.is_usual_twice(call) else _too_often(call, most, declared)
    if declared is not None and tried < declared and _is_given_up(history, call):
        return violated(
            f"gave up on {call_text(call)} after {times_text(tried)}, but attempts= declares {declared}",
            because=f"{call_at(call)} got {response_text(call.last_told)}, which is transient",
            calls=[call.index],
        )
    return None


def _too_often(call: Call, tried: int, declared: int | None) -> Verdict:
    limit = f"attempts= declares {declared}" if declared else f"the default limit is {_ATTEMPTS_MAX}"
    return violated(
        f"made {times_text(tried)} at {call_text(call)}, but {limit}",
        because=f"{call_at(call)} got {response_text(call.last_told)} on its last attempt",
        calls=[call.index],
    )


def _is_given_up(history: History, call: Call) -> bool:
    """Whether the saga chose to stop retrying after a transient failure."""
    last = call.arrivals[-1]
    if call.ok or last.told is None or not _may_pass(last.told) or last.called.fault == "429-huge":
        return False
    if history.ending.how == "hung" or history.asserted or any(history.of(Died)):
        return False
    return not (_was_looked_up(history, call) or _goes_on_anew(history, call) or _was_cut_off(history, call))


def _may_pass(response: Responded) -> bool:
    return (
        response.status in _PASSING_STATUS
        if response.learnt == Observed.STATUS
        else response.learnt in _PASSING
    )


def _was_looked_up(history: History, call: Call) -> bool:
    """Whether a later read of its system could show that another attempt is not needed."""
    return any(
        _is_needless(history, call, arrival.position)
        for other in history.calls
        if other.operation.cls is EffectClass.READ and other.operation.system == call.operation.system
        for arrival in other.arrivals
        if arrival.told_position > call.started and arrival.told is not None
        if arrival.told.ok or (is_nothing_to_undo(arrival.told) and arrival.called.fault is None)
    )


def _is_needless(history: History, call: Call, at: int) -> bool:
    """Whether a call has done its work, even by changing nothing, or is an undo with no effect to undo."""
    if call.effects or (came_through(call, at) and not call.rejections):
        return True
    if call.undoes is None or call.undoes.call is None:
        return call.undoes is not None or (bool(call.operation.undoes) and came_through(call, at))
    targets = history.calls[call.undoes.call].effects
    return all(history.applied_at[effect.id] > at or effect not in history.residue for effect in targets)


def _goes_on_anew(history: History, call: Call) -> bool:
    """Whether the operation was called again later with other arguments, which also counts as a retry."""
    return any(
        other.operation is call.operation and other.phase is call.phase and other.started > call.started
        for other in history.calls
    )


def _was_cut_off(history: History, call: Call) -> bool:
    """Whether another call of the same phase failed since, which may have cancelled this one."""
    return any(
        not other.ok
        and other is not call
        and other.phase is call.phase
        and other.arrivals[-1].told_position > call.started
        for other in history.calls
    )
