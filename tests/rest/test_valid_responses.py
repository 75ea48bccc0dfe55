"""A response keeps to the schema that its document gives, whatever the request has."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st
from jsonschema import Draft202012Validator as Validator
from tests.rest.support import HTTP, URL, document, returning, send, serving, with_fields
from tests.seeds import property_settings

from sagaproof import rest

NAMES = st.sampled_from(["id", "status", "total", "data", "order", "code"])
LEAVES = st.sampled_from(
    [
        {"type": "string"},
        {"type": "string", "minLength": 3, "maxLength": 3},
        {"type": "string", "pattern": "^[A-Z]{3}$"},
        {"type": "string", "format": "uuid"},
        {"type": "string", "format": "date"},
        {"type": ["string", "null"], "enum": ["a", "b"]},
        {"type": "integer", "minimum": 1, "maximum": 9},
        {"type": "integer", "exclusiveMinimum": 4, "multipleOf": 4},
        {"type": "number", "exclusiveMinimum": 0, "exclusiveMaximum": 1},
        {"type": "integer", "default": "wrong"},
        {"type": "boolean"},
        {"type": "null"},
        {"const": 7},
    ]
)


def composed(inner):
    required = st.dictionaries(NAMES, inner, max_size=3).map(lambda fields: with_fields(**fields))
    return st.one_of(
        required,
        required.map(lambda schema: schema | {"required": [], "additionalProperties": False}),
        required.map(lambda schema: {"allOf": [schema, {"type": "object"}]}),
        inner.map(lambda items: {"type": "array", "items": items, "minItems": 1}),
        inner.map(lambda values: {"type": "object", "additionalProperties": values}),
        st.lists(inner, min_size=2, max_size=2).map(lambda options: {"anyOf": options}),
    )


SCHEMAS = st.dictionaries(NAMES, st.recursive(LEAVES, composed, max_leaves=5), min_size=1, max_size=4)
VALUES = st.recursive(
    st.none() | st.booleans() | st.integers(0, 12) | st.sampled_from(["", "a", "EUR", "101", "euros"]),
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(NAMES, inner, max_size=2),
    max_leaves=4,
)


@property_settings(100)
@given(SCHEMAS, st.dictionaries(NAMES, VALUES, max_size=4))
def test_any_response_is_valid(tmp_path_factory, fields, body):
    schema = with_fields(**fields)
    path = document(tmp_path_factory.mktemp("shop"), {"/orders": {"post": returning(schema)}})
    with serving(rest(URL, openapi=path)):
        response = HTTP.post("/orders", json=body).raise_for_status().json()
    Validator(schema, format_checker=Validator.FORMAT_CHECKER).validate(response)


@pytest.fixture
def respond(tmp_path):
    def respond(schema, components=(), **body):
        path = document(tmp_path, {"/orders": {"post": returning(schema)}}, components=dict(components))
        with serving(rest(URL, openapi=path)):
            return send("POST", "/orders", **body)

    return respond


@pytest.mark.parametrize(
    ("schema", "value"),
    [
        ({"type": "string", "default": "EUR", "nullable": True}, "EUR"),
        ({"type": "string", "minLength": 3, "example": "EUR"}, "EUR"),
        ({"type": "string", "nullable": True}, None),
        ({"type": "string", "nullable": True, "enum": ["a"]}, "a"),
        ({"type": "string", "pattern": r"^\p{L}+$"}, ""),
        ({"enum": ["cancelled", "failed", "paid"]}, "paid"),
        ({"type": "integer", "minimum": 1, "exclusiveMinimum": True}, 2),
        ({"type": "integer", "minimum": "one"}, 0),
        ({"$ref": "#/components/text", "minLength": 2}, "xx"),
        ({"$ref": "#/components/text", "nullable": True}, ""),
        (with_fields(price=with_fields("currency")), {"price": {"currency": ""}}),
    ],
)
def test_a_required_field_gets_the_emptiest_valid_value(respond, schema, value):
    assert respond(with_fields(field=schema), {"text": {"type": "string"}}) == {"field": value}


def test_a_default_is_shown_and_a_field_that_is_only_written_is_not(respond):
    schema = with_fields(password={"type": "string", "writeOnly": True})
    schema["properties"] |= {"locale": {"default": "en"}, "friendly_name": {"type": "string"}}
    assert respond(schema, password="x", FriendlyName="Kim") == {"locale": "en", "friendly_name": "Kim"}


def test_the_alternative_is_the_one_that_fits_the_object(respond):
    card, bank = (
        with_fields(field, type={"enum": [kind]}) for kind, field in (("card", "brand"), ("bank", "iban"))
    )
    assert respond({"oneOf": [card, bank]}, type="bank") == {"type": "bank", "iban": ""}


ITSELF = {"$ref": "#/components/user"}


@pytest.mark.parametrize(
    "user",
    [
        with_fields("id", **{f"relation_{n}": ITSELF for n in range(40)}),
        with_fields("id", friends={"type": "array", "items": ITSELF, "minItems": 10**9}),
        with_fields("id", story={"type": "string", "minLength": 10**9}),
        with_fields("id") | {"allOf": [ITSELF] * 10},
    ],
    ids=["fields", "list", "text", "allOf"],
)
def test_a_schema_without_bounds_gives_a_small_response(respond, user):
    response = respond(ITSELF, {"user": user})
    assert response["id"] == "90001"
    assert len(json.dumps(response)) < 50_000
