"""Arguments come from paths into earlier results, and from the hints of a schema."""

import pytest
from tests.messages import raises_message

from sagaproof import AgentMachine, Answer, Script, ToolCall
from sagaproof._machine.arguments import Arguments
from sagaproof._machine.known_values import KnownValues, Label
from sagaproof._machine.schemas import ArgumentSchema
from sagaproof._model.result_paths import scalars_of, value_at
from sagaproof.errors import UsageError

RESULT = {"order": {"lines": [{"sku": "a"}, {"sku": "b"}]}, "note": "Case CMP-12 for room 701.", "a.b": 1}


def received_for(path):
    received = []

    class Dispatcher:
        def call(self, _tool, args, _call_id):
            received.extend(args.values())
            return RESULT

        def finish(self):
            return "completed"

        def give_up(self):
            return "compensated"

    calls = (ToolCall("find", {}, "c1"), ToolCall("show", {"value": Answer("c1", path)}, "c2"))
    type("Machine", (AgentMachine,), {"agent": Dispatcher}).replay(Script("two calls", calls))
    return received[-1]


@pytest.mark.parametrize(
    ("path", "value"),
    [("order.lines.1.sku", "b"), ("note.#0", "CMP-12"), ("note.#1", "701"), ("note.#1.int", 701), ("a.b", 1)],
)
def test_answer_follows_a_path(path, value):
    assert received_for(path) == value


@pytest.mark.parametrize("path", ["order.lines.2", "order.lines.sku", "note.#2", "note.#0.int", "note.id"])
def test_path_that_leads_nowhere_is_a_usage_error(path):
    with raises_message(UsageError, "Answer(step, field)"):
        received_for(path)


def test_each_value_that_the_machine_finds_can_be_looked_up_again():
    found = [value_at(RESULT, scalar.path) for scalar in scalars_of(RESULT)]
    assert found == ["a", "b", RESULT["note"], "CMP-12", "701", 701]


@pytest.mark.parametrize(
    ("schema", "hints"),
    [
        ({"examples": ["a"], "example": "b", "default": "c"}, ["a", "b", "c"]),
        ({"default": None, "description": "The customer's or the agent's name."}, []),
        ({"description": "Either 'open' or `closed`."}, ["open", "closed"]),
        ({"description": "One of: low, normal, or high. Required."}, ["low", "normal", "high"]),
        ({"type": "integer", "description": "Nights (e.g. 2, 7 or more)"}, [2, 7]),
        ({"anyOf": [{"type": "string", "examples": ["BSL"]}, {"type": "null"}]}, ["BSL"]),
    ],
)
def test_hints_of_a_schema(schema, hints):
    assert ArgumentSchema(schema, {}).hints() == hints


@pytest.mark.parametrize(("name", "first"), [("view", "example"), ("room_id", "r7")])
def test_example_comes_before_a_row_except_for_an_id(name, first):
    known = KnownValues()
    known.add_rows("rooms", [{"id": "r7", "view": "sea"}])
    schema = ArgumentSchema({"type": "string", "examples": ["example"]}, {})
    assert Arguments({}, (), known).argument(Label(name, "update_room"), schema).values[0] == first


def test_qualified_name_prefers_the_column_of_that_table():
    known = KnownValues()
    known.add_rows("hotels", [{"name": "Astoria"}])
    known.add_rows("guests", [{"name": "Ada"}, {"name": "Kim"}])
    assert known.matching(Label("guest_name", "book_hotel")) == ["Ada", "Kim", "Astoria"]


@pytest.mark.parametrize(("name", "column"), [("phone_number", "phone"), ("email_address", "email")])
def test_redundant_last_word_is_ignored_on_either_side(name, column):
    for wanted, given in ((name, column), (column, name)):
        known = KnownValues()
        known.add_rows("guests", [{"id": 7, given: "contact"}])
        assert known.matching(Label(wanted, "identify")) == ["contact"]


def test_ids_in_the_result_of_a_lookup_by_name_are_not_names():
    known = KnownValues()
    known.add_rows("hotels", [{"name": "Astoria"}])
    known.add_result("get_hotel_by_name", {}, {"id": 7, "note": "For 1-2 guests"})
    assert known.matching(Label("hotel_name", "book")) == ["Astoria"]


@pytest.mark.parametrize("name", ["id", "item_id", "list_id"])
def test_vague_id_comes_from_the_tool_with_the_most_similar_name(name):
    known = KnownValues()
    for kind in ("orders", "wishes", "users"):
        known.add_result(f"shop_{kind}_list", {}, [{"id": kind}])
    assert known.matching(Label(name, "shop_wishes_delete"))[0] == "wishes"


def test_the_rows_of_a_page_are_not_taken_for_items():
    known = KnownValues()
    known.add_result("list_orders", {}, {"items": [{"id": "order"}]})
    known.add_result("list_wishes", {}, {"wishes": [{"id": "wish"}]})
    assert known.matching(Label("item_id", "delete_wish")) == ["wish"]


@pytest.mark.parametrize(
    "names", ["branch branches", "cache caches", "address addresses", "case cases", "box boxes"]
)
def test_an_id_comes_from_the_table_with_the_plural_name(names):
    singular, plural = names.split()
    known = KnownValues()
    known.add_rows("users", [{"id": 1}])
    known.add_rows(plural, [{"id": 7}])
    assert known.matching(Label(f"{singular}_id", "remove")) == [7]
