"""Choosing dialects and hosts, extending a dialect, and the errors for what is not modelled."""

import sys
from contextlib import suppress
from pathlib import Path
from typing import ClassVar

import httpx
import pytest
from hypothesis import settings
from hypothesis.stateful import invariant, run_state_machine_as_test
from tests.campaigns import error_of, explored, found
from tests.dialects.support import CARD, billing, hubspot, speaking
from tests.messages import assert_any_message, assert_message, raises_message

import sagaproof
from sagaproof import AgentMachine, Script, ToolCall, explore, observed, operation
from sagaproof._api.registry import systems
from sagaproof.dialects import Dialect
from sagaproof.errors import LeakError, UsageError
from sagaproof_fakes import Billing, Mail
from sagaproof_fakes.billing.dialects.stripe import Stripe

DIALECTS = {"billing": "stripe", "crm": "hubspot"}


@pytest.mark.parametrize(
    ("call", "named"),
    [
        (
            lambda: billing.quotes.create({"customer": "cus_1"}),
            '@operation(effect=..., route="POST /v1/quotes")',
        ),
        (lambda: billing.invoices.search({"query": "a"}), "GET /v1/invoices/search"),
        (
            lambda: billing.customers.create({"tax_exempt": "none"}),
            'stored = {"POST /v1/customers": ["tax_exempt"]}',
        ),
        (lambda: billing.customers.create({"emial": "a"}), "'email'"),
        (lambda: billing.payment_intents.create({**CARD, "expand": ["review"]}), "'review'"),
        (
            lambda: billing.payment_intents.create(
                {**CARD, "payment_method": "pm_card_threeDSecure2Required"}
            ),
            "'pm_card_threeDSecure2Required'",
        ),
        (lambda: httpx.get("https://api.stripe.com/operations/charge/k"), "GET /operations"),
        (lambda: hubspot("companies").get_by_id("1"), "GET /crm/v3/objects/companies/1"),
        (lambda: hubspot("deals").get_by_id("1", id_property="order"), "world.crm.make_unique('order')"),
    ],
)
def test_an_unmodelled_request_is_an_error_although_the_saga_catches_it(call, named):
    @explore(dialects=DIALECTS)
    def test():
        with suppress(Exception):
            call()

    error = error_of(test)

    assert_message(error, named)
    assert "test_configuration.py:" in error


@pytest.mark.parametrize(
    ("options", "named"),
    [
        ({"dialects": {"billing": "strpe"}}, ["'strpe'", "'stripe'"]),
        ({"dialects": {"biling": "stripe"}}, ["'billing'"]),
        ({"dialects": {"crm": "stripe"}}, ["Stripe", "'crm'"]),
        ({"dialects": {"mail": ["smtp", "resend"]}}, ["['smtp', 'resend']"]),
        ({"dialects": "stripe"}, ["dialects='stripe'"]),
        (
            {"dialects": DIALECTS, "systems": [observed("https://billing.test")]},
            ["Billing", "ObservedSystem"],
        ),
        ({"hosts": {"mail": "smtp://a.test"}}, ["HTTP"]),
        ({"hosts": {"mail": "https://a.test"}, "dialects": {"mail": "smtp"}}, ["SMTP"]),
    ],
)
def test_invalid_configuration(options, named):
    with pytest.raises((UsageError, AssertionError)) as raised:
        explore(**options)(lambda: None)()

    assert_message(" ".join(str(raised.value).split()), *named)


def test_hosts_replaces_the_vendors_host():
    with speaking({"billing": ("https://proxy.test/stripe",)}, billing="stripe") as world:
        assert httpx.post("https://proxy.test/stripe/v1/customers").json()["id"] in world.billing.customers
        with raises_message(UsageError, "hosts="):
            httpx.get("https://proxy.test/v1/customers")
        with pytest.raises(LeakError), httpx.Client(trust_env=False) as client:
            client.get("https://billing.test/customers")


def test_an_instance_speaks_the_dialect_of_its_latest_test():
    fake = Billing()

    assert "lookup" not in systems([fake], {"billing": "stripe"})["billing"].operations()
    assert "lookup" in systems([fake], {"billing": "native"}, {"billing": "stripe"})["billing"].operations()
    assert fake.hosts == ("billing.test",)


def test_a_dialect_that_no_call_reaches_is_a_gap():
    campaign = explored(explore(dialects=DIALECTS, faults=0)(lambda: billing.customers.list().data or None))

    [message] = [note for note in campaign.notes if "no call reached" in note]
    assert_message(message, "crm", "HubSpot")
    assert [notice.subject for notice in campaign.notices if notice.kind == "unused"] == ["crm"]


def test_the_error_replaces_that_of_the_sdk_in_an_existing_test():
    def saga():
        billing.quotes.create()

    @explore(saga=saga, dialects=DIALECTS)
    def test():
        saga()

    assert_message(error_of(test), "POST /v1/quotes")


def test_a_subclass_adds_stored_parameters():
    class Mine(Stripe):
        stored: ClassVar = {"POST /v1/customers": ["tax_exempt"], "*": ["trace"]}

    with speaking(billing=Mine) as world:
        billing.customers.create({"tax_exempt": "none", "phone": "5", "trace": "1", "expand": []})

    assert world.billing.customers["cus_1"].items() >= {("tax_exempt", "none"), ("phone", "5")}


def test_an_invariant_of_a_dialect_is_an_error_because_it_would_not_be_checked():
    class Mine(Stripe):
        @sagaproof.invariant
        def never_holds(self):
            return "broken"

    with raises_message(UsageError, "Mine.never_holds", "systems="), speaking(billing=Mine):
        billing.customers.create({"name": "Kim"})


class Postal(Dialect):
    vendor, speaks_for, hosts = "Postal", Mail, ("*.postal.test",)

    @operation(effect="irreversible", route="POST /email", ref="MessageID")
    def send(self, *, to: str, text_body: str):
        return {"MessageID": self.fake.send(to, "", text_body)["id"]}


def test_the_dialect_in_the_reference_sends_a_mail():
    page = (Path(__file__).parents[2] / "docs/guides/extending.md").read_text(encoding="utf-8")
    names = {}
    exec(page.rpartition("```python\n")[2].partition("```")[0], names)
    mail = {"From": "shop@example.com", "To": "ada@example.com", "Subject": "Hi", "TextBody": "Hello"}

    with speaking(mail=names["Postmark"]) as world:
        sent, refused = (
            httpx.post("https://api.postmarkapp.com/email", json=one) for one in (mail, {**mail, "To": ""})
        )

    assert world.mail.messages[sent.json()["MessageID"]]["body"] == "Hello"
    assert (refused.status_code, refused.json()["ErrorCode"]) == (422, 300)


def test_a_package_adds_a_dialect_by_entry_point(tmp_path, monkeypatch):
    metadata = tmp_path / "postal-1.dist-info"
    metadata.mkdir()
    (metadata / "METADATA").write_text("Name: postal\nVersion: 1\n")
    (metadata / "entry_points.txt").write_text("[sagaproof.dialects]\npostal = postal:Postal\n")
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setitem(sys.modules, "postal", sys.modules[__name__])
    headers, body = {"Idempotency-Key": "k"}, {"To": "ada@example.com", "TextBody": "Hi"}

    with speaking(mail="postal") as world:
        sent = [
            httpx.post("https://eu.postal.test/email", json=body, headers=headers).json() for _ in range(2)
        ]

    assert sent == [{"MessageID": name} for name in world.mail.messages]


def test_the_plain_world_takes_the_projects_dialects(pytester):
    pytester.makepyprojecttoml('[tool.sagaproof]\ndialects = { billing = "stripe" }')
    pytester.makepyfile("""
        import httpx

        def test_modelled(world):
            assert httpx.post("https://api.stripe.com/v1/customers").json()["id"] in world.billing.customers

        def test_swallowed(world):
            try:
                httpx.post("https://api.stripe.com/v1/quotes")
            except Exception:
                pass

        def test_wrapped(world):
            try:
                httpx.post("https://api.stripe.com/v1/payouts")
            except Exception as error:
                raise RuntimeError("contact support") from error
    """)

    result = pytester.runpytest_subprocess()

    result.assert_outcomes(passed=1, failed=2)
    result.stdout.no_fnmatch_line("*contact support*")
    assert_any_message(
        sorted({line for line in result.outlines if not line.startswith("FAILED ")}),
        "Stripe",
        "POST /v1/quotes",
    )


def test_a_machine_takes_dialects():
    class Cashier:
        def call(self, tool, args, call_id):  # noqa: ARG002
            return billing.payment_intents.create({**CARD, **args}, {"idempotency_key": call_id}).id

        def give_up(self):
            return "compensated"  # without a refund

        def finish(self):
            return "completed"

    class Machine(AgentMachine):
        agent = Cashier
        tools: ClassVar = {"pay": {"amount": [900]}}
        dialects: ClassVar = DIALECTS
        options: ClassVar = {"faults": 0}

    script = Script("pay", (ToolCall("pay", {"amount": 900}, "c1"),), give_up_after=1)
    with pytest.raises(AssertionError, match=r"billing\.charge .*\[missing-compensation\]"):
        Machine.replay(script)


@pytest.mark.sampled(1)
@pytest.mark.parametrize("options", [{"crash": "real"}, {"workers": 2}])
def test_forks_find_the_same(options):
    def saga():
        billing.payment_intents.create(CARD)

    def campaign(**options):
        return explored(explore(dialects=DIALECTS, level="standard", faults=1, recover=saga, **options)(saga))

    assert found(campaign(**options)) == found(campaign()) != set()


@pytest.mark.soak
def test_a_machine_makes_up_no_requests_to_a_vendor():
    class Reader:
        def call(self, tool, args, call_id):  # noqa: ARG002
            return hubspot("deals").get_page().to_dict()

        def give_up(self):
            return "compensated"

        def finish(self):
            return "completed"

    class Machine(AgentMachine):
        agent = Reader
        tools: ClassVar = {"read": {}}
        dialects: ClassVar = DIALECTS
        options: ClassVar = {"faults": 0}

        @invariant()
        def nothing_is_written(self):
            assert not self.world.crm.orders
            assert not self.world.billing.payments

    quick = settings(max_examples=30, derandomize=True, database=None, deadline=None, stateful_step_count=6)
    run_state_machine_as_test(Machine, settings=quick)
