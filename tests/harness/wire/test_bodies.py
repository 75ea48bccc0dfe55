"""A body is decoded by its content type."""

import pytest

from sagaproof._wire.messages import Request, Response, Target

JSON = b'{"id": 7}'
FORM = "application/x-www-form-urlencoded"


def headers(content_type):
    return [("Content-Type", content_type)] if content_type else []


def fields(content_type, body):
    target = Target.http("POST", "https", "shop.test", None, "/orders")
    return Request(target, send=None, headers=headers(content_type), body=body).fields()


@pytest.mark.parametrize(
    "content_type",
    ["Application/JSON; charset=utf-8", "application/vnd.api+json", "application/x-amz-json-1.1", ""],
)
def test_json(content_type):
    assert fields(content_type, JSON) == Response(200, headers(content_type), JSON).decoded() == {"id": 7}


@pytest.mark.parametrize(
    "content_type", ["text/plain", "text/html; charset=utf-8", "application/octet-stream", FORM]
)
def test_json_under_the_default_type_of_a_library(content_type):
    assert fields(content_type, JSON) == Response(200, headers(content_type), JSON).decoded() == {"id": 7}


def test_a_form():
    assert fields(FORM, b"id=7") == Response(200, headers(FORM), b"id=7").decoded() == {"id": "7"}
    assert fields(FORM, b"true") == {"true": ""}


def test_a_credential_in_json_that_is_sent_as_a_form_stays_a_value():
    """As a part of a field's name, it would not be redacted."""
    assert fields(FORM, b' {"password": "a+b&c=d"}') == {"password": "a+b&c=d"}


def test_another_type_is_not_taken_for_json():
    assert fields("text/csv", b"7") == {"body": b"7"}
    assert Response(200, headers("text/csv"), b"7").decoded() == "7"


@pytest.mark.parametrize("body", [b'{"id": ', b"[" * 1_000_000], ids=["cut off", "too deep"])
def test_invalid_json_is_kept_whole(body):
    assert fields("application/json", body) == {"body": body}
