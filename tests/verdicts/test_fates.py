"""The rules that follow from the record of each effect, on the shapes that real code has."""

# ruff: noqa: ARG002  # the arguments of a service are read from its calls

import logging
import sqlite3
from contextlib import closing, suppress

import boto3
import flask
import pytest
import tenacity
from aiohttp import web
from botocore.config import Config
from moto import mock_aws
from tests.campaigns import explored, found, problems
from tests.messages import assert_message

from sagaproof import HELD, database, explore, observed, write
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.fate.record import Reason, State, Visibility
from sagaproof._report.build.scenario import build_scenario
from sagaproof._search.expected_findings import Outcome

log = logging.getLogger("jobs")
log.propagate = False


class Site:
    def pause(self, queue):
        return queue

    def resume(self, queue):
        pass

    def reserve(self, order):
        return f"res_{order}"

    def release(self, reservation):
        pass

    def bill(self, order, amount):
        return "bill_1"

    def void(self, bill):
        pass

    def index(self, page):
        return page

    def announce(self, text):
        return "post_1"


WRITES = {
    "pause": write("pause", undo="resume"),
    "reserve": write("reserve", undo="release"),
    "bill": write("bill", undo="void"),
    "index": write("index"),
    "announce": write("announce", effect="irreversible"),
}


def run(saga, *writes, plan=None, path=None, **options):
    systems = [observed(Site, writes=[WRITES[name] for name in writes])]
    systems += [] if path is None else [database(path, cancelled=options.pop("cancelled", None))]
    return explored(explore(saga=saga, systems=systems, **options)(lambda: saga(Site())), plan)


def worst(campaign):
    return build_scenario(Outcome(campaign)).problems[0]


def execute(path, sql, *parameters):
    with closing(sqlite3.connect(path)) as db, db:
        return db.execute(sql, parameters).fetchall()


@pytest.fixture
def orders(tmp_path):
    path = tmp_path / "orders.db"
    execute(path, "CREATE TABLE orders (number TEXT PRIMARY KEY, state TEXT)")
    execute(path, "INSERT INTO orders VALUES ('o-1', 'open')")
    return path


# The record


@pytest.mark.parametrize(
    ("plan", "state", "reason", "visibility"),
    [
        ("", State.WANTED, None, Visibility.SILENT),
        ("site.bill.1=422", State.UNDONE, None, Visibility.SILENT),
        ("site.reserve.1=lost", State.REMAINING, Reason.OUTCOME_UNKNOWN, Visibility.RAISED),
        ("site.bill.1=422,site.release.1=503", State.REMAINING, Reason.UNDO_FAILED, Visibility.NAMED),
        ("site.announce.1=422", State.REMAINING, Reason.NEVER_TRIED, Visibility.RAISED),
        ("site.announce.1=timeout", State.REMAINING, Reason.OUTCOME_UNKNOWN, Visibility.RAISED),
    ],
)
def test_an_effect_has_a_state_a_reason_and_a_visibility(plan, state, reason, visibility):
    def saga(site):
        reservation = site.reserve("o-1")
        try:
            site.bill("o-1", amount=5)
        except Exception:
            try:
                site.release(reservation)
            except Exception:
                log.exception("%s is stuck", reservation)
            raise
        site.announce("sold")

    history = run(saga, "reserve", "bill", "announce", plan=plan).replayed
    fate = fates_of(history).applied[0]
    assert (fate.state, fate.reason, fate.visibility) == (state, reason, visibility)
    assert not history.accepted


def test_a_custom_check_learns_what_the_level_accepts():
    named = []

    class Looks:
        slug = "looks"

        def applies(self, _facts):
            return True

        def judge(self, history):
            named.extend(history.is_named(effect) for effect in history.residue if history.plan)
            return HELD

    def saga(site):
        site.reserve("o-1")

    for level in ("basic", "standard"):
        run(saga, "reserve", plan="site.reserve.1=lost", checks=[Looks()], level=level)
    assert (named[0], named[-1]) == (True, False)


# Steps that the fault-free run takes back


@pytest.mark.parametrize("ends", ["raises", "logs", "reports success"])
@pytest.mark.parametrize("step", ["index", "announce"])
def test_a_temporary_step_must_be_undone_however_the_saga_ends(ends, step):
    def saga(site):
        site.pause("jobs")
        try:
            getattr(site, step)("home")
            site.resume("jobs")
        except Exception:
            if ends == "raises":
                raise
            log.exception("maintenance failed")
        return "completed" if ends == "reports success" else None

    problem = worst(run(saga, "pause", step, plan=f"site.{step}.1=lost"))
    assert (problem.id, problem.locations[0].operation) == ("missing-compensation", "site.pause")


@pytest.mark.parametrize("is_swallowed", [False, True])
def test_a_temporary_step_in_a_finally_block_passes_unless_its_failure_is_swallowed(is_swallowed):
    def saga(site):
        site.pause("jobs")
        try:
            site.index("home")
        finally:
            with suppress(*[Exception] * is_swallowed):
                site.resume("jobs")

    assert problems(run(saga, "pause", "index")) == (
        {"silent-compensation-failure"} if is_swallowed else set()
    )


def test_a_clean_up_loop_that_stops_at_a_failure_is_named():
    def saga(site):
        queues = [site.pause(queue) for queue in ("mail", "jobs")]
        for queue in queues:
            site.resume(queue)

    problem = worst(run(saga, "pause", plan="site.resume.1=503"))
    assert problem.id == "rollback-stops"
    assert "site.pause jobs" in problem.example.says


@pytest.mark.parametrize("first", ["a.example", "b.example"])
def test_an_undo_without_a_reference_is_paired_by_its_arguments(first):
    class Zone:
        def add(self, name, ttl):
            pass

        def remove(self, name, ttl):
            pass

    def saga(zone):
        zone.add("a.example", 60)
        zone.add("b.example", 60)
        zone.remove(first, 60)

    zone = observed(Zone, writes=[write("add", undo="remove")])
    history = explored(explore(saga=saga, systems=[zone], faults=0)(lambda: saga(Zone()))).baseline
    assert [effect.args["name"] for effect in history.residue] == list({"a.example", "b.example"} - {first})
    assert history.effects[history.effects[-1].undoes].args["name"] == first


# Code that claims nothing by returning


def returns_none(site):
    try:
        site.index("home")
        site.announce("indexed")
    except Exception:
        log.exception("left for the next run")


def returns_a_constant(site):
    returns_none(site)
    return "done"


def returns_a_value(site):
    returns_none(site)
    return {"pages": len("home")}


def says_nothing(site):
    with suppress(Exception):
        site.index("home")
        site.announce("indexed")


@pytest.mark.parametrize(
    ("job", "passes"),
    [(returns_none, True), (returns_a_constant, True), (returns_a_value, False), (says_nothing, False)],
)
def test_an_error_record_is_the_failure_of_code_that_always_returns_the_same(job, passes):
    campaign = run(job, "index", "announce")
    assert problems(campaign) == (set() if passes else {"ignored-failure"})
    assert not passes or ("unfinished", "site.announce") in campaign.warnings


def test_the_record_of_a_delivery_that_raised_does_not_excuse_the_next_one(orders):
    def handler(site):
        if not execute(orders, "SELECT 1 FROM orders WHERE number = 'o-2'"):
            execute(orders, "INSERT INTO orders VALUES ('o-2', 'new')")
            try:
                site.announce("o-2")
            except Exception:
                log.exception("o-2 is not announced yet")
                raise

    campaign = run(handler, "announce", path=orders, redeliver=True, plan="site.announce.1=503")
    assert problems(campaign) == {"mishandled-redelivery"}


def test_a_job_that_logs_its_failure_must_still_compensate():
    def job(site, *, compensates):
        reservation = None
        try:
            reservation = site.reserve("o-1")
            site.index("home")
        except Exception:
            log.exception("left for the next run")
            if compensates and reservation:
                site.release(reservation)

    assert problems(run(lambda site: job(site, compensates=True), "reserve", "index")) == set()
    assert problems(run(lambda site: job(site, compensates=False), "reserve", "index")) == {
        "missing-compensation"
    }


@pytest.mark.parametrize(
    ("success", "failure", "passes"),
    [
        (("", 302), ("sorry", 200), True),
        ({"status": "ok"}, {"status": "queued"}, True),
        ({"status": "ok"}, {"status": "ok"}, False),
    ],
)
def test_a_response_with_another_status_claims_no_success(success, failure, passes):
    app = flask.Flask(__name__)

    @app.post("/index")
    def handler():
        try:
            Site().index("home")
        except Exception:
            log.exception("not indexed")
            return failure
        return success

    @explore(saga="POST /index", systems=[observed(Site, writes=[WRITES["index"]])])
    def test():
        app.test_client().post("/index")

    assert problems(explored(test)) == (set() if passes else {"ignored-failure"})


@pytest.mark.parametrize(
    "respond", [lambda code: web.Response(status=code), lambda code: {"statusCode": code}]
)
@pytest.mark.parametrize(("on_failure", "passes"), [(500, True), (200, False)])
def test_a_function_may_return_its_failure_as_a_response(respond, on_failure, passes):
    def handler(site):
        try:
            site.index("home")
        except Exception:  # noqa: BLE001
            return respond(on_failure)
        return respond(200)

    assert problems(run(handler, "index")) == (set() if passes else {"ignored-failure"})


# Order


@pytest.mark.parametrize("failing", [1, 2, 3])
def test_a_loop_may_try_every_item_and_then_raise(failing):
    def index_all(site):
        errors = []
        for page in ("home", "help", "shop"):
            try:
                site.index(page)
            except Exception as error:  # noqa: BLE001
                errors.append(error)
        if errors:
            raise ExceptionGroup("not indexed", errors)

    campaign = run(index_all, "index", plan=f"site.index.{failing}=422")
    assert (found(campaign), set(campaign.warnings)) == (set(), {("unfinished", "site.index")})


def test_raising_after_the_retry_has_succeeded_is_named():
    def saga(site):
        try:
            site.announce("sold")
        except Exception:
            site.announce("sold")
            raise

    problem = worst(run(saga, "announce", plan="site.announce.1=422"))
    assert_message(problem.title, "site.announce")
    assert_message(problem.fix)  # it must not advise raising the error, which the saga already does


# Rows


@pytest.mark.parametrize("is_declared", [False, True])
@pytest.mark.parametrize("number", ["o-1", "o-2"], ids=["older", "new"])
def test_a_row_that_is_marked_as_failed_is_cancelled(orders, number, is_declared):
    mark = "no good" if is_declared else "FAILED"

    def pay(site):
        execute(orders, "INSERT OR REPLACE INTO orders VALUES (?, 'paying')", number)
        try:
            site.bill(number, amount=5)
        except Exception:
            execute(orders, "UPDATE orders SET state = ? WHERE number = ?", mark, number)
            raise

    cancelled = {"orders": {"state": mark}} if is_declared else None
    assert found(run(pay, "bill", path=orders, cancelled=cancelled)) == set()


def test_a_row_that_the_saga_is_meant_to_cancel_is_left_behind(orders):
    def cancel(site):
        execute(orders, "UPDATE orders SET state = 'cancelled'")
        site.bill("o-1", amount=5)

    assert problems(run(cancel, "bill", path=orders)) == {"rows-left-behind"}


@pytest.mark.parametrize(("number", "passes"), [("o-1", True), ("o-9", False)])
def test_a_pending_row_makes_an_unknown_outcome_findable(orders, number, passes):
    def pay(site):
        execute(orders, "UPDATE orders SET state = 'paying'")
        site.bill(number, amount=5)

    assert (
        found(run(pay, "bill", path=orders, level="standard", plan="site.bill.1=lost")) == set()
    ) == passes


@pytest.mark.parametrize(("column", "passes"), [("state", True), ("note", False)])
def test_an_older_row_identifies_a_step_if_its_status_was_going_to_change(orders, column, passes):
    execute(orders, "ALTER TABLE orders ADD COLUMN note")

    def pay(site):
        site.bill("o-1", amount=5)
        execute(orders, f"UPDATE orders SET {column} = 'paid'")

    campaign = run(pay, "bill", path=orders, plan="db.commit.1=commit-fails")
    assert problems(campaign) == (set() if passes else {"missing-compensation"})


@pytest.mark.parametrize(("text", "passes"), [("sorry", True), ("thanks", False)])
def test_a_row_that_reports_the_failure_may_stay(orders, text, passes):
    execute(orders, "CREATE TABLE letters (text)")

    def pay(site):
        try:
            site.bill("o-1", amount=5)
        except Exception:
            execute(orders, "INSERT INTO letters VALUES (?)", text)
            raise
        execute(orders, "INSERT INTO letters VALUES ('thanks')")

    campaign = run(pay, "bill", path=orders, plan="site.bill.1=422")
    assert problems(campaign) == (set() if passes else {"rows-left-behind"})


def test_a_row_does_not_surface_a_failed_compensation(orders):
    def pay(site):
        bill = site.bill("o-1", amount=5)
        execute(orders, "INSERT INTO orders VALUES (?, 'billed')", bill)
        try:
            site.index("o-1")
        except Exception:
            with suppress(Exception):
                site.void(bill)
            raise

    plan = "site.index.1=422,site.void.1=503"
    assert "silent-compensation-failure" in problems(run(pay, "bill", "index", path=orders, plan=plan))


# The window between a call and its record


def announcer(path, when):
    """Return a handler that announces two things, and records each `before`, `after` or `at the end`."""

    def record(*texts):
        values = ", ".join(["(?, 'announced')"] * len(texts))
        execute(path, f"INSERT INTO orders VALUES {values}", *texts)

    def handler(site):
        due = [text for text in "ab" if not execute(path, "SELECT 1 FROM orders WHERE number = ?", text)]
        for text in due:
            if when == "before":
                record(text)
            site.announce(text)
            if when == "after":
                record(text)
        if due and when == "at the end":
            record(*due)

    return handler


@pytest.mark.sampled(3)
@pytest.mark.parametrize(
    ("when", "guarantee", "expected"),
    [
        ("after", None, {"unrecorded-call"}),
        ("after", "at-most-once", {"unrecorded-call"}),
        ("after", "at-least-once", set()),
        ("before", None, {"unrecorded-call"}),
        ("before", "at-least-once", {"unrecorded-call"}),
        ("before", "at-most-once", set()),
        ("at the end", None, {"duplicate-write"}),
        ("at the end", "at-least-once", {"duplicate-write"}),
    ],
)
def test_one_declaration_accepts_the_window_and_nothing_wider(orders, when, guarantee, expected):
    options = {"redeliver": True, "delivery": {"site.announce": guarantee} if guarantee else {}}
    if when == "before":
        options["exclude"] = {"site.*=[45]*": "the handler would have to remove its record"}
    assert problems(run(announcer(orders, when), "announce", path=orders, **options)) == expected


def test_at_least_once_accepts_a_later_retry_of_a_call_that_was_recorded_as_failed(orders):
    def relay(site):
        if not execute(orders, "SELECT 1 FROM orders WHERE state = 'sent'"):
            state = "deferred"
            with suppress(TimeoutError):
                site.announce("o-1")
                state = "sent"
            execute(orders, "UPDATE orders SET state = ?", state)

    options = {"path": orders, "redeliver": True, "plan": "site.announce.1=lost,request.end.1=redelivered"}
    assert problems(run(relay, "announce", **options)) == {"unrecorded-call"}
    assert problems(run(relay, "announce", delivery={"site.*": "at-least-once"}, **options)) == set()


def test_at_most_once_does_not_accept_the_loss_of_a_call_that_was_never_sent(orders):
    options = {
        "redeliver": True,
        "delivery": {"site.announce": "at-most-once"},
        "plan": "site.announce.1=503",
    }
    campaign = run(announcer(orders, "before"), "announce", path=orders, **options)
    assert problems(campaign) == {"mishandled-redelivery"}
    assert_message(worst(campaign).fix, "site.announce")


# Advice and severity


def test_the_fix_of_a_duplicate_depends_on_who_repeated_it():
    def once(site):
        site.announce("sold")

    def retrying(site):
        with suppress(TimeoutError):
            return once(site)
        return once(site)

    def by_framework(site):
        tenacity.retry(stop=tenacity.stop_after_attempt(2))(once)(site)

    def recover(world):
        # Only the first recovery has work to do.
        return None if world.gate.actor.process.restarts > 1 else once(Site())

    resume = {"recover": recover, "level": "standard"}
    campaigns = {
        "A redelivery repeats": run(once, "announce", redeliver=True, plan="request.end.1=redelivered"),
        "The recovery repeats": run(once, "announce", plan="site.announce.1=crash-after", **resume),
        "A framework's retry": run(by_framework, "announce", plan="site.announce.1=lost"),
        "Your code repeats": run(retrying, "announce", plan="site.announce.1=lost"),
    }
    for advice, campaign in campaigns.items():
        problem = worst(campaign)
        assert problem.id == "duplicate-write"
        assert [start for start in campaigns if start in problem.fix] == [advice]


@pytest.mark.sampled(1)
@pytest.mark.parametrize("is_configured", [False, True])
def test_a_duplicate_from_the_default_retry_of_an_sdk_is_a_warning(is_configured):
    config = Config(retries={"max_attempts": 2}) if is_configured else None

    def publish(sns, topic):
        sns.publish(TopicArn=topic, Message="sold")

    @explore(saga=publish, systems=[observed("aws", writes=[write("sns.Publish", effect="irreversible")])])
    def test():
        with mock_aws():
            keys = {"aws_access_key_id": "made-up", "aws_secret_access_key": "made-up"}
            sns = boto3.client("sns", region_name="us-east-1", config=config, **keys)
            publish(sns, sns.create_topic(Name="sales")["TopicArn"])

    campaign = explored(test, "aws.sns_Publish.1=lost")
    assert (("duplicate", "aws.sns_Publish") in campaign.warnings) != is_configured
    assert problems(campaign) == ({"duplicate-write"} if is_configured else set())
    if is_configured:
        assert_message(worst(campaign).fix, "aws.sns_Publish", "client")


def test_the_retry_of_an_installed_application_is_not_taken_for_that_of_an_sdk():
    source = """
def saga(site):
    try:
        site.announce("sold")
    except TimeoutError:
        site.announce("sold")
"""
    module = {"__name__": "shop.sales"}
    exec(compile(source, "/env/site-packages/shop/sales.py", "exec"), module)
    assert problems(run(module["saga"], "announce", plan="site.announce.1=lost")) == {"duplicate-write"}


@pytest.mark.parametrize(("step", "severity"), [("reserve", "high"), ("bill", "critical")])
def test_critical_means_money_or_an_irreversible_effect(step, severity):
    def saga(site):
        getattr(site, step)("o-1", **({"amount": 5} if step == "bill" else {}))
        site.index("home")

    problem = worst(run(saga, step, "index"))
    assert (problem.id, problem.severity) == ("missing-compensation", severity)
