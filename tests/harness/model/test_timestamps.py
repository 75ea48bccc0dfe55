"""Timestamps and volatile fields in requests cause no findings, and hide none."""

import time
import uuid
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from sagaproof import System, Table, operation
from sagaproof._checks.catalogue import ALL
from sagaproof._drivers.callable import CallableDriver
from sagaproof._model.timestamps import START, Drift, same_request
from sagaproof._search.explorer import explore
from sagaproof._search.settings import Settings
from sagaproof._search.subject import Subject


class Shop(System):
    name = "shop"
    orders = Table(volatile=("trace",))

    @operation(effect="read")
    def look(self) -> dict[str, Any]:
        return {"at": self.clock.isoformat()}

    @operation(effect="reversible", ref="id")
    def order(self, at: Any = None, trace: Any = None) -> Any:
        name = self.ids.next("ord")
        return self.orders.put(name, {"id": name, "at": at, "trace": trace})


def findings(saga: Callable[[Any], object], *families: str) -> set[str]:
    subject = Subject("toy", CallableDriver(saga), {"shop": Shop()}, ALL)
    campaign = explore(subject, Settings(faults=1, families=families))
    assert campaign.errors == []
    return {finding.check for finding in campaign.findings}


def retrying(call: Callable[[], object]) -> None:
    for _ in range(20):
        try:
            call()
        except Exception:  # noqa: BLE001
            time.sleep(2)
        else:
            return
    raise TimeoutError


FRESH: dict[str, Callable[[], dict[str, Any]]] = {
    "seconds": lambda: {"at": time.time()},
    "milliseconds": lambda: {"at": int(time.time() * 1000)},
    "in text": lambda: {"at": f"seen at {datetime.now(UTC)}"},
    "derived": lambda: {"at": {"due": datetime.now(UTC) + timedelta(days=30)}},
    "date": lambda: {"at": datetime.now(UTC).date().isoformat()},
    "volatile": lambda: {"trace": str(uuid.uuid4())},
}
fresh_values = pytest.mark.parametrize("fresh", FRESH.values(), ids=FRESH)


@fresh_values
def test_a_delayed_call_is_the_same_call(fresh: Callable[[], dict[str, Any]]) -> None:
    def saga(world: Any) -> None:
        world.direct.shop.look()
        world.direct.shop.order(**fresh(), key="first")
        time.sleep(5)
        world.direct.shop.order(**fresh(), key="second")

    assert findings(saga, "slow", "clock") == set()


@fresh_values
@pytest.mark.parametrize("family", ["outage", "lost answer"])
def test_a_retry_is_judged_like_one_with_constant_arguments(
    fresh: Callable[[], dict[str, Any]], family: str
) -> None:
    def saga(arguments: Callable[[], dict[str, Any]]) -> Callable[[Any], None]:
        return lambda world: retrying(lambda: world.direct.shop.order(**arguments()))

    found = findings(saga(fresh), family)
    assert found == findings(saga(dict), family)
    assert ("applied-once" in found) is (family == "lost answer")


def test_a_timestamp_from_a_response_can_be_sent_on() -> None:
    def saga(world: Any) -> None:
        world.direct.shop.look()
        world.direct.shop.order(at=world.direct.shop.look()["at"])

    assert findings(saga, "slow") == set()


def test_a_wrong_time_is_found() -> None:
    def saga(world: Any) -> None:
        begun = time.time()
        world.direct.shop.look()
        world.direct.shop.order(at=time.time() + (86400 if time.time() > begun + 5 else 0))

    assert findings(saga, "slow") == {"completed-is-complete"}


@pytest.mark.parametrize(("name", "is_found"), [("volatile", False), ("seconds", True)])
def test_under_one_key_only_volatile_fields_may_change(name: str, is_found: bool) -> None:
    def saga(world: Any) -> None:
        retrying(lambda: world.direct.shop.order(key="k", **FRESH[name]()))

    assert ("one-key-per-intent" in findings(saga, "lost answer")) is is_found


@pytest.mark.parametrize(
    ("one", "other", "drift"),
    [
        ("2026-01-06T10:00", "2026-01-06T11:00", Drift(60)),
        ("2026-01-06", "2026-01-07", Drift(3600)),
        ("2026-01-06T10:00", "2026-01-06T10:01", Drift(60, own_clock=False)),
        (START, START + 1, Drift(0)),
        (4155550100, 4155550101, Drift(60)),
        (f"paid {START}", f"void {START}", Drift(60)),
        ({"version": 1}, {"version": 2}, Drift(60)),
    ],
)
def test_what_the_clock_cannot_explain_is_a_difference(one: object, other: object, drift: Drift) -> None:
    assert not same_request(one, other, drift, {"version"})
