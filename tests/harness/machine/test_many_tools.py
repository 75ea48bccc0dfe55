"""The work of discovery grows with the number of tools, and not with its square. It is counted, not timed."""

import warnings
from collections import Counter
from itertools import product
from types import SimpleNamespace

import pytest
from hypothesis import core
from hypothesis.internal.escalation import current_pytest_item

from sagaproof import Scenario
from sagaproof._api.subjects import subject_of_scenario
from sagaproof._machine import argument_search, known_values
from sagaproof._machine.arguments import Arguments
from sagaproof._machine.discovery import discover
from sagaproof._machine.known_values import KnownValues, Label, similarity
from sagaproof._machine.run_script import ScriptRuns
from sagaproof._machine.schemas import ArgumentSchema
from sagaproof._search.settings import Settings
from sagaproof._search.subject import runner_of

THINGS = ["".join(letters) for letters in product("bdfgklmp", ("ax", "om", "un", "il"))]


def offer(name, *arguments):
    schema = {"properties": {one: {"type": "string"} for one in arguments}, "required": arguments}
    return SimpleNamespace(name=name, json_schema=lambda: schema)


def agent_for(things):
    """Each thing can be listed, and has an update that never works, so that a predecessor is searched for."""

    class Agent:
        tools = tuple(
            tool
            for thing in things
            for tool in (offer(f"list_{thing}s"), offer(f"update_{thing}", f"{thing}_id", f"{thing}_flavour"))
        )

        def call(self, tool, _args, _call_id):
            if tool.startswith("update"):
                raise ValueError("refused")
            return [{"id": f"{tool}-{number}", "size": number} for number in range(3)]

        def finish(self):
            return "completed"

        def give_up(self):
            return "compensated"

    return Agent


def work_for(things):
    work = Counter()

    def count(patch, owner, name):
        original = getattr(owner, name)
        patch.setattr(owner, name, lambda *args: work.update([name]) or original(*args))

    subject = subject_of_scenario(Scenario("test", "", ("billing",), agent=agent_for(things)))
    with pytest.MonkeyPatch.context() as patch, runner_of(subject, Settings()) as runner:
        count(patch, known_values, "similarity")
        count(patch, argument_search, "_carried")
        count(patch, Arguments, "signature")
        vocabulary = discover(ScriptRuns(subject, Settings(), runner), {}, (), ())
    for thing in things:
        assert vocabulary.tools[f"update_{thing}"][f"{thing}_id"].values[0] == f"list_{thing}s-0"
    return work


def test_four_times_the_tools_take_four_times_the_work():
    few, many = work_for(THINGS[:8]), work_for(THINGS[:32])

    assert few.keys() == {"similarity", "_carried", "signature"}
    assert {name: count for name, count in many.items() if count > 4.5 * few[name]} == {}


def test_the_index_misses_no_field_that_suits_an_argument():
    names = (
        "id",
        "ids",
        "name",
        "hotel",
        "hotel_id",
        "hotel_name",
        "item_id",
        "order_no",
        "phone_number",
        "",
    )
    labels = [Label(*pair) for pair in product(names, ("hotels", "get_order_by_name", "delete_item", ""))]
    known = KnownValues()
    for number, label in enumerate(labels):
        known.add_rows(label.owner, [{label.name: number}])

    for argument in labels:
        suiting = {number for number, field in enumerate(labels) if similarity(argument, field)}
        assert set(known.matching(argument)) == suiting


def test_a_value_that_is_learned_later_matches_too():
    known, argument = KnownValues(), Label("hotel_id", "book")
    for count in (1, 2):
        known.add_result("list_hotels", {}, {"id": count})
        assert known.matching(argument) == [1, 2][:count]


def test_the_example_of_a_schema_is_not_taken_for_a_failed_test(request, monkeypatch):
    formatted = []
    monkeypatch.setattr(request.node, "repr_failure", formatted.append)
    monkeypatch.setattr(core, "global_force_seed", 1)  # as `--hypothesis-seed` does
    with current_pytest_item.with_value(request.node), warnings.catch_warnings(action="error"):
        _, example = ArgumentSchema({"type": "integer", "minimum": 7}, {}).generator("book", "nights")

    assert (example, formatted) == (7, [])
