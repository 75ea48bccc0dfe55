"""`observed("smtp")`: each message is a call, whichever client sends it."""

import asyncio
import smtplib
import warnings
from contextlib import contextmanager, suppress

import aiosmtplib
import django.conf
import pytest
import requests
import responses
from django.core import mail
from django.test.utils import override_settings, setup_test_environment, teardown_test_environment
from tests.intercept import failing_servers
from tests.intercept.support import explored, findings
from tests.messages import raises_message

from sagaproof import observed, write
from sagaproof.errors import UsageError

MAIL = observed("smtp", writes=[write("send", effect="irreversible")])
SHOP = observed("https://shop.test", writes=[write("POST /holds", undo="DELETE /holds/{id}")])
TEXT = "Subject: Receipt\r\n\r\nThank you"
LOCMEM = "django.core.mail.backends.locmem.EmailBackend"


@pytest.fixture(autouse=True)
def outbox(monkeypatch):
    if not django.conf.settings.configured:
        django.conf.settings.configure(SECRET_KEY="made-up", ALLOWED_HOSTS=["testserver"])
    monkeypatch.setattr(mail, "outbox", [], raising=False)
    monkeypatch.setattr(mail.utils.DNS_NAME, "_fqdn", "localhost", raising=False)


def by_django(_port=None, *, fail_silently=False):
    # Django 6.1 deprecates this call. Its warnings about what sagaproof reads must remain errors.
    with warnings.catch_warnings(action="ignore"):
        backend = mail.get_connection(LOCMEM, fail_silently=fail_silently)
    return backend.send_messages([mail.EmailMessage("Receipt", "Thank you", "a@shop.test", ["b@shop.test"])])


def by_smtplib(port):
    with smtplib.SMTP("127.0.0.1", port, "localhost", timeout=20) as client:
        client.sendmail("a@shop.test", "b@shop.test", TEXT)


def by_aiosmtplib(port):
    addresses = {"sender": "a@shop.test", "recipients": ["b@shop.test"], "local_hostname": "localhost"}
    asyncio.run(aiosmtplib.send(TEXT, hostname="127.0.0.1", port=port, **addresses))


def hold_and_mail(send, port, handled):
    requests.post("https://shop.test/holds", timeout=5).raise_for_status()
    try:
        send(port)
    except handled:
        requests.delete("https://shop.test/holds/h1", timeout=5).raise_for_status()
        raise


def shop_test(send, port, handled):
    def test():
        with responses.RequestsMock(assert_all_requests_are_fired=False) as shop:
            shop.post("https://shop.test/holds", json={"id": "h1"})
            shop.delete("https://shop.test/holds/h1")
            hold_and_mail(send, port, handled)

    return test


@pytest.fixture
def closed_port():
    with failing_servers.serving(failing_servers.smtp, "refused") as port:
        yield port


@pytest.mark.parametrize(
    ("send", "error"),
    [
        (by_django, smtplib.SMTPDataError),
        (by_smtplib, smtplib.SMTPDataError),
        (by_aiosmtplib, aiosmtplib.SMTPDataError),
    ],
)
def test_a_rejected_message_raises_the_error_of_its_client(send, error, closed_port):
    def run(handled):
        test = shop_test(send, closed_port, handled)
        return findings(explored(test, "smtp.send.1=422", saga=hold_and_mail, systems=[SHOP, MAIL]))

    assert "no-silent-residue smtp.send.1=422" in run(KeyError)
    assert not run(error)


@pytest.mark.parametrize("send", [by_smtplib, by_aiosmtplib])
@pytest.mark.parametrize(("fault", "copies"), [("503", 0), ("lost", 1), ("duplicate", 2)])
def test_a_loopback_server_gets_the_messages_that_are_applied(send, fault, copies):
    received = []

    def server(incoming, _):
        for reply in failing_servers.smtp(incoming, b"250 queued\r\n"):
            received.extend([reply] if b"queued" in reply else [])
            yield reply

    def test():
        received.clear()
        send(port)

    with failing_servers.serving(server, None) as port:
        explored(test, f"smtp.send.1={fault}", saga=send, systems=[MAIL])
    assert len(received) == copies


def test_a_blind_retry_after_a_lost_reply_sends_the_message_twice():
    def retrying():
        with suppress(smtplib.SMTPServerDisconnected):
            return by_django()
        return by_django()

    def test():
        mail.outbox.clear()
        retrying()

    campaign = explored(test, "smtp.send.1=lost", saga=retrying, systems=[MAIL])
    assert findings(campaign) == {"applied-once smtp.send.1=lost"}


@pytest.mark.parametrize("fault", ["refused", "timeout", "422"])
def test_fail_silently_returns_zero(fault):
    sent = []

    def quietly():
        sent.append(by_django(fail_silently=True))

    explored(lambda: quietly(), f"smtp.send.1={fault}", saga=quietly, systems=[MAIL])  # noqa: PLW0108
    assert set(sent) == {0, 1}


@contextmanager
def named_mailer(**options):
    """Configure a mailer for production, and let Django replace it as its test runner does."""
    if not hasattr(mail, "mailers"):
        pytest.skip("Django has MAILERS from 6.1 on")
    with override_settings(MAILERS={"receipts": {"OPTIONS": {"host": "smtp.shop.test", **options}}}):
        setup_test_environment()
        try:
            yield
        finally:
            teardown_test_environment()
            mail.outbox = []  # Django has deleted it, and the fixture is about to


def by_mailer(_port=None):
    mail.send_mail("Receipt", "Thank you", "a@shop.test", ["b@shop.test"], using="receipts")


def test_a_named_mailer_raises_the_injected_error():
    def run(handled):
        test = shop_test(by_mailer, None, handled)
        return findings(explored(test, "smtp.send.1=422", saga=hold_and_mail, systems=[SHOP, MAIL]))

    with named_mailer():
        assert "no-silent-residue smtp.send.1=422" in run(KeyError)
        assert not run(smtplib.SMTPDataError)


@pytest.mark.parametrize(("options", "would_hang"), [({}, True), ({"timeout": 5}, False)])
def test_a_named_mailer_has_the_timeout_of_its_options(options, would_hang):
    with named_mailer(**options):
        campaign = explored(lambda: by_mailer(), "smtp.send.1=timeout", saga=by_mailer, systems=[MAIL])  # noqa: PLW0108
    assert any("would wait forever" in str(note) for note in campaign.notes) == would_hang


def test_undeclared_mail_is_a_note():
    test = shop_test(by_django, None, ())
    campaign = explored(test, saga=hold_and_mail, systems=[SHOP], families=["rejection"])
    assert not findings(campaign)
    assert any('observed("smtp"' in str(note) for note in campaign.notes)


def test_a_host_named_smtp_keeps_its_http_routes():
    assert observed("smtp", writes=[write("POST /messages")]).is_http
    with raises_message(UsageError, "'sendmail'"):
        observed("smtp", writes=[write("sendmail")])


def test_an_injected_error_has_its_message_at_the_top_and_under_error():
    bodies = []

    def hold():
        bodies.append(requests.post("https://shop.test/holds", timeout=5).json())

    @responses.activate
    def test():
        responses.post("https://shop.test/holds", json={"id": "h1"})
        hold()

    explored(test, "shop.post_holds.1=422", saga=hold, systems=[SHOP])
    body = next(body for body in bodies if "error" in body)
    assert body["message"] == body["error"]["message"] == "rejected, 422"
