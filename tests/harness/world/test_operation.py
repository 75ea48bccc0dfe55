"""How operations are declared, and which declarations are refused."""

import pickle
from collections.abc import Callable, Mapping
from typing import Any, Optional

import pytest
from tests.messages import assert_message, raises_message

from sagaproof._model.fault_table import FAULTS
from sagaproof._model.operation import MEANWHILE, EffectClass
from sagaproof._world.operation import Refusal, invariant, operation
from sagaproof._world.system import System
from sagaproof._world.table import Table
from sagaproof.errors import UsageError


def test_a_system_describes_itself_as_declared() -> None:
    class Shop(System):
        name = "shop"

        @operation(
            effect="compensable",
            route="POST /orders",
            status=201,
            ref="id",
            amount="sum",
            traits=("mail",),
            alert=True,
        )
        def buy(self, item: str, *, n: int = 1, if_match: str | None = None) -> None: ...

    known = Shop().declarations()["buy"]
    described = known.operation
    assert (described.full, described.cls, described.ref, described.amount, described.escalates) == (
        "shop.buy", EffectClass.COMPENSABLE, "id", "sum", True,
    )  # fmt: skip
    assert (described.traits, described.params, described.keyed) == (
        frozenset({"mail", "amount"}), ("item", "n"), True,
    )  # fmt: skip
    assert (known.route, known.status, known.required, known.takes_if_match) == (
        "POST /orders", 201, frozenset({"item"}), True,
    )  # fmt: skip


@pytest.mark.parametrize(("cls", "writes"), [(1, False), (2, True), (3, True), (4, True), (5, True)])
def test_keys_are_honoured_by_every_write_unless_declared_otherwise(cls: int, *, writes: bool) -> None:
    class Shop(System):
        name = "shop"

        @operation(effect=EffectClass(cls))
        def usual(self) -> None: ...

        @operation(effect=EffectClass(cls), key=not writes)
        def unusual(self) -> None: ...

    operations = Shop().operations()
    assert operations["usual"].writes is writes
    assert operations["usual"].keyed is writes
    assert operations["unusual"].keyed is not writes


def types_of(hint: Any) -> tuple[type, ...]:
    def buy(self: object, item: Any) -> None: ...

    buy.__annotations__["item"] = hint
    shop = type("Shop", (System,), {"name": "shop", "buy": operation(effect="convergent")(buy)})
    return tuple(shop().declarations()["buy"].types["item"])


@pytest.mark.parametrize(
    ("hint", "types"),
    [
        (str, (str,)),
        (int, (int,)),
        (bool, (bool,)),
        (list[str], (list,)),
        (dict[str, int], (dict,)),
        (Mapping[str, int], (dict,)),
        (str | None, (str, type(None))),
        (Optional[int], (int, type(None))),  # noqa: UP045  # this spelling is what is tested
        (int | str, (int, str)),
        (Any, ()),
        (float, ()),
        (str | Any, ()),
    ],
)
def test_a_parameter_takes_the_json_types_of_its_annotation(hint: Any, types: tuple[type, ...]) -> None:
    assert types_of(hint) == types


def build(name: str, **members: Callable[..., Any]) -> type[System]:
    return type(name, (System,), {"name": "shop", **members})


def buy(self: object, *, item: str) -> None: ...


def cancel(self: object, *, order: str) -> None: ...


def refund(self: object, *, order: str, amount: int) -> None: ...


def test_an_undo_has_to_say_by_what_it_finds_the_effect() -> None:
    undo = operation(effect="reversible")(cancel)
    with raises_message(UsageError, "shop.cancel", "ref="):
        build("Shop", buy=operation(effect="reversible", undo="cancel")(buy), cancel=undo)


def test_an_undo_must_run_with_nothing_but_its_reference() -> None:
    undo = operation(effect="compensable", ref="order")(refund)
    with raises_message(UsageError, "shop.refund", "'amount'"):
        build("Shop", buy=operation(effect="compensable", undo="refund")(buy), refund=undo)


def buy_many(self: object, *, items: list[str], when: str = "") -> None: ...


def sell(self: object, effect: object) -> None: ...


@pytest.mark.parametrize(
    ("bulk", "named"),
    [
        ("itmes", ["shop.buy", "bulk='itmes'", "'items'"]),
        ("when", ["shop.buy", "bulk='when'"]),
    ],
)
def test_a_bulk_parameter_has_to_be_there_and_a_list(bulk: str, named: list[str]) -> None:
    with raises_message(UsageError, *named):
        build("Shop", buy=operation(effect="reversible", bulk=bulk)(buy_many))


@pytest.mark.parametrize(
    ("meanwhile", "named"),
    [
        (
            {"consmued": "sell"},
            (["shop.buy", "'consmued'", "'consumed'"]),
        ),
        (
            {"consumed": "slel"},
            ["shop.buy", "'slel'", "'sell'"],
        ),
        ({"consumed": "buy"}, ["Shop.buy", "shop.buy", "'consumed'"]),
    ],
)
def test_a_concurrent_write_needs_a_known_kind_and_a_method(
    meanwhile: dict[str, str], named: list[str]
) -> None:
    with raises_message(UsageError, *named):
        build("Shop", buy=operation(effect="reversible", meanwhile=meanwhile)(buy), sell=sell)


@pytest.mark.parametrize("more", [{"bulk": "items"}, {"meanwhile": {"consumed": "sell"}}])
def test_nothing_of_a_read_is_done_in_part_or_used_up(more: dict[str, Any]) -> None:
    with raises_message(UsageError, "shop.look"):
        build("Shop", look=operation(effect="read", **more)(buy_many), sell=sell)


def test_the_declaration_decides_which_faults_apply() -> None:
    declare = operation(
        effect="compensable", bulk="items", amount="sum", meanwhile={"consumed": "sell", "bounced": "sell"}
    )
    shop = build("Shop", buy=declare(buy_many), sell=sell)()
    assert shop.operations()["buy"].traits == {"bulk", "amount", "consumed", "bounced"}


def test_others_do_what_there_is_a_fault_for() -> None:
    kinds = {fault.meanwhile for fault in FAULTS.values()} - {None}
    assert kinds == set(MEANWHILE)


def test_an_undo_may_undo_several_operations() -> None:
    shop = build(
        "Shop",
        buy=operation(effect="reversible", ref="order", undo="cancel")(buy),
        rent=operation(effect="reversible", ref="order", undo="cancel")(buy),
        cancel=operation(effect="reversible", ref="order")(cancel),
    )()
    assert shop.operations()["cancel"].undoes == ("buy", "rent")
    assert shop.undo_operation("buy") == shop.undo_operation("rent") == "cancel"


def test_each_keyed_write_of_class_3_to_5_can_be_looked_up_and_undone_by_key() -> None:
    class Shop(System):
        name = "shop"
        orders = Table()

        @operation(effect="read")
        def read(self) -> None: ...

        @operation(effect="convergent")
        def note(self) -> None: ...

        @operation(effect="reversible")
        def draft(self) -> None: ...

        @operation(effect="compensable", ref="order", undo="cancel")
        def buy(self) -> None: ...

        @operation(effect="compensable", ref="order")
        def cancel(self, *, order: str) -> None: ...

        @operation(effect="irreversible")
        def send(self) -> None: ...

        @operation(effect="irreversible", key=False)
        def shout(self) -> None: ...

    built_in = Shop().operations().keys() - {"read", "note", "draft", "buy", "cancel", "send", "shout"}
    assert built_in == {"lookup", "undo_draft", "undo_send"}


def test_a_system_without_keys_gets_neither_lookup_nor_undo_by_key() -> None:
    assert build("Shop", buy=operation(effect="compensable", key=False)(buy))().operations().keys() == {"buy"}


def test_a_lookup_of_its_own_is_left_alone() -> None:
    def lookup(self: object) -> None: ...

    shop = build(
        "Shop", buy=operation(effect="compensable", key=True)(buy), lookup=operation(effect="read")(lookup)
    )()
    assert shop.operations()["lookup"].params == ()


def test_an_operation_with_nothing_to_undo_raises() -> None:
    shop = build("Shop", buy=operation(effect="convergent")(buy))()
    with raises_message(UsageError, "shop.buy"):
        shop.undo_operation("buy")
    with raises_message(UsageError, "'bye'") as caught:
        shop.undo_operation("bye")
    assert_message(caught.value.advice, "'buy'")


def test_a_subclass_declares_its_own_and_keeps_those_of_its_base() -> None:
    class Shop(System):
        name = "shop"

        @operation(effect="convergent")
        def buy(self) -> None: ...

    class Market(Shop):
        name = "market"

        @operation(effect="convergent")
        def haggle(self) -> None: ...

    assert {op.full for op in Market().operations().values()} == {"market.buy", "market.haggle"}
    assert {op.full for op in Shop().operations().values()} == {"shop.buy"}


def test_a_refusal_reads_as_status_code_and_message() -> None:
    refusal = pickle.loads(pickle.dumps(Refusal(409, "sold_out", "none left")))
    assert str(refusal) == "409 sold_out: none left"
    assert (refusal.status, refusal.code, refusal.message) == (409, "sold_out", "none left")


def test_an_invariant_is_run_by_name_and_says_what_is_broken() -> None:
    class Shop(System):
        name = "shop"

        @invariant
        def holds(self) -> None: ...

        @invariant
        def empty_text_holds(self) -> str:
            return ""

        @invariant
        def broken_one(self) -> str:
            return "order o_1 is too large"

    assert list(Shop().broken()) == [("broken_one", "order o_1 is too large")]


@pytest.mark.parametrize(
    ("name", "number"),
    [("read", 1), ("convergent", 2), ("reversible", 3), ("compensable", 4), ("irreversible", 5)],
)
def test_an_effect_class_is_given_by_name_or_by_member(name, number, world):
    class Both(System):
        name = "both"

        by_name = operation(effect=EffectClass(number).name.lower())(lambda _: None)
        by_member = operation(effect=EffectClass(number))(lambda _: None)

    world.tool(lambda: None, effect=name, name="wrapped")

    assert Both().operations()["by_name"].cls is Both().operations()["by_member"].cls is EffectClass(number)
    assert world.state.operations["tools.wrapped"].cls is EffectClass(number)


@pytest.mark.parametrize(
    ("given", "named"),
    [
        ({}, ["effect="]),
        ({"effect": "compensatable"}, ["effect='compensatable'"]),
        ({"effect": ["read"]}, ["effect=['read']"]),
    ],
)
def test_an_invalid_effect_class_is_refused_with_the_valid_names(given, named, world):
    for declare in (operation, lambda **options: world.tool(print, **options)):
        with raises_message(UsageError, *named) as caught:
            declare(**given)
        assert "'compensable', 'irreversible'" in str(caught.value)
