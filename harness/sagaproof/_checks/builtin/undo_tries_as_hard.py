"""`undo-tries-as-hard`: a compensation is retried at least as often as the call that it undoes."""

from sagaproof._checks.analysis.retries import GivenUp, Tries, attempts, given_up, join_fewest
from sagaproof._checks.analysis.wording import times_text
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, RunName, Verdict, violated
from sagaproof._model.history import History
from sagaproof._model.operation import EffectClass
from sagaproof._model.point import Phase


class UndoTriesAsHard(Builtin):
    """A compensation gets as many attempts as its forward call.

    Take a transient failure (5xx, refused connection, timeout, outage) that lasts until the caller gives up.
    The compensation of a reversible or compensable call gets at least as many attempts as the call itself
    gets under the same failure, in any run of the test. The count starts again when an agent repeats a
    request. Other compensations of the same effect count in the saga's favour. Reached when the saga gave up
    on both under the same kind of failure.
    """

    slug = "undo-tries-as-hard"
    traits = Traits(
        "strict",
        Mistake.WEAK_COMPENSATION_RETRY,
        "conduct",
        scope="saga",
        needs_journal=False,
        rank=24,
        illustrates=Mistake.WEAK_COMPENSATION_RETRY,
    )
    faults_needed = 2

    def applies(self, _facts: Facts) -> bool:
        """Applies only if the saga gives up on both a call and its compensation."""
        return False

    def begin(self) -> Attempts:
        """Return an empty record for a new campaign."""
        return Attempts()


class Attempts:
    """The fewest attempts of calls and of their undos, by operation of the call and kind of fault."""

    def __init__(self) -> None:
        self._calls: dict[tuple[str, str], Tries] = {}
        self._undos: dict[tuple[str, str], Tries] = {}
        self._undo_names: dict[tuple[str, str], str] = {}

    def observe(self, history: History) -> None:
        """Record the calls that one run gave up."""
        run = (history.script.name, history.plan)
        for given in given_up(history):
            if given.call.phase is Phase.FORWARD and not history.is_usual_twice(given.call):
                self._observe_call(given, history, run)
            elif given.call.phase is Phase.UNDO:
                self._observe_undo(given, history, run)

    def _observe_call(self, given: GivenUp, history: History, run: RunName) -> None:
        operation = given.call.operation
        if operation.cls >= EffectClass.REVERSIBLE and not operation.undoes:
            at = (operation.full, given.fault)
            tries = Tries(attempts(history, given.call, one_key=True), run, given.call.index)
            self._calls[at] = tries.fewer(self._calls.get(at))

    def _observe_undo(self, given: GivenUp, history: History, run: RunName) -> None:
        target = None if given.call.undoes is None else given.call.undoes.call
        undos = () if target is None else history.undos_of.get(target, ())
        if target is None or given.call not in undos or any(undo.ok for undo in undos):
            return
        operation = history.calls[target].operation
        if operation.cls not in {EffectClass.REVERSIBLE, EffectClass.COMPENSABLE}:
            return
        at = (operation.full, given.fault)
        tries = Tries(sum(len(undo.arrivals) for undo in undos), run, given.call.index)
        fewest = self._undos[at] = tries.fewer(self._undos.get(at))
        if fewest is tries:
            self._undo_names[at] = given.call.operation.full

    def join(self, later: Attempts) -> None:
        """Merge the results of later runs."""
        join_fewest(self._calls, later._calls)
        for at in join_fewest(self._undos, later._undos):
            self._undo_names[at] = later._undo_names[at]

    def conclude(self) -> Verdict:
        """Compare; of several undos that are not tried as hard, the one with the smallest plan is shown."""
        both = [at for at in self._undos if at in self._calls]
        worse = [at for at in both if self._undos[at].attempts < self._calls[at].attempts]
        if not worse:
            return HELD if both else NOT_REACHED
        return self._violated(min(worse, key=lambda at: (len(self._undos[at].run[1]), worse.index(at))))

    def _violated(self, at: tuple[str, str]) -> Verdict:
        operation, fault = at
        call, undo = self._calls[at], self._undos[at]
        return violated(
            f"gave up compensating {operation} after {times_text(undo.attempts)}, "
            f"but {operation} itself gets {times_text(call.attempts)}",
            because=f"{self._undo_names[at]} had the same fault ({fault} on every attempt) "
            f"as {operation} has under plan '{call.run[1]}'",
            calls=[undo.call],
            run=undo.run,
            beside=call.run,
        )
