"""No form, request or SMTP session makes a parser or a dialect raise an unhandled error."""

import json
from contextlib import suppress
from urllib.parse import urlencode

import pytest
from hypothesis import given
from hypothesis import strategies as st
from stripe._encode import _api_encode
from tests.dialects.sdk_parameters import on_the_wire
from tests.dialects.support import speaking
from tests.seeds import property_settings

from sagaproof._api.registry import dialects, systems
from sagaproof._intercept.interceptors import handler_for
from sagaproof._model.event import InvariantFailed
from sagaproof._wire.forms import parse_form
from sagaproof._wire.mail_messages import fields_of_message
from sagaproof._wire.messages import Request, Target
from sagaproof._wire.smtp import SmtpSession, smtp_target
from sagaproof._wire.vendor import NotModelled

NAMES = st.text("ab0 é&=%", min_size=1, max_size=3)
FIELDS = st.recursive(
    st.text(max_size=4), lambda inner: st.dictionaries(NAMES, inner, min_size=1, max_size=3)
)


@property_settings(200)
@given(st.dictionaries(NAMES, FIELDS, max_size=3))
def test_a_form_that_stripes_sdk_encodes_is_read_back(fields):
    assert parse_form(urlencode(list(_api_encode(fields)))) == fields


@property_settings(400)
@given(st.text("ab0[]=&%5B", max_size=30))
def test_any_form_is_parsed_or_rejected(text):
    try:
        form = parse_form(text)
    except ValueError as error:
        form = {"error": str(error)}

    assert json.loads(json.dumps(form)) == form


IDS = [
    "cus_1",
    "pi_1",
    "pi_2",
    "ch_1",
    "in_1",
    "in_2",
    "ii_1",
    "cn_1",
    "re_1",
    "1",
    "1001",
    "main",
    "users:1",
]
WORDS = [
    *IDS,
    "",
    "usd",
    "USD/2",
    "world",
    "manual",
    "a@b.c",
    "pm_card_visa",
    "tok_chargeDeclined",
    "EQ",
    "NaN",
    "1e99",
]
KEYS = [
    "amount",
    "email",
    "id",
    "to",
    "type",
    "types",
    "filters",
    "operator",
    "propertyName",
    "value",
    "gt",
    "asset",
]
VALUES = st.recursive(
    st.sampled_from([*WORDS, 0, -1, 60, 900, 10**30, 1.5, True, False, None]),
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(st.sampled_from(KEYS), inner, max_size=3),
    max_leaves=5,
)
LIKELY = {
    str: st.sampled_from(WORDS),
    int: st.sampled_from([-60, 0, 60, 900]),
    bool: st.booleans(),
    list: st.lists(VALUES, max_size=2),
    dict: st.dictionaries(st.sampled_from(KEYS), VALUES, max_size=3),
}


def requests_of(name):
    system = dialects()[name].speaks_for.name

    @st.composite
    def request(draw):
        known = draw(st.sampled_from(declared))
        fields = {
            field: draw(st.one_of(*(LIKELY[kind] for kind in kinds if kind in LIKELY), VALUES))
            for field, kinds in known.types.items()
            if field in known.required or draw(st.integers(0, 3)) == 3
        }
        method, path = known.route.split()
        for field in [one for one in known.types if f"{{{one}}}" in path]:
            fields.pop(field, None)
            path = path.replace(f"{{{field}}}", draw(st.sampled_from(IDS)))
        parts = on_the_wire(name, known.route, fields)
        is_form = name == "stripe"
        body = urlencode(list(_api_encode(parts["body"]))) if is_form else json.dumps(parts["body"])
        headers = [("content-type", "application/x-www-form-urlencoded" if is_form else "application/json")]
        target = Target.http(method, "https", dialects()[name].hosts[0].replace("*", "a"), None, path)
        headers += [(field, str(value)) for field, value in parts["headers"].items()]
        query = urlencode(list(_api_encode(parts["query"])))
        return Request(target, None, headers=headers, query=query, body=body.encode())

    declared = list(systems([], {system: name})[system].declarations().values())
    return st.lists(request(), min_size=4, max_size=12)


@pytest.mark.sampled(2)
@pytest.mark.parametrize("name", [name for name in dialects() if name != "smtp"])
def test_any_request_gets_a_response_or_a_usage_error(name):
    system = dialects()[name].speaks_for.name

    @property_settings(100)
    @given(requests_of(name))
    def run(requests):
        with speaking(**{system: name}) as world:
            if system == "billing":
                world.billing.add_payment("pi_1", status="authorized")
                world.billing.add_invoice("in_1", status="paid")
                world.billing.add_invoice("in_2", status="draft")
            elif system == "crm":
                world.crm.add_order(
                    "1", total=1, contact=world.crm.add_contact("1001", name="A", email="a@b.c")["id"]
                )
            for request in requests:
                with suppress(NotModelled):
                    assert handler_for(request.target).handle(request).outcome.status < 500
        assert [event for event in world.state.log if isinstance(event, InvariantFailed)] == []

    run()


MESSAGE_LINES = st.sampled_from(
    [
        *(
            b"Subject: =?utf-8?b?w6Q=?= =?x?q?=ff?=",
            b"Subject: =?utf-8?b?w?=",
            b"Subject: \xff\xfe",
            b" folded",
            b"",
        ),
        *(b"Content-Type: multipart/mixed; boundary=b", b"--b", b"--b--", b"Content-Type: message/rfc822"),
        *(
            b"Content-Type: text/plain; charset=utf-7",
            b"Content-Type: text/html; charset*=\x00'x'y",
            b"+2AA-",
        ),
        *(
            b"Content-Transfer-Encoding: base64",
            b"Content-Disposition: attachment; filename*0*=a'b'%ff",
            b"..",
        ),
    ]
)
COMMANDS = st.sampled_from(
    [
        *(
            b"EHLO a",
            b"HELO",
            b"STARTTLS",
            b"AUTH LOGIN",
            b"AUTH PLAIN a b c",
            b"AUTH",
            b"RSET",
            b"NOOP",
            b"QUIT",
        ),
        *(
            b"MAIL FROM:<a@b.c> SIZE=1",
            b"MAIL FROM:<>",
            b"MAIL TO:<",
            b"RCPT TO:<a@b.c>",
            b"RCPT TO:<\xff>",
            b"DATA",
        ),
        *(b"EHLO a\r\nMAIL FROM:<a@b.c>\r\nRCPT TO:<d@e.f>\r\nDATA", b"."),
    ]
)


@property_settings(300)
@given(st.lists(MESSAGE_LINES | st.binary(max_size=8), max_size=12))
def test_any_message_has_a_subject_and_a_body(lines):
    fields = fields_of_message(b"\r\n".join(lines))

    assert isinstance(fields["subject"] + fields["body"], str)
    assert json.dumps(fields, ensure_ascii=False).encode()


def replies(data, size):
    target = smtp_target("smtp.test", 25)
    with speaking(mail="smtp") as world:
        session = SmtpSession(target, None)
        for start in range(0, len(data) + 1, size):
            session.receive(data[start : start + size])
            for stage in session.stages():
                session.resolve(stage, *handler_for(target).handle(stage))
    return bytes(session.output), len(world.mail.messages)


@property_settings(150)
@given(st.lists(COMMANDS | COMMANDS | MESSAGE_LINES | st.binary(max_size=8), max_size=15), st.integers(1, 9))
def test_any_session_gets_valid_replies_however_its_bytes_arrive(lines, size):
    data = b"".join(line + b"\r\n" for line in lines)

    output, messages = replies(data, len(data) + 1)

    assert replies(data, size) == (output, messages)
    assert all(line[:3].isdigit() and line[3:4] in b" -" for line in output.splitlines())
    assert messages >= output.count(b"queued as")
