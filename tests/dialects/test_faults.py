"""Each vendor gets only its own faults, in its error format, and its SDK retries as it does in production."""

from contextlib import suppress

import pytest
import resend
import stripe
from sendgrid.helpers.mail import Mail
from tests.campaigns import error_of, explored
from tests.dialects.support import CARD, billing, calls, formance, hubspot, send_letter, sendgrid
from tests.messages import assert_message

from sagaproof import explore

DIALECTS = {"billing": "stripe", "crm": "hubspot", "ledger": "formance"}
POSTING = {"source": "world", "destination": "a", "amount": 1, "asset": "USD/2"}
TRANSACTION = {"ledger": "main", "v2_post_transaction": {"metadata": {}, "postings": [POSTING]}}
MAIL = {"from": "shop@example.com", "to": "ada@example.com", "subject": "Receipt", "text": "Thank you."}

CALLS = {
    "StripeClient": (
        "billing.charge",
        lambda: stripe.StripeClient("sk_test_x").v1.payment_intents.create(CARD),
    ),
    "stripe module": ("billing.charge", lambda: stripe.PaymentIntent.create(**CARD)),
    "stripe once": ("billing.charge", lambda: billing.payment_intents.create(CARD)),
    "stripe customer": ("billing.create_customer", billing.customers.create),
    "hubspot POST": ("crm.create_deal", lambda: hubspot("deals").create({"properties": {}})),
    "hubspot PATCH": ("crm.update_deal", lambda: hubspot("deals").update("1", {"properties": {"a": "b"}})),
    "hubspot GET": ("crm.get_deal", lambda: hubspot("deals").get_by_id("1")),
    "hubspot DELETE": ("crm.archive_deal", lambda: hubspot("deals").archive("1")),
    "formance": ("ledger.post_transfer", lambda: formance().create_transaction(request=TRANSACTION)),
    "sendgrid": ("mail.send", lambda: sendgrid.send(Mail(*MAIL.values()))),
    "resend": ("mail.send", lambda: resend.Emails.send(MAIL)),
    "smtp": ("mail.send", send_letter),
}


def subject(name, seen, **options):
    mail = name if name in {"sendgrid", "resend"} else "smtp"

    @explore(dialects={**DIALECTS, "mail": mail}, **options)
    def test(world):
        world.crm.add_order("1", total=100)
        error = None
        try:
            CALLS[name][1]()
        except Exception as raised:  # noqa: BLE001
            error = raised
        seen.append((error, [one for one in calls(world) if one.point.operation == CALLS[name][0]]))

    return test


def under(name, fault):
    """Return the error of an SDK's call under a fault, and its arrivals."""
    seen = []
    explored(subject(name, seen), f"{CALLS[name][0]}.1={fault}")
    return next(run for run in seen if run[1][0].fault)


@pytest.mark.parametrize(
    ("name", "arrivals", "keys"),
    [
        ("StripeClient", 1, 1),
        ("stripe module", 3, 1),
        ("hubspot POST", 1, 0),
        ("hubspot PATCH", 1, 0),
        ("hubspot GET", 4, 0),
        ("hubspot DELETE", 4, 0),
        ("formance", 1, 0),
        ("sendgrid", 1, 0),
        ("resend", 1, 0),
        ("smtp", 1, 0),
    ],
)
def test_arrivals_and_keys_when_every_response_is_lost(name, arrivals, keys):
    error, arrived = under(name, "timeout/all" if name.endswith("GET") else "lost/all")

    assert error is not None
    assert (len(arrived), len({one.key for one in arrived} - {None})) == (arrivals, keys)


@pytest.mark.parametrize(
    ("name", "fault", "kind", "shows"),
    [
        ("stripe once", "422", "CardError", "declined"),
        ("stripe customer", "422", "InvalidRequestError", "400"),
        ("stripe once", "401", "AuthenticationError", "401"),
        ("stripe once", "429-bare", "RateLimitError", "rate_limit"),
        ("stripe once", "503", "APIError", "api_error"),
        ("stripe once", "in-flight", "APIError", "idempotency_key_in_use"),
        ("hubspot POST", "422", "ApiException", "VALIDATION_ERROR"),
        ("hubspot POST", "429-bare", "ApiException", "RATE_LIMITS"),
        ("formance", "422", "ErrorsV2ErrorResponse", "VALIDATION"),
        ("formance", "503", "ErrorsV2ErrorResponse", "INTERNAL"),
        ("sendgrid", "422", "BadRequestsError", '"errors"'),
        ("resend", "422", "ValidationError", "validation_error"),
        ("resend", "429", "RateLimitError", "'retry-after': '2'"),
        ("resend", "in-flight", "ResendError", "concurrent_idempotent_requests"),
    ],
)
def test_injected_errors_have_the_vendors_format(name, fault, kind, shows):
    error, _ = under(name, fault)

    assert type(error).__name__ == kind
    assert shows in repr(vars(error))


@pytest.mark.parametrize(("fault", "payments"), [("500", 0), ("500-applied", 1), ("422", 0)])
def test_stripe_replays_an_injected_error_under_its_key(fault, payments):
    seen = []

    @explore(dialects={"billing": "stripe"})
    def test(world):
        with suppress(stripe.StripeError):
            billing.payment_intents.create(CARD, {"idempotency_key": "k"})
        try:
            stripe.PaymentIntent.create(**CARD, idempotency_key="k")
        except stripe.StripeError as error:
            seen.append(
                (error.headers["Idempotent-Replayed"], len(calls(world)), len(world.billing.payments))
            )

    explored(test, f"billing.charge.1={fault}")

    assert seen[-1] == ("true", 2, payments)


def injected(name, **options):
    seen = []
    explored(subject(name, seen, faults=1, reduce=False, **options))
    return {arrived[0].fault for _, arrived in seen if arrived} - {None}


@pytest.mark.parametrize(
    ("name", "has", "lacks"),
    [
        ("stripe once", {"429-bare", "stored-500", "in-flight", "key-expired", "consumed"}, {"429"}),
        ("hubspot PATCH", {"429-bare", "lost"}, {"429", "in-flight", "stored-500", "meddled"}),
        ("formance", {"lost"}, {"429", "429-bare", "key-expired"}),
        ("resend", {"429", "bounced"}, {"429-bare"}),
        (
            "smtp",
            {"dropped", "dropped-after", "late"},
            {"429", "429-bare", "401", "500-applied", "torn", "duplicate"},
        ),
    ],
)
def test_only_the_vendors_faults_are_injected(name, has, lacks):
    faults = injected(name)

    assert has <= faults
    assert faults.isdisjoint({*lacks, "garbage", "soft-error", "no-ref", "accepted", "removed"})


def test_a_plan_with_another_fault_is_a_usage_error():
    error = error_of(subject("smtp", []), "mail.send.1=garbage")

    assert_message(error, "'garbage'", "mail.send.1", "SMTP")
