"""The cost of a vendor's dialect: `python -m tests.bench.dialects`.

It stores the results and updates the benchmark page.
"""

import json
from contextlib import contextmanager
from functools import partial
from itertools import cycle
from pathlib import Path

import responses
from tests.bench import ours
from tests.bench.markdown import PAGE, table_of, with_part
from tests.bench.provenance import stamp
from tests.bench.rounds import Benchmark, measure
from tests.dialects.support import CARD, billing, formance, hubspot

from sagaproof._api.registry import systems
from sagaproof._intercept.dispatcher import Dispatcher
from sagaproof._intercept.interceptors import intercepting
from sagaproof._intercept.world_handle import WorldHandle

RESULTS = Path(__file__).with_name("results") / "dialects.json"
TIMES = 10
LABELS = {"responses": "`responses`", "interceptor": "the interceptor"}


def on_stripe():
    customer = billing.customers.create({"email": "ada@example.com"}).id
    payment = billing.payment_intents.create({**CARD, "customer": customer, "capture_method": "manual"}).id
    billing.payment_intents.capture(payment)
    invoice = billing.invoices.create({"customer": customer}).id
    billing.invoice_items.create({"customer": customer, "invoice": invoice, "amount": 900})
    billing.invoices.finalize_invoice(invoice)
    billing.payment_intents.retrieve(payment)
    billing.customers.retrieve(customer)


def on_hubspot():
    for kind in ("contacts", "deals"):
        made = hubspot(kind).create({"properties": {"description": "New"}}).id
        hubspot(kind).get_by_id(made)
        hubspot(kind).update(made, {"properties": {"description": "Paid"}})
        hubspot(kind).get_page()


def on_formance():
    for amount in range(1, 5):
        posting = {"source": "world", "destination": "users:1", "amount": amount, "asset": "USD/2"}
        body = {"metadata": {}, "postings": [posting]}
        formance().create_transaction(request={"ledger": "main", "v2_post_transaction": body})
        formance().get_account(request={"ledger": "main", "address": "users:1", "expand": "volumes"})


VENDORS = {
    "Stripe": (on_stripe, {"billing": "stripe"}),
    "HubSpot": (on_hubspot, {"crm": "hubspot"}),
    "Formance": (on_formance, {"ledger": "formance"}),
}


def recorded(saga, dialects):
    """Return the requests of a saga with their results."""
    world, found = WorldHandle(systems([], dialects)), []

    class Recording(Dispatcher):
        def handle(self, request):
            found.append((request, super().handle(request)))
            return found[-1][1]

    with Recording(world.state.systems, lambda: world.gate):
        saga()  # an SDK may make requests only on its first use
        world.state.reset()
        found.clear()
        saga()
    return found


class Canned:
    def __init__(self, exchanges):
        self._results = cycle(result for _, result in exchanges)

    def wants(self, *_args, **_options):
        return True

    def handle(self, _request):
        return next(self._results)


@contextmanager
def from_interceptor(saga, exchanges):
    with intercepting(Canned(exchanges)):
        yield saga


@contextmanager
def from_responses(saga, exchanges):
    with responses.RequestsMock() as mock:
        for request, (response, _) in exchanges:
            mock.add(request.target.method, request.url, response.body, headers=dict(response.headers))
        yield saga


def judged(saga, dialects):
    return ours.runs(lambda _world: saga(), systems([], dialects))


def measured(rounds):
    found = {}
    for vendor, (saga, dialects) in VENDORS.items():
        exchanges = recorded(saga, dialects)
        ways = {
            "judged": partial(judged, saga, dialects),
            "interceptor": partial(from_interceptor, saga, exchanges),
        }
        if vendor == "Stripe":  # the only one of these SDKs that uses requests
            ways["responses"] = partial(from_responses, saga, exchanges)
        found[vendor] = measure([Benchmark(name, ready, TIMES) for name, ready in ways.items()], rounds)
    return found


def filled(page, found):
    rows = [
        [
            f"{vendor}, canned by {label}",
            *(f"{one[name] * 1000:.2f}" for name in ("judged", canned)),
            f"**{one['judged'] / one[canned]:.2f}**",
            "1.5",
        ]
        for vendor, one in found.items()
        for canned, label in LABELS.items()
        if canned in one
    ]
    return with_part(
        page, "dialects", table_of(["SDK", "judged run, ms", "canned, ms", "ratio", "target"], rows)
    )


if __name__ == "__main__":
    results = measured(rounds=101)
    RESULTS.write_text(json.dumps(results, indent=1) + "\n", encoding="utf-8")
    PAGE.write_text(filled(PAGE.read_text(encoding="utf-8"), results), encoding="utf-8")
    stamp(PAGE, "dialects")
    print(f"{PAGE} is up to date again")
