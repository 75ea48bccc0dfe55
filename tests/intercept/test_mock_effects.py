"""Which calls to mocks count as writes, judged by their originals and by their callers."""

import asyncio
import functools
import hashlib
import json
import logging
import subprocess
import sys
import time
from types import SimpleNamespace
from unittest import mock

import pytest
import requests
import yaml
from django.utils.functional import SimpleLazyObject
from tests.intercept.support import explored, findings

from sagaproof import observed, write
from sagaproof._intercept.interceptors import intercepting
from sagaproof._wire.messages import Effect

THIS = sys.modules[__name__]
URL = "https://library.test/loans"
LINE = None
STATE = SimpleNamespace(line=SimpleLazyObject(lambda: pytest.fail("a lazy object was built")))
journal = logging.getLogger(__name__)


def writes_of(action, *args):
    """Return the routes of the certain and the guessed writes that a function makes."""
    routes = []

    class Watcher:
        def wants(self, target, *_args, **_options):
            if target.scheme in {Effect.WRITE, Effect.UNKNOWN}:
                routes.append(target.path)

    with intercepting(Watcher()):
        action(*args)
    return routes


def lend(title):
    requests.post(URL, json=title, timeout=5)


def over_a_late_connection(title):
    LINE.exchange(title)


def over_a_lazy_connection(title):
    STATE.line.exchange(title)


def through_a_helper(title):
    lend(slug(title))


def in_a_thread(title):
    return asyncio.to_thread(lend, title)


def by_a_program(title):
    subprocess.run(["/bin/false", title], check=True)


def on_its_argument(loan):
    loan.update(days=7)


def left_to_a_subclass(title):
    raise NotImplementedError


def add_hook(title):
    lend(title)


def reboot_instance(title):
    lend(title)


@functools.cache
def once(title):
    lend(title)


def slug(title):
    return hashlib.sha256(title.strip().replace(" ", "-").encode()).hexdigest()


def create_label(title):
    label = {"at": time.time()}
    label.update(slug=slug(title))
    journal.info("labelled %s", title)
    return json.dumps(label) + yaml.safe_dump(label)


def overdue(title):
    response = requests.request("GET", URL, params={"title": title}, timeout=5)
    response.raise_for_status()
    return response.json()


def create_session(_title):
    return requests.Session()


WRITING = [
    lend, over_a_late_connection, over_a_lazy_connection, through_a_helper, in_a_thread, by_a_program,
    on_its_argument, left_to_a_subclass, add_hook, reboot_instance, once,
]  # fmt: skip


@pytest.mark.parametrize("is_mock", [True, False], ids=["mock", "function"])
@pytest.mark.parametrize("real", [*WRITING, slug, create_label, overdue, create_session])
def test_the_source_of_the_original_decides(real, is_mock):
    def action():
        with mock.patch.object(THIS, real.__name__, mock.Mock() if is_mock else lambda _: None) as replaced:
            return replaced("Emma")

    assert writes_of(action) == ([real.__name__] if real in WRITING else [])


@pytest.mark.parametrize("make", [mock.Mock, lambda: lambda title: title], ids=["mock", "function"])
def test_a_helper_that_is_patched_too_is_judged_by_its_original(make):
    class Desk:
        def lends(self):
            lend("Emma")

        def spells(self):
            slug("Emma")

    def action():
        with (
            mock.patch.multiple(THIS, lend=make(), slug=make()),
            mock.patch.multiple(Desk, lends=mock.DEFAULT, spells=mock.DEFAULT),
        ):
            Desk().lends()
            Desk().spells()

    assert writes_of(action) == ["lends"]


@pytest.mark.parametrize("target", ["time.sleep", "uuid.uuid4", "yaml.safe_dump", f"{__name__}.journal"])
def test_a_library_without_a_transport_does_not_write(target):
    def action():
        with mock.patch(target) as replaced:
            replaced(1)

    assert writes_of(action) == []


def use_handles(desk):
    desk.get_loan(7).prolong()
    desk.shelf("novels").slot(3).vacate()
    desk.Table("loans").put_item(Item={})
    desk.readers().letters().send(body="due").execute()


def use_values(desk):
    started = desk.clock.now()
    response = desk.get("/loans")
    response.raise_for_status()
    desk.execute("SELECT title FROM loans")
    if desk.is_open("monday"):
        desk.out.warning("since %s", started.isoformat())
    return desk.cursor(), response.json().items(), desk.readers().list(page=1).execute()


def test_the_methods_of_a_handle_count_but_not_the_calls_that_fetch_it():
    expected = ["get_loan.prolong", "shelf.slot.vacate", "Table.put_item", "readers.letters.send"]
    assert writes_of(use_handles, mock.Mock()) == expected


def test_clocks_loggers_and_responses_do_not_write():
    assert writes_of(use_values, mock.Mock()) == []


def test_an_http_verb_writes_on_a_mock_of_any_name():
    assert writes_of(lambda metrics: metrics.post("/series"), mock.Mock()) == ["post"]


class Branch:
    @property
    def plain(self):
        return LINE

    @functools.cached_property
    def cached(self):
        return LINE


@pytest.mark.parametrize("kind", [mock.MagicMock, mock.PropertyMock])
@pytest.mark.parametrize("name", ["plain", "cached"])
def test_a_client_behind_a_property_is_seen(name, kind):
    def action():
        with mock.patch.object(Branch, name, new_callable=kind):
            getattr(Branch(), name).prolong(7)

    assert writes_of(action) == [f"{name}.prolong"]


def borrow(factory):
    factory.get_client().create_loan("Emma")
    factory.get_client().update_card("Kim")


def test_an_undeclared_guessed_write_is_a_gap_and_no_error():
    service = observed("mock:factory", writes=[write("get_client.create_loan")])
    campaign = explored(lambda: borrow(mock.Mock()), "", saga=borrow, systems=[service])
    assert not campaign.errors
    assert not findings(campaign)
    assert "get_client.update_card" in repr(campaign.notes)


class Catalogue:
    def __init__(self):
        self.session = requests.Session()

    def create_label(self, title):
        return self._shortened(title).upper()

    def create_loan(self, title):
        self.session.post(URL, json=self._shortened(title), timeout=5)

    def _shortened(self, title):
        return title.strip()


@pytest.mark.parametrize(("method", "writes"), [("create_label", False), ("create_loan", True)])
def test_a_method_beside_a_connection_is_no_write_if_it_only_works_on_plain_data(method, writes):
    def action():
        with mock.patch.object(Catalogue, method):
            getattr(Catalogue(), method)("Emma")

    assert bool(writes_of(action)) is writes
