"""Read escalations: which effects they name, and which of them the saga closed again."""

from collections.abc import Iterable, Mapping, Sequence

from sagaproof._model.effect import Effect
from sagaproof._model.event import Event
from sagaproof._model.mentions import mentions, words_of
from sagaproof._model.operation import TableInfo
from sagaproof._model.reversal import closed_by


def words_of_cases(cases: Iterable[Effect]) -> frozenset[str]:
    """Return the words in the requests of escalations and in the rows that they wrote."""
    words: frozenset[str] = frozenset()
    for case in cases:
        rows = [change.after for change in case.changes]
        words |= words_of((case.args, *rows))
    return words


def closing_effects(
    cases: Iterable[Effect],
    events: Sequence[Event],
    applied_at: Sequence[int],
    tables: Mapping[tuple[str, str], TableInfo],
) -> dict[int, Effect]:
    """Return the effect that closed each closed escalation, by the id of the escalation."""
    closed = {}
    for case in cases:
        closing = closed_by(case, events[applied_at[case.id] + 1 :], tables)
        if closing is not None:
            closed[case.id] = closing
    return closed


def still_needed(
    closed: Mapping[int, Effect], cases: Sequence[Effect], residue: Iterable[Effect]
) -> dict[int, Effect]:
    """Select the `closed` escalations with a name of a remaining effect that no open one has."""
    open_words = words_of_cases(case for case in cases if case.id not in closed)
    unmentioned = []
    for effect in residue:
        names = (effect.ref, effect.key, effect.operation)
        unmentioned += [name for name in names if not mentions(open_words, name)]
    needed = {}
    for case in cases:
        words = words_of_cases([case])
        if case.id in closed and any(mentions(words, name) for name in unmentioned):
            needed[case.id] = closed[case.id]
    return needed
