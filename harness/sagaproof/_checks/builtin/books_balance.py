"""`books-balance`: the systems' invariants hold, and compensated amounts equal the applied amounts."""

from sagaproof._checks.analysis.wording import call_at, effect_text
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.claim import Claim
from sagaproof._model.effect import Effect
from sagaproof._model.event import Applied, InvariantFailed, Wrote
from sagaproof._model.history import History
from sagaproof._model.reversal import amount_left, whole_amount


class BooksBalance(Builtin):
    """Amounts are conserved.

    No invariant of a system is ever violated, except by a duplicate that no client can prevent, or after
    another writer changed the system. If the saga reports *compensated*, the compensations of each effect
    with an amount add up to exactly that amount, unless another writer changed its rows. Reached when an
    effect with an amount was applied.
    """

    slug = "books-balance"
    traits = Traits(
        "basic",
        Mistake.BROKEN_INVARIANT,
        "symptom",
        scope="run",
        needs_journal=False,
        rank=32,
        illustrates=Mistake.INCOMPLETE_COMPENSATION,
    )

    def applies(self, facts: Facts) -> bool:
        """Applies if the saga moves amounts."""
        return facts.amounts

    def judge(self, history: History) -> Verdict:
        """Check the invariants first, then the sums."""
        if not history.index.broke and all(effect.amount is None for effect in history.effects):
            return NOT_REACHED
        broken = _first_broken(history) if history.index.broke else None
        if broken is not None:
            return _broke(history, *broken)
        return _sums(history) if history.claim is Claim.COMPENSATED else HELD


def _first_broken(history: History) -> tuple[InvariantFailed, Applied | None] | None:
    """Return the first system invariant that the saga violated, and the write before it."""
    last: Applied | None = None
    is_others = False
    excused: set[tuple[str, str]] = set()
    meddled: set[str] = set()
    for event in history.events:
        if isinstance(event, Applied):
            last = event
            is_others = event.effect.environment or event.effect.system in meddled
            meddled.discard(event.effect.system)
        elif isinstance(event, Wrote) and last is not None and not event.cause:
            meddled.add(event.system)
        elif isinstance(event, InvariantFailed) and event.system:
            if is_others:
                excused.add((event.system, event.invariant))
            if (event.system, event.invariant) not in excused:
                return event, last
    return None


def _broke(history: History, broke: InvariantFailed, last: Applied | None) -> Verdict:
    call = None if last is None else history.calls[last.effect.call]
    return violated(
        f"invariant {broke.system}.{broke.invariant} was violated: {broke.detail}",
        because="" if call is None else f"{call_at(call)} was the last write before that",
        calls=[] if call is None else [call.index],
    )


def _sums(history: History) -> Verdict:
    for target, undos in history.undone_by.items():
        effect = history.effects[target]
        left = amount_left(effect, undos)
        if left is None or effect.undoes is not None or target in history.shown.gone:
            continue
        if _is_touched_by_others(history, effect):
            continue  # another writer may have reversed a part of it
        if left:
            whole = whole_amount(effect, undos) or 0
            taken = whole - left
            undo = history.calls[undos[-1].call]
            return violated(
                f"reported 'compensated', but the compensation of {effect_text(effect)} was for {taken}, "
                f"not {whole}",
                because=f"{call_at(undo)} was its last compensation",
                calls=[undo.index, effect.call],
            )
    return HELD


def _is_touched_by_others(history: History, effect: Effect) -> bool:
    rows = {(effect.system, change.table, change.key) for change in effect.changes}
    return any(
        (wrote.system, wrote.change.table, wrote.change.key) in rows for _, wrote in history.index.outside
    )
