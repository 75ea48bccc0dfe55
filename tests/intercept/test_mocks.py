"""Mocks and patched functions as observed services, and sagas that are no plain call."""

import asyncio
import copy
import logging
import sys
from contextlib import contextmanager
from functools import partial
from types import SimpleNamespace
from unittest import mock

import httpx
import pytest
import requests
import stripe
import werkzeug.routing
from tests.intercept.support import explored, findings
from tests.messages import assert_message

from sagaproof import observed, write

THIS = sys.modules[__name__]
WRITES = [write("hold", undo="release"), write("ship", effect="irreversible")]
DEPOT = observed("mock:depot", writes=WRITES)
HOLD = {"id": "hold_1"}
REJECTIONS = {"families": ["rejection"]}
FORGOTTEN = {"no-silent-residue depot.ship.1=422", "rejected-pivot-unwinds depot.ship.1=422"}

forms = pytest.mark.parametrize("fixed", [False, True], ids=["buggy", "fixed"])


class Depot:
    """The real client, which every test replaces."""

    def hold(self, sku):
        raise NotImplementedError

    def release(self, hold):
        raise NotImplementedError

    def ship(self, hold):
        raise NotImplementedError


def order(depot, *, fixed):
    hold = depot.hold("mug")["id"]
    try:
        depot.ship(hold)
    except Exception:
        if fixed:
            depot.release(hold)
        raise


async def order_async(depot, *, fixed):
    hold = (await depot.hold("mug"))["id"]
    try:
        await depot.ship(hold)
    except Exception:
        if fixed:
            await depot.release(hold)
        raise


def mock_depot(kind=mock.Mock):
    return kind(**{"hold.return_value": HOLD})


def rejections(test, saga, service=DEPOT, **options):
    return findings(explored(test, saga=saga, systems=[service], **REJECTIONS, **options))


# Ways to put a mock in place. Each yields the client that the saga uses. --------------------------------


@contextmanager
def patched_methods():
    with mock.patch.multiple(
        Depot, hold=mock.Mock(return_value=HOLD), release=mock.DEFAULT, ship=mock.DEFAULT
    ):
        yield Depot()


@contextmanager
def started_patches():
    patchers = [mock.patch.object(Depot, name, return_value=HOLD) for name in ("hold", "release", "ship")]
    try:
        for patcher in patchers:
            patcher.start()
        yield Depot()
    finally:
        for patcher in patchers:
            patcher.stop()


@contextmanager
def plain_functions():
    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setattr(Depot, "hold", lambda _self, _sku: HOLD)
        monkeypatch.setattr(Depot, "release", lambda _self, _hold: None)
        monkeypatch.setattr(Depot, "ship", lambda _self, _hold: None)
        yield Depot()


@contextmanager
def patched_class(**options):
    with mock.patch.object(THIS, "Depot", **options) as replacement:
        replacement.return_value.hold.return_value = HOLD
        yield Depot()


@contextmanager
def passed_in():
    yield mock_depot()


@forms
@pytest.mark.parametrize(
    "replaced",
    [
        patched_methods,
        started_patches,
        plain_functions,
        patched_class,
        pytest.param(lambda: patched_class(autospec=True), id="autospec"),
        passed_in,
    ],
)
def test_a_forgotten_undo_is_found_behind_each_kind_of_mock(replaced, fixed):
    def test():
        with replaced() as client:
            order(client, fixed=fixed)

    assert rejections(test, order) == (set() if fixed else FORGOTTEN)


@forms
def test_a_forgotten_undo_is_found_behind_an_async_mock(fixed):
    async def test():
        client = mock_depot(mock.AsyncMock)
        await order_async(client, fixed=fixed)
        client.ship.assert_awaited_once_with("hold_1")

    assert rejections(test, order_async) == (set() if fixed else FORGOTTEN)


def order_by_name(depot, *, fixed):
    def call(name, argument):
        return getattr(depot, name)(argument)

    order(SimpleNamespace(**{name: partial(call, name) for name in ("hold", "ship", "release")}), fixed=fixed)


@forms
@pytest.mark.parametrize("saga", [order, order_by_name])
def test_an_observed_class_covers_mocks_on_its_instances(saga, fixed):
    def test():
        depot = Depot()
        depot.hold, depot.release = mock.Mock(return_value=HOLD), mock.Mock()
        with mock.patch.object(depot, "ship"):
            saga(depot, fixed=fixed)

    assert rejections(test, saga, observed(Depot, writes=WRITES)) == (set() if fixed else FORGOTTEN)


# What a fault looks like --------------------------------------------------------------------------------


def join(library, responses, *, fixed):
    response = library.post("https://news.test/members", json={"name": "Ada"}, timeout=5)
    responses.append(response)
    if fixed:
        response.raise_for_status()
    return "joined"


@forms
@pytest.mark.parametrize("library", [requests, httpx], ids=["requests", "httpx"])
def test_a_patched_http_function_returns_its_error_status(library, fixed):
    responses = []

    def test():
        with mock.patch.object(library, "post") as post:
            post.return_value.json.return_value = {"id": "member_1"}
            join(library, responses, fixed=fixed)

    news = observed("https://news.test", writes=[write("POST /members")])
    found = findings(explored(test, "news.post_members.1=503", saga=join, systems=[news]))
    assert found == (set() if fixed else {"completed-is-complete news.post_members.1=503"})
    assert [response.status_code for response in responses if type(response) is library.Response][-1] == 503


def charge(errors):
    try:
        stripe.Charge.create(amount=300)
    except Exception as error:
        errors.append(error)
        raise


def test_a_timeout_of_a_patched_stripe_function_is_the_error_of_the_sdk():
    errors = []

    def test():
        with mock.patch("stripe.Charge.create", return_value={"id": "ch_1"}):
            charge(errors)

    service = observed("mock:stripe", writes=[write("Charge.create")])
    assert not explored(test, "stripe.Charge_create.1=timeout", saga=charge, systems=[service]).errors
    assert {type(error) for error in errors} == {stripe.APIConnectionError}


# Observing changes nothing ------------------------------------------------------------------------------


def order_and_use(depot, use):
    hold = depot.hold("mug")
    use(hold)
    try:
        depot.ship(hold.id)
    except Exception:
        depot.release(hold.id)
        raise


@pytest.mark.parametrize(
    "use",
    [copy.deepcopy, str, lambda result: logging.getLogger(__name__).warning("held %s", result)],
    ids=["deepcopy", "str", "log"],
)
def test_using_the_result_of_a_mock_is_not_a_further_call(use):
    def test():
        order_and_use(mock.MagicMock(), use)

    campaign = explored(test, saga=order_and_use, systems=[DEPOT], **REJECTIONS)
    control = explored(
        lambda: order_and_use(mock.MagicMock(), id), saga=order_and_use, systems=[DEPOT], **REJECTIONS
    )
    assert not findings(campaign)
    assert [level.run for level in campaign.levels] == [level.run for level in control.levels]


@pytest.mark.parametrize("kind", [mock.Mock, mock.MagicMock])
def test_observing_adds_nothing_to_the_calls_of_a_mock(kind):
    calls = []

    def test():
        client = kind()
        order_and_use(client, id)
        calls.append([name for name, _, _ in client.mock_calls])

    assert not rejections(test, order_and_use)
    assert {tuple(names) for names in calls} == {("hold", "ship")}


# Declarations that do not fit ---------------------------------------------------------------------------


def order_and_bill(depot):
    order(depot, fixed=True)
    depot.create_invoice("mug")


def test_an_undeclared_write_of_a_mock_is_named():
    def run(service):
        campaign = explored(lambda: order_and_bill(mock_depot()), "", saga=order_and_bill, systems=[service])
        return repr(campaign.errors) + repr(campaign.notes)

    assert "create_invoice" in run(DEPOT)
    assert "create_invoice" not in run(observed("mock:depot", writes=WRITES, reads=["create_invoice"]))


class FakeWithoutUndo:
    def hold(self, _sku):
        return HOLD

    def ship(self, _hold):
        return None


def test_a_fake_may_lack_the_undo_but_not_a_write():
    def test():
        order(FakeWithoutUndo(), fixed=False)

    assert rejections(test, order, observed(FakeWithoutUndo, name="depot", writes=WRITES)) == FORGOTTEN
    service = observed(FakeWithoutUndo, name="depot", writes=[write("reserve")])
    (error,) = explored(test, saga=order, systems=[service]).errors
    assert_message(error, "'reserve'")


class DeferredDepot:
    """Its methods are plain functions that return a coroutine, as those of redis.asyncio are."""

    async def _send(self, result):
        await asyncio.sleep(0)
        return result

    def hold(self, _sku):
        return self._send(HOLD)

    def release(self, _hold):
        return self._send(None)

    def ship(self, _hold):
        return self._send(None)


@forms
def test_a_plain_method_may_return_an_awaitable(fixed):
    async def test():
        await order_async(DeferredDepot(), fixed=fixed)

    service = observed(DeferredDepot, name="depot", writes=WRITES)
    assert rejections(test, order_async, service) == (set() if fixed else FORGOTTEN)


# The shape of the saga ----------------------------------------------------------------------------------


class Upload:
    def __init__(self, depot, *, fixed):
        self.depot, self.fixed = depot, fixed

    def __enter__(self):
        depot = self.depot
        self.hold = depot.hold("mug")["id"]
        return self

    def send(self):
        self.depot.ship(self.hold)

    def __exit__(self, kind, _error, _traceback):
        if kind is not None and self.fixed:
            self.depot.release(self.hold)


def open_upload(depot, *, fixed):
    return Upload(depot, fixed=fixed)


@forms
@pytest.mark.parametrize("saga", [Upload.__enter__, open_upload], ids=["enter", "function"])
def test_a_with_block_is_one_saga(saga, fixed):
    def test():
        with open_upload(mock_depot(), fixed=fixed) as upload:
            upload.send()

    assert rejections(test, saga) == (set() if fixed else FORGOTTEN)


def order_recursively(depot, hold=None, *, fixed):
    if hold is not None:
        depot.ship(hold)
        return
    hold = depot.hold("mug")["id"]
    try:
        order_recursively(depot, hold, fixed=fixed)
    except Exception:
        if fixed:
            depot.release(hold)
        raise


@forms
def test_a_recursive_saga_is_one_call(fixed):
    def test():
        order_recursively(mock_depot(), fixed=fixed)

    campaign = explored(test, saga=order_recursively, systems=[DEPOT], **REJECTIONS)
    assert findings(campaign) == (set() if fixed else FORGOTTEN)
    assert "saga=" not in repr(campaign.notes)  # the advice for a saga that is called several times


def order_and_raise(depot, error):
    order(depot, fixed=True)
    raise error


@pytest.mark.parametrize(
    ("error", "is_failure"), [(werkzeug.routing.RequestRedirect("/done"), False), (KeyError("done"), True)]
)
def test_a_redirect_exception_is_not_a_failure(error, is_failure):
    def test():
        with pytest.raises(type(error)):
            order_and_raise(mock_depot(), error)

    campaign = explored(test, saga=order_and_raise, systems=[DEPOT], **REJECTIONS)
    assert bool(findings(campaign)) == is_failure


def fulfil(depot, purchase, *, fixed):
    try:
        order(depot, fixed=True)
    except Exception:  # noqa: BLE001
        if fixed:
            return
    purchase.status = "shipped"


def fulfil_test(*, fixed):
    return lambda: fulfil(mock_depot(), SimpleNamespace(status="open"), fixed=fixed)


@forms
def test_a_claim_can_read_an_argument_of_the_saga(fixed):
    found = rejections(
        fulfil_test(fixed=fixed), fulfil, claim=lambda *, purchase: purchase.status == "shipped"
    )
    plans = {finding.split()[1] for finding in found}
    assert plans == (set() if fixed else {"depot.hold.1=422", "depot.ship.1=422"})


def test_a_claim_that_takes_an_unknown_parameter_is_a_usage_error():
    test = fulfil_test(fixed=True)
    (error,) = explored(test, saga=fulfil, systems=[DEPOT], claim=lambda *, basket: basket.is_paid).errors
    assert_message(error, "claim=", "'basket'")
    assert "depot, purchase, fixed" in error
