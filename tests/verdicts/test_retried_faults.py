"""A retry hides no error path, whoever makes it and however long it goes on."""

import sqlite3
from contextlib import closing, suppress

import httpx
import pytest
import tenacity
from tests.campaigns import explored, found, problems

from sagaproof import ToolError, database, explore

with_tenacity = tenacity.retry(stop=tenacity.stop_after_attempt(3), reraise=True)


def in_a_loop(function, attempts=3):
    def retrying(**arguments):
        for _ in range(attempts - 1):
            with suppress(ToolError, TimeoutError, sqlite3.Error):
                return function(**arguments)
        return function(**arguments)

    return retrying


def story(retry, rollback, **options):
    @explore(level="basic", **options)
    def test(world):
        world.billing.add_customer("cus_7")
        world.crm.add_ticket("9104")
        billing, crm = world.direct.billing, world.direct.crm
        credit = retry(billing.issue_credit)(customer="cus_7", amount=900, key="credit")
        try:
            retry(crm.set_ticket_status)(ticket_id="9104", status="solved", key="status")
        except ToolError, TimeoutError:
            rollback(lambda: retry(billing.reverse_credit)(credit_id=credit["id"], key="undo"))
            raise

    return explored(test)


def compensate(undo):
    undo()


def forget(_undo):
    pass


def swallow(undo):
    with suppress(ToolError, TimeoutError):
        undo()


@pytest.mark.parametrize("retry", [in_a_loop, with_tenacity], ids=["loop", "tenacity"])
@pytest.mark.parametrize(
    ("rollback", "expected"),
    [(compensate, set()), (forget, {"missing-compensation"}), (swallow, {"silent-compensation-failure"})],
)
def test_the_error_path_behind_a_retry_is_judged(retry, rollback, expected):
    assert problems(story(retry, rollback)) == expected


def test_the_number_of_runs_does_not_grow_with_the_attempts():
    few, many = (story(lambda call, n=n: in_a_loop(call, n), compensate) for n in (2, 40))
    assert few.runs == many.runs


def test_a_fault_that_is_not_retried_is_not_prolonged():
    default, once = (
        story(lambda call: call, compensate),
        story(lambda call: call, compensate, durations=["once"]),
    )
    assert default.runs == once.runs


def test_chosen_durations_are_not_prolonged():
    assert problems(story(in_a_loop, forget, durations=["once"])) == set()


def test_an_endless_retry_costs_one_more_run_for_each_fault():
    campaign = story(tenacity.retry, compensate)
    assert problems(campaign) == {"no-end"}
    assert campaign.runs == 1 + 2 * 4 * 2  # two steps, four faults, once and on every attempt


def test_a_retried_commit_fails_until_the_code_gives_up(tmp_path):
    path = tmp_path / "orders.db"

    def execute(sql):
        with closing(sqlite3.connect(path)) as db, db:
            db.execute(sql)

    execute("CREATE TABLE credits (amount INTEGER)")

    @explore(level="basic", systems=["billing", database(path)])
    def test(world):
        world.billing.add_customer("cus_7")
        world.direct.billing.issue_credit(customer="cus_7", amount=900)
        in_a_loop(execute)(sql="INSERT INTO credits VALUES (900)")

    campaign = explored(test)
    assert problems(campaign) == {"missing-compensation"}
    assert {plan for _, plan in found(campaign)} == {"db.commit.1=commit-fails/all"}
    assert problems(explored(test, "db.commit.1=commit-fails/all")) == {"missing-compensation"}


@pytest.mark.parametrize("over_http", [False, True])
def test_an_undo_that_retries_by_recursion_does_not_end(over_http):
    @explore(level="basic", families=["rejection"])
    def test(world):
        world.billing.add_customer("cus_7")
        world.crm.add_ticket("9104")
        credit = world.direct.billing.issue_credit(customer="cus_7", amount=900)["id"]

        def undo(frames=7):
            if frames:  # as through decorators, so that the stack is full before the limit of calls
                return undo(frames - 1)
            try:
                if over_http:
                    return client.post(f"https://billing.test/credits/{credit}/reverse").raise_for_status()
                return world.direct.billing.reverse_credit(credit_id=credit)
            except Exception:  # noqa: BLE001
                return undo()

        try:
            world.direct.crm.set_ticket_status(ticket_id="9104", status="solved")
        except ToolError, TimeoutError:
            with httpx.Client() as client:
                undo()
            raise

    assert problems(explored(test)) == {"no-end"}
