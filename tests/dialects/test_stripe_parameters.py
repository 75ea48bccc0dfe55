"""Each parameter, value and header in Stripe's SDK is accepted or a usage error. The dialect invents none."""

import re
from decimal import Decimal
from functools import cache
from importlib import import_module
from pathlib import Path
from types import SimpleNamespace
from typing import Literal, get_args, get_origin, get_type_hints
from urllib.parse import urlencode

import httpx
import pytest
import stripe
from stripe._encode import _api_encode
from tests.dialects.support import CARD, billing, speaking
from tests.messages import assert_message, raises_message
from typing_extensions import is_typeddict

from sagaproof._api.registry import systems
from sagaproof._intercept.interceptors import handler_for
from sagaproof._wire.messages import Request, Target
from sagaproof._wire.vendor import NotModelled
from sagaproof_fakes.billing.dialects.stripe._parameters import PARAMETERS
from sagaproof_fakes.billing.dialects.stripe._schema import INERT, Either, NotEmpty, Only, Required, Until

OPTIONS = set(stripe.RequestOptions.__annotations__)
METHOD = re.compile(r'params: [^"]*"(\w+Params)".*?_request\(\s*"(\w+)",\s*"(/v1/.*?)"', re.DOTALL)
INVALID = r"must be (?!provided|at least)|is not (an object|a list|part of)|^Metadata"
DERIVED = {
    "POST /v1/customers/{customer}/balance_transactions": {"reverses"},
    "POST /v1/refunds": {"invoice", "of_subscription"},
}
NOT_IN_THE_SDK = {
    "POST /v1/checkout/sessions": {"ui_mode=hosted", "ui_mode=embedded", "ui_mode=custom"},
    "POST /v1/subscriptions/{subscription}": {"billing_cycle_anchor=now", "billing_cycle_anchor=unchanged"},
}
"""The values of older SDKs, which the dialect also accepts; those of `ui_mode` only in their versions."""


@cache
def operations():
    return {one.route: one for one in systems([], {"billing": "stripe"})["billing"].declarations().values()}


each_route = pytest.mark.parametrize("route", sorted(operations()))


def without_names(route):
    return re.sub(r"{\w+}", "{}", route)


@cache
def sdk_routes():
    """The module and the name of each route's parameters, from the source of the SDK's services."""
    root, found = Path(stripe.__file__).parent, {}
    for file in sorted(root.rglob("*_service.py")):
        module = ".".join(("stripe", "params", *file.relative_to(root).parts[:-1]))
        for source in file.read_text(encoding="utf-8").split("    def "):
            if one := METHOD.search(source):
                found[without_names(f"{one[2].upper()} {one[3]}")] = module, one[1]
    return found


def sdk_type(route):
    module, name = sdk_routes()[without_names(route)]
    return getattr(import_module(module), name)


@cache
def forms_of_hint(hint):
    """The alternatives of a type: dicts of fields, lists of one type, literal strings and plain types."""
    if is_typeddict(hint):
        own = {name: one for name, one in hint.__annotations__.items() if name not in OPTIONS}
        return [
            get_type_hints(SimpleNamespace(__annotations__=own), vars(import_module(hint.__module__)), {})
        ]
    origin, parts = get_origin(hint), get_args(hint)
    if origin is Literal:
        return [one for one in parts if one != ""]
    if origin is list:
        return [list(parts)]
    if "Union" in str(origin):
        return [form for part in parts for form in forms_of_hint(part)]
    return [dict if origin else hint]


def forms_of_schema(schema):
    if isinstance(schema, Required | NotEmpty | Until):
        return forms_of_schema(schema.schema)
    if isinstance(schema, Either):
        return [form for one in schema.schemas for form in forms_of_schema(one)]
    return [schema]


def first(kind, forms):
    return next((form for form in forms if isinstance(form, kind)), None)


def schema_of(route):
    known = operations()[route]
    fields = {name: (kinds or [str])[0] for name, kinds in known.types.items() if f"{{{name}}}" not in route}
    fields |= PARAMETERS["*"] | PARAMETERS.get(route, {})
    return {name: one for name, one in fields.items() if name not in OPTIONS | DERIVED.get(route, set())}


def spelled(path):
    return path[0] + "".join(f"[{name}]" for name in path[1:])


def pairs(schema, hint, path=()):
    """Walk both trees. Yield each path with its schema and its type, of which one may be None."""
    if path:
        yield path, schema, hint
    if schema is None or hint is None:
        return
    ours, theirs = forms_of_schema(schema), forms_of_hint(hint)
    if first(list, ours) and first(list, theirs):
        yield from pairs(first(list, ours)[0], first(list, theirs)[0], (*path, "0"))
    fields, declared = first(dict, ours), first(dict, theirs)
    if fields is not None:
        for name in sorted({*fields, *(declared or ())} - {"*"}):
            yield from pairs(fields.get(name, fields.get("*")), (declared or {}).get(name), (*path, name))


def pairs_of(route):
    return pairs(schema_of(route), sdk_type(route))


def examples(hint):
    """A value for each alternative of a type."""
    forms = forms_of_hint(hint)
    is_enum = first(str, forms) is not None
    for form in forms:
        if isinstance(form, dict):
            for name in list(form)[:1]:
                yield {name: next(examples(form[name]), "x")}
        elif isinstance(form, list):
            yield [next(examples(form[0]), "x")]
        elif isinstance(form, str):
            yield form
        elif not (form is str and is_enum):  # there, `str` stands for future values
            yield {bool: True, int: 1, float: 1.5, Decimal: 1.5, dict: {"a": "b"}, str: "https://a@b.test"}[
                form
            ]


def send(route, name, value):
    """Send a parameter, and those that the method requires. Return the message of an error, or ""."""
    known = operations()[route]
    fields = {
        one: 100 if int in known.types[one] else "x" for one in known.required if f"{{{one}}}" not in route
    }
    method, path = re.sub(r"{\w+}", "x", route).split()
    target = Target.http(method, "https", "api.stripe.com", None, path)
    request = Request(target, None, query=urlencode(list(_api_encode({**fields, name: value}))))
    response = handler_for(target).handle(request).outcome
    return response.decoded()["error"]["message"] if response.status >= 400 else ""


@pytest.fixture(autouse=True)
def world():
    with speaking(billing="stripe") as found:
        yield found


@each_route
def test_a_parameter_of_the_sdk_that_is_not_modelled_is_a_usage_error(route):
    unknown = dict.fromkeys(("made_up", *DERIVED.get(route, ())), "x")
    for path, schema, hint in pairs_of(route):
        if schema is None:
            unknown[spelled(path)] = next(examples(hint), "x")

    for name, value in unknown.items():
        with pytest.raises(NotModelled, match=re.escape(repr(name))):
            send(route, name, value)


@each_route
def test_no_value_that_the_sdk_declares_is_rejected_as_invalid(route):
    rejected = []
    for path, schema, hint in pairs_of(route):
        if schema is None or hint is None or schema is INERT or path[0] in {"expand", "page", "query"}:
            continue  # these three strings have a syntax of their own
        name, only = spelled(path), first(Only, forms_of_schema(schema))
        for value in (
            ["12"] if path[-1].startswith("exp_") else examples(hint)
        ):  # numbers, declared as strings
            try:
                message = send(route, name, value)
            except NotModelled:
                continue
            assert only is None or isinstance(value, dict) or value in only.values, name
            if re.search(INVALID, message) or message.startswith(f"Invalid {name}:"):
                rejected.append((name, value, message))

    assert rejected == []


def inventions(route):
    for path, schema, hint in pairs_of(route):
        if schema is None or (isinstance(schema, Until) and schema.version <= stripe.api_version):
            continue
        if path == ("expand",) and route.startswith("DELETE"):
            continue  # a deleted object has no field to expand, so each value is a usage error
        if hint is None:
            yield spelled(path)
            continue
        theirs = forms_of_hint(hint)
        for form in forms_of_schema(schema):
            if isinstance(form, tuple | Only) and theirs != [str]:
                values = getattr(form, "values", form)
                yield from (f"{spelled(path)}={one}" for one in values if one not in theirs)


def test_the_dialect_accepts_only_what_the_sdk_declares():
    found = {route: set(inventions(route)) for route in operations()}

    assert {route: names for route, names in found.items() if names} == NOT_IN_THE_SDK


def test_the_comparison_finds_planted_errors(monkeypatch):
    route = "POST /v1/prices"
    monkeypatch.setitem(PARAMETERS[route], "recurring", {"interval": ("day", "decade"), "anchor": int})

    assert set(inventions(route)) == {"recurring[anchor]", "recurring[interval]=decade"}
    with pytest.raises(AssertionError, match="month"):
        test_no_value_that_the_sdk_declares_is_rejected_as_invalid(route)


def test_a_removed_parameter_is_rejected_in_the_version_of_the_sdk():
    removed = [
        (route, spelled(path))
        for route in operations()
        for path, schema, _ in pairs_of(route)
        if isinstance(schema, Until) and schema.version <= stripe.api_version
    ]

    assert removed
    for route, name in removed:
        assert_message(send(route, name, "1"), name, varying=r"\d{4}-\d\d-\d\d\.\w+")


def test_each_header_of_a_request_option_has_an_effect_or_is_a_usage_error():
    requestor = stripe._api_requestor._APIRequestor()
    usual = requestor.request_headers("get", "V1", {})
    added = requestor.request_headers("get", "V1", dict.fromkeys(OPTIONS, "x")).keys() - usual.keys()

    def pay(**options):
        return billing.payment_intents.create(CARD, options)

    assert added == {"Idempotency-Key", "Stripe-Account", "Stripe-Context", "Stripe-Version"}
    assert pay(idempotency_key="a").id == pay(idempotency_key="a").id
    assert pay(stripe_account="acct_1").id not in [one.id for one in billing.payment_intents.list()]
    assert ("charges" in pay(stripe_version="2022-08-01"), "charges" in pay()) == (True, False)
    with pytest.raises((NotModelled, stripe.APIConnectionError), match="Stripe-Context"):
        pay(stripe_context="acct_1")


@pytest.mark.parametrize(
    ("options", "named"),
    [
        ({"data": {"paymentMethod": "pm_card_visa"}}, ["'payment_method'", "body"]),
        ({"data": {"stripe_account": "acct_1"}}, ["'Stripe-Account'", "headers"]),
        ({"json": CARD}, ["JSON", "form"]),
    ],
)
def test_a_request_that_stripe_would_not_read_is_a_usage_error(options, named):
    with raises_message(NotModelled, *named):
        httpx.post("https://api.stripe.com/v1/payment_intents", **options)


@pytest.mark.parametrize(
    ("route", "name", "value"),
    [
        ("POST /v1/prices/{price}", "active", ""),
        ("POST /v1/products/{product}", "name", ""),
        ("POST /v1/invoiceitems", "quantity", -1),
        ("POST /v1/tokens", "card[exp_month]", 13),
        ("GET /v1/invoices", "status", "unpaid"),
    ],
)
def test_an_invalid_value_is_rejected(route, name, value):
    assert_message(send(route, name, value), name)
