"""A snapshot of the state is a copy, and two of them differ only at the paths that have changed."""

from collections import Counter, OrderedDict, defaultdict, deque
from dataclasses import dataclass, field
from datetime import UTC, datetime
from decimal import Decimal
from enum import Enum
from types import SimpleNamespace
from typing import NamedTuple
from unittest.mock import MagicMock, Mock
from uuid import UUID

import pydantic
import pytest

from sagaproof._model.state_snapshots import Incomparable, shifts, snapshot
from sagaproof._model.state_wording import change_text, mismatch_text, without_secrets


class Status(Enum):
    OPEN = 1
    PAID = 2


@dataclass
class Order:
    status: Status
    lines: list = field(default_factory=list)
    touched: int = field(default=0, compare=False)


class Account(pydantic.BaseModel):
    balance: Decimal


class Pair(NamedTuple):
    left: int
    right: int


class Plain: ...


def changes(before, after):
    return [change_text(shift) for shift in shifts("s", snapshot(before), snapshot(after))]


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        (5, 4, ["s: 5 -> 4"]),
        ({"lamp": 5, "desk": 1}, {"lamp": 4, "desk": 1}, ['s["lamp"]: 5 -> 4']),
        ({}, {7: {"a": None}}, ['s[7]["a"]: missing -> None']),
        ({"a": 1}, {"a": {"b": True}}, ['s["a"]: 1 -> missing', 's["a"]["b"]: missing -> True']),
        (["a", "b", "c"], ["b", "c"], ['s loses "a"']),
        (deque([1]), deque([1, 1]), ["s gains 1"]),
        ({1, 2}, {2, 3}, ["s loses 1", "s gains 3"]),
        ([], [("m-1", 3.0)], ['s gains ("m-1", 3)']),
        ([], [{"to": "ann", "cc": ["b", "a"]}], ['s gains {"cc": ["a", "b"], "to": "ann"}']),
        (
            [{"id": 1}, {"id": 2, "n": 1}],
            [{"id": 2, "n": 2}],
            ['s[id=1]["id"]: 1 -> missing', 's[id=2]["n"]: 1 -> 2'],
        ),
        (Order(Status.OPEN), Order(Status.PAID, touched=1), ["s.status: Status.OPEN -> Status.PAID"]),
        (Account(balance="1.50"), Account(balance="1.25"), ["s.balance: 1.50 -> 1.25"]),
        (Pair(1, 2), Pair(2, 2), ["s.left: 1 -> 2"]),
        ((1, 2), (2, 1), ["s[0]: 1 -> 2", "s[1]: 2 -> 1"]),
        (SimpleNamespace(a=b"x"), SimpleNamespace(a=b"y"), ["s.a: b'x' -> b'y'"]),
        (None, datetime(2030, 1, 2, tzinfo=UTC), ["s: None -> 2030-01-02 00:00:00+00:00"]),
        ({UUID(int=1): 1}, {}, [f"s[{UUID(int=1)}]: 1 -> missing"]),
    ],
)
def test_a_change_is_listed_at_its_path(before, after, expected):
    assert changes(before, after) == expected


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ([1, 2], [2, 1]),
        (OrderedDict(a=1, b=2), {"b": 2, "a": 1}),
        (Counter(), Counter(a=0)),
        (defaultdict(list), defaultdict(list, a=[])),
        ({"a": float("nan")}, {"a": float("nan")}),
        (Decimal("1.0"), Decimal("1.00")),
        ({"a": 1}.values(), [1]),
    ],
)
def test_equal_data_has_no_change(before, after):
    assert changes(before, after) == []


def test_a_snapshot_is_not_reached_by_later_changes():
    orders = {"o-1": Order(Status.OPEN, ["lamp"])}
    before = snapshot(orders)
    orders["o-1"].lines.clear()

    [shift] = shifts("orders", before, snapshot(orders))

    assert mismatch_text(shift) == 'orders["o-1"].lines lacks "lamp"'


def test_an_object_may_occur_twice():
    shared = {"n": 1}

    assert snapshot({"a": shared, "b": shared}) == {"a": {"n": 1}, "b": {"n": 1}}


def cycle():
    node = {}
    node["next"] = [node]
    return node


def nested(depth):
    return {"a": nested(depth - 1)} if depth else 1


@pytest.mark.parametrize(
    ("value", "path", "what"),
    [
        ({"a": [1, Plain()]}, '["a"][1]', "an object of the class Plain"),
        ({Plain(): 1}, "", "an object of the class Plain"),
        (Order(Mock()), ".status", "a Mock"),
        ({"a": MagicMock(spec=dict)}, '["a"]', "a MagicMock"),
        ((n for n in range(3)), "", "an iterator (generator), which can be read only once"),
        (cycle(), '["next"][0]', "a container that contains itself"),
        (nested(200), '["a"]' * 60, "nested more than 60 levels deep"),
    ],
    ids=["object", "key", "mock", "spec", "generator", "cycle", "deep"],
)
def test_what_cannot_be_compared_is_refused_with_its_path(value, path, what):
    with pytest.raises(Incomparable) as caught:
        snapshot(value)

    assert (caught.value.path, caught.value.what) == (path, what)


@pytest.mark.parametrize(
    ("before", "after", "text"),
    [
        ({"password": "abc"}, {"password": "xyz"}, 's["password"]: <redacted> -> <redacted>'),
        ({"api_keys": []}, {"api_keys": ["abc"]}, 's["api_keys"] gains <redacted>'),
        ([], [{"pin": "abc"}], 's gains {"pin": "<redacted>"}'),
    ],
)
def test_credentials_are_hidden(before, after, text):
    [shift] = shifts("s", snapshot(before), snapshot(after))

    assert change_text(without_secrets(shift, ["pin"])) == text
