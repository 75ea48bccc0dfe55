"""Arguments and answers keep their meaning on the way through the journal, or the tool or call is refused."""

import io
import itertools
import json
import math
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import UTC, date, datetime
from decimal import Decimal
from enum import Enum
from types import SimpleNamespace
from typing import Annotated, Any
from uuid import UUID

import httpx
import pytest
import stripe
from pydantic import (
    AfterValidator,
    BaseModel,
    ConfigDict,
    Field,
    PlainSerializer,
    Secret,
    SecretBytes,
    SecretStr,
    Strict,
)
from tests.messages import assert_message, raises_message
from typing_extensions import TypedDict

from sagaproof.saga import (
    CallableDesk,
    Decision,
    EffectClass,
    Found,
    NotApplied,
    PartialEffect,
    Retry,
    Runtime,
    SqliteJournal,
    Tool,
    ToolMistake,
)

pytestmark = pytest.mark.usefixtures("close_journals")


class Login(BaseModel):
    password: SecretStr


class Hidden(BaseModel):
    note: str = Field(exclude=True)


@dataclass
class Account:
    pin: SecretStr


class Options(TypedDict):
    default: SecretStr


class Line(BaseModel):
    price: Decimal
    tags: set[str] = set()
    count: int = 1


class Discounted(Line):
    percent: int


class Colour(Enum):
    RED = "red"


def taking(annotation, cls=5, call=lambda _value: None):
    def act(value):
        return call(value)

    act.__annotations__["value"] = annotation
    return Tool(act, effect=EffectClass(cls), retry=Retry(1))


def runtime_of(*tools, journal=None):
    return Runtime(tools, journal=journal or SqliteJournal(":memory:"), desk=CallableDesk(lambda *_: None))


@pytest.mark.parametrize(
    ("annotation", "field"),
    [
        (SecretStr, "value"),
        (SecretBytes | None, "value"),
        (Secret[int], "value"),
        (dict[str, list[SecretStr]], "value"),
        (list[Login], "password"),
        (tuple[Login, Login], "password"),
        (Account, "pin"),
        (Options, "default"),
        (Hidden, "note"),
        (Iterable[int], "value"),
    ],
    ids=itertools.count(),  # the default id of a union depends on the Python version
)
def test_write_that_cannot_be_journalled_is_refused_when_declared(annotation, field):
    with raises_message(ToolMistake, "'act'", f"'{field}'"):
        taking(annotation)


def test_read_may_take_a_secret():
    saga = runtime_of(taking(SecretStr, 1, lambda value: value.get_secret_value() == "abc")).start("s")
    assert saga.call("act", {"value": "abc"}).value is True


def sent_again(annotation, value):
    """Fail a call past the pivot, then have a new runtime make it from the journal. Return what was sent."""
    sent = []

    def act(value):
        sent.append(value)
        if len(sent) == 1:
            raise NotApplied

    tools, journal = (
        (taking(annotation, 2, act), Tool(lambda: None, name="mail", effect="irreversible")),
        SqliteJournal(":memory:"),
    )
    with runtime_of(*tools, journal=journal).start("s") as saga:
        saga.call("mail")
        saga.call("act", {"value": value})
    status = runtime_of(*tools, journal=journal).decide("s", Decision.go_on("try"), by="ann").ending.status
    return sent, status


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (bytes, b"abc"),
        (set[str], {"b", "a"}),
        (frozenset[int], frozenset({8, 1})),
        (tuple[int, str], (1, "a")),
        (Decimal, Decimal("2.50")),
        (Annotated[Decimal, Strict()], Decimal("2.50")),
        (datetime, datetime(2026, 1, 2, 3, tzinfo=UTC)),
        (date | str, "2026-01-02"),
        (UUID, UUID(int=7)),
        (Colour, Colour.RED),
        (dict[int, str], {1: "a"}),
        (list[Line], [Line(price=Decimal(1), tags={"x", "y"}, count=2)]),
        (Annotated[SecretStr, PlainSerializer(lambda one: one.get_secret_value())], SecretStr("abc")),
        (Any, {"a": [1, 2.5, None]}),
    ],
)
def test_argument_is_the_same_when_it_is_sent_from_the_journal(annotation, value):
    sent, status = sent_again(annotation, value)
    assert (sent, status) == ([value, value], "completed")
    assert type(sent[1]) is type(value)


def test_default_that_does_not_fit_its_annotation_is_read_back():
    def pay(amount: Decimal, note: str = None, rate=Decimal("0.1")): ...  # noqa: RUF013

    schema = Tool(pay, effect="irreversible").schema
    kwargs, plain = schema.check({"amount": Decimal(2)})
    assert schema.restore(plain) == kwargs == {"amount": Decimal(2), "note": None, "rate": Decimal("0.1")}


def test_converted_argument_is_not_converted_twice():
    assert sent_again(Annotated[int, AfterValidator(lambda dollars: dollars * 100)], 5) == (
        [500],
        "escalated",
    )


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (Any, SecretStr("abc")),
        (Any, Decimal("2.50")),
        (Any, datetime(2026, 1, 2, tzinfo=UTC)),
        (Any, b"abc"),
        (Any, {"a"}),
        (Any, {1: "a"}),
        (Any, math.nan),
        (dict[str, Any], {"login": Login(password="abc")}),
        (str | Decimal, Decimal(1)),
        (Line, Discounted(price=Decimal(1), percent=5)),
        (Annotated[str, PlainSerializer(lambda _: "***")], "abc"),
    ],
    ids=itertools.count(),  # the default id of a union depends on the Python version
)
def test_value_that_would_change_is_refused_before_it_is_sent(annotation, value):
    sent = []
    result = runtime_of(taking(annotation, 5, sent.append)).start("s").call("act", {"value": value})
    assert (result.outcome, sent) == ("failed, not applied", [])
    assert_message(result.text, "value:")


def test_set_is_one_argument_in_any_order():
    sent = []
    tool = taking(set[int], 5, sent.append)
    saga = runtime_of(tool).start("s")
    assert [saga.call("act", {"value": order}, "c").ok for order in ([8, 0], [0, 8])] == [True, True]
    assert sent == [{0, 8}]
    assert tool.schema.is_same_call({"value": [8, 0]}, {"value": [0, 8]})  # as release 0.1.0 journalled it
    assert not taking(list[int]).schema.is_same_call({"value": [8, 0]}, {"value": [0, 8]})


# Answers --------------------------------------------------------------------------------------------------


class ObjectId:
    def __str__(self):
        return "ch_1"


class Upload(BaseModel):
    model_config = ConfigDict(arbitrary_types_allowed=True)
    id: str
    handle: object


class Broken:
    id = "ch_1"

    def to_dict(self):
        raise RuntimeError


def circular():
    answer = {"id": "ch_1"}
    answer["self"] = answer
    return answer


def undone_after(call, **options):
    undone = []
    tool = Tool(call, name="t", effect="compensable", ref="id", undo=undone.append, retry=Retry(1), **options)
    saga = runtime_of(tool).start("s")
    result = saga.call("t")
    saga.give_up()
    return result, undone


def charge():
    return stripe.Charge.construct_from({"id": "ch_1", "source": {"last4": "4242"}}, "made-up")


@pytest.mark.parametrize(
    ("answer", "kept"),
    [
        (charge(), {"source": {"last4": "4242"}}),
        ({"charge": charge(), "id": "ch_1"}, {"charge": {"id": "ch_1", "source": {"last4": "4242"}}}),
        (httpx.Response(201, json={"id": "ch_1"}), {}),
        (SimpleNamespace(id="ch_1", client=object()), {}),
        (Broken(), {}),
        (Upload(id="ch_1", handle=object()), {"handle": None}),
        ({"id": ObjectId(), "at": date(2026, 1, 2)}, {"at": "2026-01-02"}),
        ({"id": "ch_1", "parts": [1, b"\xff", math.inf, 10**5000]}, {"parts": [1, None, None, None]}),
        (circular(), {"self": None}),
    ],
    ids=lambda value: type(value).__name__,
)
def test_response_keeps_its_reference_and_what_json_can_hold(answer, kept):
    result, (step,) = undone_after(lambda: answer)
    assert (result.outcome, step.ref) == ("ok", "ch_1")
    assert step.answer == result.value == {"id": "ch_1", **kept}
    assert "made-up" not in json.dumps(step.answer)


def test_stream_in_a_response_is_named_and_not_read():
    stream = io.BytesIO(b"abc")
    result, _ = undone_after(lambda: {"id": "ch_1", "Payload": stream})
    assert "JSON: Payload (BytesIO)" in result.text
    assert stream.read() == b"abc"


@pytest.mark.parametrize("ref", [object(), SecretStr("ch_1")])
def test_reference_that_cannot_be_kept_leaves_the_outcome_unknown(ref):
    result, undone = undone_after(lambda: {"id": ref})
    assert (result.outcome, undone) == ("unknown", [])


@pytest.mark.parametrize("error", [TimeoutError(), PartialEffect(charge())])
def test_sdk_object_from_a_lookup_or_a_partial_effect_keeps_its_reference(error):
    def fail():
        raise error

    options = {"lookup": lambda _step: Found(charge())} if isinstance(error, TimeoutError) else {}
    assert [step.ref for step in undone_after(fail, **options)[1]] == ["ch_1"]


def test_state_before_a_call_is_kept_whole_or_the_call_is_refused():
    _, (step,) = undone_after(lambda: {"id": 1}, before=lambda _args: charge())
    assert step.before["source"] == {"last4": "4242"}
    for state in (Login(password="abc"), {"handle": object()}):
        result, undone = undone_after(lambda: {"id": 1}, before=lambda _args, state=state: state)
        assert (result.outcome, undone) == ("failed, not applied", [])


def test_a_json_schema_in_place_of_a_model_is_refused():
    with raises_message(ToolMistake, "'find'", "schema={'type': 'object'}"):
        Tool(lambda **_: None, effect="read", name="find", schema={"type": "object"})
