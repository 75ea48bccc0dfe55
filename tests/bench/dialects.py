"""The cost of a vendor's dialect: `python -m tests.bench.dialects`.

It stores the results and updates the benchmark page.
"""

import gc
import json
import time
from contextlib import contextmanager
from functools import partial
from itertools import cycle
from pathlib import Path
from statistics import median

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
SIZES = (10, 100, 1_000, 10_000)
STRIPE = {"billing": "stripe"}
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
    "Stripe": (on_stripe, STRIPE),
    "HubSpot": (on_hubspot, {"crm": "hubspot"}),
    "Formance": (on_formance, {"ledger": "formance"}),
}


ITEMS = [{"price": "price_pro", "quantity": 1}]
SESSION = {"mode": "subscription", "line_items": ITEMS, "success_url": "https://shop.example.com/done"}
CUSTOMERS = ("cus_7", "cus_8")


def set_up_shop(world, prices=1):
    for customer in CUSTOMERS:
        world.billing.add_customer(customer)
    for number in range(1, prices):
        world.billing.add_price(f"price_other{number}", interval="month", lookup_key=f"other{number}")
    world.billing.add_price("price_pro", interval="month", lookup_key="pro")


def on_checkout():
    for customer in CUSTOMERS:
        session = billing.checkout.sessions.create({**SESSION, "customer": customer}).id
        billing.checkout.sessions.update(session, {"metadata": {"order": "7"}})
        billing.checkout.sessions.retrieve(session)
        billing.payment_links.create({"line_items": ITEMS, "metadata": {"for": customer}})


def on_subscriptions():
    for customer in CUSTOMERS:
        made = billing.subscriptions.create({"customer": customer, "items": ITEMS})
        billing.subscriptions.update(made.id, {"items": [{"id": made["items"].data[0].id, "quantity": 2}]})
        billing.subscriptions.update(made.id, {"cancel_at_period_end": True})
        billing.subscriptions.retrieve(made.id)


def on_catalogue():
    for name in ("Mug", "Cap"):
        product = billing.products.create({"name": name}).id
        price = billing.prices.create({"product": product, "unit_amount": 900, "currency": "usd"}).id
        billing.coupons.create({"name": name, "percent_off": 20})
        billing.prices.retrieve(price)


def on_portal():
    for page in range(8):
        url = f"https://shop.example.com/{page}"
        billing.billing_portal.sessions.create({"customer": "cus_7", "return_url": url})


def on_transfers():
    for name in ("ada", "bob"):
        account = billing.accounts.create({"type": "express", "email": f"{name}@example.com"}).id
        for amount in (900, 500):
            made = billing.transfers.create({"amount": amount, "currency": "usd", "destination": account})
        billing.transfers.retrieve(made.id)


BASELINE = "Payments, customers, invoices"
ROUTES = {
    BASELINE: on_stripe,
    "Checkout, payment links": on_checkout,
    "Subscriptions": on_subscriptions,
    "Products, prices, coupons": on_catalogue,
    "Billing portal": on_portal,
    "Accounts, transfers": on_transfers,
}
"""Each makes six writes and two reads, except that the portal has nothing to read."""


def purchase():
    """Use the catalogue in each way: by page, by lookup key and by id. No response depends on its size."""
    billing.prices.list({"limit": 3, "active": True})
    [price] = billing.prices.list({"lookup_keys": ["pro"]}).data
    billing.products.retrieve(price.product)
    billing.prices.create({"product": price.product, "unit_amount": 900, "currency": "usd"})
    billing.checkout.sessions.retrieve(billing.checkout.sessions.create(SESSION).id)
    billing.subscriptions.retrieve(billing.subscriptions.create({"customer": "cus_7", "items": ITEMS}).id)


def no_set_up(_world):
    pass


def recorded(saga, dialects, set_up=no_set_up):
    """Return the requests of a saga with their results."""
    world, found = WorldHandle(systems([], dialects)), []

    class Recording(Dispatcher):
        def handle(self, request):
            found.append((request, super().handle(request)))
            return found[-1][1]

    with Recording(world.state.systems, lambda: world.gate):
        set_up(world)
        saga()  # an SDK may make requests only on its first use
        world.state.reset()
        set_up(world)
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


def judged(saga, dialects, set_up=no_set_up):
    def body(world):
        set_up(world)
        saga()

    return ours.runs(body, systems([], dialects))


def measure_vendors(rounds):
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


def measure_routes(rounds):
    """Return the seconds per call of each group of routes, in a judged run and with canned responses."""
    benchmarks = []
    for name, saga in ROUTES.items():
        exchanges = recorded(saga, STRIPE, set_up_shop)
        benchmarks += [
            Benchmark(f"{name} judged", partial(judged, saga, STRIPE, set_up_shop), TIMES),
            Benchmark(f"{name} canned", partial(from_interceptor, saga, exchanges), TIMES),
        ]
    found = measure(benchmarks, rounds)
    return {name: {way: found[f"{name} {way}"] / 8 for way in ("judged", "canned")} for name in ROUTES}


def parts_of_run(prices):
    """Return the CPU seconds of one judged purchase, in parts that add up to the whole run."""
    parts = {}

    def timed(name, function, *arguments):
        began = time.process_time()
        function(*arguments)
        parts[name] = time.process_time() - began

    set_up = partial(timed, "set-up", partial(set_up_shop, prices=prices))
    with judged(partial(timed, "calls", purchase), STRIPE, set_up) as once:
        once()  # so that the timed run has to discard the rows of an earlier one, as in a campaign
        gc.collect()
        timed("whole", once)
    return {**parts, "rest": parts["whole"] - parts["set-up"] - parts["calls"]}


def measure_catalogue(rounds, sizes):
    """Return the medians of `parts_of_run` by size. The rounds are interleaved like those of `measure`."""
    taken = {size: [] for size in sizes}
    for number in range(rounds):
        for size in sizes[:: -1 if number % 2 else 1]:
            taken[size].append(parts_of_run(size))
    return [
        {"prices": size, **{part: median(run[part] for run in runs) for part in runs[0]}}
        for size, runs in taken.items()
    ]


def measured(rounds, sizes=SIZES):
    return {
        "dialects": measure_vendors(rounds),
        "stripe routes": measure_routes(min(rounds, 31)),
        "stripe catalogue": measure_catalogue(min(rounds, 15), sizes),
    }


def vendors_table(found):
    rows = [
        [
            f"{vendor}, canned by {label}",
            *(f"{one[name] * 1000:.2f}" for name in ("judged", canned)),
            f"**{one['judged'] / one[canned]:.2f}**",
        ]
        for vendor, one in found.items()
        for canned, label in LABELS.items()
        if canned in one
    ]
    return table_of(["SDK", "judged run, ms", "canned, ms", "ratio"], rows)


def _against(seconds, baseline):
    return f"{seconds * 1000:.2f}", f"**{seconds / baseline:.2f}**"


def routes_table(found):
    base = found[BASELINE]
    rows = [
        [
            name,
            *_against(one["judged"], base["judged"]),
            *_against(one["judged"] - one["canned"], base["judged"] - base["canned"]),
        ]
        for name, one in found.items()
    ]
    return table_of(["routes", "per call, ms", "ratio", "without the SDK, ms", "ratio"], rows)


def catalogue_table(found):
    base = found[0]
    rows = [
        [
            f"{one['prices']:,}",
            *(f"{one[part] * 1000:.2f}" for part in ("set-up", "calls", "rest")),
            f"**{(one['calls'] + one['rest']) / (base['calls'] + base['rest']):.2f}**",
            *_against(one["whole"], base["whole"]),
        ]
        for one in found
    ]
    parts = ["set-up, ms", "calls, ms", "reset and checks, ms"]
    return table_of(["prices", *parts, "ratio without set-up", "whole run, ms", "ratio"], rows)


TABLES = {"dialects": vendors_table, "stripe routes": routes_table, "stripe catalogue": catalogue_table}


def filled(page, found):
    for part, table in TABLES.items():
        page = with_part(page, part, table(found[part]))
    return page


if __name__ == "__main__":
    results = measured(rounds=101)
    RESULTS.write_text(json.dumps(results, indent=1) + "\n", encoding="utf-8")
    PAGE.write_text(filled(PAGE.read_text(encoding="utf-8"), results), encoding="utf-8")
    stamp(PAGE, *TABLES)
    print(f"{PAGE} is up to date again")
