"""`rest-is-rest` finds what comes about after the saga has ended."""

from collections.abc import Callable
from typing import Any

from tests.messages import assert_message

from sagaproof._checks.protocol import State, Verdict

Judged = Callable[..., dict[str, Verdict]]
SLUG = "rest-is-rest"


def takes_a_timeout_for_a_no(world: Any) -> str | None:
    try:
        world.direct.bank.issue(to="ann", amount=3, key="k1")
    except TimeoutError:
        return "refused"
    return None


def fences(world: Any) -> str | None:
    try:
        world.direct.bank.issue(to="ann", amount=3, key="k1")
    except TimeoutError:
        world.direct.bank.undo_by_key("issue", "k1")
        return "compensated"
    return None


def tells(world: Any) -> str | None:
    try:
        world.direct.bank.issue(to="ann", amount=3, key="k1")
    except TimeoutError:
        world.direct.desk.open_case(text="bank.issue under key k1: unknown")
        return "escalated"
    return None


def retries(world: Any) -> None:
    try:
        world.direct.bank.issue(to="ann", amount=3, key="k1")
    except TimeoutError:
        world.direct.bank.issue(to="ann", amount=3, key="k1")


def test_an_effect_after_the_end_is_found(judged: Judged) -> None:
    verdict = judged(takes_a_timeout_for_a_no, "bank.issue.1=late-end")[SLUG]

    assert verdict.state is State.VIOLATED
    assert_message(verdict.claim, "'refused'", "bank.issue cr_1 (3)")
    assert verdict.calls == (0,)


def test_a_fenced_absorbed_or_tracked_effect_holds(judged: Judged) -> None:
    for saga in (fences, tells, retries):
        assert judged(saga, "bank.issue.1=late-end")[SLUG].state is State.HELD


def test_an_effect_that_lands_before_the_end_is_ignored(judged: Judged) -> None:
    assert judged(takes_a_timeout_for_a_no, "bank.issue.1=lost")[SLUG].state is State.NOT_REACHED


def test_a_delayed_request_is_described_as_delayed(judged: Judged) -> None:
    because = judged(takes_a_timeout_for_a_no, "bank.issue.1=late-end")[SLUG].because
    assert_message(because, "bank.issue.1")
