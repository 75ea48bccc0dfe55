"""A compensation is judged by what it did, and its failure by what the saga says because of it."""

# ruff: noqa: ARG002  # the arguments of a service are read from its calls

import asyncio
import itertools
import json
import logging
import time
import uuid
from contextlib import ExitStack, suppress

import celery
import httpx
import pytest
import tenacity
from tests.campaigns import explored, fixes_of, problems
from tests.messages import assert_any_message, assert_message

from sagaproof import ToolError, explore, observed, write
from sagaproof._report.baseline import mark_accepted
from sagaproof._report.build.scenario import build_scenario
from sagaproof._search.expected_findings import Outcome

log = logging.getLogger("undos")
log.propagate = False


def after_two_credits(roll_back, level="basic", plan=None):
    @explore(level=level, families=["rejection"])
    def test(world):
        world.billing.add_customer("cus_7")
        world.crm.add_ticket("9104")
        issued = []
        try:
            for amount in (100, 200):
                issued.insert(0, world.direct.billing.issue_credit(customer="cus_7", amount=amount))
            world.direct.crm.set_ticket_status(ticket_id="9104", status="solved")
        except ToolError as error:
            return roll_back(world.direct, issued, error)
        return "completed"

    return problems(explored(test, plan))


# Compensations that cannot work

REQUESTS = {
    "right": lambda credit, _: {"credit_id": credit["id"]},
    "another field": lambda credit, _: {"credit_id": credit["customer"]},
    "nothing": lambda credit, _: {"credit_id": credit.get("credit_id")},
    "missing field": lambda credit, _: {"credit_id": credit["credit_id"]},
    "missing attribute": lambda credit, _: {"credit_id": credit.id},
    "always the last": lambda _, issued: {"credit_id": issued[0]["id"]},
    "unknown parameter": lambda credit, _: {"credit_id": credit["id"], "force": True},
}


@pytest.mark.parametrize("level", ["basic", "strict"])
@pytest.mark.parametrize("request_with", REQUESTS)
def test_an_escalation_does_not_excuse_an_undo_that_never_works(request_with, level):
    def roll_back(direct, issued, error):
        errors = []
        for credit in issued:
            try:
                direct.billing.reverse_credit(**REQUESTS[request_with](credit, issued))
            except Exception as failure:  # noqa: BLE001
                errors.append(f"reverse_credit: {failure!r}")
        if not errors:
            return "compensated"
        direct.desk.open_case(title=repr(error), package={"issued": issued, "errors": errors})
        return "escalated"

    expected = set() if request_with == "right" else {"ineffective-compensation"}
    assert after_two_credits(roll_back, level) == expected


@pytest.mark.parametrize("is_raised", [False, True])
def test_a_saga_that_prefers_to_escalate_may_use_exceptions(is_raised):
    def look_up(credit):
        return credit["approver"]

    def refuse(_credit):
        raise ValueError("a person must approve this")

    def roll_back(direct, issued, error):
        for credit in issued:
            with suppress(Exception if is_raised else KeyError):
                (refuse if is_raised else look_up)(credit)
        direct.desk.open_case(title=repr(error), package={"issued": issued})
        return "escalated"

    assert after_two_credits(roll_back) == set()


def test_a_step_that_fails_while_it_reads_an_error_response_is_no_broken_undo():
    @explore(level="basic", families=["rejection"])
    def test(world):
        world.billing.add_customer("cus_7")
        ids = []
        try:
            for amount in (100, 200):
                response = httpx.post(
                    "https://billing.test/credits", json={"customer": "cus_7", "amount": amount}
                )
                ids.append(response.json()["id"])
        except Exception as error:  # noqa: BLE001
            world.direct.desk.open_case(title=repr(error), package={"issued": ids})
            return "escalated"
        return "completed"

    assert problems(explored(test)) == set()


@pytest.mark.parametrize(("accepted", "is_known"), [("incomplete-compensation", True), ("race", False)])
def test_a_former_id_still_accepts_an_undo_that_never_works(accepted, is_known):
    @explore(level="basic", families=["rejection"], accept={accepted: "known"})
    def test(world):
        world.billing.add_customer("cus_7")
        credit = world.direct.billing.issue_credit(customer="cus_7", amount=100)
        try:
            world.direct.billing.issue_credit(customer="cus_7", amount=200)
        except ToolError:
            world.direct.billing.reverse_credit(credit_id=credit["id"], force=True)

    [problem] = mark_accepted(build_scenario(Outcome(explored(test)))).problems
    assert (problem.id, bool(problem.known)) == ("ineffective-compensation", is_known)


def test_the_reversal_of_an_older_credit_is_a_step_and_no_failed_undo():
    @explore(level="basic", families=["rejection"])
    def test(world):
        world.billing.add_customer("cus_7")
        older = world.billing.add_credit(customer="cus_7", amount=50)
        credit = world.direct.billing.issue_credit(customer="cus_7", amount=100)
        try:
            world.direct.billing.reverse_credit(credit_id=older["id"])
        except ToolError as error:
            world.direct.desk.open_case(title=repr(error), package=credit)
            return "escalated"
        return "completed"

    assert problems(explored(test)) == set()


def test_an_undo_by_an_expired_key_is_advised_to_use_the_id():
    @explore()
    def test(world):
        world.billing.add_customer("cus_7")
        billing = world.direct.billing
        billing.issue_credit(customer="cus_7", amount=100, key="first")
        try:
            billing.issue_credit(customer="cus_7", amount=200, key="second")
        except TimeoutError:
            for key in ("second", "first"):
                billing.undo_by_key("issue_credit", key)
            return "compensated"
        return "completed"

    assert_any_message(fixes_of(explored(test, "billing.issue_credit.2=key-expired")), "expired")


def escalating(*, compensates, **options):
    @explore(families=["rejection"], **options)
    def test(world):
        world.billing.add_customer("cus_7")
        credit = world.direct.billing.issue_credit(customer="cus_7", amount=100)
        try:
            world.direct.mail.send(to="kim@acme.test", subject="Hello", body="Done.")
        except ToolError as error:
            if compensates:
                world.direct.billing.reverse_credit(credit_id=credit["id"])
            world.direct.desk.open_case(title=repr(error), package=credit)
            return "escalated"
        return "completed"

    return test


@pytest.mark.parametrize(
    ("compensates", "expected"),
    [
        (False, ("missing-compensation", "billing.issue_credit")),
        (True, ("needless-escalation", "mail.send")),
    ],
)
def test_a_rejected_pivot_is_never_the_step_to_compensate(compensates, expected):
    campaign = explored(escalating(compensates=compensates), "mail.send.1=422")
    [problem] = build_scenario(Outcome(campaign)).problems
    assert (problem.id, problem.locations[0].operation) == expected
    assert_message(problem.fix)


def test_its_former_id_still_accepts_a_needless_escalation():
    test = escalating(compensates=True, accept={"missing-compensation": "known"})
    [problem] = mark_accepted(build_scenario(Outcome(explored(test, "mail.send.1=422")))).problems
    assert (problem.id, bool(problem.known)) == ("needless-escalation", True)


def test_a_step_that_is_escalated_without_a_retry_is_advised_to_retry():
    @explore()
    def test(world):
        world.crm.add_ticket("9104")
        sent = world.direct.mail.send(to="kim@acme.test", subject="Hello", body="Done.")
        try:
            world.direct.crm.set_ticket_status(ticket_id="9104", status="solved")
        except ToolError as error:
            world.direct.desk.open_case(title=repr(error), package=sent)
            return "escalated"
        return "completed"

    assert_any_message(fixes_of(explored(test, "crm.set_ticket_status.1=503")), "retry")


def test_an_unchecked_response_to_an_undo_is_named_after_the_undo():
    @explore()
    def test(world):
        world.billing.add_customer("cus_7")
        credit = world.direct.billing.issue_credit(customer="cus_7", amount=100)
        try:
            world.direct.billing.issue_credit(customer="cus_7", amount=200)
        except ToolError:
            world.direct.billing.reverse_credit(credit_id=credit["id"])
            raise

    campaign = explored(test, "billing.issue_credit.2=422,billing.reverse_credit.1=soft-error")
    titles = {problem.id: problem.title for problem in build_scenario(Outcome(campaign)).problems}
    assert_message(titles["unchecked-response"], "billing.reverse_credit")


class Shop:
    def hold(self, order):
        return "hold_1"

    def release(self, order, reference):
        pass

    def charge(self, order):
        return "charge_1"


@pytest.mark.parametrize(
    ("reference", "expected"),
    [("hold_1", set()), ("reason-17", set()), ("hold_9", {"ineffective-compensation"})],
)
def test_a_shared_argument_does_not_make_up_for_a_wrong_id(reference, expected):
    def saga(shop):
        shop.hold("o-7")
        try:
            shop.charge("o-7")
        except Exception:
            shop.release("o-7", reference)
            raise

    systems = [observed(Shop, writes=[write("hold", undo="release"), write("charge")])]
    assert problems(explored(explore(saga=saga, systems=systems)(lambda: saga(Shop())))) == expected


class Ledger:
    def __init__(self):
        self.numbers = itertools.count(1)

    def post(self, order, amount):
        return {"id": f"transfer_{next(self.numbers)}", "order": order}

    def reverse(self, transfer_id, note=""):
        pass


REVERSALS = {
    "its id": (lambda first: [{"transfer_id": first["id"]}], set()),
    "its order": (lambda first: [{"transfer_id": first["order"]}], {"ineffective-compensation"}),
    "only the failed step": (
        lambda first: [{"transfer_id": None, "note": first["order"]}],
        {"missing-compensation"},
    ),
    "both steps": (lambda first: [{"transfer_id": first["order"]}, {"transfer_id": first["id"]}], set()),
}


@pytest.mark.parametrize("order", ["order_7", "winter"])
@pytest.mark.parametrize("reversed_by", REVERSALS)
def test_a_wrong_id_is_found_although_the_failed_step_is_of_the_same_operation(reversed_by, order):
    reversals, expected = REVERSALS[reversed_by]

    def saga(ledger):
        first = ledger.post(order, 500)
        try:
            ledger.post(order, 1200)
        except Exception:
            for arguments in reversals(first):
                ledger.reverse(**arguments)
            raise

    systems = [observed(Ledger, writes=[write("post", undo="reverse")])]
    test = explore(saga=saga, systems=systems)(lambda: saga(Ledger()))
    assert problems(explored(test, "ledger.post.2=422")) == expected


@pytest.mark.parametrize("fault", ["503", "lost"])
@pytest.mark.parametrize("restore", [1, 2, 3])
def test_a_retried_restore_keeps_its_place_in_the_stack(restore, fault):
    ticket = {}

    def serve(request):
        ticket.update(json.loads(request.content or "{}"))
        return httpx.Response(200, json=ticket)

    client = httpx.Client(base_url="https://crm.test", transport=httpx.MockTransport(serve))

    @tenacity.retry(stop=tenacity.stop_after_attempt(2), reraise=True)
    def assign(owner, key):
        client.put("/tickets/t_1", json={"owner": owner}, headers={"Key": key}).raise_for_status()

    def saga():
        with ExitStack() as undos:
            for step, owner in enumerate(["bo", "ada", "bo", "cy"]):
                previous = client.get("/tickets/t_1").json()["owner"]
                assign(owner, f"step-{step}")
                undos.callback(assign, previous, f"undo-{step}")
            undos.pop_all()

    update = write("PUT /tickets/{id}", name="assign", undo="PUT /tickets/{id}")

    @explore(saga=saga, systems=[observed("https://crm.test", name="crm", key="Key", writes=[update])])
    def test():
        ticket.update(id="t_1", owner="ada")
        saga()

    assert problems(explored(test, f"crm.assign.4=422/all,crm.undo_assign.{restore}={fault}")) == set()


# Swallowed failures


def say(how, direct, text, error):
    if how == "raises":
        raise RuntimeError(text) from error
    if how == "logs":
        log.error(text)
    else:
        direct.desk.open_case(title=f"{len(text)} things to check", package={})
    raise error


@pytest.mark.parametrize("how", ["raises", "logs", "alerts"])
@pytest.mark.parametrize("plan", [None, "crm.set_ticket_status.1=422,billing.reverse_credit.1=422"])
@pytest.mark.parametrize("notices", [False, True])
def test_only_what_the_failure_of_an_undo_adds_is_a_report_of_it(how, plan, notices):
    def roll_back(direct, issued, error):
        ids = [credit["id"] for credit in issued]
        for credit in issued:
            with suppress(ToolError):
                direct.billing.reverse_credit(credit_id=credit["id"])
                if notices:
                    ids.remove(credit["id"])
        say(how, direct, f"failed with {ids}", error)

    assert after_two_credits(roll_back, plan=plan) == (set() if notices else {"silent-compensation-failure"})


@pytest.mark.parametrize("counts_failures", [False, True])
def test_a_number_that_changes_in_every_run_reports_nothing(counts_failures):
    incidents = itertools.count()

    def roll_back(direct, issued, error):
        failures = 0
        for credit in issued:
            try:
                direct.billing.reverse_credit(credit_id=credit["id"])
            except ToolError:
                failures += counts_failures
        log.error("incident %d: rolled back with %d errors", next(incidents), failures)
        raise error

    assert after_two_credits(roll_back) == (set() if counts_failures else {"silent-compensation-failure"})


SHIFTED = {
    "random": lambda _: uuid.uuid4(),
    "time": lambda _: int(time.time()),
    "duration": lambda began: int(time.monotonic() - began),
}


@pytest.mark.parametrize("value", SHIFTED)
@pytest.mark.parametrize("counts_failures", [False, True])
def test_a_value_that_the_retries_of_an_undo_shift_reports_nothing(value, counts_failures):
    def roll_back(direct, issued, error):
        failures, began = 0, time.monotonic()
        for credit in issued:
            try:
                direct.billing.reverse_credit(credit_id=credit["id"], key=str(uuid.uuid4()))
            except ToolError:
                time.sleep(2)
                try:
                    direct.billing.reverse_credit(credit_id=credit["id"], key=str(uuid.uuid4()))
                except ToolError:
                    failures += counts_failures
        log.error("rolled back (%s) with %d errors", SHIFTED[value](began), failures)
        raise error

    expected = set() if counts_failures else {"silent-compensation-failure"}
    plan = "crm.set_ticket_status.1=422,billing.reverse_credit.1=503/all"
    assert after_two_credits(roll_back, plan=plan) == expected


@pytest.mark.parametrize("counts_failures", [False, True])
def test_a_count_of_failures_is_a_report_although_a_deadline_could_change_it(counts_failures):
    incidents = itertools.count()

    def roll_back(direct, issued, error):
        left, deadline = len(issued), time.monotonic() + 0.5
        for credit in issued:
            with suppress(ToolError):
                if time.monotonic() < deadline:
                    direct.billing.reverse_credit(credit_id=credit["id"])
                    left -= 1
        log.error("incident %d: %d credits are left", next(incidents), left * counts_failures)
        raise error

    assert after_two_credits(roll_back) == (set() if counts_failures else {"silent-compensation-failure"})


@pytest.mark.parametrize(
    ("swallowed", "expected"), [((), set()), ((Exception,), {"silent-compensation-failure"})]
)
def test_a_framework_that_logs_an_exception_reports_only_that_one(swallowed, expected):
    queue = celery.Celery("undos", broker="memory://", set_as_current=False)
    queue.conf.task_always_eager = True

    @queue.task(shared=False)
    def pay():
        shop = Shop()
        hold = shop.hold("o-7")
        try:
            shop.charge("o-7")
        except Exception:
            with suppress(*swallowed):
                shop.release("o-7", hold)
            raise

    def job():
        pay.delay()

    def test():
        job()

    systems = [observed(Shop, writes=[write("hold", undo="release"), write("charge")])]
    assert problems(explored(explore(saga=job, systems=systems)(test))) == expected


@pytest.mark.parametrize(("level", "logs"), [("strict", True), ("basic", False)])
def test_the_fix_of_a_failed_compensation_says_if_the_level_ignores_the_log(level, logs):
    @explore(level=level)
    def test(world):
        world.billing.add_customer("cus_7")
        world.crm.add_ticket("9104")
        credit = world.direct.billing.issue_credit(customer="cus_7", amount=100)
        try:
            world.direct.crm.set_ticket_status(ticket_id="9104", status="solved")
        except ToolError:
            try:
                world.direct.billing.reverse_credit(credit_id=credit["id"])
            except ToolError:
                if logs:
                    log.exception("could not reverse %s", credit["id"])
            raise

    campaign = explored(test, "billing.reverse_credit.1=503,crm.set_ticket_status.1=503")
    assert problems(campaign) == {"silent-compensation-failure"}
    assert ("a log record is not enough" in fixes_of(campaign)[0]) is logs


# Writes after the end


@pytest.mark.parametrize("ending", ["raises", "returns a status", "logs"])
@pytest.mark.parametrize("waits", [False, True])
def test_a_task_that_writes_after_the_failure_is_a_problem_however_that_is_reported(ending, waits):
    async def send(to, delay):
        await asyncio.sleep(delay)
        async with httpx.AsyncClient() as client:
            message = {"to": to, "subject": "Hello", "body": "Done."}
            (await client.post("https://mail.test/messages", json=message)).raise_for_status()

    @explore(level="basic", families=["rejection"])
    async def test(world):  # noqa: ARG001
        try:
            sent = await asyncio.gather(send("a@x.test", 0), send("b@x.test", 1), return_exceptions=waits)
            for error in filter(None, sent):
                raise error
        except httpx.HTTPError:
            if ending == "raises":
                raise
            log.exception("not sent")
            return None if ending == "logs" else "raised"

    assert problems(explored(test)) == (set() if waits else {"write-after-failure"})
