"""An OpenAPI document decides the form of the REST fake's responses."""

import json
from uuid import UUID

import pytest
import yaml
from tests.messages import raises_message
from tests.rest.support import HTTP, URL, effects, returning, send, serving

from sagaproof import rest
from sagaproof._rest import openapi
from sagaproof.errors import UsageError


def to(name):
    return {"$ref": f"#/components/schemas/{name}"}


NEW_INVOICE = {"content": {"application/json": {"schema": {"required": ["Total"]}}}}
DOCUMENT = {
    "openapi": "3.0.3",
    "servers": [{"url": "https://{tenant}.shop.test/api/2.0"}],
    "paths": {
        "/Invoices": {
            "post": {"requestBody": NEW_INVOICE, **returning(to("Invoices"))},
            "get": returning(to("Invoices")),
        },
        "/Invoices/{InvoiceID}": {"delete": {"responses": {"204": {}}}},
        "/tags": {
            "get": returning({"type": "array", "items": to("Tag")}),
            "post": returning(to("Tag"), "202"),
        },
        "/tags/{name}": {"get": returning({"properties": {"result": to("Tag")}})},
        "/notes": {"post": returning({"$ref": "https://schemas.test/note.json"})},
    },
    "components": {
        "schemas": {
            "Invoices": {
                "required": ["next", "ok"],
                "properties": {
                    "errors": {"type": "array", "items": {"properties": {"text": {"type": "string"}}}},
                    "Invoices": {"type": "array", "items": to("Invoice")},
                    "next": {"type": "string", "nullable": True},
                    "ok": {"type": "boolean"},
                },
            },
            "Invoice": {
                "allOf": [{"properties": {"InvoiceID": {"type": "string", "format": "uuid"}}}],
                "required": ["status"],
                "properties": {"Total": {"type": "integer"}, "status": {"enum": ["DRAFT", "PAID"]}},
            },
            "Tag": {"required": ["parent"], "properties": {"id": {"type": "integer"}, "parent": to("Tag")}},
        }
    },
}


@pytest.fixture(params=["json", "yaml"])
def world(request, tmp_path):
    path = tmp_path / f"shop.{request.param}"
    path.write_text(json.dumps(DOCUMENT) if request.param == "json" else yaml.safe_dump(DOCUMENT))
    with serving(rest(URL, openapi=path)) as world:
        yield world


def test_envelope_id_and_required_fields_come_from_the_document(world):
    body = send("POST", "/api/2.0/Invoices", Total=900)
    made = body["Invoices"][0]["InvoiceID"]
    assert body == {
        "next": None,
        "ok": True,
        "Invoices": [{"InvoiceID": made, "Total": 900, "status": "DRAFT"}],
    }
    listed = [UUID(one["InvoiceID"]) for one in send("GET", "/api/2.0/Invoices")["Invoices"]]
    for invoice in (listed[0], listed[3]):
        assert HTTP.delete(f"/api/2.0/Invoices/{invoice}").status_code == 204
    assert effects(world) == ["create_invoice", "delete_invoice", "delete_invoice"]


def test_a_request_without_a_required_field_is_refused(world):
    response = HTTP.post("/api/2.0/Invoices", json={"Totl": 900})
    assert (response.status_code, effects(world)) == (400, [])
    assert "Total" in response.json()["message"]


@pytest.mark.usefixtures("world")
def test_status_bare_list_and_parameters_come_from_the_document():
    assert HTTP.post("/api/2.0/tags", json={}).status_code == 202
    assert [one["id"] for one in send("GET", "/api/2.0/tags")] == [101, 102, 103, 90001]
    assert send("GET", "/api/2.0/tags/101")["result"]["id"] == 101
    assert HTTP.get("/api/2.0/tags/vip").status_code == 404


@pytest.mark.parametrize("path", ["/api/2.0/notes", "/api/2.0/orders"])
@pytest.mark.usefixtures("world")
def test_a_remote_reference_or_a_missing_route_falls_back_to_conventions(path, monkeypatch):
    monkeypatch.setattr("socket.getaddrinfo", lambda *address, **_: pytest.fail(f"looked up {address}"))
    assert send("POST", path, text="a")["data"]["text"] == "a"


def test_a_document_is_read_once_until_it_changes(tmp_path, monkeypatch):
    path, loads, load = tmp_path / "shop.json", [], openapi.load
    monkeypatch.setattr(openapi, "load", lambda path: loads.append(path) or load(path))
    for text, count in ((json.dumps(DOCUMENT), 1), (json.dumps(DOCUMENT, indent=1), 2)):
        path.write_text(text)
        with serving(rest(URL, openapi=path), rest("https://other.test", openapi=path)):
            assert len(loads) == count


ALIASES = "a0: &a0 [x, x]\n" + "".join(f"a{n}: &a{n} [*a{n - 1}, *a{n - 1}]\n" for n in range(1, 40))
BROKEN = {
    "missing": (None, "No such file"),
    "cut": ('{"openapi": "3.0.0", "paths": {', "line 1"),
    "tabs": ("openapi: 3.0.0\npaths:\n\t/a: {}", "line 3"),
    "html": ("<html>Sign in</html>", "no field 'openapi'"),
    "swagger": ('{"swagger": "2.0"}', "version 2.0"),
    "no paths": ("openapi: 3.1.0", "no paths"),
    "deep": ("a:\n" + "- " * 500 + "x", "nested deeper"),
    "aliases": (ALIASES, "5,000,000"),
    "cycle": ("a: &a [*a]", "line 1"),
    "list as key": ("openapi: 3.1.0\n[a]: b", "line 1"),
    "two documents": ("a: 1\n---\nb: 2", "several"),
    "code": ("a: !!python/object/apply:os.getcwd []", "python/object"),
}


@pytest.mark.parametrize(("text", "reason"), BROKEN.values(), ids=BROKEN)
def test_a_broken_document_is_refused_with_the_reason(tmp_path, text, reason):
    path = tmp_path / "shop.txt"
    if text is not None:
        path.write_text(text)
    with pytest.raises(UsageError, match=reason) as raised, serving(rest(URL, openapi=path)):
        pass
    assert raised.value.where == str(path)


def test_an_oversized_document_is_refused(tmp_path, monkeypatch):
    monkeypatch.setattr("sagaproof._rest.openapi_file._BYTES_MAX", 1024 * 1024)
    (tmp_path / "shop.json").write_text(json.dumps(DOCUMENT) + " " * 1024 * 1024)
    with raises_message(UsageError, "1 MiB"), serving(rest(URL, openapi=tmp_path / "shop.json")):
        pass


@pytest.mark.parametrize(
    "text", ['{"a": [' + "[], " * 20 + "[]]}", "a:\n" + "- x\n" * 20], ids=["json", "yaml"]
)
def test_a_document_with_too_many_values_is_refused(tmp_path, monkeypatch, text):
    monkeypatch.setattr("sagaproof._rest.openapi_file._NODES_MAX", 10)
    (tmp_path / "shop.txt").write_text(text)
    with pytest.raises(UsageError, match="limit of 10"), serving(rest(URL, openapi=tmp_path / "shop.txt")):
        pass


def test_yaml_has_the_values_of_version_1_2(tmp_path):
    (tmp_path / "shop.yaml").write_text("""
openapi: 3.0.0
paths: {/a: {}}
base: &base {a: 1, b: 2}
merged: {<<: *base, b: 3}
values: [on, NO, 12:30, 007, 2026-01-01, "1", !!str 2, 3, -1.5, 1e3, true, ~]
""")
    content, _ = openapi.load(tmp_path / "shop.yaml")
    assert content["merged"] == {"a": 1, "b": 3}
    assert content["values"] == [
        "on",
        "NO",
        "12:30",
        "007",
        "2026-01-01",
        "1",
        "2",
        3,
        -1.5,
        1000,
        True,
        None,
    ]
