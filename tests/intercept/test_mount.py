"""`world.mount`: a fake on the test's own respx router."""

import asyncio
import inspect
import json
import socket
from contextlib import contextmanager

import httpx
import pytest
import requests
import respx
from tests.campaigns import attempt, explored, found, gaps, problems
from tests.messages import assert_any_message, raises_message

from sagaproof import System, explore, observed, operation, rest, write
from sagaproof._api.registry import systems
from sagaproof._model.event import Applied, Called, Responded
from sagaproof._plugin.session import FaultFreeWorld
from sagaproof.errors import UsageError

PAYMENTS = "https://billing.test/payments"
CHARGE = {"customer": "cus_7", "amount": 1500}
DESK = "https://api.helpdesk.example"


@contextmanager
def ordinary(specs=("billing", "crm"), dialects=None, hosts=None):
    """The world of an ordinary test."""
    with FaultFreeWorld(systems(specs, dialects or {}), hosts or {}, ()).active() as world:
        yield world


@pytest.fixture
def shop():
    with ordinary() as world:
        world.billing.add_customer("cus_7")
        yield world


@pytest.fixture
def router(shop):
    with respx.mock(assert_all_called=False) as router:
        shop.mount(router)
        yield router


def post_async(url, **options):
    async def post():
        async with httpx.AsyncClient() as client:
            return await client.post(url, **options)

    return asyncio.run(post())


@pytest.fixture(params=[httpx.post, post_async, requests.post], ids=["sync", "async", "requests"])
def post(request):
    return request.param


# Calls and overrides


def test_a_route_records_the_calls_of_its_operation_and_the_fake_keeps_the_state(shop, router, post):
    payment = post(PAYMENTS, json=CHARGE, headers={"Idempotency-Key": "k1"}).json()

    route = router["billing.charge"]
    assert (route.call_count, router.calls.call_count) == (1, 1)
    assert json.loads(route.calls.last.request.content) == CHARGE
    assert route.calls.last.request.headers["idempotency-key"] == "k1"
    assert route.calls.last.response.json() == payment
    assert not router["billing.refund_payment"].called
    assert list(shop.billing.payments) == [payment["id"]]


def test_each_operation_of_the_named_fakes_has_a_route(shop):
    router = respx.Router()

    shop.mount(router, shop.billing)

    assert {route.name for route in router.routes} == {f"billing.{one}" for one in shop.billing.operations()}


def test_an_undo_by_key_is_a_call_of_the_compensation(router):
    httpx.post(PAYMENTS, json=CHARGE, headers={"Idempotency-Key": "k1"})
    httpx.post("https://billing.test/operations/charge/k1/undo")

    assert router["billing.refund_payment"].call_count == 1


def test_an_override_takes_the_place_of_the_fake_until_it_is_removed(shop, router, post):
    route = router["billing.charge"].respond(402, json={"why": "declined"}, headers={"x-trace": "7"})

    response = post(PAYMENTS, json=CHARGE)

    assert (response.status_code, response.json()) == (402, {"why": "declined"})
    assert response.headers["x-trace"] == "7"
    assert not shop.billing.payments.rows
    route.mock()
    assert post(PAYMENTS, json=CHARGE).status_code == 201
    assert [call.response.status_code for call in route.calls] == [402, 201]


def test_the_fake_responds_when_the_side_effects_are_used_up_or_decline(shop, router, post):
    effects = [lambda _: None, httpx.Response(500), lambda request: request]
    router["billing.charge"].side_effect = effects

    assert [post(PAYMENTS, json=CHARGE).status_code for _ in range(4)] == [201, 500, 201, 201]
    assert len(shop.billing.payments.rows) == 3
    assert router["billing.charge"].call_count == 4


def test_a_side_effect_may_be_async(router):
    async def decline(request, route):
        await asyncio.sleep(0)
        if route.called:
            raise httpx.ReadTimeout("slow", request=request)
        return httpx.Response(402, content=request.content)

    router["billing.charge"].side_effect = decline

    assert post_async(PAYMENTS, json=CHARGE).json() == CHARGE
    with pytest.raises(httpx.ReadTimeout, match="slow"):
        post_async(PAYMENTS, json=CHARGE)


@pytest.mark.parametrize("post", [httpx.post, post_async])
@pytest.mark.parametrize("error", [httpx.ConnectTimeout, ValueError("mine"), AssertionError("mine")])
def test_httpx_gets_the_exception_of_a_side_effect(shop, router, post, error):
    route = router["billing.charge"].mock(side_effect=error)

    with pytest.raises(error if isinstance(error, type) else type(error)):
        post(PAYMENTS, json=CHARGE)

    assert [call.has_response for call in route.calls] == [False]
    assert not shop.billing.payments.rows


@pytest.mark.parametrize(
    ("error", "raised"),
    [
        (httpx.ConnectError, requests.ConnectionError),
        (httpx.ReadTimeout, requests.ReadTimeout),
        (ValueError, ValueError),
    ],
)
def test_another_client_gets_its_own_error_of_the_network(router, error, raised):
    router["billing.charge"].side_effect = error

    with pytest.raises(raised):
        requests.post(PAYMENTS, json=CHARGE, timeout=5)

    assert router["billing.charge"].call_count == 1


# The rest of the router


def test_routes_of_the_test_keep_working_also_at_the_address_of_the_fake(shop, router, post):
    other = router.post("https://other.test/hook").respond(202)
    missing = router.post("https://billing.test/ping").respond(204)
    same = router.post(PAYMENTS, json__amount=1).respond(402)
    router.route().respond(418)

    assert httpx.post("https://other.test/hook").status_code == 202
    assert post("https://billing.test/ping").status_code == 204
    assert post(PAYMENTS, json={**CHARGE, "amount": 1}).status_code == 402
    assert post(PAYMENTS, json=CHARGE).status_code == 201
    assert [one.call_count for one in (other, missing, same, router["billing.charge"])] == [1, 1, 1, 1]
    assert len(shop.billing.payments.rows) == 1


def test_a_route_that_passes_through_reaches_the_fake(shop, router):
    spy = router.route(host="billing.test").pass_through()

    assert httpx.post(PAYMENTS, json=CHARGE).status_code == 201
    assert (spy.call_count, router["billing.charge"].call_count, router.calls.call_count) == (1, 1, 1)
    assert len(shop.billing.payments.rows) == 1


def test_assert_all_mocked_applies_to_other_hosts_and_the_fake_refuses_its_unknown_paths(router):
    with pytest.raises(AssertionError, match="not mocked"):
        httpx.get("https://other.test/")

    assert httpx.get("https://billing.test/nothing").status_code == 404
    assert router.calls.last.response.status_code == 404


@pytest.mark.parametrize("using", ["httpx", "httpcore"])
def test_the_base_url_of_a_router_applies_only_to_routes_of_the_test(shop, using):
    with respx.mock(base_url="https://other.test/v1", using=using) as router:
        shop.mount(router)
        router.get("/me").respond(200)

        assert httpx.get("https://other.test/v1/me").status_code == 200
        assert httpx.post(PAYMENTS, json=CHARGE).status_code == 201
        assert router["billing.charge"].call_count == 1


def test_assert_all_called_expects_overrides_and_own_routes_but_no_other_operation(shop):
    def leave_unused(add):
        with respx.mock(assert_all_called=True) as router:
            shop.mount(router)
            assert not router["billing.charge"].called
            add(router)

    leave_unused(lambda _: None)
    with pytest.raises(AssertionError, match="not called"):
        leave_unused(lambda router: router["billing.charge"].respond(500))
    with pytest.raises(AssertionError, match="not called"):
        leave_unused(lambda router: router.get("https://other.test/"))


def test_a_mount_ends_with_its_router_and_a_nested_block_rolls_back_its_override(shop):
    with respx.mock:
        shop.mount(respx.mock)
        with respx.mock:
            respx.routes["billing.charge"].respond(500)
            assert httpx.post(PAYMENTS, json=CHARGE).status_code == 500
        assert httpx.post(PAYMENTS, json=CHARGE).status_code == 201
        respx.routes["billing.charge"].respond(500)

    assert httpx.post(PAYMENTS, json=CHARGE).status_code == 201
    assert (len(respx.routes), respx.calls.call_count) == (0, 0)


def test_a_router_that_outlives_its_test_starts_anew_in_the_next():
    router = respx.Router()
    for _ in range(2):
        with ordinary() as world:
            world.mount(router)
            assert httpx.post(PAYMENTS, json=CHARGE).status_code == 404
            assert router["billing.charge"].respond(500).call_count == 1


# Every kind of fake


def test_a_fake_at_another_address():
    with ordinary(hosts={"billing": ("https://acme.test/billing",)}) as world, respx.mock() as router:
        world.mount(router, "billing")
        httpx.post("https://acme.test/billing/customers", json={"email": "kim@acme.test"})

        assert router["billing.create_customer"].call_count == 1


def test_a_dialect_tells_operations_of_one_path_apart_for_the_vendors_own_sdk():
    stripe = pytest.importorskip("stripe", reason="needs stripe")
    with ordinary(dialects={"billing": "stripe"}) as world, respx.mock() as router:
        world.mount(router, world.billing)
        client = stripe.StripeClient("sk_test_made_up", max_network_retries=0)
        payment = {"amount": 1500, "currency": "usd", "payment_method": "pm_card_visa", "confirm": True}
        client.v1.payment_intents.create(payment)
        client.v1.payment_intents.create({**payment, "capture_method": "manual"})
        called = [route for route in router.routes if route.called]

        assert [route.call_count for route in called] == [1, 1]
        for route in called:
            route.respond(402, json={"error": {"type": "card_error", "message": "No"}})
        with pytest.raises(stripe.CardError):
            client.v1.payment_intents.create(payment)


def test_a_route_of_the_test_supplies_what_a_dialect_lacks():
    with ordinary(dialects={"crm": "hubspot"}) as world, respx.mock() as router:
        world.mount(router, "crm")
        router.get("https://api.hubapi.com/account-info/v3/details").respond(json={"portalId": 7})
        contact = {"properties": {"email": "kim@acme.test"}}

        assert httpx.get("https://api.hubapi.com/account-info/v3/details").json() == {"portalId": 7}
        assert httpx.post("https://api.hubapi.com/crm/v3/objects/contacts", json=contact).status_code == 201
        assert router["crm.create_contact"].call_count == 1
        assert world.state.error is None


@pytest.mark.parametrize("has_document", [False, True])
def test_the_routes_of_a_rest_fake_exist_before_its_first_request(has_document, tmp_path):
    document = tmp_path / "desk.json"
    paths = {"/tickets": {"post": {"responses": {"202": {"description": ""}}}}}
    document.write_text(json.dumps({"openapi": "3.0.0", "paths": paths}))
    with ordinary([rest(DESK, openapi=document if has_document else None)]) as world, respx.mock:
        world.mount(respx.mock)
        route = respx.routes["helpdesk.create_ticket"].mock(side_effect=[httpx.Response(503)])

        statuses = [httpx.post(f"{DESK}/tickets", json={"subject": "Hi"}).status_code for _ in range(2)]
        httpx.patch(f"{DESK}/tickets/101", json={"status": "closed"})

        assert statuses == [503, 202 if has_document else 201]
        assert (route.call_count, respx.mock["helpdesk.update_ticket"].call_count) == (2, 1)
        assert len(world.helpdesk.all("tickets")) == 2
        with pytest.raises(KeyError):
            respx.mock["other.create_ticket"]


# Bad input


class Pager(System):
    name = "pager"

    @operation(effect="irreversible")
    def page(self, *, text: str) -> dict:
        return {"text": text}


@pytest.mark.parametrize(
    ("fake", "values"),
    [
        pytest.param("mail", ["'mail'", "HTTP"], id="smtp"),
        pytest.param("pager", ["'pager'", "route="], id="no-routes"),
        pytest.param("shop", ["'shop'", "observed"], id="observed"),
        pytest.param("biling", ["'biling'", "'billing'"], id="misspelled"),
        pytest.param(Pager, ["Pager", "systems"], id="class"),
        pytest.param(["billing"], ["['billing']"], id="list"),
    ],
)
def test_what_is_no_fake_with_an_http_api_is_refused(fake, values):
    specs = ["billing", Pager, observed("https://shop.test", writes=[write("POST /holds")])]
    router = respx.Router()
    with ordinary(specs, {"mail": "smtp"}) as world:
        with raises_message(UsageError, *values):
            world.mount(router, "billing", fake)
        assert not router.routes
        world.mount(router)
        assert {route.name.partition(".")[0] for route in router.routes} == {"billing"}


def test_a_world_without_http_has_nothing_to_mount():
    with ordinary([Pager]) as world, raises_message(UsageError, "systems"):
        world.mount(respx.Router())


@pytest.mark.parametrize(
    ("given", "shown"), [(respx, "module respx"), ("billing", "'billing'")], ids=["module", "name"]
)
def test_what_is_no_router_is_refused(shop, given, shown):
    with raises_message(UsageError, shown, "respx_mock"):
        shop.mount(given)


def test_a_fake_is_mounted_once(shop, router):
    for other in (router, respx.Router()):
        with raises_message(UsageError, "'crm'"):
            shop.mount(other, "crm")


def test_the_name_of_an_operation_must_be_free(shop):
    router = respx.Router()
    router.get("https://other.test/health", name="billing.health")
    router.post("https://other.test/charges", name="billing.charge")

    with raises_message(UsageError, "'billing.charge'"):
        shop.mount(router)


# Under @explore


def send(url, body=None):
    response = httpx.post(url, json=body, timeout=5)
    response.raise_for_status()
    return response.json()


def checkout():
    """Forgets that a response may be lost."""
    payment = send(PAYMENTS, CHARGE)
    try:
        send("https://crm.test/tickets/9104/notes", {"text": "paid"})
    except httpx.HTTPError:
        send(f"{PAYMENTS}/{payment['id']}/refund")
        return "compensated"
    return "completed"


async def checkout_async():
    async with httpx.AsyncClient(timeout=5) as client:
        charges = [client.post(PAYMENTS, json={**CHARGE, "amount": amount}) for amount in (100, 200)]
        for response in await asyncio.gather(*charges):
            response.raise_for_status()
    return "completed"


def open_ticket():
    ticket = send(f"{DESK}/tickets", {"subject": "Hi"})
    try:
        send(f"{DESK}/notes", {"ticket_id": ticket["id"]})
    except httpx.HTTPError:
        send(f"{DESK}/tickets/{ticket['id']}/cancel")
        return "compensated"
    return "completed"


def explored_test(saga, arrange, *, is_named=False, **options):
    """Return a test that calls `arrange(world, router)` before the saga."""

    @contextmanager
    def set_up(world):
        world.billing.add_customer("cus_7")
        world.crm.add_ticket("9104")
        with respx.mock() as router:
            arrange(world, router)
            yield

    def test(world):
        with set_up(world):
            return saga()

    async def test_async(world):
        with set_up(world):
            return await saga()

    options = {"level": "strict", "faults": 1, **({"saga": saga} if is_named else {}), **options}
    body = test_async if inspect.iscoroutinefunction(saga) else test
    return explore(systems=["billing", "crm", rest(DESK)], **options)(body)


def overriding(name, **mock):
    def arrange(world, router):
        world.mount(router)
        router[name].mock(**mock)

    return arrange


@pytest.mark.sampled(1)
@pytest.mark.parametrize("is_named", [False, True], ids=["body", "saga"])
@pytest.mark.parametrize("saga", [checkout, checkout_async, open_ticket])
def test_mounting_changes_no_plan_and_no_verdict(saga, is_named):
    counts = []

    def mount(world, router):
        world.mount(router)
        counts.append(router["billing.charge"].call_count + router["helpdesk.create_ticket"].call_count)

    plain = attempt(explored_test(saga, lambda *_: None, is_named=is_named))
    mounted = attempt(explored_test(saga, mount, is_named=is_named))

    assert not plain.errors
    assert found(mounted) == found(plain) != set()
    assert problems(mounted) == problems(plain)
    assert mounted.notices == plain.notices
    assert mounted.runs == plain.runs
    assert len(counts) > 20
    assert set(counts) == {0}


def test_a_route_records_what_the_client_got_and_a_late_call_reaches_only_the_fake(monkeypatch):
    monkeypatch.setattr(socket.socket, "connect", lambda *_: pytest.fail("a socket was opened"))
    routes = []

    def mount(world, router):
        world.mount(router)
        routes.append(router["crm.add_note"])

    history = explored(explored_test(checkout, mount), "crm.add_note.1=late-end").replayed

    assert [call.has_response for call in routes[-1].calls] == [False]
    assert [event.effect.operation for event in history.of(Applied) if event.late] == ["add_note"]


@pytest.mark.parametrize(
    ("effect", "learnt", "status"),
    [
        (httpx.Response(422), "error status", 422),
        (httpx.ConnectError, "connection refused", None),
        (httpx.ReadTimeout, "timeout", None),
    ],
)
def test_an_overridden_call_is_in_the_history_without_an_effect(effect, learnt, status):
    test = explored_test(checkout, overriding("crm.add_note", side_effect=[effect]))

    campaign = explored(test, "")

    history = campaign.replayed
    assert [str(event.point) for event in history.of(Called)][1] == "crm.add_note.1"
    assert [(one.learnt, one.status) for one in history.of(Responded) if not one.ok] == [(learnt, status)]
    assert [event.effect.operation for event in history.of(Applied)] == ["charge", "refund_payment"]
    assert not campaign.findings


@pytest.mark.sampled(1)
@pytest.mark.parametrize("is_named", [False, True], ids=["body", "saga"])
def test_an_override_is_a_gap_and_still_gets_faults(is_named):
    test = explored_test(
        checkout, overriding("crm.add_note", return_value=httpx.Response(201, json={})), is_named=is_named
    )

    campaign = attempt(test)
    failed = explored(test, "crm.add_note.1=503").replayed

    assert not campaign.errors
    assert "overridden routes" in gaps(campaign)
    assert_any_message([notice.text for notice in campaign.notices], "crm.add_note", "in place of the fake")
    assert failed.ending.claim == "compensated"


@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    "effect", [httpx.Response(201, json={"id": "7"}), httpx.Response(500), httpx.ReadError]
)
@pytest.mark.parametrize(
    ("saga", "name"), [(checkout, "billing.charge"), (open_ticket, "helpdesk.create_note")]
)
def test_every_fault_can_hit_an_overridden_call(saga, name, effect):
    campaign = attempt(explored_test(saga, overriding(name, side_effect=[effect])))

    assert not campaign.errors
    assert "overridden routes" in gaps(campaign)


def test_an_overridden_undo_leaves_its_step_in_place():
    def pretend(world, _):
        world.mount(router := respx.Router())
        router["billing.refund_payment"].respond(200, json={})

    plan = "crm.add_note.1=422"

    assert not found(explored(explored_test(checkout, lambda world, router: world.mount(router)), plan))
    assert found(explored(explored_test(checkout, pretend), plan))


def test_a_route_of_the_test_in_place_of_the_fake_is_a_gap():
    def arrange(world, router):
        world.mount(router)
        router.post("https://crm.test/tickets/9104/notes").respond(201, json={})

    assert "overridden routes" in gaps(explored(explored_test(checkout, arrange, faults=0)))


@pytest.mark.parametrize(("name", "is_gap"), [("cancel_tickets", True), ("cancel_ticket", False)])
def test_an_override_that_no_request_to_a_rest_fake_matches_is_a_gap(name, is_gap):
    def arrange(world, _):
        world.mount(router := respx.Router())
        router[f"helpdesk.{name}"].side_effect = lambda _: None

    campaign = attempt(explored_test(open_ticket, arrange, level="basic"))

    assert ("overridden routes" in gaps(campaign)) is is_gap
    if is_gap:
        assert_any_message([notice.text for notice in campaign.notices], f"helpdesk.{name}")
