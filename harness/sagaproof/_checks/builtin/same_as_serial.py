"""`same-as-serial`: sagas that overlap end as they would one after the other."""

from collections import Counter
from collections.abc import Callable, Hashable

from sagaproof._checks.analysis.committed_rows import compare_rows, has_pending_outbox
from sagaproof._checks.analysis.wording import call_at, reported
from sagaproof._checks.base import Builtin, Mistake, Traits, about
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.effect import Effect
from sagaproof._model.history import History
from sagaproof._model.interleaving import completed_sagas, owners


class SameAsSerial(Builtin):
    """The sagas of `world.together` are serializable.

    No request takes effect more often than in every fault-free serial order, and neither does an operation of
    the sagas that report *completed*. If at least the same sagas complete as in a serial order, the number of
    effects of each operation and the business tables equal those of some serial order. After a fault, that is
    required only if all sagas complete. A saga may always give up and compensate. Reached by any run of
    several sagas other than the first.
    """

    slug = "same-as-serial"
    traits = Traits(
        "basic",
        Mistake.DUPLICATE_WRITE,
        "symptom",
        scope="run",
        needs_journal=False,
        rank=4,
        illustrates=Mistake.RACE,
    )

    def applies(self, _facts: Facts) -> bool:
        """Applies only if the test calls `world.together`."""
        return False

    def judge(self, history: History) -> Verdict:
        """Compare the final state with that of each serial order."""
        serial = [one for one in history.serial if one.ending.how != "hung"]
        if not serial or history.ending.how == "hung":
            return NOT_REACHED
        completed, owner = completed_sagas(history), owners(history)
        of_completed = [one for one in history.residue if owner[history.applied_at[one.id]] in completed]
        surplus = _surplus(history, history.residue, serial, History.meaning) or _surplus(
            history, of_completed, serial, lambda _, effect: effect.full
        )
        if surplus is not None:
            duplicates = fates_of(history).duplicates
            return about([fate for fate in duplicates if not self.policy.tolerates(fate)], surplus)
        is_excused = (
            history.cases or history.has_skipped_steps or any(one.environment for one in history.effects)
        )
        has_failed = history.plan.faults and len(completed) < len({*owner} - {0})
        if is_excused or has_failed or not any(completed >= completed_sagas(one) for one in serial):
            return HELD
        if any(has_pending_outbox(history, one) for one in serial) and history.plan.faults:
            return HELD
        verdicts = [_compare(history, one) for one in serial]
        return HELD if HELD in verdicts else verdicts[0]


def _surplus(
    history: History,
    effects: list[Effect],
    serial: list[History],
    kind: Callable[[History, Effect], Hashable],
) -> Verdict | None:
    """Report effects of a kind that the serial orders have too, but less often."""
    most: Counter[Hashable] = Counter()
    for one in serial:
        most |= Counter(kind(one, effect) for effect in one.residue)
    for which, count in Counter(kind(history, effect) for effect in effects).items():
        if count > most[which] > 0:
            calls = [history.calls[effect.call] for effect in effects if kind(history, effect) == which]
            return violated(
                f"{reported(history)}, but {calls[0].operation.full} was applied {_times(count)}, and "
                f"at most {_times(most[which])} if they run one after the other",
                because=" and ".join(map(call_at, dict.fromkeys(calls))) + " took effect",
                calls=[call.index for call in reversed(calls)],
            )
    return None


def _compare(history: History, serial: History) -> Verdict:
    ours, theirs = (Counter(effect.full for effect in one.residue) for one in (history, serial))
    for name in theirs - ours:
        return violated(
            f"{reported(history)}, but {name} was applied {_times(ours[name])}, and {_times(theirs[name])} "
            "if they run one after the other",
            calls=[call.index for call in history.calls if call.operation.full == name],
        )
    return compare_rows(history, serial, "a serial order")


def _times(count: int) -> str:
    return {1: "once", 2: "twice"}.get(count, f"{count} times")
