"""What a machine prints is a program; findings of two kinds stay two; the same seed plays the same."""

import re
import sys
from types import ModuleType
from typing import Any, ClassVar

import pytest
from hypothesis import HealthCheck, Phase, seed, settings
from tests.messages import raises_message

from sagaproof import AgentMachine, Answer, Script, ToolCall
from sagaproof._api.machine_results import RESULTS, VacuousMachine
from sagaproof._api.registry import scenario
from sagaproof._machine.codegen import as_test, imports_of, source_of
from sagaproof._machine.run_script import Found, Kind
from sagaproof._model.plan import Plan
from sagaproof.errors import UsageError
from sagaproof.machine import IfFailed, OtherWrite, Wait
from sagaproof_scenarios.planted.agent_decisions import DECIDING

BY_ID = {planted.id: planted for planted in DECIDING}
few_and_many = pytest.mark.parametrize("examples", [20, pytest.param(150, marks=pytest.mark.soak)])


def machine_of(name: str, seeded: int = 1) -> type[AgentMachine]:
    planted = BY_ID[name].scenario
    assert planted is not None
    machine = AgentMachine.of(planted)
    seed(seeded)(machine)
    return machine


def quick(examples: int = 150) -> settings:
    return settings(
        max_examples=examples,
        stateful_step_count=10,
        database=None,
        deadline=None,
        suppress_health_check=list(HealthCheck),
        phases=[Phase.generate],
    )


def failure_of(machine: type[AgentMachine], examples: int = 150) -> str:
    with pytest.raises((Found, ExceptionGroup)) as caught:
        machine.run(quick(examples))
    error = caught.value
    return str(error.exceptions[0] if isinstance(error, ExceptionGroup) else error)


@pytest.mark.sampled(1)
@pytest.mark.parametrize("named", ["the machine", "its scenario"])
@few_and_many
def test_the_printed_test_can_be_pasted_and_reproduces_the_problem(named: str, examples: int) -> None:
    machine = machine_of("A05")
    text = failure_of(machine, examples)
    there = ModuleType("pasted_machine")
    there.__dict__["PASTED"] = machine if named == "the machine" else machine.scenario
    machine.__module__ = "pasted_machine"
    kind, trial = next(iter(RESULTS[-1].session.found.items()))
    assert "--saga-keep=FILE" in text
    sys.modules["pasted_machine"] = there
    try:
        program = as_test(machine, trial.script, trial.plan)
        names: dict[str, object] = {}
        exec(program, names)
        test = names["test_found"]
        assert callable(test)
        with pytest.raises(Found) as again:
            test()
    finally:
        del sys.modules["pasted_machine"]
    assert again.value.kind == kind


def test_a_scenario_that_is_registered_is_replayed_by_its_name() -> None:
    machine = AgentMachine.of(scenario("triage-convergent"))
    call = ToolCall("set_priority", {"ticket": "9104", "priority": "high"}, "c1")
    program = as_test(machine, Script("one call", (call,)), Plan())
    assert "replay('triage-convergent'" in program
    names: dict[str, Any] = {}
    exec(program, names)
    names["test_found"]()


def test_a_script_with_every_word_is_printed_as_what_makes_it() -> None:
    script = Script(
        "all words",
        (
            ToolCall("a", {"x": 1}, "c1", IfFailed.GO_ON),
            (ToolCall("a", {"x": Answer("c1", "id")}, "c2"), ToolCall("b", {}, "c3")),
            Wait(3.0),
            OtherWrite("crm.set", {"id": "7"}),
            ToolCall("b", {}, "c4", (ToolCall("a", {}, "c5"),)),
        ),
        give_up_after=4,
        after_restart=(ToolCall("a", {}, "c6"),),
        afterwards=(ToolCall("a", {}, "c7"),),
    )
    imports = as_test(AgentMachine, script, Plan()).partition("def test")[0]
    names: dict[str, object] = {}
    exec(f"{imports}\nscript = {source_of(script)}", names)
    assert names["script"] == script


def test_each_kind_of_finding_has_a_class_of_its_own() -> None:
    one, other = Kind("duplicate-write"), Kind("a-check")
    assert type(one.error("")) is type(one.error(""))
    assert type(one.error("")) is not type(other.error(""))


@pytest.mark.soak
@pytest.mark.parametrize(
    ("name", "examples", "options"),
    [("A05", 20, {"level": "basic", "faults": 1}), pytest.param("A06", 150, {}, marks=pytest.mark.soak)],
)
def test_the_same_seed_plays_the_same(name, examples, options):
    scripts = []
    for _ in range(2):
        machine = machine_of(name, seeded=7)
        machine.options = options
        failure_of(machine, examples)
        scripts.append([(repr(t.script), str(t.plan)) for t in RESULTS[-1].session.found.values()])
    assert scripts[0] == scripts[1] != []


def test_a_machine_to_which_nothing_happens_fails_with_the_reason() -> None:
    class Idle:
        def call(self, tool: str, args: dict[str, object], call_id: str) -> str:
            raise LookupError(f"no tool {tool} for {sorted(args)}, {call_id}")

        def give_up(self) -> str:
            return "refused"

        def finish(self) -> str:
            return "refused"

    class Nothing(AgentMachine):
        agent = Idle
        systems = ("billing",)
        tools: ClassVar = {"pay": {"amount": [1]}}

    with pytest.raises(VacuousMachine, match="no tool pay"):
        Nothing.run(quick(20))


@pytest.mark.soak
@few_and_many
def test_the_tables_count_rules_and_steps(examples: int) -> None:
    failure_of(machine_of("A05"), examples)
    told = RESULTS[-1].as_json()
    assert {finding["check"] for finding in told["findings"]}
    assert told["rules"]["call_tool"]["drawn"] > 0
    assert told["rules"]["call_tool"]["ran"] > 0
    assert sum(step["injected"] for step in told["steps"].values()) > 10
    assert told["sometimes"]


def test_a_machine_over_a_scenario_leaves_out_the_checks_that_it_names() -> None:
    class Lenient(AgentMachine.of(scenario("triage-convergent"))):  # type: ignore[misc]
        skip_checks: ClassVar = {"applied-once": "a person sets them as well"}

    class Misspelt(Lenient):
        skip_checks: ClassVar = {"applied-one": "a person sets them as well"}

    slugs = {check.slug for check in Lenient._subject()[0].checks}
    assert "compensated-is-clean" in slugs
    assert "applied-once" not in slugs
    with raises_message(UsageError, "'applied-one'"):
        Misspelt.run()


def test_each_process_has_its_own_steps_and_nothing_private_is_imported() -> None:
    customer = ToolCall("customer", {"name": "Kim", "email": "kim@example.test"}, "c1")
    mail = ToolCall("mail", {"to": Answer("c1", "email"), "subject": "Hi", "body": "Hi"}, "c2")
    refused = ToolCall("book", {"debit": "receivables", "credit": "sales", "amount": -1}, "c3")
    script = Script("s", (customer, mail), after_restart=(refused,))
    with pytest.raises(Found) as found:
        machine_of("A06").replay(script, "mail.send.1=crash-before")
    steps = re.findall(r"> agent, step (\d): (\w+)", str(found.value))
    assert steps == [("1", "customer"), ("2", "mail"), ("1", "book")], str(found.value)
    assert "sagaproof._" not in "".join(imports_of(script))
