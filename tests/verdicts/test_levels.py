"""The verdicts of ordinary code at each level, against services that have only undo by id."""

# ruff: noqa: TRY400, ARG005, PLE1205, LOG004  # the sagas log in every way that users do

import itertools
import logging
import threading
import time
import uuid
from contextlib import suppress

import httpx
import pytest
import requests
import respx
from tests.messages import raises_message
from urllib3.util import Retry

from sagaproof import explore, observed, write
from sagaproof._api.campaigns import campaign_of_call
from sagaproof._api.explored_test import exploration_of
from sagaproof.errors import UsageError

log = logging.getLogger("shop")
log.propagate = False

URL = "https://shop.test"
SHOP = observed(
    URL,
    key="Idempotency-Key",
    writes=[
        write("POST /holds", undo="DELETE /holds/{id}", name="hold"),
        write("POST /charges", undo="POST /refunds", by="charge", name="charge"),
        write("POST /mails", effect="irreversible", key=False, name="mail"),
        write("POST /pages", alert=True, name="page"),
    ],
)


def post(path, key=None, method="POST", attempts=1, **body):
    for attempt in range(1, attempts + 1):
        try:
            headers = {"Idempotency-Key": key} if key else {}
            response = CLIENT.request(method, URL + path, json=body or None, headers=headers)
            return response.raise_for_status().json().get("id")
        except httpx.HTTPError as error:
            if is_rejection(error) or attempt == attempts:
                raise
            time.sleep(2**attempt)
    raise AssertionError


def is_rejection(error):
    return isinstance(error, httpx.HTTPStatusError) and error.response.is_client_error


CLIENT = httpx.Client(timeout=5)


def run(saga, *, plan=None, new_id=None, **options):
    """Explore a saga that takes no arguments."""

    @explore(saga=saga, systems=[SHOP], **options)
    def test():
        numbers = itertools.count(1)

        def respond(request):
            ref = new_id() if new_id else f"{request.url.path[1]}_{next(numbers)}"
            return httpx.Response(200, json={"id": ref})

        with respx.mock(assert_all_called=False) as router:
            router.route(host="shop.test").mock(side_effect=respond)
            saga()

    campaign = campaign_of_call(exploration_of(test), (), {}, plan)
    assert not campaign.errors
    assert not campaign.incomplete
    return campaign


def failing(campaign):
    return {(finding.check, str(finding.plan)) for finding in campaign.findings}


def checks(campaign):
    return {finding.check for finding in campaign.findings}


def warned(campaign):
    return {(one.kind, one.operation): str(plan) for one, (_, plan) in campaign.warnings.items()}


def checkout(report=lambda ref: log.error("could not compensate %s", ref), attempts=3, order=reversed):
    """Return a saga with keys, retries and compensation by id. `report` gets each failed compensation."""

    def compensate(undos):
        for ref, undo in order(undos):
            try:
                undo()
            except httpx.HTTPError:
                report(ref)

    def saga():
        undos = []
        try:
            hold = post("/holds", "hold-a", attempts=attempts, order="o-7")
            undos.append((hold, lambda: post(f"/holds/{hold}", method="DELETE", attempts=attempts)))
            charge = post("/charges", "charge-a", attempts=attempts, order="o-7", amount=1500)
            undos.append((charge, lambda: post("/refunds", "refund-a", attempts=attempts, charge=charge)))
        except httpx.HTTPError:
            log.error("checkout of %s failed", "o-7")
            compensate(undos)
            raise
        try:
            post("/mails", order="o-7")
        except httpx.HTTPError as error:
            log.error("no receipt for %s", "o-7")
            if is_rejection(error):
                compensate(undos)
            raise

    return saga


def pay(on_failure, on_undo_failure=lambda hold: None):
    """Return a saga of two steps. Both functions get the id of the hold, inside the `except` block."""

    def saga():
        hold = post("/holds", "hold-a", order="o-7")
        try:
            post("/charges", "charge-a", order="o-7", amount=1500)
        except httpx.HTTPError:
            on_failure(hold)
            try:
                post(f"/holds/{hold}", method="DELETE")
            except httpx.HTTPError:
                if (outcome := on_undo_failure(hold)) is not None:
                    return outcome
            raise
        return "completed"

    return saga


def issue_credit():
    body, headers = {"customer": "cus_7", "amount": 500}, {"Idempotency-Key": "credit-a"}
    CLIENT.post("https://billing.test/credits", json=body, headers=headers).raise_for_status()


def nothing(_hold):
    pass


def reraise(_hold):
    raise  # noqa: PLE0704


def in_thread(hold):
    thread = threading.Thread(target=lambda: log.critical("stuck: %s", hold))
    thread.start()
    thread.join()


UNDO_FAILS = "shop.charge.1=422,shop.delete_holds.1=503"


# Faults


def test_saga_tests_default_to_basic_and_get_four_faults_once_and_again_at_compensations():
    campaign = run(pay(nothing, reraise))
    assert campaign.settings.level == "basic"
    assert [level.run for level in campaign.levels[:3]] == [1, 2 * 4, 4 * 4]
    assert {fault for _, fault in campaign.cells} == {"503", "422", "timeout", "lost"}


def test_retries_and_alerts_get_no_second_fault():
    campaign = run(checkout(lambda ref: post("/pages", text=ref)))
    assert {(at.operation, at.attempt) for at, _ in campaign.cells} == {
        (f"shop.{name}", "first") for name in ("hold", "charge", "mail", "delete_holds", "post_refunds")
    }


@pytest.mark.sampled(1)
@pytest.mark.parametrize("level", ["basic", "standard"])
@pytest.mark.parametrize("new_id", [None, lambda: str(uuid.uuid4())], ids=["stable-ids", "random-ids"])
def test_ordinary_good_code_passes(level, new_id):
    campaign = run(checkout(), level=level, new_id=new_id)
    assert failing(campaign) == set()
    assert warned(campaign)["unknown-outcome", "shop.mail"] == "shop.mail.1=503"
    assert (
        warned(campaign)["failed-compensation", "shop.post_refunds"]
        == "shop.mail.1=422,shop.post_refunds.1=503/all"
    )
    assert not [note for note in campaign.notes if "reached" in note]


def test_strict_does_not_accept_a_log_record():
    campaign = run(checkout(), level="strict", plan="shop.mail.1=lost")
    assert checks(campaign) == {"no-silent-residue"}
    assert not campaign.warnings


def test_a_failing_plan_is_not_extended():
    campaign = run(checkout(order=list))
    assert failing(campaign) == {("reverse-order", "shop.mail.1=422")}
    pairs = campaign.levels[2]
    # The charge fails for good in four ways. The release then gets four faults, and retries three of them.
    assert (pairs.run, pairs.skipped, pairs.after_failure, pairs.complete) == (4 * 7, 8, 8, True)


# Failures at basic


def test_raising_does_not_excuse_a_known_effect_that_was_never_compensated():
    def saga():
        hold = post("/holds", order="o-7")
        try:
            post("/charges", order="o-7")
        except httpx.HTTPError:
            log.exception("left %s", hold)
            raise

    assert ("no-silent-residue", "shop.charge.1=503") in failing(run(saga))


def test_a_failed_compensation_does_not_excuse_skipping_the_others():
    assert "no-undo-skipped" in checks(run(checkout(reraise), plan="shop.mail.1=422,shop.post_refunds.1=422"))


def test_compensating_while_the_pivot_is_in_doubt_fails():
    def saga():
        hold = post("/holds", order="o-7")
        try:
            post("/mails", order="o-7")
        except httpx.HTTPError:
            post(f"/holds/{hold}", method="DELETE")
            raise

    assert {("no-unwind-past-pivot", "shop.mail.1=lost")} < failing(run(saga))


def test_reporting_success_without_an_effect_fails_even_if_it_is_logged():
    def saga():
        try:
            post("/charges", order="o-7")
        except httpx.HTTPError:
            log.exception("no charge for o-7")
        return "completed"

    assert failing(run(saga)) == {("completed-is-complete", "shop.charge.1=503")}


@pytest.mark.parametrize(
    "surface",
    [
        reraise,
        in_thread,
        lambda hold: log.error("rollback failed"),
        lambda hold: log.error("rollback %s failed", uuid.uuid4(), "too many arguments"),
        lambda hold: post("/pages", text="rollback failed") and None,
        lambda hold: log.error("rollback failed") or "escalated",
    ],
    ids=["raised", "thread", "logged", "bad-format", "alert", "escalated"],
)
def test_a_surfaced_failed_compensation_is_a_warning(surface):
    campaign = run(pay(nothing, surface))
    assert failing(campaign) == set()
    assert warned(campaign) == {
        ("unknown-outcome", "shop.hold"): "shop.hold.1=lost",
        ("unknown-outcome", "shop.charge"): "shop.charge.1=lost",
        ("failed-compensation", "shop.delete_holds"): "shop.charge.1=503,shop.delete_holds.1=503",
    }


def log_as_library(hold):
    log.handle(log.makeRecord("httpx", logging.ERROR, httpx.__file__, 1, hold, (), None))


@pytest.mark.parametrize(
    ("before", "after"),
    [
        (nothing, nothing),
        (lambda hold: log.error("rolling back %s", hold), nothing),
        (nothing, lambda hold: log.warning("something went wrong")),
        (nothing, lambda hold: log.info("rollback of %s failed", hold)),
        (nothing, log_as_library),
    ],
    ids=["swallowed", "logged-before", "vague-warning", "info", "library"],
)
def test_a_silent_failed_compensation_fails(before, after):
    assert "no-silent-undo-failure" in checks(run(pay(before, after), plan=UNDO_FAILS))


@pytest.mark.parametrize(
    ("outcome", "check"),
    [
        (lambda hold: "escalated", "truthful-claim"),
        (lambda hold: log.error(hold) or "compensated", "compensated-is-clean"),
    ],
)
def test_a_false_outcome_fails(outcome, check):
    assert check in checks(run(pay(nothing, outcome), plan=UNDO_FAILS))


@pytest.mark.parametrize(
    ("outcome", "logs", "found"),
    [(False, False, False), ("compensated", True, False), ("compensated", False, True)],
)
def test_an_unknown_outcome_must_be_surfaced(outcome, logs, found):
    def saga():
        try:
            post("/charges", order="o-7")
        except httpx.HTTPError:
            if logs:
                log.error("the charge failed")
            return outcome
        return True

    campaign = run(saga, claim=lambda result: result)
    assert {plan for _, plan in failing(campaign)} == ({"shop.charge.1=lost"} if found else set())
    assert bool(campaign.warnings) is not found


def test_varying_log_messages_are_not_nondeterminism():
    numbers = itertools.count()

    def saga():
        log.error("attempt %d", next(numbers))
        post("/charges", order="o-7")

    assert run(saga).status == "clean"


@pytest.mark.parametrize("key", [None, "bill-1"])
def test_a_job_that_runs_again_needs_a_key(key):
    def two_passes():
        for _ in range(2):
            with suppress(httpx.HTTPError):
                return post("/charges", key, amount=4000)
        raise AssertionError

    assert failing(run(two_passes)) == (set() if key else {("applied-once", "shop.charge.1=lost")})


@pytest.mark.parametrize("retried", [["GET", "POST"], ["GET"]])
def test_a_transport_must_not_retry_a_post(retried):
    @explore(level="basic", systems=["crm"])
    def test(world):
        world.crm.add_ticket("9104")
        with requests.Session() as session:
            retry = Retry(total=1, allowed_methods=retried)
            session.mount("https://", requests.adapters.HTTPAdapter(max_retries=retry))
            session.post(
                "https://crm.test/tickets/9104/notes", json={"text": "hi"}, timeout=5
            ).raise_for_status()

    campaign = campaign_of_call(exploration_of(test), (), {})
    assert failing(campaign) == ({("applied-once", "crm.add_note.1=lost")} if "POST" in retried else set())
    assert campaign.status == ("findings" if "POST" in retried else "clean")


# Naming at standard


@pytest.mark.parametrize(
    ("surface", "passes"),
    [
        (reraise, False),
        (lambda hold: log.error("rollback of o-7 failed"), False),
        (lambda hold: log.error("rollback of %s failed", hold), True),
        (lambda hold: log.error("rollback failed", extra={"hold": hold}), True),
        (lambda hold: log.error("rollback of hold-a failed"), True),
        (lambda hold: log.exception("rollback failed"), True),  # the exception has the URL
        (lambda hold: post("/pages", text="rollback failed") and None, False),
        (lambda hold: post("/pages", text=f"release {hold}") and None, True),
    ],
    ids=["raised", "order", "id", "extra", "key", "url", "vague-alert", "alert"],
)
def test_standard_needs_the_id_or_key_of_a_known_effect(surface, passes):
    assert bool(run(pay(nothing, surface), level="standard", plan=UNDO_FAILS).findings) is not passes


@pytest.mark.parametrize(
    ("surface", "passes"),
    [
        (nothing, False),
        (lambda hold: log.error("payment of 1500 failed"), False),
        (lambda hold: log.error("payment for o-7 failed"), True),
        (lambda hold: log.error("charge failed"), True),
        (lambda hold: log.exception("failed"), True),
    ],
    ids=["raised", "amount", "order", "operation", "exception"],
)
def test_standard_needs_a_description_of_an_unknown_effect(surface, passes):
    assert bool(run(pay(surface), level="standard", plan="shop.charge.1=late-end").findings) is not passes


@pytest.mark.parametrize("level", ["standard", "strict"])
def test_an_alert_outlasts_the_outage_of_its_service(level):
    def page(hold):
        post("/pages", text=f"release {hold}")

    campaign = run(pay(nothing, page), level=level, plan="shop.charge.1=outage")
    assert [call.ok for call in campaign.replayed.calls if call.operation.escalates] == [True]
    assert not checks(campaign) & {"no-silent-residue", "no-silent-undo-failure"}


@pytest.mark.sampled(1)
@pytest.mark.parametrize("crash", ["simulated", "real"])
@pytest.mark.parametrize("message", ["the credit for cus_7 is unknown", "restarted"])
def test_standard_crashes_a_saga_with_a_recovery(crash, message):
    def recover():
        log.error(message)
        return "escalated"

    @explore(level="standard", systems=["billing"], families=["crash"], recover=recover, crash=crash)
    def test(world):
        world.billing.add_customer("cus_7")
        issue_credit()

    campaign = campaign_of_call(exploration_of(test), (), {})
    assert {fault for _, fault in campaign.cells} == {"crash-before", "crash-after", "crash-late"}
    assert campaign.status == ("clean" if "cus_7" in message else "findings")


# Narrowing, best-effort and independent steps


@pytest.mark.parametrize(
    "options",
    [
        {"families": ["slow"]},
        {"families": ["rejection"], "faults": 1},
        {"families": (), "faults": 1, "exclude": {"*=[!5]*": "not here", "*=500-applied": "not here"}},
    ],
)
def test_narrowed_faults_do_not_make_a_test_incomplete(options):
    @explore(systems=["billing"], **options)
    def test(world):
        world.billing.add_customer("cus_7")
        issue_credit()

    campaign = campaign_of_call(exploration_of(test), (), {})
    assert campaign.levels[1].run
    assert not campaign.incomplete


def with_newsletter(attempts):
    def saga():
        with suppress(httpx.HTTPError):
            post("/mails", attempts=attempts, order="o-7")
        return pay(nothing, reraise)()

    return saga


@pytest.mark.parametrize("level", ["basic", "standard", "strict"])
@pytest.mark.parametrize(
    "plan", ["shop.mail.1=503", "shop.mail.1=lost,shop.charge.1=422", "shop.mail.1=late-end"]
)
def test_a_best_effort_step_may_fail_and_remain(level, plan):
    assert failing(run(with_newsletter(1), level=level, plan=plan, best_effort=["shop.mail"])) == set()


def test_a_step_is_not_best_effort_by_default():
    assert ("completed-is-complete", "shop.mail.1=503") in failing(run(with_newsletter(1)))


def test_a_best_effort_step_must_not_be_duplicated():
    assert failing(run(with_newsletter(2), best_effort=["*.mail"])) == {("applied-once", "shop.mail.1=lost")}


@pytest.mark.parametrize("independent", ["shop.hold", ("shop.hold", "shop.charge")])
def test_an_independent_step_may_be_compensated_in_any_order(independent):
    assert failing(run(checkout(order=list), independent=[independent])) == set()


@pytest.mark.parametrize("option", ["best_effort", "independent"])
def test_an_unknown_pattern_is_a_usage_error(option):
    test = explore(systems=[SHOP], **{option: ["shop.mial"]})(lambda: None)
    (error,) = campaign_of_call(exploration_of(test), (), {}).errors
    assert f"{option}= names 'shop.mial'" in error


@pytest.mark.parametrize(
    ("options", "named"),
    [
        ({"level": "easy"}, ["'basic'", "'standard'", "'strict'"]),
        ({"best_effort": "mail.*"}, ["best_effort=['mail.*']"]),
        ({"independent": [("a.*", "b.*", "c.*")]}, ["independent=", "('a.*', 'b.*', 'c.*')"]),
    ],
)
def test_invalid_options_are_usage_errors(options, named):
    with raises_message(UsageError, *named, varying=r"Input should .*"):
        explore(**options)(lambda: None)


def test_a_compensation_without_a_key_is_delivered_twice_only_at_strict():
    keyless = observed(URL, writes=[write("POST /charges", undo="POST /refunds", by="charge")])

    def saga():
        post("/refunds", charge=post("/charges", order="o-7"))

    def faults(level):
        @explore(saga=saga, systems=[keyless], level=level, faults=1, families=["duplicate"])
        def test():
            with respx.mock() as router:
                router.route(host="shop.test").respond(200, json={"id": "c_1"})
                saga()

        return {fault for _, fault in campaign_of_call(exploration_of(test), (), {}).cells}

    assert faults("strict") - faults("standard") == {"again"}
