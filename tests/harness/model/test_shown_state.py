"""Whose changes a path still shows, for sequences of steps and undos."""

import pytest

from sagaproof._model.effect import Effect
from sagaproof._model.event import Applied, Called, Shift, StateChanged
from sagaproof._model.fault import FORWARDED
from sagaproof._model.history_index import Index
from sagaproof._model.operation import EffectClass, Operation
from sagaproof._model.point import Phase, Point
from sagaproof._model.shown_state import shown_state

CLASS = EffectClass.COMPENSABLE
OPERATIONS = {
    "s.do": Operation("s", "do", CLASS, traits=frozenset({FORWARDED})),
    "s.undo": Operation("s", "undo", CLASS, undoes=("do",), traits=frozenset({FORWARDED})),
}
STEP, OTHER = "step", "another writer"


def judged(value, *writes):
    """Each write is its author and the new value. A number is the undo of the call with that index."""
    events, number = [], 0
    for author, after in writes:
        shifts, value = (Shift("x", "", value, after),), after
        if author == OTHER:
            events.append(StateChanged(0, None, shifts, is_foreign=True))
            continue
        name, phase, undoes = ("do", Phase.FORWARD, None) if author == STEP else ("undo", Phase.UNDO, author)
        events += [
            Called(0, number, Point(f"s.{name}", number + 1), phase, {}, None, None, "", None),
            Applied(
                0, Effect(number, number, "s", name, CLASS, None, None, None, {}, (), undoes), False, False
            ),
            StateChanged(0, number, shifts),
        ]
        number += 1
    index = Index(events, OPERATIONS)
    shown = shown_state(events, index.calls, index.effects)
    remaining = {step: leftovers[0].shift[2:] for step, leftovers in shown.remaining.items()}
    return shown.gone & shown.touched, remaining, [stray.cause.name for stray in shown.strays]


@pytest.mark.parametrize(
    ("writes", "gone", "remaining"),
    [
        ([(1, "b"), (0, "a")], {0, 1}, {}),
        ([(0, "a")], {0, 1}, {}),
        ([(1, "b")], {1}, {0: ("a", "b")}),
        ([], set(), {1: ("b", "c")}),
        ([(0, "a"), (1, "b")], {0}, {1: ("a", "b")}),
        ([(1, "z")], set(), {1: ("b", "z")}),
        ([(OTHER, "z")], set(), {}),
    ],
    ids=["in order", "at once", "last", "none", "oldest first", "wrong value", "overwritten"],
)
def test_a_value_belongs_to_its_last_writer(writes, gone, remaining):
    assert judged("a", (STEP, "b"), (STEP, "c"), *writes) == (gone, remaining, [])


@pytest.mark.parametrize(
    ("writes", "gone", "remaining", "strays"),
    [
        ([(0, 8), (1, 10)], {0, 1}, {}, []),
        ([(0, 10)], {0, 1}, {}, []),
        ([(0, 8)], {0}, {1: (10, 8)}, []),
        ([(1, 8)], set(), {0: (9, 8), 1: (9, 8)}, []),
        ([(0, 8), (1, 11)], {0}, {}, ["TOO_MUCH"]),
        ([(OTHER, 2), (1, 4), (0, 5)], {0, 1}, {}, []),
        ([(OTHER, 10)], set(), {0: (11, 10), 1: (12, 10)}, []),
    ],
    ids=["any order", "at once", "first", "part", "too much", "beside another", "hidden by another"],
)
def test_each_step_has_its_share_of_a_counter(writes, gone, remaining, strays):
    assert judged(10, (STEP, 9), (STEP, 7), *writes) == (gone, remaining, strays)


def test_a_step_does_not_take_back_a_duplicate_before_it():
    gone, remaining, _ = judged(0, (STEP, 10), (STEP, 20), (STEP, 10))

    assert (gone, remaining.keys()) == (set(), {0, 1, 2})
