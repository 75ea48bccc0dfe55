"""A mail to several recipients may go out in parts, but nobody may get it twice."""

import smtplib

import httpx
import pytest
from tests.campaigns import explored, fixes_of, problems, text_of
from tests.dialects.support import letter
from tests.messages import assert_any_message

from sagaproof import explore

EVERYONE = ["ada@example.com", "kim@example.com", "lou@example.com"]
LEVELS = pytest.mark.parametrize("level", ["basic", "standard", "strict"])


def campaign_of(saga, dialect, plan, level):
    @explore(systems=["mail"], dialects={"mail": dialect}, level=level)
    def test():
        saga()

    return explored(test, plan)


def ids(campaign):
    return {one.partition(":")[0] for one in problems(campaign)}


def smtp(recipients, subject="Receipt"):
    with smtplib.SMTP("smtp.example.com", local_hostname="shop", timeout=5) as server:
        return server.send_message(letter(", ".join(recipients), subject))


@LEVELS
@pytest.mark.parametrize("refusal", ["1=503", "3=503", "2=422"])
def test_sending_the_whole_mail_again_is_a_duplicate(refusal, level):
    def saga():
        if smtp(EVERYONE) and (refused := smtp(EVERYONE)):
            raise smtplib.SMTPRecipientsRefused(refused)

    campaign = campaign_of(saga, "smtp", f"mail.add_recipient.{refusal}", level)

    assert ids(campaign) == {"duplicate-write"}, text_of(campaign)
    assert_any_message(fixes_of(campaign), "recipients")


@LEVELS
def test_the_refused_may_be_retried_after_another_mail(level):
    def saga():
        refused = smtp(EVERYONE)
        smtp(EVERYONE, "Shipped")
        if refused:
            smtp(refused)

    campaign = campaign_of(saga, "smtp", "mail.add_recipient.2=503", level)

    assert not campaign.findings, text_of(campaign)


def sendgrid(recipients):
    people = [{"to": [{"email": one}]} for one in recipients]
    mail = {"from": {"email": "shop@example.com"}, "template_id": "d-1", "personalizations": people}
    httpx.post("https://api.sendgrid.com/v3/mail/send", json=mail, timeout=5).raise_for_status()


def resend(recipients):
    mails = [{"to": one, "template": {"id": "receipt"}} for one in recipients]
    path, body = ("emails/batch", mails) if len(mails) > 1 else ("emails", mails[0])
    httpx.post(f"https://api.resend.com/{path}", json=body, timeout=5).raise_for_status()


@pytest.mark.parametrize(("fault", "expected"), [("422", set()), ("lost", {"duplicate-write"})])
@pytest.mark.parametrize(("send", "operation"), [(smtp, "send"), (sendgrid, "send"), (resend, "send_many")])
def test_falling_back_to_single_mails_is_safe_only_after_a_rejection(send, operation, fault, expected):
    def saga():
        try:
            send(EVERYONE)
        except OSError, httpx.HTTPError:
            for one in EVERYONE:
                send([one])

    campaign = campaign_of(saga, send.__name__, f"mail.{operation}.1={fault}", "standard")

    assert ids(campaign) == expected, text_of(campaign)


@pytest.mark.parametrize(("to_all", "expected"), [(False, set()), (True, {"duplicate-write"})])
def test_the_fakes_own_mailing(to_all, expected):
    def send(recipients):
        mailing = {"recipients": recipients, "subject": "Receipt", "body": "Thank you."}
        return httpx.post("https://mail.test/mailings", json=mailing, timeout=5).is_success

    def saga():
        if not send(EVERYONE):
            sent = [one["to"] for one in httpx.get("https://mail.test/messages", timeout=5).json()["data"]]
            send([one for one in EVERYONE if to_all or one not in sent])

    campaign = campaign_of(saga, "native", "mail.send_many.1=partial", "strict")

    assert ids(campaign) == expected, text_of(campaign)
