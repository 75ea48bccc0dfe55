"""Checks hold a saga to what it can know: not to an answer that was torn off, or died with its process."""

from collections.abc import Callable
from contextlib import suppress
from typing import Any

import pytest

from sagaproof._checks.builtin.ambiguous_pivot_is_pivot import AmbiguousPivotIsPivot
from sagaproof._checks.builtin.no_silent_residue import NoSilentResidue
from sagaproof._checks.builtin.no_undo_skipped import NoUndoSkipped
from sagaproof._checks.protocol import State
from sagaproof._model.history import History

Run = Callable[..., History]
DEATHS = [
    ("hotel.book.1=crash-after", False),
    ("notes.add.2=crash-before", False),
    ("notes.add.2=crash-after", True),
]


def books(world: Any) -> None:
    note = world.durable(str, name="notes.add")
    note("about to book")
    note(world.direct.hotel.book(guest="ann")["id"])


@pytest.mark.parametrize(("plan", "known"), DEATHS)
def test_a_case_has_to_name_the_object_once_it_was_written_down(
    restarted: Run, plan: str, *, known: bool
) -> None:
    def tells(world: Any) -> str:
        world.direct.desk.open_case(text="hotel.book may have been done", key="case")
        return "escalated"

    verdict = NoSilentResidue().judge(restarted(books, tells, plan))
    assert verdict.state is (State.VIOLATED if known else State.HELD)


@pytest.mark.parametrize(("plan", "known"), DEATHS)
def test_what_is_left_is_always_found_and_counts_as_skipped_if_it_was_known(
    restarted: Run, plan: str, *, known: bool
) -> None:
    history = restarted(books, lambda _: "compensated", plan)
    assert NoSilentResidue().judge(history).state is State.VIOLATED
    assert NoUndoSkipped().judge(history).state is (State.VIOLATED if known else State.NOT_REACHED)


@pytest.mark.parametrize("fault", ["lost", "torn"])
def test_a_fence_whose_answer_did_not_arrive_settles_nothing(run: Run, fault: str) -> None:
    def saga(world: Any) -> None:
        credit = world.direct.bank.issue(to="ann", amount=3, key="k1")["id"]
        try:
            world.direct.mail.send(to="ann", key="k2")
        except OSError:
            with suppress(OSError):
                world.direct.mail.undo_by_key("send", "k2")
            world.direct.bank.reverse(credit=credit)

    history = run(saga, f"mail.send.1=lost,mail.undo_send.1={fault}")
    assert AmbiguousPivotIsPivot().judge(history).state is State.VIOLATED
