"""What the REST fake does with a request, without a document."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from tests.messages import raises_message
from tests.rest.support import HTTP, URL, effects, send, serving
from tests.seeds import property_settings

from sagaproof import rest
from sagaproof.errors import UsageError


@pytest.fixture
def world():
    with serving(rest(URL)) as world:
        yield world


def ids(body):
    return [one["id"] for one in body["data"]]


def test_an_object_is_created_read_listed_updated_and_deleted(world):
    response = HTTP.post("/v2/invoices", json={"total": 900, "lines": {"a": 1}})
    made = response.json()["id"]
    assert response.status_code == 201
    send("PATCH", f"/v2/invoices/{made}", lines={"b": 2})
    found = send("GET", f"/v2/invoices/{made}")
    assert (found["total"], found["lines"]) == (900, {"a": 1, "b": 2})
    assert ids(send("GET", "/v2/invoices")) == ["101", "102", "103", made]
    assert [one["id"] for one in world.shop.all("invoices")] == [made]
    send("DELETE", f"/v2/invoices/{made}")
    assert HTTP.get(f"/v2/invoices/{made}").status_code == 404
    assert world.shop.all("invoices") == []
    assert effects(world) == ["create_invoice", "update_invoice", "delete_invoice"]


@pytest.mark.parametrize("is_of_other_kind", [False, True])
@pytest.mark.usefixtures("world")
def test_a_parent_that_was_taken_for_an_account_stays_valid(is_of_other_kind):
    parent = send("POST", "/v2/rooms")["id"] if is_of_other_kind else "cus_7"
    bag = send("POST", f"/v2/holds/{parent}/bags", kilos=23)["id"]
    send("POST", "/v2/holds", flight="LH400")
    assert HTTP.delete(f"/v2/holds/{parent}/bags/{bag}").is_success
    assert HTTP.post("/v2/holds/cus_8/bags", json={}).status_code == 404


@pytest.mark.parametrize(
    ("request_line", "operation"),
    [
        ("POST /v3/company/4620816365/invoice", "create_invoice"),
        ("POST /sobjects/Contact/", "create_contact"),
        ("POST /api/v2/tickets.json", "create_ticket"),
        ("POST /customers/101/addresses", "create_address"),
        ("POST /crm/quotes", "create_quote"),
        ("POST /company/77/estimate", "create_estimate"),
        ("POST /contacts.create", "create_contact"),
        ("POST /companies/101/update", "update_company"),
        ("PUT /api/v2/tickets/101.json", "update_ticket"),
        ("PUT /tags/vip", "update_tag"),
        ("PUT /settings/line_items", "update_line_item"),
        ("DELETE /people/102", "delete_person"),
        ("POST /invoices/101/send", "send_invoice"),
        ("POST /invoices/101/finalize", "finalize_invoice"),
        ("POST /invoices/101/dispute", "dispute_invoice"),
        ("POST /tasks/101:close", "close_task"),
        ("POST /users/me/messages/send", "send_message"),
        ("POST /contacts/search", None),
        ("GET /users/me/profile", None),
        ("POST /oauth/token", None),
    ],
)
def test_a_request_is_named_after_what_it_does(world, request_line, operation):
    send(*request_line.split(), note="new")
    assert effects(world) == ([operation] if operation else [])


@pytest.mark.parametrize(
    ("path", "body", "count"),
    [
        ("/invoices/101/send", {}, 2),
        ("/invoices/101/pay", {"amount": 5}, 2),
        ("/invoices/101/notes", {"text": "a"}, 2),
        ("/invoices/101/comment", {"text": "a"}, 2),
        ("/invoices/101/cancel", {"reason": "a"}, 1),
        ("/invoices/101/finalize", {}, 1),
        ("/invoices/101/void", {}, 1),
        ("/invoices/101/status/void", {}, 1),
        ("/invoices/101/status/sent", {}, 1),
        ("/invoices/101/reminder/send", {}, 2),
        ("/invoices/101/payment/create", {}, 2),
    ],
)
def test_a_repeated_action_counts_if_it_sends_pays_or_creates(world, path, body, count):
    send("POST", path, **body)
    send("POST", path, **body)
    assert len(effects(world)) == count


@pytest.mark.parametrize("key", [{"headers": {"Idempotency-Key": "k"}}, {"params": {"idempotency_key": "k"}}])
def test_a_key_that_the_client_sends_is_honoured(world, key):
    first, second = (HTTP.post("/invoices", json={"total": 1}, **key).json()["id"] for _ in range(2))
    assert first == second
    assert effects(world) == ["create_invoice"]


def test_an_envelope_is_removed_and_offered_again(world):
    body = send("POST", "/tickets", ticket={"subject": "Late"})
    assert body["ticket"]["subject"] == body["data"]["subject"] == body["subject"] == "Late"
    assert world.shop.all("tickets")[0]["subject"] == "Late"


def test_a_post_with_a_known_id_updates(world):
    made = send("POST", "/company/77/customer", name="Kim")["Customer"]["Id"]
    send("POST", "/company/77/customer", Id=made, name="Ada")
    assert [one["name"] for one in world.shop.all("customer")] == ["Ada"]


@pytest.mark.parametrize(
    "request_line",
    [
        "GET /contacts?email=kim@acme.test",
        "GET /contacts?external_id=77",
        "GET /contacts/search?q=kim@acme",
        "GET /query?q=SELECT Id FROM Contact WHERE Email = 'kim@acme.test'",
    ],
)
@pytest.mark.usefixtures("world")
def test_a_search_finds_an_object_only_after_its_creation(request_line):
    assert ids(send(*request_line.split(" ", 1))) == []
    made = send("POST", "/contacts", email="kim@acme.test", external_id="77")["id"]
    assert ids(send(*request_line.split(" ", 1))) == [made]


@pytest.mark.usefixtures("world")
def test_a_list_has_one_page():
    assert len(ids(send("GET", "/contacts?page=1&limit=50&sort=name"))) == 3
    assert ids(send("GET", "/contacts?page=2")) == ids(send("GET", "/contacts?offset=3")) == []


def test_a_reference_must_point_to_an_object(world):
    customer = world.shop.add("customers", name="Kim")["id"]
    invoice = send("POST", "/invoices", customer_id=customer, tenant_id="t-7")["id"]
    for wrong in ("999", invoice):
        assert HTTP.post("/invoices", json={"lines": [{"customerId": wrong}]}).status_code == 422
        assert HTTP.post(f"/customers/{wrong}/notes", json={}).status_code == 404
    send("DELETE", f"/customers/{customer}")
    assert HTTP.post("/invoices", json={"customer_id": int(customer)}).status_code == 422
    assert HTTP.post("/invoices/999/send").status_code == 404
    assert effects(world) == ["create_invoice", "delete_customer"]


def test_signing_in_is_no_call(world):
    endpoint = send("GET", "/.well-known/openid-configuration")["token_endpoint"]
    assert HTTP.post(endpoint, data={"grant_type": "refresh_token"}).json()["access_token"]
    assert not world.gate.actor.calls.all


def test_a_credential_in_the_query_is_not_stored(world):
    assert "s3cr3t" not in HTTP.post("/deals?api_token=s3cr3t", json={"title": "A"}).text
    assert "s3cr3t" not in repr(world.state.log)


def test_the_hook_shapes_a_response_and_changes_no_state():
    def respond(request, body):
        if request.method == "GET":
            body["data"][-1]["tags"].append("changed")
            return body["data"]
        return (202, {"queued": body["id"]}) if request.path == "/jobs" else None

    with serving(rest(URL, respond=respond)) as world:
        made = send("POST", "/contacts", tags=[])["id"]
        assert send("GET", "/contacts")[-1]["id"] == made
        assert world.shop.all("contacts")[0]["tags"] == []
        assert HTTP.post("/jobs", json={}).status_code == 202


def test_an_error_of_the_hook_is_kept_although_the_client_may_catch_it():
    with serving(rest(URL, respond=lambda _request, body: body["nothing"])) as world:
        with raises_message(UsageError, "KeyError", "GET /contacts"):
            HTTP.get("/contacts")
        assert isinstance(world.state.error, UsageError)


@pytest.mark.parametrize(
    ("arguments", "value"),
    [
        ({"url": "shop.test"}, "shop.test"),
        ({"name": "my shop"}, "my shop"),
        ({"openapi": "https://shop.test/openapi.json"}, "openapi.json"),
        ({"respond": {}}, "respond"),
    ],
)
def test_a_wrong_declaration_is_refused(arguments, value):
    keywords = {name: one for name, one in arguments.items() if name != "url"}
    with raises_message(UsageError, value):
        rest(arguments.get("url", URL), **keywords)


SEGMENTS = st.sampled_from(
    ["contacts", "101", "90001", "7", "send", "search", "update", "refunds", "a:b", "é"]
)
VALUES = st.recursive(
    st.none() | st.booleans() | st.integers() | SEGMENTS,
    lambda inner: (
        st.lists(inner, max_size=2)
        | st.dictionaries(
            st.sampled_from(["id", "data", "contact_id", "_state", "page", "q"]), inner, max_size=3
        )
    ),
    max_leaves=5,
)
METHODS = st.sampled_from(["GET", "POST", "PUT", "PATCH", "DELETE"])


@property_settings(150)
@given(st.lists(st.tuples(METHODS, st.lists(SEGMENTS, max_size=4), VALUES), max_size=5))
def test_any_request_gets_json_and_only_a_successful_write_has_an_effect(requests):
    with serving(rest(URL)) as world:
        for method, segments, body in requests:
            before = effects(world)
            response = HTTP.request(method, "/" + "/".join(segments), json=body)
            assert response.status_code < 500
            assert isinstance(response.json(), dict)
            assert effects(world) == before or (response.is_success and method != "GET")


@pytest.mark.parametrize(
    ("method", "path"),
    [("POST", "/bookings/None/cancel"), ("PUT", "/bookings/None"), ("GET", "/bookings/None")],
)
def test_an_id_that_the_client_lacks_names_no_object(world, method, path):
    assert HTTP.request(method, path, json={"reason": "ill"}).status_code == 404
    assert effects(world) == []
