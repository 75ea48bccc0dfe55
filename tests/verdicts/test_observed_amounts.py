"""In an observed service, an undo gives back the same amount to the same object, once."""

# ruff: noqa: ARG002  # the arguments of a service are read from its calls

import logging
from contextlib import suppress
from decimal import Decimal
from operator import attrgetter
from unittest import mock

import httpx
import pytest
import respx
from tests.campaigns import explored, fixes_of, problems
from tests.messages import assert_message

from sagaproof import explore, observed, write

log = logging.getLogger("amounts")
log.propagate = False

TOO_LITTLE, TOO_MUCH = {"incomplete-compensation"}, {"double-compensation"}
OTHER_OBJECT, NO_STEP = {"ineffective-compensation"}, {"wrong-compensation-target"}
POSITION = attrgetter("position")


class Bank:
    """It takes any arguments. `take` returns the given results in turn, and then nothing."""

    def __init__(self, results=()):
        self.results = iter(results)

    def take(self, **arguments):
        return next(self.results, None)

    def give(self, **arguments):
        pass

    def finish(self):
        pass


def rolled_back(steps, undos, plan="bank.finish.1=422", results=(), **options):
    def saga(bank):
        try:
            for arguments in steps:
                bank.take(**arguments)
            bank.finish()
        except Exception:
            for arguments in undos:
                try:
                    bank.give(**arguments)
                except Exception:
                    log.exception("not given back: %s", arguments)
            raise

    bank = observed(Bank, writes=[write("take", undo="give", **options), write("finish")])
    return explored(explore(saga=saga, systems=[bank], level="basic")(lambda: saga(Bank(results))), plan)


def coins(*amounts, account="ann"):
    return [{"account": account, "coins": amount} for amount in amounts]


AMOUNTS = [
    (40, [40], set()),
    (40, [-40], set()),
    (40, [10, 30], set()),
    (40, ["40.00"], set()),
    (0.3, [0.1, 0.2], set()),
    (10, [10 / 3] * 3, set()),
    (Decimal("12.50"), [12.5], set()),
    (40, [4], TOO_LITTLE),
    (40, [0], TOO_LITTLE),
    (Decimal("12.50"), [Decimal("12.49")], TOO_LITTLE),
    (40, [41], TOO_MUCH),
    (40, [40, 40], TOO_MUCH),
    (0.3, [0.2, 0.2], TOO_MUCH),
]


@pytest.mark.parametrize(("taken", "given", "expected"), AMOUNTS)
def test_the_amounts_for_an_account_add_up(taken, given, expected):
    assert problems(rolled_back(coins(taken), coins(*given))) == expected


@pytest.mark.parametrize("encoding", ["json", "data"])
@pytest.mark.parametrize(("taken", "given", "expected"), AMOUNTS)
def test_the_refunds_of_a_charge_add_up(taken, given, expected, encoding):
    def post(path, amount, **fields):
        body = {**fields, "amount": str(amount) if isinstance(amount, Decimal) else amount}
        return httpx.post(f"https://pay.test{path}", **{encoding: body}).raise_for_status().json()

    def saga():
        charge = post("/charges", taken, customer="ann")
        try:
            post("/invoices", taken)
        except httpx.HTTPError:
            for amount in given:
                post("/refunds", amount, charge=charge["id"])
            raise

    writes = [write("POST /charges", undo="POST /refunds"), write("POST /invoices")]

    @explore(saga=saga, systems=[observed("https://pay.test", writes=writes)], level="basic")
    def test():
        with respx.mock:
            respx.post().respond(json={"id": "ch_1"})
            saga()

    assert problems(explored(test, "pay.post_invoices.1=422")) == expected


def test_an_undo_records_what_it_gives_back_of_its_step():
    undos = [{"charge": "ch_1", "amount": 2.5}, {"charge": "ch_1"}]
    campaign = rolled_back([{"amount": 10}], undos, results=["ch_1"])
    assert problems(campaign) == set()
    assert [(one.undoes, one.amount, one.out_of) for one in campaign.replayed.effects] == [
        (None, None, None),
        (0, Decimal("2.5"), 10),
        (0, Decimal("7.5"), 10),
    ]


@pytest.mark.parametrize(
    ("step", "result", "undo", "expected"),
    [
        ({"cart": "c"}, {"id": "ch_1", "amount": 70}, {"charge": "ch_1", "amount": 70}, set()),
        ({"cart": "c"}, {"id": "ch_1", "amount": 70}, {"charge": "ch_1", "amount": 7}, TOO_LITTLE),
        ({"amount": 60}, {"id": "ch_1", "amount": 70}, {"charge": "ch_1", "amount": 70}, set()),
        ({"amount": 60}, {"id": "ch_1", "amount": 70}, {"charge": "ch_1", "amount": 60}, set()),
        ({"user": "ann"}, {"id": "ann", "coins": 900}, {"user": "ann", "coins": 5}, set()),
        ({"user": "ann", "coins": 5}, 5, {"user": "bob", "coins": 5}, OTHER_OBJECT),
        ({"amount": 12.5}, "ch_1", {"charge": "ch_1", "amount_cents": 1250}, set()),
        ({"amount": 60, "fee_amount": 2}, "ch_1", {"charge": "ch_1", "fee_amount": 9}, set()),
        ({"amount": {"value": "9.50"}}, "ch_1", {"charge": "ch_1", "amount": {"value": "9"}}, TOO_LITTLE),
        ({"price": 5, "quantity": 3}, "o_1", {"order": "o_1", "price": 5, "quantity": 1}, TOO_LITTLE),
    ],
)
def test_an_amount_has_the_same_name_in_the_step_or_in_its_new_object(step, result, undo, expected):
    assert problems(rolled_back([step], [undo], results=[result])) == expected


def test_an_idempotent_write_sets_its_number():
    steps, undos = [{"cluster": "eu", "replicas": 5}], [{"cluster": "eu", "replicas": 3}]
    assert problems(rolled_back(steps, undos, idempotent=True)) == set()


@pytest.mark.parametrize("results", [(), ["entry_1"]])
@pytest.mark.parametrize(
    ("step", "undo", "expected"),
    [
        *(
            ({name: 5, "account": "ann"}, {name: 30, "account": "ann"}, set())
            for name in ("timeout", "reason", "note", "key", "actor", "request_id", "reference", "retries")
        ),
        ({"account": "ann", "channel": "web"}, {"account": "ann", "channel": "batch"}, set()),
        ({"source": "ann", "target": "bob"}, {"source": "bob", "target": "ann"}, set()),
        ({"name": "db"}, {"name": "projects/7/db"}, set()),
        ({"account": "ann"}, {"account": "bob"}, OTHER_OBJECT),
        ({"account": 7}, {"account": 8}, OTHER_OBJECT),
        ({"shop": "eu", "sku": "mug"}, {"shop": "eu", "sku": "rug"}, OTHER_OBJECT),
        ({"hotel": "ritz", "room": 101}, {"hotel": "ritz", "room": 102}, OTHER_OBJECT),
    ],
)
def test_only_the_arguments_that_name_the_object_have_to_agree(step, undo, expected, results):
    campaign = rolled_back([{"coins": 9, **step}], [{"coins": 9, **undo}], results=results)
    assert problems(campaign) == expected


@pytest.mark.parametrize(
    ("given", "expected"),
    [([20, 10], set()), ([30], set()), ([25, 5], set()), ([31], TOO_MUCH), ([20], {"missing-compensation"})],
)
def test_one_undo_may_cover_several_steps(given, expected):
    assert problems(rolled_back(coins(10, 20), coins(*given))) == expected


def test_a_failed_part_is_a_failed_compensation_and_no_wrong_amount():
    assert problems(rolled_back(coins(40), coins(10, 30), "bank.finish.1=422,bank.give.1=503")) == set()


@pytest.mark.parametrize(("key", "expected"), [(None, TOO_MUCH), ("key", set())])
def test_a_blind_retry_gives_back_twice(key, expected):
    def saga(bank):
        bank.take(account="ann", coins=40, key="out")
        try:
            bank.finish()
        except Exception:
            for _ in range(2):
                with suppress(Exception):
                    bank.give(account="ann", coins=40, key="back")
                    break
            raise

    bank = observed(Bank, key=key, writes=[write("take", undo="give"), write("finish")])
    test = explore(saga=saga, systems=[bank], level="basic")(lambda: saga(Bank()))
    campaign = explored(test, "bank.finish.1=422,bank.give.1=lost")
    assert problems(campaign) == expected
    assert [len(call.arrivals) for call in campaign.replayed.calls] == [1, 1, 2]


@pytest.mark.parametrize("plan", ["bank.finish.1=422", "bank.take.1=422", "bank.take.2=422"])
def test_a_release_by_name_may_be_repeated_and_may_find_nothing(plan):
    rooms = [{"room": 101}, {"room": 102}]
    campaign = rolled_back(rooms, [rooms[1], rooms[1], rooms[0], rooms[0]], plan)
    assert problems(campaign) == set()
    assert not any("ref=" in note for note in campaign.notes)


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        ({"account": "ann"}, NO_STEP),
        ({"order_id": "o-7"}, set()),
        ({"account": "ann", "reference": "o-7"}, set()),
    ],
)
def test_an_amount_for_a_refused_step_is_wrong_unless_the_service_can_look_it_up(arguments, expected):
    calls = [{**arguments, "coins": 40}]
    campaign = rolled_back(calls, calls, "bank.take.1=422")
    assert problems(campaign) == expected
    if expected:
        assert_message(fixes_of(campaign)[0], "bank.give")


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        ({"room": 101, "nights": 2}, set()),
        ({"order": {"id": 7, "total": 30}}, set()),
        ({"order_id": 7, "amount": 30}, TOO_MUCH),
    ],
)
def test_a_number_that_only_describes_the_object_may_be_sent_again(arguments, expected):
    assert problems(rolled_back([arguments], [arguments] * 2)) == expected


def test_the_amounts_of_a_compensation_in_several_calls_are_not_added():
    class Books(Bank):
        def note(self, **arguments):
            pass

    def saga(bank):
        bank.take(account="ann", amount=5)
        try:
            bank.finish()
        except Exception:  # noqa: BLE001
            bank.give(account="ann", amount=5)
            bank.note(account="ann", amount=5)
            return "compensated"
        return "completed"

    bank = observed(Books, name="bank", writes=[write("take", undo=["give", "note"]), write("finish")])
    test = explore(saga=saga, systems=[bank], level="basic")(lambda: saga(Books()))
    assert problems(explored(test, "bank.finish.1=422")) == set()


def test_the_positions_of_a_plain_mock_are_not_compared():
    def saga(bank):
        bank.take("ann", 40)
        try:
            bank.finish()
        except Exception:
            bank.give("order", 3)
            raise

    bank = mock.Mock(**{"take.return_value": None})
    systems = [observed(bank, name="bank", writes=[write("take", undo="give"), write("finish")])]
    test = explore(saga=saga, systems=systems, level="basic")(lambda: saga(bank))
    assert problems(explored(test, "bank.finish.1=422")) == set()


def mutual(steps, undos, plan):
    def saga(bank):
        done = 0
        try:
            for method, arguments in steps:
                getattr(bank, method)(**arguments)
                done += 1
            bank.finish()
        except Exception:
            for method, arguments in reversed(undos[:done]):
                getattr(bank, method)(**arguments)
            raise

    writes = [write("take", undo="give"), write("give", undo="take"), write("finish")]
    test = explore(saga=saga, systems=[observed(Bank, writes=writes)], level="basic")(lambda: saga(Bank()))
    return problems(explored(test, plan))


@pytest.mark.parametrize("plan", ["bank.give.1=422", "bank.finish.1=422"])
@pytest.mark.parametrize(("compensates", "expected"), [(True, set()), (False, {"missing-compensation"})])
@pytest.mark.parametrize(
    ("out", "into"),
    [
        ({"account": "ann", "coins": 40}, {"account": "bob", "coins": 40}),
        ({"account": "ann", "coins": 40}, {"account": "ann", "coins": 55}),
    ],
)
def test_two_writes_may_each_be_a_step_and_the_undo_of_the_other(out, into, compensates, expected, plan):
    undos = [("give", out), ("take", into)] * compensates
    found = mutual([("take", out), ("give", into)], undos, plan)
    assert found == expected or (not compensates and found == {"no-rollback"})


def test_such_writes_are_told_apart_although_their_parameters_differ():
    steps = [("take", {"source": "ann", "coins": 40}), ("give", {"target": "bob", "coins": 40})]
    undos = [("give", {"target": "ann", "coins": 40}), ("take", {"source": "bob", "coins": 40})]
    assert mutual(steps, undos, "bank.finish.1=422") == set()
    assert mutual(steps, undos[:1], "bank.finish.1=422") == {"missing-compensation"}


def test_a_write_that_is_its_own_undo_may_negate_its_amount():
    class Stock:
        def adjust(self, sku, delta):
            pass

        def ship(self):
            pass

    def verdict(delta):
        def saga(stock):
            stock.adjust("mug", -2)
            try:
                stock.ship()
            except Exception:
                stock.adjust("mug", delta)
                raise

        stock = observed(Stock, writes=[write("adjust", undo="adjust", idempotent=False), write("ship")])
        test = explore(saga=saga, systems=[stock], level="basic")(lambda: saga(Stock()))
        return problems(explored(test, "stock.ship.1=422"))

    assert [verdict(2), verdict(1), verdict(3)] == [set(), TOO_LITTLE, TOO_MUCH]


class Wallet:
    def debit(self, account, amount, kind=None):
        pass

    def set_amount(self, account, amount, kind=None):
        pass

    def ship(self):
        pass


def own_undo(steps, undos, plan="wallet.ship.1=422", method="debit", service=Wallet):
    def saga(wallet):
        try:
            for arguments in steps:
                getattr(wallet, method)("ann", *arguments)
            wallet.ship()
        except Exception:
            for arguments in undos:
                try:
                    getattr(wallet, method)("ann", *arguments)
                except Exception:
                    log.exception("not given back to ann")
            raise

    wallet = observed(service, name="wallet", writes=[write(method, undo=method), write("ship")])
    return explored(explore(saga=saga, systems=[wallet], level="basic")(lambda: saga(service())), plan)


@pytest.mark.parametrize(
    ("steps", "undos", "expected"),
    [
        ([300], [-300], set()),
        ([300], [-100, -200], set()),
        ([300, 120], [-420], set()),
        ([300, -120], [120, -300], set()),
        ([300, -300], [], set()),
        ([300, -300], [300, -300], set()),
        ([300], [-250], TOO_LITTLE),
        ([300], [-300, -300], TOO_MUCH),
    ],
)
def test_a_write_that_is_its_own_undo_and_adds_an_amount_is_a_counter(steps, undos, expected):
    assert problems(own_undo([(one,) for one in steps], [(one,) for one in undos])) == expected


def test_a_counter_is_undone_by_another_sign_or_direction_only():
    assert problems(own_undo([(300, "out")], [(300, "in")])) == set()
    assert problems(own_undo([(300, "out")], [(300, "out")])) != set()


def test_a_write_that_is_named_like_a_setter_stays_an_update():
    assert problems(own_undo([(300,)], [(250,)], method="set_amount")) == set()


def addresses(campaign):
    arrivals = sorted((one for call in campaign.replayed.calls for one in call.arrivals), key=POSITION)
    return [str(arrival.called.point) for arrival in arrivals]


def test_the_undo_of_a_counter_keeps_the_address_of_a_restore():
    campaign = own_undo([(300,)], [(-300,)], "wallet.ship.1=422,wallet.undo_debit.1=422")
    assert addresses(campaign) == ["wallet.debit.1", "wallet.ship.1", "wallet.undo_debit.1"]


@pytest.mark.parametrize("first", [4, 41])
def test_a_wrong_amount_does_not_change_the_numbers_of_the_undos_after_it(first):
    plan = "bank.finish.1=422,bank.give.2=lost"
    campaign = rolled_back(coins(40), coins(first, 40, 40), plan, results=["entry_1"])
    assert addresses(campaign)[2:] == ["bank.give.1", "bank.give.2", "bank.give.3"]


def test_a_part_of_a_counter_without_the_id_of_its_step_is_still_a_retry():
    class Entries(Wallet):
        def debit(self, account, amount, kind=None):
            return "entry_1"

    plan = "wallet.ship.1=422,wallet.undo_debit.1=422"
    campaign = own_undo([(40,)], [(-10,), (-30,), (-10,)], plan, service=Entries)
    assert addresses(campaign)[2:] == ["wallet.undo_debit.1", "wallet.undo_debit.2", "wallet.undo_debit.1:2"]


def test_two_undos_that_may_be_for_one_step_have_no_order():
    assert problems(rolled_back(coins(40, 10), coins(40, 40), "bank.take.2=lost")) == TOO_MUCH


def test_a_refused_undo_may_be_for_either_of_two_equal_steps():
    steps = [{"account": "ann", "coins": 40, "reason": reason} for reason in ("rent", "food")]
    assert problems(rolled_back(steps, coins(40, 40), "bank.finish.1=422,bank.give.1=422")) == set()


@pytest.mark.parametrize("given", [[40], [10, 30]])
def test_an_undo_is_for_the_step_that_the_saga_saw_succeed(given):
    steps = [{"account": "ann", "coins": 40, "reason": reason} for reason in ("rent", "food")]
    history = rolled_back(steps, coins(*given), "bank.take.2=lost").replayed
    assert [effect.call for effect in history.residue] == [1]


def test_an_amount_that_reaches_into_an_earlier_step_leaves_it_incomplete():
    assert problems(rolled_back(coins(10, 20), coins(25))) == TOO_LITTLE
