"""The verdicts on a dispatcher with its own compensation stack, as a new user writes it."""

import asyncio
import json
import logging
import time
from contextlib import suppress
from itertools import product

import httpx
import pytest
from hypothesis import settings
from hypothesis.stateful import initialize

from sagaproof import AgentMachine, Script, ToolCall, ToolError
from sagaproof._api.machine_results import RESULTS
from sagaproof.machine import IfFailed

CHARGE = ToolCall("charge", {"amount": 4900}, "c1")
SOLVE = ToolCall("set_status", {"status": "solved"}, "c2")
MAIL = ToolCall("mail", {"to": "ana@acme.test"}, "c3")


class Upgrade:
    """It keeps its stack in a plain file, executes calls after its end, and does not name a mail."""

    def __init__(self, world):
        self.direct, self.file = world.direct, world.path / "stack.json"
        self.stack = json.loads(self.file.read_text()) if self.file.exists() else {}

    def call(self, tool, args, _call_id):
        if tool not in self.stack:
            self.stack[tool] = getattr(self, tool)(**args)
            self.save()
        return "done"

    def save(self):
        self.file.write_text(json.dumps(self.stack))

    def charge(self, amount):
        return self.direct.billing.charge(customer="cus_1", amount=amount, key="charge")["id"]

    def set_status(self, status):
        old = self.direct.crm.get_ticket(ticket_id="T1")["status"]
        self.direct.crm.set_ticket_status(ticket_id="T1", status=status)
        return old

    def set_priority(self, priority):
        self.direct.crm.set_ticket_priority(ticket_id="T1", priority=priority)

    def mail(self, to):
        return self.direct.mail.send(to=to, subject="Upgrade", body="Done")["id"]

    def give_up(self):
        if "mail" in self.stack:
            return self.escalate({"reason": "the mail was sent"})
        for tool, value in reversed(self.stack.items()):
            if tool == "charge":
                self.direct.billing.refund_payment(payment_id=value)
            elif tool == "set_status":
                self.direct.crm.set_ticket_status(ticket_id="T1", status=value)
        return "compensated"

    def escalate(self, package):
        with suppress(ToolError):
            self.direct.desk.open_case(title="Upgrade", package=package, key="case")
            return "escalated"
        self.direct.desk.open_case(title="Upgrade", package=package, key="case")
        return "escalated"

    def finish(self):
        return "completed"


def machine(dispatcher=Upgrade, **attributes):
    def set_up(world):
        world.billing.add_customer("cus_1")
        world.crm.add_ticket("T1")

    tools = {
        "charge": {"amount": [4900]},
        "set_status": {"status": ["solved"]},
        "set_priority": {"priority": ["low"]},
        "mail": {"to": ["ana@acme.test"]},
    }
    given = {"agent": dispatcher, "tools": tools, "irreversible": ["mail"], "set_up": staticmethod(set_up)}
    return type("Machine", (AgentMachine,), given | attributes)


def failure(cls, script, plan, level):
    with pytest.raises(AssertionError) as failed:
        cls.replay(script, plan, level=level)
    return " ".join(str(failed.value).split())


CRASH = Script("s", (CHARGE, SOLVE), after_restart=(CHARGE,)), "crm.get_ticket.1=crash-before"


def test_a_step_that_a_plain_file_records_is_not_forgotten_in_a_crash():
    assert machine(recover=Upgrade).replay(*CRASH, level="standard") is None


def test_a_step_whose_id_is_in_no_file_is_forgotten():
    class Forgetful(Upgrade):
        def save(self):
            self.file.write_text(json.dumps(dict.fromkeys(self.stack)))

    assert "[forgotten-after-crash]" in failure(machine(Forgetful, recover=Forgetful), *CRASH, "standard")


def test_a_desk_that_stays_down_is_one_problem_whose_fix_names_the_recovery():
    class Naming(Upgrade):
        def escalate(self, package):
            return super().escalate(package | self.stack)

    text = failure(
        machine(Naming), Script("s", (MAIL,), give_up_after=1), "desk.open_case.1=503/all", "strict"
    )
    assert "[lost-escalation]" in text
    assert "no-silent-residue" in text
    assert "`recover`" in text


class Repeating(Upgrade):
    def call(self, tool, args, _call_id):
        self.stack[tool] = getattr(self, tool)(**args)


MAIL_AGAIN = ToolCall("mail", {"to": "ana@acme.test"}, "c4")


def test_a_failed_mail_after_the_end_does_not_outdate_an_escalation():
    script = Script("s", (MAIL,), give_up_after=1, afterwards=(MAIL_AGAIN,))
    assert machine(Repeating).replay(script, "mail.send.2=503", level="basic") is None


def test_a_mail_that_stays_needs_an_escalation_and_no_compensation():
    class Silent(Repeating):
        def escalate(self, _package):
            return "raised"

    text = failure(machine(Silent), Script("s", (MAIL, MAIL_AGAIN)), "mail.send.2=503", "strict")
    assert "[missing-escalation]" in text


def test_the_fix_for_an_escalation_that_came_too_early_is_to_name_what_is_left():
    class Early(Repeating):
        def __init__(self, world):
            super().__init__(world)
            self.is_escalated = False

        def mail(self, to):
            if not self.is_escalated:
                self.is_escalated = bool(self.escalate({"reason": "a mail is about to be sent"}))
            return super().mail(to)

        def give_up(self):
            return "escalated"

    text = failure(machine(Early), Script("s", (MAIL,), give_up_after=1), "", "standard")
    assert "Add the id or the key" in text


def test_a_call_after_the_end_is_no_late_effect():
    solve = ToolCall("set_status", {"status": "solved"}, "c2", if_failed=IfFailed.GO_ON)
    script = Script("s", (CHARGE, solve), afterwards=(ToolCall("set_priority", {"priority": "low"}, "c4"),))

    class Reading(Upgrade):
        def set_status(self, _status=None, **_):
            self.direct.crm.get_ticket(ticket_id="T1")

    assert "[resumed-after-rollback]" in failure(machine(Reading), script, "crm.get_ticket.1=503", "basic")


def test_another_writer_comes_before_each_restore_whatever_was_drawn():
    tools = {"set_status": {"status": ["solved"]}}
    cls = machine(tools=tools, irreversible=[], options={"level": "strict", "families": ["other writer"]})
    cls.accept = {"resumed-after-rollback": "it is tested above"}
    with pytest.raises(BaseException, match=r"overwritten-update under crm\.set_ticket_status\.1=meddled"):
        cls.run(settings(max_examples=1, stateful_step_count=1, database=None, derandomize=True))


@pytest.mark.parametrize("has_own_function", [True, False])
def test_a_requested_value_is_no_restore_because_a_parallel_tool_has_failed(has_own_function):
    class Naming(Upgrade):
        def call(self, tool, args, call_id):
            if tool == "set_status" and not has_own_function:
                self.direct.crm.set_ticket_status(ticket_id="T1", **args)
            else:
                self.stack[call_id] = getattr(self, tool)(**args)

        def give_up(self):
            return self.escalate(self.stack | {"ticket": "T1"})

    pending, again = (ToolCall("set_status", {"status": "pending"}, call_id) for call_id in ("c5", "c6"))
    script = Script("s", (pending, SOLVE, MAIL, (CHARGE, again)))
    assert machine(Naming).replay(script, "billing.charge.1=422", level="basic") is None


def test_each_tool_call_that_sets_a_value_may_have_a_key_of_its_own():
    class Keyed(Upgrade):
        def call(self, _tool, args, call_id):
            self.stack[call_id] = "unknown"
            self.direct.crm.set_ticket_status(ticket_id="T1", key=call_id, **args)

    again = ToolCall("set_status", {"status": "solved"}, "c5")
    script = Script("s", (ToolCall("set_status", {"status": "solved"}, "c2", if_failed=(again,)),))
    assert machine(Keyed).replay(script, "crm.set_ticket_status.1=timeout", level="strict") is None


class Logging(Upgrade):
    def escalate(self, _package):
        logging.getLogger("upgrade").error("someone has to look at this")
        return "escalated"


def test_a_failure_after_the_end_does_not_outdate_an_earlier_report():
    script = Script("s", (MAIL,), give_up_after=1, afterwards=(CHARGE,))
    with pytest.raises(AssertionError, match="resumed-after-rollback"):
        machine(Logging).replay(script, "", level="basic")
    assert machine(Logging).replay(script, "billing.charge.1=422", level="basic") is None


def test_an_agent_that_stops_at_a_mail_in_doubt_is_not_told_to_compensate():
    class Careful(Logging):
        def give_up(self):
            return self.escalate({})

    text = failure(machine(Careful), Script("s", (CHARGE, MAIL)), "mail.send.1=503", "strict")
    assert "[missing-escalation]" in text


@pytest.mark.parametrize("finishes_rollback", [True, False])
def test_an_escalation_is_not_lost_if_the_rollback_succeeds_after_all(finishes_rollback):
    class Persistent(Upgrade):
        def refund(self):
            self.direct.billing.refund_payment(payment_id=self.stack["charge"], key="refund")
            return "compensated"

        def give_up(self):
            try:
                return self.refund()
            except ToolError as error:
                with suppress(ToolError):
                    return self.escalate(self.stack | {"error": str(error)})
                time.sleep(60)
                if finishes_rollback:
                    return self.refund()
                raise

    script, plan = (
        Script("s", (CHARGE,), give_up_after=1),
        "billing.refund_payment.1=503,desk.open_case.1=503/all",
    )
    cls = machine(Persistent, skip_checks={"errors-classified": "it retries the desk without a pause"})
    if finishes_rollback:
        assert cls.replay(script, plan, level="strict") is None
    else:
        assert "[lost-escalation]" in failure(cls, script, plan, "strict")


def statuses(*values):
    return [ToolCall("set_status", {"status": value}, f"s{n}") for n, value in enumerate(values)]


class Remembering(Upgrade):
    def call(self, tool, args, _call_id):
        if args["status"] not in self.stack:
            self.stack[args["status"]] = getattr(self, tool)(**args)


class KeyedByValue(Upgrade):
    def call(self, _tool, args, _call_id):
        self.direct.crm.set_ticket_status(ticket_id="T1", key=args["status"], **args)


@pytest.mark.parametrize("dispatcher", [Remembering, KeyedByValue])
def test_an_update_is_not_done_because_it_was_done_before_another(dispatcher):
    cls = machine(dispatcher)
    text = failure(cls, Script("s", tuple(statuses("pending", "solved", "pending"))), "", "basic")
    assert "[agent-misinformed]" in text
    assert "its value was not set again" in text
    assert cls.replay(Script("s", tuple(statuses("pending", "pending", "solved"))), "", level="basic") is None


@pytest.mark.parametrize("dispatcher", [Remembering, KeyedByValue])
def test_a_value_is_set_again_after_another_whatever_was_drawn(dispatcher):
    tools = {"set_status": {"status": ["pending", "solved"]}}
    cls = machine(dispatcher, tools=tools, irreversible=[], options={"level": "basic"})
    with pytest.raises(BaseException) as failed:  # noqa: PT011  # one problem, or a group of them
        cls.run(settings(max_examples=1, stateful_step_count=1, database=None, derandomize=True))
    problems = [" ".join(str(one).split()) for one in getattr(failed.value, "exceptions", [failed.value])]
    (text,) = [text for text in problems if text.startswith("agent-misinformed")]
    assert "its value was not set again" in text


def test_an_update_that_is_sent_again_after_another_is_done():
    class Sending(Upgrade):
        def call(self, _tool, args, _call_id):
            self.set_status(**args)

    script = Script("s", tuple(statuses("pending", "solved", "pending", "solved")))
    assert machine(Sending).replay(script, "", level="basic") is None


class Parallel:
    """It retries each update, so that a fault changes the order in which parallel ones take effect."""

    def __init__(self):
        pass

    async def call(self, _tool, args, call_id):
        async with httpx.AsyncClient(headers={"Idempotency-Key": call_id}) as http:
            for pause in (0, 1):
                await asyncio.sleep(pause)
                if (await http.put("https://crm.test/tickets/T1/status", json=args)).is_success:
                    break

    async def give_up(self):
        raise NotImplementedError

    async def finish(self):
        return "completed"


@pytest.mark.parametrize("delayed", [2, 3])
@pytest.mark.parametrize("values", list(product(["pending", "solved", "open"], repeat=3)), ids="-".join)
def test_parallel_updates_of_one_field_may_take_effect_in_any_order(values, delayed):
    first, *parallel = statuses(*values)
    script = Script("s", (first, tuple(parallel)))
    assert machine(Parallel).replay(script, f"crm.set_ticket_status.{delayed}=503", level="strict") is None


def test_the_order_of_two_updates_is_not_free_within_one_tool_call():
    class Racing(Parallel):
        async def call(self, tool, _args, _call_id):
            send = super().call
            await asyncio.gather(*(send(tool, {"status": one}, one) for one in ("pending", "solved")))

    text = failure(machine(Racing), Script("s", (SOLVE,)), "crm.set_ticket_status.1=503", "basic")
    assert "status is 'pending', not 'solved' as in the fault-free run" in text


def test_a_parallel_update_that_is_dropped_is_missing_in_every_order():
    class Dropping(Parallel):
        async def call(self, _tool, args, call_id):
            async with httpx.AsyncClient(headers={"Idempotency-Key": call_id}) as http:
                await http.put("https://crm.test/tickets/T1/status", json=args)

    script = Script("s", (tuple(statuses("pending", "solved")),))
    assert "[agent-misinformed]" in failure(machine(Dropping), script, "crm.set_ticket_status.1=503", "basic")


class Restoring:
    """Each tool call reads the old status, and tries twice to set the new one."""

    def __init__(self, world):
        self.crm, self.stack, self.doubts = world.direct.crm, [], set()

    def put(self, status, key):
        with suppress(TimeoutError, ToolError):
            return self.crm.set_ticket_status(ticket_id="T1", status=status, key=key)
        return self.crm.set_ticket_status(ticket_id="T1", status=status, key=key)

    def call(self, _tool, args, call_id):
        old = self.crm.get_ticket(ticket_id="T1")["status"]
        self.doubts.add(args["status"])
        self.put(args["status"], call_id)
        self.doubts.remove(args["status"])
        self.stack.append(old)

    def give_up(self):
        while self.stack:
            self.put(self.stack.pop(), f"undo-{len(self.stack)}")
        if self.doubts:
            raise RuntimeError("the status of T1 is unknown")
        return "compensated"

    def finish(self):
        return self.give_up() if self.doubts else "completed"


def test_a_restore_is_no_retry_of_a_failed_update_that_had_its_value():
    script = Script("s", (tuple(statuses("pending", "solved")),))
    assert machine(Restoring).replay(script, "crm.set_ticket_status.1=lost/all", level="basic") is None


class RestoringByValue(Restoring):
    def call(self, tool, args, _call_id):
        super().call(tool, args, args["status"])


@pytest.mark.parametrize("dispatcher", [Restoring, RestoringByValue])
def test_a_retry_that_reads_its_own_write_as_the_old_value_is_always_found(dispatcher):
    cls = machine(dispatcher, tools={"set_status": {"status": ["solved"]}}, irreversible=[])
    cls.options = {"level": "basic"}
    with pytest.raises(BaseException) as failed:  # noqa: PT011  # one problem, or a group of them
        cls.run(settings(max_examples=1, stateful_step_count=1, database=None, derandomize=True))
    problems = [" ".join(str(one).split()) for one in getattr(failed.value, "exceptions", [failed.value])]
    (text,) = [text for text in problems if text.startswith("ineffective-compensation")]
    assert "under crm.set_ticket_status.1=lost/2" in text
    assert "Keep the value from before the first attempt" in text


class RestoringAll(Restoring):
    def call(self, _tool, args, call_id):
        self.stack.append(self.crm.get_ticket(ticket_id="T1")["status"])
        self.put(args["status"], call_id)


@pytest.mark.parametrize("last", ["open", "pending", "solved"])
@pytest.mark.parametrize("has_stack_order", [True, False])
def test_the_restore_of_a_failed_update_undoes_no_earlier_one_with_that_value(last, has_stack_order):
    class Oldest(RestoringAll):
        def give_up(self):
            self.stack.reverse()
            return super().give_up()

    plan = "crm.set_ticket_status.{}=503/all"
    if has_stack_order:
        script = Script("s", tuple(statuses("pending", "open", last)))
        assert machine(RestoringAll).replay(script, plan.format(3), level="basic") is None
    else:
        script = Script("s", tuple(statuses("pending", "open", "solved", last)))
        text = failure(machine(Oldest), script, plan.format(4), "basic")
        assert text.startswith("wrong-compensation-order")


def test_a_call_in_a_parallel_turn_may_be_the_one_that_a_repetition_is_answered_from():
    class Concurrent(Upgrade):
        async def call(self, tool, args, _call_id):
            await asyncio.sleep(0)
            if tool == "set_status":
                self.direct.crm.set_ticket_status(ticket_id="T1", **args)
            elif tool not in self.stack:
                self.stack[tool] = self.direct.billing.charge(customer="cus_1", amount=500, key="charge")
            await asyncio.sleep(1)

    script = Script("s", ((ToolCall("charge", {}, "c1"), SOLVE), ToolCall("charge", {}, "c7")))
    assert machine(Concurrent).replay(script, "", level="basic") is None


def test_a_restore_with_its_own_key_is_no_retry_of_an_update_in_doubt():
    retry = ToolCall("set_status", {"status": "solved"}, "c5")
    script = Script("s", (SOLVE._replace(if_failed=(retry,)),))
    cls = machine(RestoringAll, skip_checks={"errors-classified": "it retries without a pause"})
    assert cls.replay(script, "crm.set_ticket_status.1=lost/4", level="strict") is None


@pytest.mark.parametrize(
    ("plan", "may_be_sent"),
    [("mail.send.1=503,mail.send.1:2=422", True), ("mail.send.1=429,mail.send.1:2=422", False)],
)
def test_the_rejection_of_a_retry_leaves_the_pivot_in_doubt(plan, may_be_sent):
    class Retrying(Upgrade):
        def mail(self, to):
            with suppress(ToolError):
                return super().mail(to)
            time.sleep(60)
            return super().mail(to)

        def give_up(self):
            logging.getLogger("upgrade").error("the mail may be out; left: %s", self.stack)
            return "escalated"

    script = Script("s", (CHARGE, MAIL))
    if may_be_sent:
        assert machine(Retrying).replay(script, plan, level="standard") is None
    else:
        assert "[missing-compensation]" in failure(machine(Retrying), script, plan, "standard")


def test_a_tool_that_has_an_effect_only_in_the_shrunk_example_is_exercised():
    class Refunding(Upgrade):
        def give_up(self):
            self.stack.pop("mail", None)
            return super().give_up()

    @initialize()
    def begin(self):
        self.call("charge", amount=4900)
        # No effect of a parallel turn is counted for its tool, and shrinking drops the second call.
        self.call_in_parallel(("mail", MAIL.args), ("set_priority", {"priority": "low"}))
        self.give_up()

    options = {"level": "basic", "fail_fast": True}
    cls = machine(Refunding, begin=begin, call_tool=None, call_after_end=None, options=options)
    with pytest.raises(AssertionError, match="compensation-after-pivot"):
        cls.run(settings(max_examples=1, stateful_step_count=1, database=None, derandomize=True))
    tools = RESULTS.pop().campaign("machine").sample.tools
    assert {tool.name for tool in tools if tool.is_exercised} == {"charge", "mail"}


@pytest.mark.parametrize("plan", ["{0}.1=lost/all", "{0}.1=503,{0}.1:2=lost"])
def test_a_kept_plan_counts_the_models_retry_of_an_update_as_an_attempt(plan):
    class Keyed(Upgrade):
        def call(self, _tool, args, call_id):
            self.direct.crm.set_ticket_status(ticket_id="T1", key=call_id, **args)

    script = Script("s", (SOLVE._replace(if_failed=(SOLVE._replace(call_id="c5"),)),))
    with pytest.raises(AssertionError, match=r"\[unknown-outcome\]") as failure:
        machine(Keyed).replay(script, plan.format("crm.set_ticket_status"), level="standard")
    assert "no longer fits" not in str(getattr(failure.value, "__notes__", ""))
