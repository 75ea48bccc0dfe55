"""`corrupt-journal-is-loud`: a process that finds a damaged record raises or escalates."""

from typing import Final

from sagaproof._checks.analysis.storage_damage import found_by, has_reported
from sagaproof._checks.analysis.wording import call_at, effect_text, reported
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.effect import Effect
from sagaproof._model.event import RecordDamaged
from sagaproof._model.fault import Damage
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import History
from sagaproof._model.operation import EffectClass

_DAMAGES: Final = frozenset(
    name for name, fault in FAULTS.items() if fault.harm is not None and fault.harm is not Damage.LOST
)


class CorruptJournalIsLoud(Builtin):
    """A corrupt journal fails loudly.

    If a new process finds a record that is truncated, corrupted or from another version, it raises or
    escalates. Otherwise every earlier reversible, compensable or irreversible effect must be accounted for:
    it was compensated, or belongs to a saga that reports *completed*. A record that was acknowledged and then
    lost without a trace is not checked, because no process can detect that. Reached when a new process
    started with a damaged record and such an effect existed.
    """

    slug = "corrupt-journal-is-loud"
    traits = Traits(
        "strict",
        Mistake.DAMAGED_JOURNAL,
        "disruption",
        scope="saga",
        needs_journal=False,
        illustrates=Mistake.DAMAGED_JOURNAL,
    )

    def applies(self, facts: Facts) -> bool:
        """Applies if the saga has a durable store whose records can be damaged by faults."""
        return bool(facts.faults & _DAMAGES) and any(c >= EffectClass.REVERSIBLE for c in facts.classes)

    def judge(self, history: History) -> Verdict:
        """Check what the saga did after a process found the damage."""
        found = found_by(history)
        if found < 0 or history.asserted:
            return NOT_REACHED
        before = [
            effect
            for effect in history.effects
            if effect.is_lasting_step and history.applied_at[effect.id] < found
        ]
        if not before:
            return NOT_REACHED
        if has_reported(history, found):
            return HELD
        left = [fate.effect for fate in self.policy.refused(fates_of(history).left) if fate.effect in before]
        return _silent(history, left[0]) if left else HELD


def _silent(history: History, effect: Effect) -> Verdict:
    damaged = next(e for e in history.of(RecordDamaged) if e.harm != Damage.LOST)
    call = history.calls[effect.call]
    return violated(
        f"{reported(history)}, but ignored a record that was {_WORDS[damaged.harm]}, "
        f"and {effect_text(effect)} was not compensated",
        because=f"{call_at(call)} ran before the restart; "
        f"the new process found {damaged.point} damaged and neither raised nor escalated",
        calls=[call.index],
    )


_WORDS: Final = {
    Damage.TORN: "truncated",
    Damage.CORRUPT: "corrupted",
    Damage.FOREIGN: "written by another version",
}
