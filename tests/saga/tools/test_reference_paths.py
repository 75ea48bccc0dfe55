"""The `ref` of a tool is a name or a dotted path."""

from types import SimpleNamespace
from typing import Any

import httpx
import pytest
from pydantic import BaseModel, SecretStr

from sagaproof.saga import Runtime, SqliteJournal, Step, Tool
from sagaproof.saga._temporal.wire import KEPT_MAX, decode_result, encode_result
from sagaproof.saga._tools.serialization import serialize_response


class Booking(BaseModel):
    id: str


def booking_tool(response: object, ref: str, undone: list[Any]) -> Tool:
    def book() -> object:
        return response

    def cancel(step: Step) -> None:
        undone.append(step.ref)

    return Tool(book, effect="compensable", undo=cancel, ref=ref)


@pytest.mark.parametrize(
    ("response", "ref"),
    [
        ({"data": {"id": "b1"}}, "data.id"),
        ({"data": [{"id": "b0"}, {"id": "b1"}]}, "data.1.id"),
        ([{"id": "b1"}], "0.id"),
        ({"data": Booking(id="b1")}, "data.id"),
        (SimpleNamespace(data=SimpleNamespace(id="b1")), "data.id"),
        (httpx.Response(200, json={"data": {"id": "b1"}}), "data.id"),
        ({"@odata.id": "b1"}, "@odata.id"),
        ({"data.id": "b1", "data": {"id": "other"}}, "data.id"),
    ],
)
def test_the_undo_gets_the_value_at_the_path(response: object, ref: str, tmp_path: Any) -> None:
    undone: list[Any] = []
    journal = SqliteJournal(tmp_path / "journal.db")
    saga = Runtime([booking_tool(response, ref, undone)], journal=journal).start("task")
    saga.call("book", {})
    saga.give_up()
    journal.close()
    assert undone == ["b1"]


@pytest.mark.parametrize(
    "response",
    [None, "text", {"data": None}, {"data": []}, {"data": [7]}, {"data": [{"id": SecretStr("b1")}]}],
)
def test_a_path_that_leads_nowhere_or_to_a_secret_gives_no_reference(response: object) -> None:
    assert serialize_response(response, "data.0.id").ref is None


def test_a_key_with_a_dot_hides_the_path_even_without_a_value() -> None:
    assert serialize_response({"data.id": None, "data": {"id": "other"}}, "data.id").ref is None


def test_the_model_sees_the_reference_but_no_secret_beside_it(tmp_path: Any) -> None:
    response = {"data": {"access_token": "ref-1", "password": "hunter2-hunter2"}}
    journal = SqliteJournal(tmp_path / "journal.db")
    saga = Runtime([booking_tool(response, "data.access_token", [])], journal=journal).start("task")
    text = saga.call("book", {}).text
    saga.finish()
    journal.close()
    assert "ref-1" in text
    assert "hunter2" not in text


@pytest.mark.parametrize("kept", [{"data": {"id": "b1"}}, {"data.id": "b1"}])
def test_a_response_that_is_too_large_for_temporal_keeps_its_reference(kept: dict[str, Any]) -> None:
    response = {**kept, "text": "x" * KEPT_MAX}
    decoded = decode_result(encode_result(booking_tool(response, "data.id", []), "call", response))
    assert (decoded.value, decoded.ref) == (kept, "b1")
