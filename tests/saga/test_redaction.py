"""Credentials are removed from text and data; identifiers that look like them stay."""

import json

import pytest

from sagaproof.saga.redaction import is_secret, redact_data, redact_text, secrets_in

SECRET_NAMES = """password newPassword db_passwd client_secret clientsecret Authorization X-Api-Key apikey
APIKey token access_token refreshToken id_token X-Amz-Security-Token aws_secret_access_key private_key Cookie
Set-Cookie credentials password_confirmation SecretString cvc"""
OTHER_NAMES = """key idempotency_key Idempotency-Key undo_key ref id page_token NextToken token_count
max_tokens card_token hold_token valid_token secretary secret_name authorization_id token_type author"""


@pytest.mark.parametrize("name", SECRET_NAMES.split())
def test_secret_name(name):
    assert is_secret(name)


@pytest.mark.parametrize("name", OTHER_NAMES.split())
def test_other_name(name):
    assert not is_secret(name)


@pytest.mark.parametrize(
    ("template", "secret"),
    [
        ("for url 'https://{}@pay.test/v1?x=1'", "bob:s3cr3t"),
        ("https://{}@pay.test/a@b", "bob:p@ss"),
        ("postgres://{}@db.test:5432/app", "app:pa/ss"),
        ("url: /v1?limit=2&api_key={}&page_token=p2 (Caused by", "s3cr3t"),
        ("'https://maps.test/?key={}'", "abc"),
        ("https://s3.test/a?X-Amz-Signature={}#top", "0a1b"),
        ("https://a.test/?twilio_token={}", "abc"),
        ("user%5Bpassword%5D={}&next=1", "abc"),
        ("Authorization: {}\r\nHost: a.test", "Basic Ym9iOnB3"),
        ("Authorization: {}", "Bearer abc"),
        ("X-Api-Key: {}", "abc"),
        ("Cookie: {}\nHost: a.test", "a=1; b=2"),
        ("sent Bearer {}.", "abc.123"),
        ("login(user='bob', password='{}', retry=1)", r"it\'s, a) secret"),
        ("login(password={}, retry=1)", "abc"),
        ("password = {}", "abc"),
        ("password: {}", "hunter2"),
        ('{{"client_secret":"{}","id":"pi_1"}}', r"a\"b"),
        ('{{"cvc":{},"id":"pi_1"}}', "123"),
        (r'"{{\"password\": \"{}\", \"id\": 1}}"', "a b"),
        ("{{'credentials': {}, 'id': 1}}", "{'user': 'a}', 'pin': [1]}"),
        ("[(b'host', b'a.test'), (b'x-api-key', b'{}')]", "abc"),
        ("auth={}, timeout=3", "('bob', 'abc')"),
        ('cut off: {{"password": "{}', "abc"),
        ("Invalid API Key provided: {}", "sk_test_" + "madeup123"),
    ],
)
def test_credential_in_text_is_replaced_and_nothing_else(template, secret):
    redacted = template.format("<redacted>")
    assert redact_text(template.format(secret)) == redacted
    assert redact_text(redacted) == redacted


@pytest.mark.parametrize(
    "text",
    [
        "https://pay.test:8443/users/ada@acme.test?page_token=p2&idempotency_key=s/call_1",
        '{"url":"https://pay.test","to":"ada@acme.test"}',
        'charge(token="tok_visa", key="s/call_1", token_count=12)',
        "password: Field required; token: Input should be a valid string",
        "get_secret: NoCredentialsError: 1 attempt",
        'login(password="<reda... is still to be done',
        "The Bearer token is missing",
        '{"password": null, "has_password": true}',
        "missing fields: ['password', 'email']",
    ],
)
def test_text_without_a_credential_is_unchanged(text):
    assert redact_text(text) == text


def test_nested_data_is_redacted_in_a_copy():
    data = {
        "user": {"name": "bob", "password": "abc", "has_password": True},
        "hooks": [{"url": "https://a.test/?token=abc"}],
        "headers": [["Authorization", "Basic abc"], ["Accept", "*/*"]],
        "token": "tok_visa",
    }
    before = json.dumps(data)
    assert redact_data(data) == {
        "user": {"name": "bob", "password": "<redacted>", "has_password": True},
        "hooks": [{"url": "https://a.test/?token=<redacted>"}],
        "headers": [["Authorization", "<redacted>"], ["Accept", "*/*"]],
        "token": "tok_visa",
    }
    assert json.dumps(data) == before


def test_added_names_match_in_any_spelling():
    data = {"newCardPin": 1234, "spin": 1, "token": "tok_visa"}
    assert redact_data(data, ["card_pin", "pin", "token"]) == {
        "newCardPin": "<redacted>",
        "spin": 1,
        "token": "<redacted>",
    }
    assert redact_text("GET /?Card-Pin=1234", ["card_pin"]) == "GET /?Card-Pin=<redacted>"


def test_known_values_are_replaced_wherever_they_occur():
    values = secrets_in({"user": "robert", "login": {"password": "open sesame"}, "cvc": "123"})
    text = "robert: 'open sesame' is wrong at /login/open%20sesame, error 123"
    assert redact_text(text, values=values) == "robert: '<redacted>' is wrong at /login/<redacted>, error 123"
