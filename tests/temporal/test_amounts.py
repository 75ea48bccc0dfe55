"""A compensating activity gives back the amount of its step."""

from dataclasses import dataclass

import pytest
from temporalio import activity, workflow
from temporalio.exceptions import ActivityError
from tests.campaigns import explored, problems
from tests.temporal.rentals import execute, exploring

from sagaproof import observed, write


@dataclass
class Movement:
    account: str
    amount: int


def moving(name):
    @activity.defn(name=name)
    async def run(_movement: Movement) -> None:
        pass

    return run


@workflow.defn
class Payout:
    @workflow.run
    async def run(self, account: str, amount: int) -> str:
        await execute("debit", Movement("ann", 80))
        try:
            await execute("pay", Movement("bob", 80), attempts=1)
        except ActivityError:
            await execute("credit", Movement(account, amount))
            return "compensated"
        return "completed"


@pytest.mark.parametrize(
    ("account", "amount", "expected"),
    [
        ("ann", 80, set()),
        ("ann", 8, {"incomplete-compensation"}),
        ("ann", 800, {"double-compensation"}),
        ("bob", 80, {"ineffective-compensation"}),
    ],
)
def test_an_activity_gives_the_same_amount_to_the_same_account(account, amount, expected):
    test = exploring(
        Payout,
        account,
        amount,
        activities=[moving(name) for name in ("debit", "pay", "credit")],
        systems=[observed("activities", writes=[write("debit", undo="credit"), write("pay")])],
        level="basic",
    )
    assert problems(explored(test, "activities.pay.1=422")) == expected
