"""Each parameter of an SDK is modelled, known to be inert, or a usage error. A dialect invents none."""

import re
from fnmatch import fnmatchcase
from functools import cache
from typing import ClassVar

import httpx
import pytest
from tests.dialects import sdk_parameters
from tests.dialects.support import speaking
from tests.messages import raises_message

from sagaproof import operation as declare
from sagaproof._api.registry import dialects, systems
from sagaproof._wire.vendor import NotModelled
from sagaproof._wire.vendor_operations import parameter_name
from sagaproof._wire.vendor_spelling import spellings_of
from sagaproof_fakes.crm.dialects import hubspot
from sagaproof_fakes.ledger.dialects import formance
from sagaproof_fakes.mail.dialects import resend, sendgrid

NESTED = {
    "hubspot": hubspot._FIELDS,
    "formance": formance._FIELDS,
    "sendgrid": sendgrid.FIELDS,
    "resend": resend.FIELDS,
}
INERT = {
    "hubspot": set(),
    "formance": set(),
    "sendgrid": {"custom_args", "ip_pool_name", "tracking_settings"},
    "resend": {"headers"},
}
UNTYPED = {"hubspot": ("sorts.*",), "formance": ("$match", "$and")}
"""What the vendor documents, where its SDK declares only a string or a dict."""

TLS = httpx.create_ssl_context()  # creating one takes longer than a request
each_dialect = pytest.mark.parametrize("name", NESTED)


@cache
def of_sdk(name):
    return getattr(sdk_parameters, f"of_{name}")()


@cache
def operations(name):
    system = dialects()[name].speaks_for.name
    return systems([], {system: name})[system].declarations()


def normal(path):
    first, dot, rest = path.partition(".")
    return parameter_name(first) + dot + rest


def accepted(name, operation):
    kind, known = dialects()[name], operations(name)[operation]
    found = known.types.keys() - kind.derived - set(re.findall(r"{(\w+)}", known.route))
    if known.operation.keyed:
        found.add(parameter_name(kind.key_header))
    if not known.route.startswith("GET"):  # a query has no objects
        for path, fields in NESTED[name].items():
            if normal(path) in found:
                found |= {f"{normal(path)}.{field}" for field in fields}
    return found


def send(name, operation, path):
    """Make a request that has this parameter, and empty values for the required ones."""
    kind, known = dialects()[name], operations(name)[operation]
    method, route = known.route.split()
    body = {one: known.types[one][0]() for one in known.required if f"{{{one}}}" not in route}
    first, *inner = path.split(".")
    value = "1"
    for field in reversed(inner):
        value = {field: value}
    headers = {}
    if "-" in path:
        headers[path] = value
    else:
        body[first] = [value] if list in known.types.get(parameter_name(first), ()) else value
    url = f"https://{kind.hosts[0].replace('*', 'shop')}{re.sub(r'{.+?}', '1', route)}"
    parts = sdk_parameters.on_the_wire(name, known.route, body)
    request(kind, method, url, json=parts["body"], params=parts["query"], headers=headers)


def request(kind, method, url, **options):
    with speaking(**{kind.speaks_for.name: kind}), httpx.Client(verify=TLS) as client:
        return client.request(method, url, **options)


@each_dialect
def test_a_dialect_accepts_only_what_the_sdk_has(name):
    assert of_sdk(name).keys() == operations(name).keys()
    for operation, paths in of_sdk(name).items():
        extra = accepted(name, operation) - set(map(normal, paths))
        invented = [
            one for one in extra if not any(fnmatchcase(one, known) for known in UNTYPED.get(name, ()))
        ]
        assert invented == [], operation


@each_dialect
def test_every_other_parameter_of_the_sdk_is_a_usage_error(name):
    others = [
        (operation, path)
        for operation, paths in of_sdk(name).items()
        for path in sorted(paths)
        if normal(path) not in accepted(name, operation)
    ]

    assert others
    for operation, path in others:
        with pytest.raises(NotModelled, match=path.partition(".")[0]):
            send(name, operation, path)


@each_dialect
def test_an_unknown_field_at_any_depth_is_a_usage_error(name):
    for operation in operations(name):
        holders = {path.rpartition(".")[0] for path in accepted(name, operation)}
        for holder in sorted(holders - {""}):
            with pytest.raises(NotModelled, match="made_up"):
                send(name, operation, f"{holder}.made_up")


@each_dialect
def test_only_inert_parameters_do_not_reach_their_operation(name):
    dropped = set()
    for known in operations(name).values():
        dropped |= known.types.keys() - {*known.operation.params, *UNTYPED.get(name, ())}

    assert dropped == INERT[name]


def test_a_header_that_only_formances_server_knows():
    with pytest.raises(NotModelled, match="Formance-Bigint-As-String"):
        send("formance", "get_balances", "Formance-Bigint-As-String")


@each_dialect
def test_a_dialect_spells_each_parameter_as_the_sdk_does(name):
    kind = dialects()[name]
    for operation, paths in of_sdk(name).items():
        spellings = spellings_of(kind, kind.speaks_for.name, operations(name)[operation].route)
        for path in paths - {"items"}:
            if "-" not in path and normal(path) in spellings:
                assert {sent for sent, _ in spellings[normal(path)]} == {path}, operation


CONTACTS = "https://api.hubapi.com/crm/v3/objects/contacts"
LEDGER = "https://shop.formance.cloud/api/ledger/v2/main/transactions"


@pytest.mark.parametrize(
    ("name", "line", "body", "named"),
    [
        ("hubspot", f"POST {CONTACTS}/search", {"filter_groups": []}, ["'filterGroups'", "body"]),
        ("hubspot", f"POST {CONTACTS}/search", {"filterGroup": []}, ["'filterGroups'"]),
        ("hubspot", f"POST {CONTACTS}/search?limit=1", {}, ["'limit'", "body"]),
        ("hubspot", f"PATCH {CONTACTS}/1", {"idProperty": "email"}, ["'idProperty'", "query"]),
        ("sendgrid", "POST https://api.sendgrid.com/v3/mail/send", {"templateId": "d"}, ["'template_id'"]),
        ("resend", "POST https://api.resend.com/emails", {"from_": "a@b.c"}, ["'from'", "body"]),
        ("resend", "POST https://api.resend.com/emails/batch", {"items": []}, ["'items'"]),
        (
            "resend",
            "POST https://api.resend.com/emails/batch?x-batch-validation=a",
            [],
            ["'X-Batch-Validation'", "headers"],
        ),
        ("formance", f"POST {LEDGER}/1/revert", {"force": True}, ["'force'", "query"]),
        ("formance", f"POST {LEDGER}", {"ledger": "other"}, ["'ledger'", "path"]),
        ("formance", f"POST {LEDGER}", {"reverses": "1"}, ["'reverses'"]),
        ("formance", f"GET {LEDGER}?page_size=1", None, ["'pageSize'", "query"]),
    ],
)
def test_another_spelling_or_place_is_a_usage_error(name, line, body, named):
    with raises_message(NotModelled, *named):
        request(dialects()[name], *line.split(), json=body)


def test_parameters_of_a_subclass_may_have_any_spelling_and_place():
    class Extended(hubspot.HubSpot):
        stored: ClassVar = {"GET /crm/v3/objects/contacts": ["properties_with_history"]}

        @declare(effect="read", route="POST /crm/v3/objects/contacts/batch/read")
        def read_contacts(self, *, id_property: str, archived: bool):
            return [id_property, archived]

    read = request(Extended, "POST", f"{CONTACTS}/batch/read?archived=true", json={"idProperty": "email"})

    assert read.json() == ["email", True]
    assert request(Extended, "GET", f"{CONTACTS}?propertiesWithHistory=email").is_success
    with pytest.raises(NotModelled, match="filterGroups"):
        request(Extended, "POST", f"{CONTACTS}/search", json={"filter_groups": []})


def test_a_subclass_can_turn_the_check_of_spellings_off():
    class Lenient(hubspot.HubSpot):
        wire_names = None

    assert request(Lenient, "POST", f"{CONTACTS}/search", json={"filter_groups": []}).is_success
