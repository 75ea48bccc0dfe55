"""A tool says what it takes, and refuses to be declared in a way that cannot work."""

from collections.abc import Callable
from decimal import Decimal
from typing import Any

import pytest
from pydantic import BaseModel
from tests.messages import assert_message, raises_message

from sagaproof.saga import (
    EffectClass,
    Outcome,
    Retry,
    Runtime,
    SagaMisuse,
    SqliteJournal,
    Step,
    Tool,
    ToolMistake,
    tool,
)
from sagaproof.saga._tools.schema import BadArguments


def undo(step: object) -> None: ...


def credit(customer: str, amount: int = 5, *, key: str) -> None:
    """Give money."""


def test_schema_is_that_of_the_signature_without_the_key() -> None:
    schema = Tool(credit, effect="compensable", undo=undo).json_schema()
    assert schema["required"] == ["customer"]
    assert set(schema["properties"]) == {"customer", "amount"}
    assert schema["additionalProperties"] is False


def test_arguments_come_as_the_function_takes_them_and_as_json_with_defaults() -> None:
    def pay(amount: Decimal, copy: str = "c") -> None: ...

    kwargs, args = Tool(pay, effect="convergent").schema.check({"amount": "2.50"})
    assert kwargs == {"amount": Decimal("2.50"), "copy": "c"}
    assert args == {"amount": "2.50", "copy": "c"}


@pytest.mark.parametrize(
    "args", [{}, {"customer": 1}, {"customer": "c", "key": "k"}, {"customer": "c", "amont": 1}]
)
def test_arguments_that_do_not_fit_are_refused(args: dict[str, Any]) -> None:
    with pytest.raises(BadArguments):
        Tool(credit, effect="compensable", undo=undo).schema.check(args)


def _nested(depth: int) -> list[Any]:
    made: list[Any] = []
    for _ in range(depth):
        made = [made]
    return made


def _in_a_circle() -> list[Any]:
    made: list[Any] = []
    made.append(made)
    return made


@pytest.mark.parametrize(
    "value",
    [object(), b"\xff", "cut off \ud83d", {"\ud83d": 1}, _nested(3000), _in_a_circle(), 10**5000],
    ids=["object", "bytes", "half a character", "half a character in a name", "deep", "circle", "huge"],
)
def test_an_argument_that_no_journal_can_hold_is_refused_and_nothing_is_called(value: object) -> None:
    called: list[object] = []

    def file(note: Any) -> None:
        called.append(note)

    saga = Runtime([Tool(file, effect="convergent")], journal=SqliteJournal(":memory:")).start("s")
    result = saga.call("file", {"note": value})
    assert result.outcome is Outcome.FAILED
    assert_message(result.text, "JSON", varying=r"(?s)(?<=JSON: ).*")
    assert called == []


@pytest.mark.parametrize("call_id", [7, "cut off \ud83d"])
def test_a_call_id_that_no_journal_can_hold_is_refused_and_nothing_is_called(call_id: Any) -> None:
    saga = Runtime([Tool(credit, effect="compensable", undo=undo)], journal=SqliteJournal(":memory:")).start(
        "s"
    )
    result = saga.call("credit", {"customer": "c"}, call_id)
    assert result.outcome is Outcome.FAILED
    assert_message(result.text, "call id")


def test_a_schema_of_ones_own_takes_the_place_of_the_signature() -> None:
    class Args(BaseModel):
        to: str

    made = Tool(lambda **args: args, effect="irreversible", name="send", schema=Args)
    assert made.schema.check({"to": "a"}) == ({"to": "a"}, {"to": "a"})


@pytest.mark.parametrize("name", ["json", "copy", "model_dump", "schema", "_x"])
def test_no_parameter_name_is_in_the_way_of_the_model(name: str) -> None:
    scope: dict[str, Callable[..., Any]] = {}
    exec(f"def call({name}): ...", scope)
    assert Tool(scope["call"], effect="convergent").schema.check({name: 1})[0] == {name: 1}


@pytest.mark.parametrize(
    "declare",
    [
        lambda: Tool(credit, effect="final"),
        lambda: Tool(credit, effect="compensable"),
        lambda: Tool(credit, effect="irreversible", undo=undo),
        lambda: Tool(credit, effect="compensable", undo=undo, retry=Retry(8), undo_retry=Retry(7)),
        lambda: Tool(credit, effect="compensable", undo=undo, retry=Retry(4, wait_max_s=40_000)),
        lambda: Tool(lambda *_args: None, effect="convergent"),
        lambda: Tool(lambda _a, /: None, effect="convergent"),
        lambda: Retry(0),
        lambda: Retry(wait_s=-1),
    ],
)
def test_an_invalid_declaration_is_refused_at_once(declare: Callable[[], object]) -> None:
    with pytest.raises(ToolMistake):
        declare()


def test_undo_gets_at_least_the_attempts_of_the_call() -> None:
    assert Tool(credit, effect="compensable", undo=undo).undo_retry.attempts == 6
    assert Tool(credit, effect="compensable", undo=undo, retry=Retry(9)).undo_retry.attempts == 9


def test_whether_keys_are_honoured_and_undos_repeatable_follows_from_the_functions() -> None:
    def keyless(customer: str) -> None: ...

    def keyed_undo(step: object, *, key: str) -> None: ...

    assert Tool(credit, effect="compensable", undo=undo).keyed
    assert not Tool(keyless, effect="compensable", undo=undo).keyed
    assert not Tool(credit, effect="compensable", undo=undo).undo_repeatable
    assert Tool(credit, effect="compensable", undo=keyed_undo).undo_repeatable
    assert Tool(credit, effect="compensable", undo=undo, undo_by_key=True).undo_repeatable
    assert Tool(credit, effect="reversible", undo=undo).undo_repeatable


def test_a_decorated_function_can_still_be_called() -> None:
    @tool(effect="read")
    def double(number: int) -> int:
        """Twice as much."""
        return 2 * number

    assert double(2) == 4
    assert (double.name, double.cls, double.description) == ("double", EffectClass.READ, "Twice as much.")


def test_two_tools_of_one_name_and_async_tools_in_a_sync_runtime_are_refused() -> None:
    async def later() -> None: ...

    made = Tool(credit, effect="compensable", undo=undo)
    with raises_message(ToolMistake, "'credit'", "name="):
        Runtime([made, made], journal=SqliteJournal(":memory:"))
    with pytest.raises(SagaMisuse, match="AsyncRuntime"):
        Runtime([Tool(later, effect="convergent")], journal=SqliteJournal(":memory:"))


def test_bad_arguments_leave_no_trace_in_the_journal() -> None:
    journal = SqliteJournal(":memory:")
    saga = Runtime([Tool(credit, effect="compensable", undo=undo)], journal=journal).start("s")
    result = saga.call("credit", {"amount": 1})
    assert result.outcome is Outcome.FAILED
    assert "customer" in result.text
    assert len(journal.read("s")) == 1


@pytest.mark.parametrize("hook", ["undo", "lookup", "fence", "still_stands", "before"])
def test_a_hook_that_cannot_be_called_is_refused_when_the_tool_is_made(hook: str) -> None:
    options: dict[str, Any] = {"undo": lambda _step: None, hook: lambda: None}
    with raises_message(ToolMistake, hook):
        Tool(lambda what: what, name="give", effect="compensable", **options)


def test_an_undo_may_take_the_step_and_a_key() -> None:
    def undo(_step: Step, *, key: str) -> str:
        return key

    assert Tool(lambda what: what, name="give", effect="compensable", undo=undo).undo_takes_key


def test_a_key_that_the_agent_would_have_to_make_up_is_refused() -> None:
    def give(what: str, key: str) -> str:
        return what + key

    with pytest.raises(ToolMistake, match="keyword-only"):
        Tool(give, effect="irreversible")


def test_an_invalid_journal_is_refused() -> None:
    with pytest.raises(SagaMisuse, match="SqliteJournal"):
        Runtime([], journal="sagas.db")  # type: ignore[arg-type]


@pytest.mark.parametrize("effect", EffectClass)
def test_effect_is_declared_by_name_or_member(effect):
    options = {"undo": undo} if effect.is_undone else {}
    for declared in ({"effect": effect.name.lower()}, {"effect": effect}):
        assert Tool(credit, **declared, **options).cls is effect
        assert tool(**declared, **options)(credit).cls is effect


@pytest.mark.parametrize(
    ("declared", "named"),
    [
        ({}, "effect"),
        ({"effect": "write"}, "effect='write'"),
        ({"effect": 1}, "effect=1"),
        ({"effect": ["read"]}, "effect=['read']"),
    ],
)
def test_invalid_effect_is_rejected_with_the_valid_names(declared, named):
    names = "'read', 'convergent', 'reversible', 'compensable', 'irreversible'"
    with raises_message(ToolMistake, "'credit'", named, names):
        tool(**declared)(credit)
