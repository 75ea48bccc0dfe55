"""A job that compensates an item of its loop, and goes on with the next one."""

# ruff: noqa: ARG002  # the arguments of a service are read from its calls

import logging
import sqlite3
import uuid
from contextlib import closing, suppress
from dataclasses import dataclass

import pytest
from tests.campaigns import explored, fixes_of, problems

from sagaproof import database, explore, observed, write

log = logging.getLogger("skipped items")
log.propagate = False

ORDERS = ("o-1", "o-2", "o-3")


class Refused(Exception):
    pass


class Depot:
    def __init__(self):
        self.held = set()

    def hold(self, order):
        self.held.add(f"hold_{order[-2:].strip('-')}")
        return f"hold_{order[-2:].strip('-')}"

    def release(self, hold):
        self.held.discard(hold)

    def ship(self, order): ...

    def bill(self, amount): ...

    def summarize(self, text): ...

    def page(self, text): ...


WRITES = [
    write("hold", undo="release"),
    write("ship", effect="irreversible"),
    write("bill"),
    write("summarize", effect="irreversible"),
    write("page", alert=True),
]
DEPOT = observed(Depot, writes=WRITES, errors={"status": Refused, "timeout": TimeoutError})


@dataclass
class Report:
    shipped: list
    skipped: list


def process(depot, order, report=log.exception):
    hold = depot.hold(order)
    try:
        depot.ship(order)
    except Refused:
        try:
            depot.release(hold)
        except Refused, TimeoutError:
            report(f"{hold} is left")
        raise


def job_with(on_failure=None, result=None, after=None, report=log.exception):
    def job(depot):
        shipped, skipped = [], []
        for order in ORDERS:
            try:
                process(depot, order, report)
            except Refused, TimeoutError:
                skipped.append(order)
                if on_failure:
                    on_failure(depot, order)
            else:
                shipped.append(order)
        if after:
            after(depot, shipped, skipped)
        return result and result(shipped, skipped)

    return job


def campaign_of(job, plan=None, **options):
    @explore(saga=job, systems=[DEPOT], exclude={"depot.*=503": "it is no rejection"}, **options)
    def test():
        job(Depot())

    return explored(test, plan)


def logs(_depot, order):
    log.error("skipped %s", order)


@pytest.mark.sampled(3)
@pytest.mark.parametrize(
    "job",
    [
        job_with(logs),
        job_with(logs, lambda shipped, _: len(shipped)),
        job_with(lambda depot, order: depot.page(f"skipped {order}")),
        job_with(result=Report),
        job_with(result=lambda shipped, skipped: (shipped, skipped)),
        job_with(result=lambda _, skipped: {"failed": len(skipped)}),
        job_with(result=lambda shipped, _: {order: order in shipped for order in ORDERS}),
        job_with(after=lambda _depot, _, skipped: skipped and log.error("skipped %s", skipped)),
    ],
    ids=["log", "log and count", "alert", "object", "tuple", "count", "mapping", "log at the end"],
)
def test_a_job_may_skip_an_item_that_it_reports(job):
    assert not problems(campaign_of(job))


@pytest.mark.parametrize(
    "job", [job_with(), job_with(result=lambda shipped, _: shipped)], ids=["none", "shorter"]
)
def test_an_item_that_is_skipped_silently_is_an_ignored_failure(job):
    campaign = campaign_of(job)
    assert problems(campaign) == {"ignored-failure"}
    assert "best_effort" not in " ".join(fixes_of(campaign))


def test_the_record_of_a_skipped_item_does_not_report_its_failed_compensation():
    assert problems(campaign_of(job_with(logs, report=lambda _: None))) == {"silent-compensation-failure"}


def test_the_last_item_is_judged_in_a_replay_as_in_the_search():
    assert not problems(campaign_of(job_with(logs), "depot.ship.3=422"))


def test_a_job_that_stops_at_a_failure_has_to_compensate_its_earlier_items():
    def job(depot):
        try:
            for order in ORDERS:
                depot.hold(order)
        except Refused:
            log.exception("the job failed")

    assert problems(campaign_of(job, "depot.hold.3=422")) == {"missing-compensation"}


@pytest.mark.parametrize(("releases", "expected"), [(True, set()), (False, {"missing-compensation"})])
def test_the_finished_items_may_stay_if_another_error_ends_the_job(releases, expected):
    def job(depot):
        for order in ORDERS:
            hold = None
            try:
                hold = depot.hold(order)
                depot.hold(order.replace("o-", "p-1"))
            except (Refused, TimeoutError) as error:
                if hold and (releases or isinstance(error, Refused)):
                    depot.release(hold)
                if isinstance(error, TimeoutError):
                    raise
                log.exception("skipped %s", order)

    assert problems(campaign_of(job, "depot.hold.4=timeout")) == expected


def test_the_finished_items_may_stay_if_the_job_is_cancelled():
    class AsyncDepot:
        async def hold(self, order):
            return f"hold_{order[-2:].strip('-')}"

        async def release(self, hold): ...

    async def job():
        for order in ORDERS:
            try:
                await AsyncDepot().hold(order)
            except Refused, TimeoutError:
                log.exception("skipped %s", order)

    @explore(saga=job, systems=[observed(AsyncDepot, writes=WRITES[:1], errors=Refused)])
    async def test():
        await job()

    assert not problems(explored(test))


@pytest.mark.parametrize(
    ("last_step", "expected"), [("summarize", set()), ("bill", {"missing-compensation"})]
)
def test_the_items_stay_after_a_failed_summary_but_not_after_a_failed_payment(last_step, expected):
    def job(depot):
        for order in ORDERS:
            try:
                depot.hold(order)
            except Refused:
                log.exception("skipped %s", order)
        getattr(depot, last_step)({"summarize": "done", "bill": 300}[last_step])

    assert problems(campaign_of(job, f"depot.{last_step}.1=422")) == expected


@pytest.mark.parametrize(("logs_undo", "expected"), [(True, set()), (False, {"silent-compensation-failure"})])
def test_a_saga_may_try_each_item_and_then_roll_all_back(logs_undo, expected):
    def saga(depot):
        holds = []
        for order in ORDERS:
            try:
                holds.append(depot.hold(order))
            except Refused, TimeoutError:
                log.exception("no hold for %s", order)
        for hold in reversed(holds) if len(holds) < len(ORDERS) else ():
            try:
                depot.release(hold)
            except Refused, TimeoutError:
                if logs_undo:
                    log.exception("%s is left", hold)

    assert problems(campaign_of(saga)) == expected


@pytest.mark.parametrize(("releases", "expected"), [(True, set()), (False, {"missing-compensation"})])
def test_calls_for_two_items_are_no_retry_although_their_random_ids_are_masked(releases, expected):
    class RandomDepot(Depot):
        def hold(self, order):
            return uuid.uuid4().hex

    def job(depot):
        for order in ORDERS:
            hold = depot.hold(order)
            try:
                depot.ship(hold)
            except Refused:
                if releases:
                    depot.release(hold)
                log.exception("skipped %s", order)

    writes = [WRITES[0], write("ship", effect="irreversible", idempotent=True)]

    @explore(saga=job, systems=[observed(RandomDepot, name="depot", writes=writes, errors=Refused)])
    def test():
        job(RandomDepot())

    assert problems(explored(test, "depot.ship.1=422")) == expected


def test_a_fallback_for_each_item_does_not_make_a_batch_of_a_saga():
    def saga(depot):
        for order in ORDERS:
            try:
                depot.hold(order)
            except Refused:
                depot.hold(order.replace("o-", "spare-1"))

    assert problems(campaign_of(saga, "depot.hold.2=timeout")) == {"missing-compensation"}


@pytest.mark.parametrize(("counts_all", "is_wrong"), [(False, False), (True, True)])
def test_a_later_step_must_not_count_the_skipped_item(counts_all, is_wrong):
    def bill(depot, shipped, _skipped):
        depot.bill(100 * len(ORDERS if counts_all else shipped))

    job = job_with(logs, lambda *_: {"done": True}, bill)
    assert bool(problems(campaign_of(job, "depot.ship.2=422"))) == is_wrong


def test_a_summary_may_depend_on_the_items():
    job = job_with(logs, after=lambda depot, shipped, _: depot.summarize(f"{len(shipped)} shipped"))
    assert not problems(campaign_of(job, "depot.ship.1=422"))


def test_the_state_shows_what_a_skipped_item_has_left():
    class Leaking(Depot):
        def release(self, hold):
            pass

    def problems_with(kind):
        depots = []

        @explore(
            saga=(job := job_with(logs)),
            systems=[observed(kind, name="depot", writes=WRITES, errors=Refused)],
            state=lambda: depots[-1].held,
        )
        def test():
            depots.append(kind())
            job(depots[-1])

        return problems(explored(test, "depot.ship.2=422"))

    assert not problems_with(Depot)
    assert problems_with(Leaking)


@pytest.mark.parametrize(("ending", "is_wrong"), [("failed", False), ("pending", True), ("all failed", True)])
def test_the_row_of_a_skipped_item_is_marked_and_the_others_are_left_alone(ending, is_wrong):
    @explore(level="basic", systems=[DEPOT, database(lambda world: world.path / "depot.db")])
    def test(world):
        world.db.execute("CREATE TABLE parcels (id INTEGER PRIMARY KEY, name TEXT, status TEXT)")

        def execute(statement, *values):
            with closing(sqlite3.connect(world.path / "depot.db")) as connection, connection:
                connection.execute(statement, values)

        for order in ORDERS:
            execute("INSERT INTO parcels (name, status) VALUES (?, 'pending')", order)
            try:
                Depot().hold(order)
            except Refused:
                log.exception("skipped %s", order)
                with suppress(KeyError):
                    where = {"failed": f"name = '{order}'", "all failed": "1"}[ending]
                    execute(f"UPDATE parcels SET status = 'failed' WHERE {where}")
                continue
            execute("UPDATE parcels SET status = 'held' WHERE name = ?", order)

    assert bool(problems(explored(test, "depot.hold.2=422"))) == is_wrong


def test_a_skipped_item_must_not_be_returned_as_done():
    assert problems(campaign_of(job_with(logs, lambda *_: {"shipped": list(ORDERS)}))) == {"ignored-failure"}


def job_with_fallback(depot, *, releases=True):
    for order in ORDERS[:2]:
        hold = None
        try:
            hold = depot.hold(order)
            try:
                depot.ship(f"{order} by air")
            except Refused:
                depot.ship(f"{order} by sea")
        except Refused:
            log.exception("skipped %s", order)
            if hold and releases:
                depot.release(hold)


@pytest.mark.parametrize(
    "plan",
    ["depot.ship.2=422,depot.ship.3=422", "depot.ship.1=422,depot.ship.3=422,depot.ship.4=422"],
    ids=["both ways of the last item fail", "after the first item has fallen back"],
)
@pytest.mark.parametrize(("releases", "expected"), [(True, set()), (False, {"missing-compensation"})])
def test_each_item_may_have_a_fallback(plan, releases, expected):
    def job(depot):
        job_with_fallback(depot, releases=releases)

    assert problems(campaign_of(job, plan)) == expected


@pytest.mark.parametrize(("gives_back", "expected"), [(True, set()), (False, {"rows-left-behind"})])
def test_the_items_may_share_a_row(gives_back, expected):
    @explore(level="basic", systems=[DEPOT, database(lambda world: world.path / "depot.db")])
    def test(world):
        world.db.execute("CREATE TABLE budgets AS SELECT 'main' AS id, 900 AS balance")
        for order in ORDERS:
            with closing(sqlite3.connect(world.path / "depot.db", isolation_level=None)) as db:
                db.execute("UPDATE budgets SET balance = balance - 200")
                try:
                    Depot().hold(order)
                except Refused:
                    log.exception("skipped %s", order)
                    db.execute("UPDATE budgets SET balance = balance + ?", [200 * gives_back])

    assert problems(explored(test, "depot.hold.1=422")) == expected


def test_an_item_is_recognized_although_it_gets_the_serial_number_of_a_skipped_one():
    def job(depot):
        shipped = 0
        for order in ORDERS:
            try:
                depot.summarize(f"no-{shipped + 1} is for customer-{order}")
            except Refused:
                log.exception("skipped %s", order)
                continue
            depot.ship(order)
            shipped += 1

    assert not problems(campaign_of(job, "depot.summarize.1=422"))


def test_the_id_that_an_irreversible_step_returns_names_it_in_a_report():
    class Bank:
        def transfer(self, order):
            return f"sepa_{order[-1]}"

    @explore(systems=[observed(Bank, writes=[write("transfer", effect="irreversible")])])
    def test():
        Bank().transfer("o-7")

    assert [effect.ref for effect in explored(test, "bank.transfer.1=lost").replayed.effects] == ["sepa_7"]


def test_a_job_that_retries_a_commit_is_searched_without_an_error():
    @explore(level="basic", systems=[DEPOT, database(lambda world: world.path / "depot.db")])
    def test(world):
        world.db.execute("CREATE TABLE parcels (name PRIMARY KEY)")
        for order in ORDERS[:2]:
            try:
                Depot().ship(order)
            except Refused, TimeoutError:
                log.exception("skipped %s", order)
                continue
            for _ in range(3):
                with suppress(sqlite3.Error), closing(sqlite3.connect(world.path / "depot.db")) as db:
                    with db:
                        db.execute("INSERT OR IGNORE INTO parcels VALUES (?)", [order])
                    break

    assert not problems(explored(test, "db.commit.2=commit-fails"))


@pytest.mark.parametrize(
    ("plan", "releases", "expected"),
    [
        ("depot.hold.2=422", False, set()),
        ("depot.ship.2=422", True, set()),
        ("depot.ship.2=422", False, {"missing-compensation"}),
    ],
)
def test_a_declared_fallback_gives_up_only_the_steps_of_its_own_item(plan, releases, expected):
    def job(depot):
        for order in ORDERS:
            hold = None
            try:
                hold = depot.hold(order)
                depot.ship(order)
            except Refused:
                if hold and releases:
                    depot.release(hold)
                depot.bill(order)

    fallbacks = {"depot.hold": "depot.bill", "depot.ship": "depot.bill"}
    assert problems(campaign_of(job, plan, fallbacks=fallbacks)) == expected


def test_the_fix_for_compensating_an_earlier_item_says_so():
    def job(depot):
        hold = None
        for order in ORDERS:
            try:
                hold = depot.hold(order)
            except Refused:
                log.exception("skipped %s", order)
                if hold:
                    depot.release(hold)

    assert "compensate only the steps of that one" in " ".join(fixes_of(campaign_of(job, "depot.hold.2=422")))


def test_the_fix_for_undos_that_share_a_key_says_so():
    class Keyed(Depot):
        def release(self, hold, key): ...

    @explore(systems=[observed(Keyed, name="depot", key="key", writes=WRITES, errors=Refused)])
    def test():
        depot = Keyed()
        holds = [depot.hold(order) for order in ORDERS[:2]]
        try:
            depot.ship("all")
        except Refused:
            for hold in reversed(holds):
                depot.release(hold, key="undo")
            raise

    assert "a key of its own" in " ".join(fixes_of(explored(test, "depot.ship.1=422")))
