"""The mail dialects, driven by smtplib, aiosmtplib, Django and the vendors' SDKs."""

import asyncio
import gzip
import json
import smtplib
import ssl
import subprocess
import sys
from contextlib import suppress

import aiosmtplib
import httpx
import pytest
import resend
from python_http_client.exceptions import BadRequestsError
from sendgrid.helpers.mail import Attachment, Mail
from tests.campaigns import explored
from tests.dialects.support import letter, send_letter, sendgrid, speaking
from tests.intercept import failing_servers
from tests.messages import assert_message, raises_message

from sagaproof import explore
from sagaproof._model.event import Responded
from sagaproof.errors import LeakError, UsageError

RECEIPT = {"to": "ada@example.com", "sender": "shop@example.com", "subject": "Receipt", "body": "Thank you."}
RESEND = {
    "from": "Shop <shop@example.com>",
    "to": ["ada@example.com"],
    "subject": "Receipt",
    "text": "Thank you.",
}


def sent(world, *more):
    return [{name: row.get(name) for name in (*RECEIPT, *more)} for row in world.mail.messages.rows.values()]


def test_smtplib_with_starttls_and_login():
    message = letter("ada@example.com, kim@example.com", "Grüße " * 20)
    message.set_content(".\n..two\nÄ")
    message.add_alternative("<b>Hi</b>", subtype="html")
    message.add_attachment(b"%PDF", "application", "pdf", filename="a.pdf")

    with speaking(mail="smtp") as world, smtplib.SMTP("smtp.example.com", 587) as server:
        server.starttls(context=ssl.create_default_context())
        server.login("shop", "made-up")
        server.send_message(message)
        server.send_message(letter())

    content = {
        "subject": message["Subject"],
        "body": ".\n..two\nÄ",
        "html": "<b>Hi</b>",
        "attachments": ["a.pdf"],
    }
    assert sent(world, "html", "attachments") == [
        {**RECEIPT, **content},
        {**RECEIPT, **content, "to": "kim@example.com"},
        {**RECEIPT, "html": None, "attachments": None},
    ]


def test_smtp_ssl_with_the_login_mechanism_and_a_refused_recipient():
    with speaking(mail="smtp") as world, smtplib.SMTP_SSL("smtp.example.com") as server:
        server.ehlo()
        server.user, server.password = "shop", "made-up"
        assert server.auth("LOGIN", server.auth_login, initial_response_ok=False)[0] == 235
        refused = server.send_message(letter(), to_addrs=["ada@example.com", "nobody"])

    assert (refused["nobody"][0], sent(world)) == (550, [RECEIPT])


@pytest.mark.parametrize("tls", [{"start_tls": True}, {"use_tls": True}, {}])
def test_aiosmtplib(tls):
    with speaking(mail="smtp") as world:
        asyncio.run(
            aiosmtplib.send(letter(), hostname="smtp.example.com", username="shop", password="made-up", **tls)
        )

    assert sent(world) == [RECEIPT]


def test_djangos_backend():
    script = """if True:
        from django.conf import settings
        from django.core.mail import send_mail
        from sagaproof import explore

        settings.configure(EMAIL_USE_TLS=True, EMAIL_HOST_USER="shop", EMAIL_HOST_PASSWORD="made-up")

        @explore(dialects={"mail": "smtp"}, faults=0)
        def test(world):
            send_mail("Receipt", "Thank you.", "shop@example.com", ["ada@example.com"])
            assert world.mail.messages["msg_1"]["body"] == "Thank you."

        test()
    """
    subprocess.run([sys.executable, "-c", script], check=True, timeout=60)


def test_hosts_limits_smtp_to_one_server():
    with speaking({"mail": ("smtp://smtp.example.com:587",)}, mail="smtp") as world:
        send_letter()
        with raises_message(LeakError, "smtp.example.com:25"):
            smtplib.SMTP("smtp.example.com", 25)

    assert sent(world) == [RECEIPT]


def test_smtp_clients_are_left_alone_without_the_dialect():
    with failing_servers.serving(failing_servers.smtp, "refused") as port, speaking(mail="resend"):
        with pytest.raises(ConnectionRefusedError):
            smtplib.SMTP("127.0.0.1", port, "shop")
        with pytest.raises(aiosmtplib.SMTPConnectError):
            asyncio.run(aiosmtplib.send(letter(), hostname="127.0.0.1", port=port, local_hostname="shop"))


async def send_async():
    await aiosmtplib.send(letter(), hostname="smtp.example.com", local_hostname="shop", start_tls=False)


SMTP_FAULTS = [
    ("connect.1=503", "SMTPConnectError", "SMTPConnectResponseError", 421, 0),
    ("connect.1=422", "SMTPConnectError", "SMTPConnectResponseError", 554, 0),
    ("connect.1=refused", "ConnectionRefusedError", "SMTPConnectError", None, 0),
    ("connect.1=timeout", "SMTPServerDisconnected", "SMTPConnectTimeoutError", None, 0),
    ("add_recipient.1=503", "SMTPRecipientsRefused", "SMTPRecipientsRefused", 450, 0),
    ("add_recipient.1=422", "SMTPRecipientsRefused", "SMTPRecipientsRefused", 550, 0),
    ("add_recipient.1=dropped", "SMTPServerDisconnected", "SMTPServerDisconnected", None, 0),
    ("send.1=503", "SMTPDataError", "SMTPDataError", 451, 0),
    ("send.1=422", "SMTPDataError", "SMTPDataError", 554, 0),
    ("send.1=dropped", "SMTPServerDisconnected", "SMTPServerDisconnected", None, 0),
    ("send.1=dropped-after", "SMTPServerDisconnected", "SMTPServerDisconnected", None, 1),
    ("send.1=lost", "SMTPServerDisconnected", "SMTPReadTimeoutError", None, 1),
]


@pytest.mark.parametrize("is_async", [False, True])
@pytest.mark.parametrize(("fault", "of_smtplib", "of_aiosmtplib", "code", "stored"), SMTP_FAULTS)
def test_smtp_faults(fault, of_smtplib, of_aiosmtplib, code, stored, is_async):
    seen = []

    @explore(dialects={"mail": "smtp"})
    async def test(world):
        try:
            await send_async() if is_async else send_letter()
        except (OSError, aiosmtplib.SMTPException) as error:
            failed = [one.call for one in world.state.log if isinstance(one, Responded) and not one.ok]
            seen.append((error, len(world.mail.messages), failed))
            raise

    explored(test, f"mail.{fault}")

    error, messages, failed = seen[-1]
    assert (type(error).__name__, messages) == (of_aiosmtplib if is_async else of_smtplib, stored)
    assert code is None or str(code) in repr(error)
    assert [error.sagaproof_call] == failed


def test_sendgrid():
    mail = Mail("shop@example.com", "ada@example.com", "Receipt", "Thank you.", "<b>Hi</b>")
    mail.attachment = Attachment("JVBERg==", "a.pdf")

    with speaking(mail="sendgrid") as world:
        response = sendgrid.send(mail)
        with pytest.raises(BadRequestsError) as raised:
            sendgrid.send(Mail("shop@example.com", "ada@example.com", "No content"))

    assert (response.status_code, response.body, response.headers["X-Message-Id"]) == (202, b"", "msg_1")
    assert sent(world, "html", "attachments") == [{**RECEIPT, "html": "<b>Hi</b>", "attachments": ["a.pdf"]}]
    assert json.loads(raised.value.body)["errors"][0]["message"]
    assert list(world.mail.operations()) == ["send"]


def test_resend():
    with speaking(mail="resend") as world:
        first, again = (resend.Emails.send(RESEND, {"idempotency_key": "k"}) for _ in range(2))
        batch = resend.Batch.send([RESEND, RESEND])
        with suppress(resend.exceptions.ResendError):
            resend.Batch.send([RESEND, {**RESEND, "to": "nobody"}])

    assert (first["id"], again["id"], [one["id"] for one in batch["data"]]) == (
        "msg_1",
        "msg_1",
        ["msg_2", "msg_3"],
    )
    assert first.keys() <= resend.Emails.SendResponse.__annotations__.keys()
    assert batch.keys() <= resend.Batch.SendResponse.__annotations__.keys()
    assert sent(world) == [RECEIPT] * 3
    assert sorted(world.mail.operations()) == ["send", "send_many"]


@pytest.mark.parametrize(
    ("mail", "key", "error"),
    [
        ({**RESEND, "subject": "Other"}, "k", (409, "invalid_idempotent_request")),
        (RESEND, "k" * 257, (400, "invalid_idempotency_key")),
        ({"to": "ada@example.com"}, "new", (422, "missing_required_field")),
        ({**RESEND, "to": "nobody"}, "new", (422, "validation_error")),
    ],
    ids=["reused", "long", "missing", "invalid"],
)
def test_errors_of_resend(mail, key, error):
    with speaking(mail="resend"):
        resend.Emails.send(RESEND, {"idempotency_key": "k"})
        with pytest.raises(resend.exceptions.ResendError) as raised:
            resend.Emails.send(mail, {"idempotency_key": key})

    assert (int(raised.value.code), raised.value.error_type) == error


@pytest.mark.parametrize("address", ["Postmaster", '"ada l"@example.com', r'"a>\"b"@example.com'])
def test_the_special_recipients_of_smtp(address):
    with speaking(mail="smtp") as world, smtplib.SMTP("smtp.example.com", local_hostname="shop") as server:
        server.send_message(letter(), to_addrs=[address])

    assert sent(world) == [{**RECEIPT, "to": address}]


def test_smtp_refuses_a_parameter_that_it_does_not_implement():
    with speaking(mail="smtp") as world, smtplib.SMTP("smtp.example.com", local_hostname="shop") as server:
        server.send_message(letter(), mail_options=["body=8BITMIME"], rcpt_options=["NOTIFY=FAILURE"])
        with pytest.raises(smtplib.SMTPSenderRefused, match=r"555.*HOLDFOR"):
            server.send_message(letter(), mail_options=["HOLDFOR=600"])

    assert sent(world) == [RECEIPT]


SENDGRID = Mail("shop@example.com", "ada@example.com", "Hi -name-", "Thank you, -name-.").get()
ADA, ON = {"email": "ada@example.com"}, {"enable": True}


def test_sendgrid_personalizes_a_mail():
    personal = {"to": [ADA], "from": {"email": "kim@example.com"}, "substitutions": {"-name-": "Ada"}}
    settings = {"footer": {**ON, "text": "Bye"}, "sandbox_mode": {"enable": False}}

    with speaking(mail="sendgrid") as world:
        sendgrid.send({**SENDGRID, "personalizations": [personal], "mail_settings": settings})

    assert sent(world) == [
        {**RECEIPT, "sender": "kim@example.com", "subject": "Hi Ada", "body": "Thank you, Ada.\nBye"}
    ]


@pytest.mark.parametrize(
    ("fields", "named"),
    [
        ({"from": {"email": "shop"}}, "'shop'"),
        ({"reply_to": {"email": "shop"}}, "'shop'"),
        ({"reply_to": ADA, "reply_to_list": [ADA]}, "reply_to_list"),
        ({"personalizations": [{"to": [ADA]}] * 1001}, "1000"),
        ({"personalizations": [{"to": [ADA], "cc": [ADA]}]}, "bcc"),
        (
            {"personalizations": [{"to": [ADA], "substitutions": {"a": "b"}}], "template_id": "d-1"},
            "substitutions",
        ),
        ({"content": [{"type": "text/plain", "value": ""}]}, "value"),
        (
            {"content": [{"type": kind, "value": "a"} for kind in ("text/html", "text/plain")]},
            "text/plain, text/html",
        ),
        ({"attachments": [{"content": "JVBERg=="}]}, "filename"),
        ({"attachments": [{"content": "%PDF", "filename": "a.pdf"}]}, "Base64"),
        ({"attachments": [{"content": "JVBERg==", "filename": "a", "disposition": "b"}]}, "disposition"),
        ({"headers": {"Reply-To": "kim@example.com"}}, "Reply-To"),
        ({"categories": ["a", "a"]}, "category"),
        ({"categories": list("abcdefghijk")}, "10"),
        ({"asm": {"groups_to_display": [1]}}, "group_id"),
        (
            {"mail_settings": {"bypass_list_management": ON, "bypass_spam_management": ON}},
            "bypass_spam_management",
        ),
    ],
)
def test_sendgrid_rejects_invalid_mail(fields, named):
    with speaking(mail="sendgrid") as world, pytest.raises(BadRequestsError) as raised:
        sendgrid.send({**SENDGRID, **fields})

    assert_message(raised.value.to_dict["errors"][0]["message"], named)
    assert sent(world) == []


@pytest.mark.parametrize("setting", ["sandbox_mode", "bcc", "spam_check"])
def test_a_setting_that_changes_who_gets_the_mail_is_a_usage_error(setting):
    with pytest.raises(UsageError, match=setting.replace("_", ".")), speaking(mail="sendgrid"):
        sendgrid.send({**SENDGRID, "mail_settings": {setting: ON}})


def test_a_compressed_mail_is_a_usage_error():
    body = gzip.compress(json.dumps(SENDGRID).encode())

    with pytest.raises(UsageError, match="gzip"), speaking(mail="sendgrid"):
        httpx.post(
            "https://api.sendgrid.com/v3/mail/send", content=body, headers={"Content-Encoding": "gzip"}
        )


@pytest.mark.parametrize(
    ("fields", "named"),
    [
        ({"from": "Shop"}, "'Shop'"),
        ({"reply_to": ["shop"]}, "'shop'"),
        ({"to": [f"{number}@example.com" for number in range(51)]}, "50"),
        ({"template": {"id": "receipt"}}, "template"),
        ({"tags": [{"name": "order", "value": "#7"}]}, "'#7'"),
        ({"attachments": [{"filename": "a.pdf"}]}, "path"),
    ],
)
def test_resend_rejects_invalid_mail(fields, named):
    with (
        speaking(mail="resend") as world,
        raises_message(resend.exceptions.ResendError, named) as raised,
    ):
        resend.Emails.send({**RESEND, **fields})

    assert (int(raised.value.code), sent(world)) == (422, [])


def test_a_permissive_batch_sends_its_valid_mails():
    valid = {
        **RESEND,
        "from": "Shop, Inc. <shop@example.com>",
        "tags": [{"name": "a"}],
        "headers": {"X": "1"},
    }

    with speaking(mail="resend") as world:
        batch = resend.Batch.send([{**RESEND, "cc": "nobody"}, valid], {"batch_validation": "permissive"})

    assert (batch["data"], [one["index"] for one in batch["errors"]]) == ([{"id": "msg_1"}], [0])
    assert sent(world) == [RECEIPT]
