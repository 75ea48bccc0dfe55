"""Whole runs of a saga over httpx, against the floor: the same calls to a transport that answers at once."""

from contextlib import contextmanager
from functools import partial

import httpx
from tests.bench.rounds import Benchmark, medians

from sagaproof._checks.catalogue import checks
from sagaproof._drivers.callable import CallableDriver
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.plan import EMPTY
from sagaproof._model.script import OPAQUE
from sagaproof._run.runner import Runner
from sagaproof._search.judge import Judge
from sagaproof._search.settings import Settings
from sagaproof_fakes.billing import Billing
from sagaproof_fakes.crm import Crm
from sagaproof_fakes.desk import Desk
from sagaproof_fakes.mail import Mail

REQUESTS = (
    ("GET", "https://crm.test/tickets/9104", None),
    ("GET", "https://crm.test/orders/4921", None),
    ("GET", "https://crm.test/contacts/cus_7", None),
    ("POST", "https://billing.test/credits", {"customer": "cus_7", "amount": 250000, "reference": "4921"}),
    ("PUT", "https://crm.test/tickets/9104/status", {"status": "solved"}),
    ("POST", "https://crm.test/tickets/9104/notes", {"text": "Credited in full."}),
    ("GET", "https://billing.test/credits/cr_1", None),
    (
        "POST",
        "https://mail.test/messages",
        {"to": "ada@acme.test", "subject": "Your credit", "body": "Done."},
    ),
)
ANSWER = {
    "id": "cr_1",
    "kind": "credit",
    "status": "issued",
    "customer": "cus_7",
    "amount": 250000,
    "currency": "EUR",
    "invoice": None,
    "reference": "4921",
    "reason": None,
    "created_at": "2026-01-05T09:00:00Z",
    "updated_at": "2026-01-05T09:00:00Z",
    "version": 1,
}
"""The floor's response, which is as long as those of the fakes."""


def measure(rounds=15, runs=100):
    """Return the seconds of one run on each side. Neither caches requests or URLs."""
    return medians((Benchmark("floor", bare_runs, runs), Benchmark("ours", judged_runs, runs)), rounds)


def saga(client):
    for method, url, body in REQUESTS:
        client.request(method, url, json=body).raise_for_status().json()


@contextmanager
def bare_runs():
    with httpx.Client(transport=httpx.MockTransport(lambda _: httpx.Response(200, json=ANSWER))) as client:
        yield partial(saga, client)


@contextmanager
def judged_runs():
    """A run resets the world, sets it up, makes the calls, and is judged by every check."""

    def test(world):
        world.crm.add_contact("cus_7", name="Ada", email="ada@acme.test")
        world.billing.add_customer("cus_7", name="Ada", email="ada@acme.test")
        world.crm.add_order("4921", total="2500.00", contact="cus_7", status="confirmed")
        world.crm.add_ticket("9104", order="4921")
        saga(client)

    def once():
        history = runner.run(OPAQUE, EMPTY, fault_free)
        return history, judge.judge(history)

    systems = {system.name: system for system in (Crm(), Billing(), Mail(), Desk())}
    judge = Judge(checks(), Settings())
    with httpx.Client() as client, Runner(WorldHandle(systems), CallableDriver(test)) as runner:
        fault_free = runner.run(OPAQUE, EMPTY)
        yield once


def rows(figures):
    floor, ours = figures["floor"], figures["ours"]
    result = (
        f"{floor / ours:.2f} of the speed of bare httpx ({ours * 1e3:.1f} ms against {floor * 1e3:.1f} ms)"
    )
    return [("A judged run of eight calls to the fakes", result)]
