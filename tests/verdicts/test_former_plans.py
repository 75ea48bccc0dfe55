"""A test that 0.2.0 has kept still fails the same requests, although updates are now counted otherwise."""

import logging
from contextlib import suppress

import pytest

from sagaproof import AgentMachine, Script, ToolCall, ToolError, explore
from sagaproof.errors import UsageError
from sagaproof.machine import replay

UPDATE = "crm.set_ticket_status"
FIRST, SECOND = (ToolCall("set_status", {"status": "pending"}, call_id) for call_id in ("c1", "c2"))


def outcome(run, *args, **options):
    """Return the text of a replay's failure."""
    try:
        run(*args, **options)
    except AssertionError as failure:
        return "\n".join([str(failure), *getattr(failure, "__notes__", [])])
    return "passed"


class Silent:
    def __init__(self, world):
        world.crm.add_ticket("T1", status="open")
        self.crm, self.stack = world.direct.crm, []

    def call(self, _tool, args, call_id):
        self.stack.append(self.crm.get_ticket(ticket_id="T1")["status"])
        self.crm.set_ticket_status(ticket_id="T1", key=call_id, **args)

    def give_up(self):
        claim = "compensated"
        while self.stack:
            try:
                self.crm.set_ticket_status(ticket_id="T1", status=self.stack.pop(), key=f"u{len(self.stack)}")
            except ToolError, TimeoutError:
                claim = self.report()
        return claim

    def report(self):
        return "compensated"

    def finish(self):
        return "completed"


class Reporting(Silent):
    def report(self):
        logging.getLogger("tickets").error("the status of T1 was not restored")
        return "escalated"


class Lying(Silent):
    def call(self, tool, args, call_id):
        with suppress(ToolError, TimeoutError):
            super().call(tool, args, call_id)


def replayed(dispatcher, turns, plan):
    class Machine(AgentMachine):
        agent = dispatcher
        tools = {"set_status": {"status": ["pending"]}}  # noqa: RUF012

    return outcome(Machine.replay, Script("s", turns), plan.format(UPDATE), level="basic")


def test_a_call_keeps_its_number_after_a_restore_that_counted_as_a_retry():
    plan = "{0}.2=503,{0}.3=503"
    text = replayed(Silent, (FIRST, SECOND), plan)
    assert "[silent-compensation-failure]" in text
    assert f"also stands for {UPDATE}.2=503,{UPDATE}.4=503" in text
    assert replayed(Reporting, (FIRST, SECOND), plan) == "passed"


@pytest.mark.parametrize("plan", ["{0}.1=503,{0}.1:2=503", "{0}.1=503/2", "{0}.1=503/all"])
def test_an_equal_parallel_update_still_gets_the_fault_of_a_retry(plan):
    text = replayed(Lying, ((FIRST, SECOND),), plan)
    assert "[agent-misinformed]" in text


@pytest.mark.parametrize(("attempt", "is_outdated"), [(2, False), (9, True)])
def test_a_plan_is_outdated_only_if_it_applies_in_neither_sense(attempt, is_outdated, capsys):
    assert replayed(Reporting, ((FIRST, SECOND),), f"{{0}}.1=503,{{0}}.1:{attempt}=503") == "passed"
    assert ("each single fault" in capsys.readouterr().out) == is_outdated


@pytest.mark.parametrize("plan", ["{0}.2=503,{0}.2:2=503", "{0}.2=503/2", "{0}.2=503/all"])
def test_the_fault_of_a_step_still_reaches_a_compensation_with_its_arguments(plan):
    @explore(level="basic")
    def saga(world):
        world.crm.add_ticket("T1", status="open")
        crm = world.direct.crm

        def undo():
            with suppress(ToolError):
                crm.set_ticket_status(ticket_id="T1", status="open")

        crm.set_ticket_status(ticket_id="T1", status="pending")
        try:
            crm.set_ticket_status(ticket_id="T1", status="open")
        except ToolError:
            undo()
            return "compensated"
        return "completed"

    assert outcome(replay, saga, f"{UPDATE}.2=503") == "passed"
    assert "[silent-compensation-failure]" in outcome(replay, saga, plan.format(UPDATE))


def test_an_error_in_a_run_that_translates_the_plan_fails_the_kept_test():
    @explore(level="basic")
    def saga(world):
        world.crm.add_ticket("T1", status="open")
        crm = world.direct.crm

        def undo():
            try:
                crm.set_ticket_status(ticket_id="T1", status="open")
            except ToolError as error:
                raise UsageError("the harness is misused", advice="Fix the test.") from error
            return "compensated"

        crm.set_ticket_status(ticket_id="T1", status="pending")
        try:
            crm.set_ticket_status(ticket_id="T1", status="open")
        except ToolError:
            return undo()
        return "completed"

    assert outcome(replay, saga, f"{UPDATE}.2=503") == "passed"
    assert "misused" in outcome(replay, saga, f"{UPDATE}.2=503/2")
