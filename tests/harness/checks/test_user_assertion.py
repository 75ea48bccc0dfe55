"""`user-assertion` reports an assertion of the test body."""

from collections.abc import Callable
from contextlib import suppress
from typing import Any

from tests.messages import assert_message

from sagaproof._checks.protocol import State, Verdict

Judged = Callable[..., dict[str, Verdict]]
SLUG = "user-assertion"


def asserts(world: Any) -> None:
    with suppress(TimeoutError):
        world.direct.bank.issue(to="ann", amount=3, key="k1")
    assert len(world.bank.credits) == 1, "ann has no credit"


def asserts_inside(world: Any) -> None:
    asserts(world)


def test_a_failed_assertion_of_the_body_is_found(judged: Judged) -> None:
    verdict = judged(asserts, "bank.issue.1=timeout")[SLUG]

    assert verdict.state is State.VIOLATED
    assert_message(verdict.claim, "ann has no credit")
    assert_message(verdict.because, "test_user_assertion.py:")


def test_the_saga_has_then_claimed_nothing(judged: Judged) -> None:
    def asserts_a_residue(world: Any) -> None:
        world.direct.bank.issue(to="ann", amount=3, key="k1")
        assert not world.bank.credits, "no credit was wanted"

    verdicts = judged(asserts_a_residue)

    assert {slug for slug, v in verdicts.items() if v.state is State.VIOLATED} == {SLUG}


def test_an_assertion_that_held_is_not_seen(judged: Judged) -> None:
    assert judged(asserts)[SLUG].state is State.NOT_REACHED
    assert judged(asserts, "bank.issue.1=lost")[SLUG].state is State.NOT_REACHED


def test_an_assertion_inside_the_saga_is_an_error_of_the_saga(judged: Judged) -> None:
    assert judged(asserts_inside, "bank.issue.1=timeout")[SLUG].state is State.NOT_REACHED
