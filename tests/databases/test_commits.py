"""Commits get faults, and their rows are judged, with every driver."""

import logging
from contextlib import suppress

import httpx
import pytest
from tests.campaigns import error_of, explored, found, gaps, problems, text_of
from tests.databases.conftest import every_async_driver, every_driver
from tests.messages import assert_message

from sagaproof import database, explore

CANCELLED = {"orders": {"status": "failed"}}
RESERVE = (
    "UPDATE products SET stock = stock - 1 WHERE sku = 'mug'",
    "INSERT INTO orders (status) VALUES ('new')",
)
RESTOCK = "UPDATE products SET stock = stock + 1 WHERE sku = 'mug'"
FAIL, PAY = "UPDATE orders SET status = 'failed'", "UPDATE orders SET status = 'paid'"


def commit(shop, *statements):
    with shop.transaction() as execute:
        for sql in statements:
            execute(sql)


def send(world):
    world.direct.mail.send(to="ada@example.com", subject="Order", body="Thanks", key="receipt")


def checkout_test(shop, on_failure, **options):
    @explore(systems=["billing", database(shop.target, cancelled=CANCELLED)], **{"level": "basic", **options})
    def test(world):
        world.billing.add_customer("cus_7")
        commit(shop, *RESERVE)
        try:
            world.direct.billing.charge(customer="cus_7", amount=900, key="order-1")
        except Exception:
            commit(shop, *on_failure)
            raise

    return test


def test_a_failed_saga_that_restores_its_rows_passes(shop):
    campaign = explored(checkout_test(shop, [RESTOCK, FAIL]))
    assert found(campaign) == set()
    assert gaps(campaign) == []
    assert ("failed-compensation", "db.commit") in campaign.warnings


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("on_failure", "named"),
    [([FAIL], ["db.products[mug].stock", "5 -> 4"]), ([RESTOCK], ["db.orders[1]"])],
)
def test_a_row_that_is_left_behind_is_found(shop, on_failure, named):
    campaign = explored(checkout_test(shop, on_failure))
    assert found(campaign) == {("rows-match-outcome", "billing.charge.1=422")}
    assert problems(campaign) == {"rows-left-behind"}
    assert_message(campaign.findings[0].says, *named)
    assert "products mug stock 5 -> 4" in text_of(campaign)


@pytest.mark.parametrize(
    ("fault", "stock", "raises"),
    [
        ("commit-fails", 5, True),
        ("commit-lost", 4, True),
        ("crash-before", 5, False),
        ("crash-after", 4, False),
    ],
)
@every_driver
def test_a_commit_fault_leaves_the_rows_and_raises_the_error_that_it_says(shop, fault, stock, raises):
    seen, errors = [], []

    @explore(
        systems=[database(shop.target)],
        recover=lambda: "refused",
        invariants=[lambda world: seen.append(world.db.rows("products", sku="mug"))],
    )
    def test():
        try:
            commit(shop, *RESERVE)
        except Exception as error:
            errors.append(getattr(error, "orig", error))
            raise

    campaign = explored(test, f"db.commit.1={fault}")
    assert seen[-1] == [{"sku": "mug", "stock": stock}]
    assert len(campaign.replayed.effects) == 5 - stock
    assert bool(errors) == raises
    assert all("OperationalError" in [base.__name__ for base in type(error).__mro__] for error in errors)


@every_async_driver
def test_async_drivers_get_the_same_faults_and_verdicts(async_shop):
    async def run(*statements):
        async with async_shop.transaction() as execute:
            for sql in statements:
                await execute(sql)

    def test_with(*on_failure):
        @explore(systems=["billing", database(async_shop.target, cancelled=CANCELLED)], level="basic")
        async def test(world):
            world.billing.add_customer("cus_7")
            await run(*RESERVE)
            async with httpx.AsyncClient(timeout=5) as client:
                try:
                    payment = {"customer": "cus_7", "amount": 900}
                    (await client.post("https://billing.test/payments", json=payment)).raise_for_status()
                except httpx.HTTPError:
                    await run(*on_failure)
                    raise

        return test

    correct = explored(test_with(RESTOCK, FAIL))
    assert (found(correct), correct.unchecked) == (set(), [])
    assert __file__ in correct.baseline.calls[0].first.site
    assert found(explored(test_with(FAIL))) == {("rows-match-outcome", "billing.charge.1=422")}


def test_only_committed_changes_are_effects(shop):
    @explore(systems=[database(shop.target)], faults=0)
    def test():
        with suppress(KeyError), shop.transaction() as execute:
            execute("DELETE FROM products")
            raise KeyError
        commit(shop, "UPDATE products SET stock = stock")
        commit(shop, RESTOCK, "SAVEPOINT inner_one", "DELETE FROM products", "ROLLBACK TO inner_one", RESTOCK)

    [effect] = explored(test).baseline.effects
    assert [tuple(change) for change in effect.changes] == [
        ("products", "mug", {"sku": "mug", "stock": 5}, {"sku": "mug", "stock": 7})
    ]


def test_the_database_is_as_before_after_a_campaign(shop):
    explored(checkout_test(shop, [FAIL]))
    with shop.transaction() as execute:
        assert sorted(map(tuple, execute("SELECT * FROM products"))) == [("cup", 5), ("mug", 5)]
        assert list(map(tuple, execute("INSERT INTO orders (status) VALUES ('new') RETURNING id"))) == [(1,)]
        catalog = "sqlite_temp_master" if shop.is_sqlite else "pg_trigger WHERE NOT tgisinternal"
        assert list(execute(f"SELECT * FROM {catalog}")) == []


def test_a_swallowed_commit_error_is_found(shop):
    @explore(systems=[database(shop.target)], level="basic")
    def test():
        commit(shop, *RESERVE)
        with suppress(Exception):
            commit(shop, PAY)

    campaign = explored(test)
    assert found(campaign) == {("rows-match-outcome", "db.commit.2=commit-fails")}
    assert problems(campaign) == {"ignored-failure"}
    assert_message(campaign.findings[0].says, "db.orders[1].status", "'new'", "'paid'")


@pytest.mark.parametrize("is_inside", [True, False])
def test_mail_inside_a_transaction_is_found_and_mail_after_it_is_a_warning(shop, is_inside):
    @explore(systems=["mail", database(shop.target)], level="basic")
    def test(world):
        with shop.transaction() as execute:
            execute(RESERVE[1])
            if is_inside:
                send(world)
        if not is_inside:
            send(world)

    campaign = explored(test)
    assert problems(campaign) == ({"pivot-before-commit"} if is_inside else set())
    assert (("commit-before-pivot", "db.commit.1=commit-fails") in found(campaign)) == is_inside
    assert is_inside or ("unfinished", "mail.send") in campaign.warnings


@pytest.mark.parametrize("marks_failures_as_sent", [False, True])
def test_a_step_is_not_missing_while_its_outbox_row_is_pending(shop, marks_failures_as_sent):
    @explore(systems=["mail", database(shop.target, outbox=["outbox"])], level="basic")
    def test(world):
        commit(shop, RESERVE[1], "INSERT INTO outbox (sent) VALUES (0)")
        with suppress(Exception):
            try:
                send(world)
            except Exception:
                if not marks_failures_as_sent:
                    raise
            commit(shop, "UPDATE outbox SET sent = 1")

    assert {check for check, _ in found(explored(test))} == (
        {"completed-is-complete"} if marks_failures_as_sent else set()
    )


@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    "options",
    [
        {"journal": ["ord*"]},
        {"business": ["products"]},
        {"cancelled": {"orders": lambda row: row["status"] == "gone"}},
    ],
)
def test_rows_that_only_record_an_attempt_may_remain(shop, options):
    def test_with(**declared):
        @explore(systems=[database(shop.target, **declared)], faults=0)
        def test():
            commit(shop, *RESERVE)
            commit(shop, RESTOCK, "UPDATE orders SET status = 'gone'")
            return "refused"

        return test

    assert found(explored(test_with())) == {("rows-match-outcome", "")}
    assert found(explored(test_with(**options))) == set()


def test_an_invariant_spans_the_database_and_a_service(shop):
    def each_paid_order_has_one_charge(world):
        return len(world.db.rows("orders", status="paid")) == len(world.billing.payments.rows)

    @explore(
        systems=["billing", database(shop.target)], level="basic", invariants=[each_paid_order_has_one_charge]
    )
    def test(world):
        world.billing.add_customer("cus_7")
        world.db.execute(RESERVE[1])
        world.direct.billing.charge(customer="cus_7", amount=900)
        commit(shop, PAY)

    assert ("user-invariant", "db.commit.1=commit-fails") in found(explored(test))


@pytest.mark.parametrize("logs", [True, False])
def test_level_standard_wants_a_log_record_for_rows_that_remain(shop, logs):
    @explore(systems=[database(shop.target)], level="standard")
    def test():
        try:
            commit(shop, *RESERVE)
        except Exception:
            if logs:
                logging.getLogger(__name__).exception("the order may or may not be stored")
            raise

    assert found(explored(test)) == (set() if logs else {("rows-match-outcome", "db.commit.1=commit-lost")})


@pytest.mark.sampled(3)
@pytest.mark.parametrize("level", ["basic", "standard"])
@pytest.mark.parametrize("has_row", [False, True])
def test_a_charge_whose_commit_fails_needs_a_refund_or_a_row_that_identifies_it(shop, level, has_row):
    @explore(systems=["billing", database(shop.target)], level=level)
    def test(world):
        world.billing.add_customer("cus_7")
        commit(shop, f"INSERT INTO orders (status) VALUES ('pending {'pay-31' if has_row else ''}')")
        payment = world.direct.billing.charge(customer="cus_7", amount=900, key="pay-31")
        try:
            commit(shop, PAY)
        except Exception:
            if not has_row:
                logging.getLogger(__name__).exception("not stored: %s", payment["id"])
            raise

    campaign = explored(test, "db.commit.2=commit-fails")
    assert problems(campaign) == (set() if has_row else {"missing-compensation"})
    assert (("unrecorded", "db.commit") in campaign.warnings) == has_row


def test_a_claim_may_remain_after_a_step_that_has_no_compensation(shop):
    @explore(systems=["billing", database(shop.target)], level="basic", families=["commit"])
    def test(world):
        world.billing.add_customer("cus_7")
        world.billing.add_payment("pay_7", customer="cus_7")
        commit(shop, RESERVE[1])
        world.direct.billing.refund_payment(payment_id="pay_7", amount=900)
        commit(shop, PAY)

    campaign = explored(test)
    assert found(campaign) == set()
    assert {kind for kind, operation in campaign.warnings if operation == "db.commit"} == {"unfinished"}


def test_a_fault_of_a_service_is_refused_at_a_commit(shop):
    assert "commit-fails, commit-lost, crash-before" in error_of(checkout_test(shop, []), "db.commit.1=503")
