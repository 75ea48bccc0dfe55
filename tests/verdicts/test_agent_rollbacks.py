"""The rollback of an agent is judged by what happened, and a machine tests it without relying on chance."""

import json
from contextlib import suppress

import httpx
import hypothesis
import pytest
from tests.campaigns import explored, found, problems

from sagaproof import AgentMachine, Script, ToolCall, ToolError, agents, explore
from sagaproof._model.script import IfFailed


def set_up(world):
    world.billing.add_customer("cus_7")
    world.crm.add_ticket("9104", status="pending")


class Support:
    """Keeps a stack of compensations, and escalates whatever it cannot settle."""

    def __init__(self, world):
        self.direct, self.stack, self.doubts, self.results = world.direct, [], [], []

    def call(self, tool, args, call_id):
        try:
            self.results.append(getattr(self, tool)(key=call_id, **args))
        except (ToolError, TimeoutError) as error:
            self.doubts.append(f"{tool} {call_id}: {error!r}")
            raise
        return self.results[-1]

    def credit(self, key):
        credit = self.direct.billing.issue_credit(customer="cus_7", amount=100, key=key)
        self.stack.append(lambda: self.direct.billing.reverse_credit(credit_id=credit["id"]))
        return credit

    def status(self, to, key):
        ticket = self.direct.crm.set_ticket_status(ticket_id="9104", status=to, key=key)
        self.stack.append(lambda: self.direct.crm.set_ticket_status(ticket_id="9104", **ticket["previous"]))
        return ticket

    def is_harmless(self, _error):
        return False

    def give_up(self):
        while self.stack:
            try:
                self.stack.pop()()
            except (ToolError, TimeoutError) as error:
                if not self.is_harmless(error):
                    self.doubts.append(repr(error))
        if not self.doubts:
            return "compensated"
        self.direct.desk.open_case(title="Check 9104", package={"doubts": self.doubts, "done": self.results})
        return "escalated"

    def finish(self):
        return self.give_up() if self.doubts else "completed"


def replayed(script, plan, agent=Support):
    def test(world):
        set_up(world)

    return explored(explore(agent=agent, scripts=[script], level="basic")(test), plan)


@pytest.mark.sampled(2)
@pytest.mark.parametrize("status", [422, 503, None])
@pytest.mark.parametrize("is_last", [False, True])
def test_a_machine_fails_each_compensation_in_every_way_with_a_single_example(status, is_last):
    class Careless(Support):
        def is_harmless(self, error):
            return getattr(error, "status", None) == status and is_last != bool(self.stack)

    class Machine(AgentMachine):
        agent = Careless
        tools = {"credit": {}}  # noqa: RUF012
        options = {"level": "basic"}  # noqa: RUF012
        call_after_end = retry_failed_call = None  # its keys are the call ids
        set_up = staticmethod(set_up)

    Machine.TestCase.settings = hypothesis.settings(max_examples=1, database=None, derandomize=True)
    with pytest.raises(AssertionError, match="silent-compensation-failure"):
        Machine.TestCase().runTest()


def test_restores_of_one_field_are_matched_in_stack_order():
    calls = tuple(ToolCall("status", {"to": to}, f"to-{to}") for to in ("open", "pending", "solved"))
    assert problems(replayed(Script("three", calls, is_cut=False), "crm.set_ticket_status.3=lost")) == set()


class Refused(Support):
    def refund(self, key):
        return self.direct.billing.issue_credit(customer="nobody", amount=100, key=key)

    def hold(self, key):
        return self.status("pending", key)


@pytest.mark.parametrize("earlier", [(), (ToolCall("status", {"to": "solved"}, "c1"),)])
@pytest.mark.parametrize(
    ("tool", "args"), [("status", {"to": "open"}), ("status", {"to": "pending"}), ("hold", {})]
)
def test_an_update_is_a_step_although_another_call_of_its_turn_has_failed(earlier, tool, args):
    turn = (ToolCall("refund", {}, "c2", IfFailed.GO_ON), ToolCall(tool, args, "c3"))
    script = Script("parallel", (*earlier, turn), give_up_after=len(earlier) + 1)
    attributes = {"agent": Refused, "set_up": staticmethod(set_up), "scripts": [script]}
    with type("Machine", (AgentMachine,), attributes)._trials() as trials:
        calls = trials.fault_free(script).calls
    phases = [call.phase for call in calls if call.operation.full == "crm.set_ticket_status"]
    steps = len(earlier) + 1
    assert phases == ["forward"] * steps + ["undo"] * steps


def test_a_mail_that_stays_is_no_wrong_order_of_the_restores_after_it():
    class Mailing(Support):
        def reply(self, key):
            return self.direct.mail.send(to="kim@acme.test", subject="Hello", body="Done.", key=key)

    values = ("open", "solved", "solved", "open")
    calls = [ToolCall("status", {"to": to}, f"c{n}") for n, to in enumerate(values)]
    script = Script("five", (ToolCall("reply", {}, "mail"), *calls), give_up_after=5)
    assert problems(replayed(script, "", Mailing)) == {"compensation-after-pivot"}


def test_a_machine_cancels_the_pivot_with_a_single_example():
    class Cancellable(Support):
        has_replied = False

        async def call(self, tool, args, call_id):
            if tool == "credit":
                return super().call(tool, args, call_id)
            message = {"to": "kim@acme.test", "subject": "Hello", "body": "Done."}
            try:
                async with httpx.AsyncClient() as client:
                    response = await client.post("https://mail.test/messages", json=message)
            except httpx.HTTPError:  # but not CancelledError
                self.has_replied = True
                raise
            self.has_replied |= not response.is_client_error
            return response.raise_for_status().json()

        def give_up(self):
            if not self.has_replied:
                return super().give_up()
            self.direct.desk.open_case(title="Check 9104", package={"done": self.results})
            return "escalated"

    class Machine(AgentMachine):
        agent = Cancellable
        tools = {"credit": {}, "reply": {}}  # noqa: RUF012
        options = {"level": "basic", "exclude": {"billing.*=*": "only the pivot matters"}}  # noqa: RUF012
        call_after_end = retry_failed_call = repeat_call = None
        set_up = staticmethod(set_up)

    Machine.TestCase.settings = hypothesis.settings(max_examples=1, database=None, derandomize=True)
    with pytest.raises(AssertionError, match=r"mail\.send\.1=cancel"):
        Machine.TestCase().runTest()


def test_a_call_after_the_end_is_no_skipped_compensation():
    first, late = ToolCall("status", {"to": "pending"}, "c1"), ToolCall("credit", {}, "c2")

    class Idle(Support):
        def give_up(self):
            return "compensated"

    campaign = replayed(Script("late", (first,), give_up_after=1, afterwards=(late,)), "", Idle)
    assert problems(campaign) == {"resumed-after-rollback"}
    assert "no-undo-skipped" not in dict(found(campaign))


def test_a_call_that_fails_after_the_end_is_not_missing_from_the_outcome():
    first, *late = (ToolCall("credit", {}, f"c{number}") for number in (1, 2, 3))
    script = Script("late", (first,), afterwards=tuple(late), is_cut=False)
    assert problems(replayed(script, "billing.issue_credit.2=503")) == set()


def test_a_loop_that_unwinds_without_telling_the_model_has_given_it_no_result():
    def post(url, **body):
        return httpx.post(url, json=body).raise_for_status().json()

    def loop(prompt):
        tools = [{"type": "function", "function": {"name": "credit", "parameters": {"type": "object"}}}]
        messages, ids = [{"role": "user", "content": prompt}], []
        while True:
            response = post(
                "https://model.test/v1/chat/completions", model="m", messages=messages, tools=tools
            )
            messages.append(response["choices"][0]["message"])
            if not messages[-1].get("tool_calls"):
                return "completed"
            [call] = messages[-1]["tool_calls"]
            try:
                arguments = json.loads(call["function"]["arguments"])
                ids.append(post("https://billing.test/credits", customer="cus_7", **arguments)["id"])
            except httpx.HTTPError:
                for credit in reversed(ids):
                    post(f"https://billing.test/credits/{credit}/reverse")
                return "compensated"
            messages.append({"role": "tool", "tool_call_id": call["id"], "content": ids[-1]})

    script = Script("two", tuple(ToolCall("credit", {"amount": n}) for n in (100, 200)), is_cut=False)
    assert problems(replayed(script, "billing.issue_credit.2=422", agents.model_api(loop))) == set()


def test_a_loop_that_ignores_a_failure_and_tells_the_model_nothing_does_not_pass():
    def loop(prompt):
        tools = [{"type": "function", "function": {"name": "credit", "parameters": {"type": "object"}}}]
        request = {"model": "m", "messages": [{"role": "user", "content": prompt}], "tools": tools}
        httpx.post("https://model.test/v1/chat/completions", json=request)
        httpx.post("https://billing.test/credits", json={"customer": "cus_7", "amount": 100})
        httpx.put("https://crm.test/tickets/9104/status", json={"status": "solved"})
        return "The credit is on its way."

    script = Script("one", (ToolCall("credit", {}),), is_cut=False)
    campaign = replayed(script, "billing.issue_credit.1=422", agents.model_api(loop))
    assert "completed-is-complete" in dict(found(campaign))


@pytest.mark.parametrize("if_failed", [IfFailed.GIVE_UP, IfFailed.GO_ON])
@pytest.mark.parametrize(("in_step", "at_end", "is_blind"), [(1, 1, False), (2, 0, True), (0, 2, True)])
def test_the_ending_may_repeat_a_request_that_was_rejected_in_a_step(if_failed, in_step, at_end, is_blind):
    class Inquiring(Support):
        def look_up(self, times):
            for _ in range(times):
                with suppress(ToolError):
                    self.direct.billing.lookup(operation="issue_credit", key="c1")
                    return

        def credit(self, key):
            try:
                return super().credit(key)
            finally:
                self.look_up(in_step)

        def give_up(self):
            self.look_up(at_end)
            return super().give_up()

    def test(world):
        set_up(world)

    script = Script("s", (ToolCall("credit", {}, "c1", if_failed),))
    plan = "billing.issue_credit.1=timeout,billing.lookup.1=422"
    campaign = explored(explore(agent=Inquiring, scripts=[script])(test), plan)
    assert ("blind-retry" in problems(campaign)) is is_blind


@pytest.mark.parametrize(
    ("between", "looks_up", "is_harmless"),
    [
        (("credit", {}), "never", True),
        (("status", {"to": "open"}), "never", False),
        (("credit", {}), "when resumed", False),
        (("credit", {}), "at first", True),
    ],
)
def test_a_resumed_step_is_judged_by_state_unless_a_lookup_shows_its_order(between, looks_up, is_harmless):
    class Resuming(Support):
        """Reserves a place in the stack for each call id. Its first call fails before it sends anything."""

        def __init__(self, world):
            super().__init__(world)
            self.undos = {}

        def call(self, tool, args, call_id):
            if not self.undos:
                self.undos[call_id] = None
                if looks_up == "at first":
                    self.direct.crm.lookup(operation="set_ticket_status", key=call_id)
                raise OSError("the journal did not respond")
            if looks_up == "when resumed" and call_id in self.undos:
                self.direct.crm.lookup(operation="set_ticket_status", key=call_id)
            result = super().call(tool, args, call_id)
            self.undos[call_id] = self.stack.pop()
            return result

        def give_up(self):
            self.stack = list(filter(None, self.undos.values()))
            return super().give_up()

    solve = ToolCall("status", {"to": "solved"}, "c1", IfFailed.GO_ON)
    script = Script("s", (solve, ToolCall(*between, "c2"), solve), give_up_after=3)
    assert (problems(replayed(script, "", Resuming)) == set()) is is_harmless
