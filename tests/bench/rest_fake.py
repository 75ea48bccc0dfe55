"""The saga of `floor` on `rest()`, with and without a document, against the same on the bundled fakes."""

import json
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import httpx
from tests.bench import floor
from tests.bench.rounds import Benchmark, medians

from sagaproof import rest
from sagaproof._api.registry import systems
from sagaproof._checks.catalogue import checks
from sagaproof._drivers.callable import CallableDriver
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.plan import EMPTY
from sagaproof._model.script import OPAQUE
from sagaproof._run.runner import Runner
from sagaproof._search.judge import Judge
from sagaproof._search.settings import Settings

OBJECTS = {"tickets": "9104", "orders": "4921", "contacts": "cus_7", "credits": "cr_1"}


def measure(rounds=15, runs=100):
    """Return the seconds of one judged run on each side."""
    with TemporaryDirectory() as folder:
        path = Path(folder, "shop.json")
        path.write_text(json.dumps(document()), encoding="utf-8")
        sides = {"bundled": floor.judged_runs, "rest": judged_runs, "documented": partial(judged_runs, path)}
        return medians([Benchmark(name, ready, runs) for name, ready in sides.items()], rounds)


def document():
    """Every route returns the fields of a bundled fake's response, and has a pattern for its id."""
    fields = {
        name: {"type": "integer" if type(one) is int else "string"} for name, one in floor.ANSWER.items()
    }
    fields["id"] |= {"pattern": r"^\w+$"}
    schema = {"type": "object", "required": list(fields), "properties": fields}
    operation = {"responses": {"200": {"content": {"application/json": {"schema": schema}}}}}
    paths = {}
    for method, url, _ in floor.REQUESTS:
        segments = ("{id}" if one in OBJECTS.values() else one for one in httpx.URL(url).path.split("/"))
        paths.setdefault("/".join(segments), {})[method.lower()] = operation
    return {"openapi": "3.0.3", "paths": paths}


@contextmanager
def judged_runs(openapi=None):
    def test(world):
        for collection, object_id in OBJECTS.items():
            world.shop.add(collection, **floor.ANSWER | {"id": object_id})
        floor.saga(client)

    def once():
        history = runner.run(OPAQUE, EMPTY, fault_free)
        return history, judge.judge(history)

    shop = rest("https://crm.test", "https://billing.test", "https://mail.test", name="shop", openapi=openapi)
    judge = Judge(checks(), Settings())
    with httpx.Client() as client, Runner(WorldHandle(systems([shop], {})), CallableDriver(test)) as runner:
        fault_free = runner.run(OPAQUE, EMPTY)
        yield once


def rows(figures):
    plain, documented = (figures[side] / figures["bundled"] for side in ("rest", "documented"))
    return [
        ("The same run on `rest()`", f"{plain:.2f} times as long; {documented:.2f} with an OpenAPI document")
    ]
