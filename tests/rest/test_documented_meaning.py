"""What a request does is taken from the OpenAPI document before the conventions."""

from contextlib import suppress
from datetime import date

import httpx
import pytest
from tests.campaigns import attempt
from tests.messages import assert_message
from tests.rest.support import (
    HTTP,
    URL,
    document,
    effects,
    notes,
    returning,
    send,
    serving,
    undone,
    with_fields,
)

from sagaproof import explore, rest, write
from sagaproof._report.baseline import Known, apply_baseline
from sagaproof._report.build.scenario import build
from sagaproof._search.expected_findings import Outcome
from sagaproof.machine import replay

NEW = returning(with_fields("id"), "201")
OK = returning(with_fields("id"))


@pytest.fixture
def shop(tmp_path):
    return lambda paths, more=(), **options: serving(
        rest(URL, openapi=document(tmp_path, paths, **dict(more)), **options)
    )


@pytest.mark.parametrize(
    ("parameter", "field", "schema"),
    [
        ("coupon_gid", "gid", {"type": "string"}),
        ("shop_id", "shop_id", {"type": "string", "format": "uuid"}),
        ("CouponID", "CouponID", {"type": "integer"}),
        ("Sid", "sid", {"type": "string", "pattern": "^CP[0-9a-f]{32}$", "minLength": 34}),
        ("id", "id", {"type": "string", "pattern": "^cpn_[a-z0-9]+$"}),
        ("external_coupon_id", "external_id", {"type": "string", "minLength": 20}),
    ],
)
def test_new_and_first_objects_are_addressed_by_their_documented_id(shop, parameter, field, schema):
    coupon = with_fields(**{field: schema})
    paths = {
        "/coupons": {"post": returning(coupon), "get": returning({"type": "array", "items": coupon})},
        f"/coupons/{{{parameter}}}": {"get": returning(coupon), "delete": returning(coupon)},
    }
    with shop(paths) as world:
        made = send("POST", "/coupons", percent=5)[field]
        listed = [one[field] for one in send("GET", "/coupons")]
        assert (len(set(listed)), listed[-1]) == (4, made)
        assert [send("GET", f"/coupons/{one}")[field] for one in listed] == listed
        send("DELETE", f"/coupons/{made}")
        assert undone(world) == [None, 0]


def test_an_object_that_the_client_names_exists_once_and_has_an_id_too(shop):
    coupon = with_fields("code", id={"type": "string", "format": "uuid"})
    paths = {
        "/coupons": {"post": returning(coupon)},
        "/coupons/{code}": {"delete": OK},
        "/orders": {"post": OK},
    }
    with shop(paths) as world:
        spring, again, autumn = (
            send("POST", "/coupons", code=code) for code in ("spring", "spring", "autumn")
        )
        assert spring == again
        assert spring["id"] != autumn["id"]
        send("POST", "/orders", coupon_id=spring["id"])
        send("DELETE", "/coupons/spring")
        assert undone(world) == [None, None, None, 0]


def test_a_reference_to_another_object_is_no_address(shop):
    with shop({"/holds": {"post": NEW}, "/holds/{id}": {"delete": OK}}):
        send("POST", "/holds", order_id="o-7")
        assert HTTP.delete("/holds/o-7").status_code == 404


def variable(url, default, *others):
    return [{"url": url, "variables": {"x": {"default": default, "enum": [default, *others]}}}]


@pytest.mark.parametrize("place", ["document", "path", "operation"])
@pytest.mark.parametrize(
    "servers",
    [
        variable("{x}://api.shop.test/api/v2", "https"),
        variable("{x}/api/v2", URL),
        [{"url": "{x}/api/v2"}],
        variable(URL + "/{x}", "api/v1", "api/v2"),
        variable("/api/v{x}", "1"),
        [{"url": "https://other.test/v9"}, {"url": "/api/v2/"}],
    ],
    ids=lambda servers: servers[-1]["url"],
)
def test_the_base_path_comes_from_any_server(shop, servers, place):
    own = {place: {"servers": servers}}
    operation = returning(with_fields("receipt"), **own.get("operation", {}))
    with shop({"/orders": {"post": operation, **own.get("path", {})}}, own.get("document", {})) as world:
        assert send("POST", "/api/v2/orders") == {"receipt": ""}
        assert notes(world) == []


def test_an_id_in_parentheses_names_an_object(shop):
    with shop({"/companies": {"post": NEW}, "/companies({id})": {"delete": OK}}) as world:
        send("DELETE", f"/companies({send('POST', '/companies')['id']})")
        assert undone(world) == [None, 0]


def test_a_request_that_the_document_lacks_is_named_once(shop):
    with shop({"/orders": {"post": NEW}}, {"servers": [{"url": "/api/v2"}]}) as world:
        send("POST", "/v3/orders")
        send("POST", "/v3/invoices")
        (note,) = notes(world)
    assert_message(note, "POST /v3/orders", "/api/v2/orders")


def test_an_undo_that_the_document_lacks_is_always_named(shop):
    with shop({"/orders": {"post": NEW}}) as world:
        send("GET", "/users")
        send("DELETE", f"/orders/{send('POST', '/orders')['id']}")
        assert "DELETE /orders/{id}" in notes(world)[1]


def test_a_method_that_the_path_lacks_is_refused_unless_it_is_declared(shop):
    paths = {"/payments/{id}": {"get": OK, "put": OK}}
    with shop(paths) as world:
        response = HTTP.delete("/payments/101")
        assert (response.status_code, effects(world)) == (405, [])
    assert_message(response.json()["message"], "DELETE /payments/{id}", "GET, PUT")
    with shop(paths, writes=[write("DELETE /payments/{id}")]):
        assert HTTP.delete("/payments/101").is_success


@pytest.mark.parametrize(
    ("request_line", "operation", "count"),
    [
        ("POST /tasks/101/duplicate", NEW, 2),
        ("POST /tasks/101/duplicate", OK | {"operationId": "createCopy"}, 2),
        ("POST /tasks/101/duplicate", OK, 1),
        ("POST /tasks/101/worklog", OK, 2),
        ("POST /add_ons", OK, 2),
        ("PUT /invoices", OK | {"operationId": "createInvoices"}, 2),
        ("PUT /invoices", OK | {"operationId": "updateInvoices"}, 1),
        ("POST /tasks/search", NEW, 2),
        ("POST /tasks/bulk-fetch", OK | {"operationId": "BulkRetrieveTasks"}, 0),
        ("POST /lists", OK | {"operationId": "list_create"}, 2),
    ],
)
def test_the_document_says_which_requests_create(shop, request_line, operation, count):
    method, path = request_line.split()
    paths = {
        path.replace("101", "{id}"): {method.lower(): operation},
        "/tasks/{id}/worklog/{entry}": {"get": OK},
    }
    with shop(paths) as world:
        send(method, path, size=1)
        send(method, path, size=1)
        assert len(effects(world)) == count


def test_a_copy_is_addressed_like_its_original_and_outlasts_it(shop):
    with shop({"/tasks/{id}/duplicate": {"post": NEW}, "/tasks/{id}": {"delete": OK}}) as world:
        copy = send("POST", "/tasks/101/duplicate")["id"]
        send("DELETE", "/tasks/101")
        send("DELETE", f"/tasks/{copy}")
        assert undone(world) == [None, None, 0]


def parameter(name, place="header", **more):
    return {"parameters": [{"name": name, "in": place, **more}]}


KEYED = {
    "/tasks": {"post": NEW},
    "/charges": {"post": NEW | parameter("Idempotency-Key")},
    "/bills": {"post": NEW, **parameter("requestid", "query", description="Makes the request idempotent.")},
    "/traces": {"post": NEW | parameter("requestid", "query", description="For our logs.")},
    "/cards": {
        "post": NEW
        | {"requestBody": {"content": {"application/json": {"schema": with_fields("idempotency_key")}}}}
    },
}


@pytest.mark.parametrize(
    ("path", "key", "count", "is_noted"),
    [
        ("/charges", {"headers": {"idempotency-key": "k"}}, 1, False),
        ("/bills", {"params": {"requestid": "k"}}, 1, False),
        ("/cards", {"json": {"idempotency_key": "k"}}, 1, False),
        ("/traces", {"params": {"requestid": "k"}}, 2, False),
        ("/charges", {"headers": {"X-Idempotency-Token": "k"}}, 2, True),
        ("/tasks", {"headers": {"Idempotency-Key": "k"}}, 2, True),
    ],
)
def test_only_a_documented_key_is_honoured(shop, path, key, count, is_noted):
    with shop(KEYED) as world:
        for _ in range(2):
            HTTP.post(path, **key).raise_for_status()
        assert (len(effects(world)), any("is ignored" in note for note in notes(world))) == (count, is_noted)


def test_a_document_without_any_key_proves_nothing(shop):
    with shop({"/tasks": {"post": NEW}}) as world:
        HTTP.post("/tasks", headers={"Idempotency-Key": "k"})
        assert notes(world) == []
        HTTP.post("/tasks", headers={"Idempotency-Key": "k"})
        (note,) = notes(world)
        assert len(effects(world)) == 1
    assert_message(note, "assumed", "key='idempotency-key'")


def test_the_users_key_outranks_the_documents(shop):
    with shop(KEYED, key="X-Once") as world:
        for path, name in 2 * [("/tasks", "X-Once"), ("/charges", "Idempotency-Key")]:
            HTTP.post(path, headers={name: "k"})
        assert effects(world) == ["create_task", "create_charge", "create_charge"]


@pytest.mark.parametrize(("is_required", "status"), [(True, 400), (False, 200)])
def test_an_optional_body_may_be_omitted(shop, is_required, status):
    body = {"required": is_required, "content": {"application/json": {"schema": with_fields("reason")}}}
    with shop({"/orders/{id}/cancel": {"post": OK | {"requestBody": body}}}):
        assert HTTP.post("/orders/101/cancel").status_code == status


@pytest.fixture
def retried_creation(tmp_path):
    """Release 0.3.0 went by the method, and called this request `update_invoice`."""
    paths = {"/invoices": {"put": OK | {"operationId": "createInvoices"}}}

    @explore(systems=[rest(URL, openapi=document(tmp_path, paths))], level="basic")
    def test():
        with suppress(httpx.TransportError):
            return send("PUT", "/invoices", total=1) and "completed"
        return send("PUT", "/invoices", total=1) and "completed"

    return test


def test_a_kept_test_still_fails_a_request_that_the_document_gives_another_name(retried_creation):
    with pytest.raises(AssertionError, match="duplicate-write") as raised:
        replay(retried_creation, "shop.update_invoice.1=lost")
    assert "shop.create_invoice.1=lost" in raised.value.__notes__[0]


@pytest.mark.parametrize(("name", "is_known"), [("create", True), ("update", True), ("delete", False)])
def test_a_baseline_may_have_the_former_name_of_a_request(retried_creation, name, is_known):
    report = build([Outcome(attempt(retried_creation))])
    entry = Known("", "known", date.max, problem="duplicate-write", operations=(f"shop.{name}_invoice",))

    [problem] = apply_baseline(report, [entry], date.min).scenarios[0].problems

    assert (problem.id, problem.known is not None) == ("duplicate-write", is_known)
