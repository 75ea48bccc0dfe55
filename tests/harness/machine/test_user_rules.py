"""Rules, preconditions, invariants and bundles of a subclass act on the live saga."""
# ruff: noqa: RUF012

import pytest
from hypothesis import Phase, assume, seed, settings
from hypothesis import strategies as st
from hypothesis.database import InMemoryExampleDatabase
from hypothesis.stateful import (
    Bundle,
    consumes,
    initialize,
    invariant,
    multiple,
    precondition,
    rule,
    run_state_machine_as_test,
)
from tests.harness.machine.playing import only_examples
from tests.harness.machine.till import Seller, Till
from tests.messages import assert_message, raises_message

from sagaproof import AgentMachine, Script, ToolCall
from sagaproof._api.agent_machine import close_unfinished_machine
from sagaproof._api.machine_results import RESULTS
from sagaproof._machine.run_script import Found
from sagaproof._machine.session import Violation
from sagaproof.errors import PlanError, UsageError
from sagaproof.machine import OtherWrite


@pytest.fixture(autouse=True)
def _forget_results():
    yield
    close_unfinished_machine()
    RESULTS.clear()


def run(machine, examples=60, **options):
    seed(1)(machine)
    options = {"database": None, "report_multiple_bugs": False, **options}
    return machine.run(settings(max_examples=examples, stateful_step_count=8, **options))


class Careful(Seller):
    """Correct under the faults of `Shop`, which only reject calls."""

    def call(self, tool, args, call_id):
        if tool == "look":
            return dict(self.sales[args["sale"]])
        if self.ended:
            raise RuntimeError("the saga has ended")
        return super().call(tool, args, call_id)

    def __init__(self, world):
        super().__init__(world)
        self.sales, self.ended = world.till.sales, False

    def give_up(self):
        self.ended = True
        return super().give_up()

    def finish(self):
        self.ended = True
        return "completed"


class Shop(AgentMachine):
    agent = Careful
    systems = (Till,)
    tools = {"sell": {"amount": [5]}}
    repeat_call = None  # the dispatcher ignores call ids
    options = {"level": "basic", "families": ["rejection"], "exclude": {"till.void=*": "voiding never fails"}}


def open_sales(machine):
    return len(machine.world.till.sales.where(status="open"))


class AtMostTwo(Shop):
    @invariant()
    def at_most_two_sales(self):
        assert open_sales(self) <= 2


def test_the_base_of_these_tests_passes():
    assert run(Shop).session.tables.effects > 30


def test_an_invariant_sees_effects_and_its_steps_are_shrunk_and_can_be_pasted():
    with pytest.raises(AssertionError) as caught:
        run(AtMostTwo)
    steps = [
        line for note in caught.value.__notes__ for line in note.splitlines() if line.startswith("state")
    ]
    assert [line for line in steps if "call" in line] == ["state.call_tool(call=('sell', {'amount': 5}))"] * 3
    with pytest.raises(AssertionError, match="3 <= 2"):
        exec("\n".join(steps), {"AtMostTwo": AtMostTwo})


def test_an_invariant_sees_compensations():
    class NeverVoid(Shop):
        @invariant()
        def nothing_is_void(self):
            assert not self.world.till.sales.where(status="void")

    with pytest.raises(AssertionError) as caught:
        run(NeverVoid)
    assert "state.give_up()" in "\n".join(caught.value.__notes__)


def test_a_bundle_carries_results_into_later_calls():
    looked = []

    class Looks(Shop):
        sales = Bundle("sales")

        @precondition(lambda self: self.is_running)
        @rule(target=sales, amount=st.integers(1, 9))
        def sell(self, amount):
            sale = self.call("sell", amount=amount)
            return multiple() if sale is None else (sale["id"], amount)

        @precondition(lambda self: self.is_running)
        @rule(sale=consumes(sales))
        def look(self, sale):
            assume(sale[1] != 7)
            looked.append(self.call("look", sale=sale[0])["amount"] == sale[1])

    rules = run(Looks).as_json()["rules"]
    assert len(looked) > 5
    assert all(looked)
    assert rules["look"]["ran"] > 5


def test_writes_of_a_rule_enter_the_script_so_that_the_failure_replays():
    class Confused(Careful):
        def give_up(self):
            return "compensated" if self.sales.where(status="held") else super().give_up()

    class Holds(Shop):
        agent = Confused

        @initialize()
        def hold(self):
            till = self.world.till
            key = till.ids.next("sale")
            till.sales.put(key, {"id": key, "amount": 1, "status": "held"})

    with pytest.raises(Found):
        run(Holds)
    (trial,) = RESULTS[-1].session.found.values()
    row = {"id": "sale_1", "amount": 1, "status": "held"}
    assert OtherWrite("till.sales.put", {"key": "sale_1", "row": row}) in trial.script.calls
    with pytest.raises(Found):
        Holds.replay(trial.script, str(trial.plan))


def test_a_failure_that_needs_other_state_is_reported_with_its_steps():
    broken = []

    class Flagged(Careful):
        def give_up(self):
            return "compensated" if broken and broken.pop() else super().give_up()

    class Flags(Shop):
        agent = Flagged

        @staticmethod
        def set_up(_world):
            broken.clear()

        @rule()
        def break_it(self):
            broken.append(True)

    with pytest.raises(Violation) as caught:
        run(Flags)
    # Hypothesis writes all notes but the last, and adds one where the variable CI is set.
    *steps, explanation = caught.value.__notes__
    assert "state.break_it()" in "\n".join(steps)
    assert_message(explanation)


def test_a_rule_that_calls_a_service_itself_is_an_error():
    class Direct(Shop):
        @rule()
        def sell(self):
            self.world.direct.till.sell(amount=1)

    with raises_message(UsageError, "till.sell", "self.call"):
        run(Direct)


def test_a_built_in_rule_can_be_disabled():
    class Persistent(Shop):
        give_up = None

    assert {"give_up", "call_tool"} & run(Persistent).as_json()["rules"].keys() == {"call_tool"}


def test_built_in_rules_can_be_called_directly_and_teardown_applies_the_checks():
    class Lossy(Shop):
        options = {}

    machine = Lossy()
    with raises_message(PlanError, "'lots'"):
        machine.fail_next_call("lots")
    machine.fail_next_call("lost")
    assert machine.call("sell", amount=5) is None
    assert open_sales(machine) == 1
    machine.give_up()
    assert not machine.is_running
    with pytest.raises(Found, match=r"till\.sell\.1=lost"):
        machine.teardown()


def test_run_state_machine_as_test_works():
    with pytest.raises(AssertionError, match="3 <= 2"):
        run_state_machine_as_test(
            AtMostTwo,
            settings=settings(database=None, derandomize=True, deadline=None, phases=[Phase.generate]),
        )


def test_the_database_replays_a_problem_first_and_forgets_a_fixed_one():
    class Lossy(Shop):
        # Examples are saved by level, so this is the level of the fixed machine too.
        options = {"level": "basic", "families": ["lost answer"], "faults": 1}
        # Hypothesis also saves the other problems that it meets while shrinking, and may replay those first.
        accept = dict.fromkeys(["repeated-tool-call", "rollback-stops"], "not what this test is about")

    def problems(*phases):
        how = settings(usual, phases=phases)
        with pytest.raises((Found, ExceptionGroup)):
            Lossy.run(how)
        return set(RESULTS[-1].session.found)

    database = InMemoryExampleDatabase()
    usual = settings(max_examples=60, stateful_step_count=6, database=database, derandomize=False)
    # Hypothesis saves the problems of its own examples. The grid finds its own every time.
    with pytest.MonkeyPatch.context() as monkeypatch:
        only_examples(monkeypatch)
        found = problems(Phase.generate, Phase.shrink)
        assert [problems(Phase.reuse), problems(Phase.reuse)] == [found, found]
    key = min(database.data, key=len)  # the others have a suffix, such as ".secondary"
    assert list(database.fetch(key))
    Lossy.options = Shop.options
    Lossy.run(usual)
    assert not list(database.fetch(key))


def test_a_tool_that_never_succeeds_and_an_unknown_setting_are_gaps():
    class Blind(Shop):
        tools = {**Shop.tools, "look": {"sale": ["sale_0"]}}
        patience = 1

    gaps = run(Blind).as_json()["unchecked"]
    assert "'sale_0'" in gaps["the tool look"]
    assert_message(gaps["the setting patience"], "Blind.patience")


def test_a_method_that_hides_a_built_in_rule_is_a_gap():
    class Helped(Shop):
        def give_up(self):
            pytest.fail("it is not a rule")

        idle = give_up  # the machine can do without this one

    gaps = run(Helped).as_json()["unchecked"]
    assert list(gaps) == ["the rule give_up"]
    assert_message(gaps["the rule give_up"], "Helped.give_up")


def test_a_built_in_rule_can_be_replaced_without_a_gap():
    class Own(Shop):
        @rule()
        def give_up(self):
            super().give_up()

    result = run(Own).as_json()
    assert (result["unchecked"], result["rules"]["give_up"]["drawn"] > 0) == ({}, True)


def test_a_tool_that_no_example_called_is_a_gap():
    class Sells(Shop):
        tools = {**Shop.tools, "look": {"sale": ["sale_1"]}}
        call_tool = call_with_other_arguments = call_in_parallel = call_after_end = None

        @rule()
        def sell(self):
            self.call("sell", amount=5)

    assert_message(run(Sells).as_json()["unchecked"]["the tool look"], "look", "max_examples")


def test_independent_steps_may_be_compensated_in_any_order():
    class OldestFirst(Careful):
        def give_up(self):
            self._sold.reverse()
            return super().give_up()

    class Strict(Shop):
        agent = OldestFirst
        options = {}

    sales = tuple(ToolCall("sell", {"amount": n}, f"c{n}") for n in (1, 2))
    script = Script("two sales", sales, give_up_after=2)
    with pytest.raises(Found, match="independent="):
        Strict.replay(script)
    Strict.independent = ["till.sell"]
    Strict.replay(script)
    Strict.independent = "till.sell"
    with raises_message(UsageError, "independent=['till.sell']"):
        Strict.replay(script)


@pytest.mark.parametrize(("was_retried", "last_id"), [(False, "c1"), (True, "c3")])
def test_the_id_of_a_call_is_not_repeated_after_its_retry_under_another(was_retried, last_id):
    machine = Shop()
    machine.fail_next_call("422")
    assert machine.call("sell", amount=5) is None
    if was_retried:
        machine.retry_failed_call()
    AgentMachine.repeat_call(machine, 0, same_id=True)
    assert machine._run.draft.calls[-1].call_id == last_id
