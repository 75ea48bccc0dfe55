"""A stack of restores is judged correctly whichever values recur, also if a step changes nothing."""

import itertools
import logging
from contextlib import suppress

import pytest
from tests.campaigns import explored, problems

from sagaproof import ToolError, explore, observed, write
from sagaproof._wire.observed_updates import shows_other_value

log = logging.getLogger("restores")
log.propagate = False

CREDIT = "credit"


def problems_of(steps, *, bug="", has_keys=True):
    """Explore a saga that sets the status of an open ticket, and restores only what it saw succeed."""

    def key(name):
        return {"key": name} if has_keys else {}

    def make(direct, step, name):
        if step == CREDIT:
            credit = direct.billing.issue_credit(customer="cus_7", amount=100, **key(name))
            return lambda: direct.billing.reverse_credit(credit_id=credit["id"])
        previous = direct.crm.set_ticket_status(ticket_id="9104", status=step, **key(name))["previous"]
        return lambda: direct.crm.set_ticket_status(ticket_id="9104", **previous, **key(f"undo-{name}"))

    @explore(level="basic")
    def test(world):
        world.billing.add_customer("cus_7")
        world.crm.add_ticket("9104", status="open")
        undos = []
        try:
            for number, step in enumerate(steps):
                undos.append(make(world.direct, step, f"step-{number}"))
        except ToolError, TimeoutError:
            for undo in undos if bug == "order" else reversed(undos):
                try:
                    undo()
                except ToolError, TimeoutError:
                    if bug != "swallow":
                        log.exception("a compensation failed")
            raise

    return problems(explored(test))


SAMPLE = (
    "open credit solved",
    "pending open pending",
    "pending solved pending",
    "pending pending open",
    "pending pending credit open",
    "pending open open solved",
    "pending open pending open",
    "pending open pending solved",
    "pending credit open solved",
)


@pytest.mark.sampled(2)
@pytest.mark.parametrize("has_keys", [True, False])
@pytest.mark.parametrize("steps", SAMPLE)
def test_a_correct_stack_passes(steps, has_keys):
    assert problems_of(steps.split(), has_keys=has_keys) == set()


@pytest.mark.soak
@pytest.mark.enumeration
@pytest.mark.parametrize("has_keys", [True, False])
def test_every_correct_stack_of_four_steps_passes(has_keys):
    for steps in itertools.product(["open", "pending", "solved", CREDIT], repeat=4):
        # Without keys, two equal credits are a duplicate. `solved` first would only mirror `pending` first.
        if steps.count(CREDIT) < 2 and steps[0] != "solved":
            assert (steps, problems_of(steps, has_keys=has_keys)) == (steps, set())


@pytest.mark.sampled(5)
@pytest.mark.parametrize(
    "steps",
    [
        "pending open solved",
        "pending pending solved",
        "pending solved open",
        "credit open pending",
        "pending credit solved",
        "open pending credit solved",
        "pending solved credit open",
    ],
)
@pytest.mark.parametrize(
    ("bug", "expected"), [("order", "wrong-compensation-order"), ("swallow", "silent-compensation-failure")]
)
def test_a_bug_in_such_a_stack_is_the_only_problem(steps, bug, expected):
    assert problems_of(steps.split(), bug=bug) == {expected}


@pytest.mark.parametrize(
    ("rollback", "expected"),
    [
        ("credit status", set()),
        ("status credit status", set()),
        ("status credit", {"wrong-compensation-order"}),
        ("status status credit", {"wrong-compensation-order"}),
    ],
)
def test_the_restore_for_a_refused_step_does_not_stand_in_for_that_of_an_earlier_one(rollback, expected):
    @explore(level="basic")
    def test(world):
        world.billing.add_customer("cus_7")
        world.crm.add_ticket("9104", status="open")
        billing, crm = world.direct.billing, world.direct.crm
        crm.set_ticket_status(ticket_id="9104", status="pending")
        credit = billing.issue_credit(customer="cus_7", amount=100)
        try:
            crm.set_ticket_status(ticket_id="9104", status="solved")
        except ToolError:
            for undo in rollback.split():
                if undo == CREDIT:
                    billing.reverse_credit(credit_id=credit["id"])
                else:
                    crm.set_ticket_status(ticket_id="9104", status="open")
            raise

    assert problems(explored(test, "crm.set_ticket_status.2=422")) == expected


@pytest.mark.parametrize("steps", ["credit pending open solved", "pending credit open solved"])
def test_a_step_that_sets_a_value_back_is_no_compensation_in_a_saga_without_any(steps):
    @explore(level="basic", families=["rejection"])
    def test(world):
        world.billing.add_customer("cus_7")
        world.crm.add_ticket("9104", status="open")
        try:
            for step in steps.split():
                if step == CREDIT:
                    world.direct.billing.issue_credit(customer="cus_7", amount=100)
                else:
                    world.direct.crm.set_ticket_status(ticket_id="9104", status=step)
        except ToolError:
            return "compensated"
        return "completed"

    assert problems(explored(test)) == {"missing-compensation"}


@pytest.mark.parametrize(
    ("outcome", "expected"), [("raises", set()), ("compensated", {"missing-compensation"})]
)
def test_steps_that_look_like_a_rollback_in_the_wrong_order_stay_after_a_pivot(outcome, expected):
    @explore(level="basic")
    def test(world):
        world.crm.add_ticket("9104", status="open")
        for status in ("pending", "solved", "open", "pending"):
            world.direct.crm.set_ticket_status(ticket_id="9104", status=status)
        try:
            world.direct.mail.send(to="kim@acme.test", subject="Sorry", body="Sorry")
        except ToolError, TimeoutError:
            if outcome == "raises":
                raise
            return outcome
        return "completed"

    plan = "mail.send.1=lost" if outcome == "raises" else "mail.send.1=422"
    assert problems(explored(test, plan)) == expected


def test_a_swallowed_release_is_found_beside_a_missing_compensation():
    @explore(level="basic", families=["rejection"])
    def test(world):
        world.billing.add_customer("cus_7")
        world.crm.add_ticket("9104", status="open")
        try:
            world.direct.billing.issue_credit(customer="cus_7", amount=100)
            world.direct.crm.set_ticket_status(ticket_id="9104", status="pending")
        except ToolError:
            return "compensated"
        with suppress(ToolError):
            world.direct.crm.set_ticket_status(ticket_id="9104", status="open")
        return "completed"

    assert problems(explored(test)) == {"missing-compensation", "silent-compensation-failure"}


class Tickets:
    def __init__(self):
        self.status = "open"

    def get(self, ticket):
        return {"id": ticket, "status": self.status}

    def set_status(self, ticket, status):
        self.status = status
        return self.get(ticket)

    def close(self, ticket):
        return {"id": f"closed_{ticket}"}


@pytest.mark.parametrize("steps", ["solved pending solved open", "pending solved pending solved"])
@pytest.mark.parametrize(("order", "expected"), [(reversed, set()), (list, {"wrong-compensation-order"})])
def test_equal_restores_of_an_observed_service_belong_to_different_steps(steps, order, expected):
    def saga(tickets):
        previous = []
        try:
            for step in steps.split():
                previous.append(tickets.get("t_1")["status"])
                tickets.set_status("t_1", step)
            tickets.close("t_1")
        except ToolError:
            for status in order(previous):
                tickets.set_status("t_1", status)
            raise

    update = write("set_status", undo="set_status", ref="ticket", idempotent=True)
    systems = [observed(Tickets, reads=["get"], writes=[update, write("close")])]
    test = explore(saga=saga, systems=systems)(lambda: saga(Tickets()))
    assert problems(explored(test, "tickets.close.1=422")) == expected


def explored_on_tickets(saga, plan, **options):
    update = write("set_status", undo="set_status", ref="ticket", idempotent=True)
    systems = [observed(Tickets, reads=["get"], writes=[update, write("close", idempotent=True)])]
    test = explore(saga=saga, systems=systems, level="basic", **options)(lambda: saga(Tickets()))
    return explored(test, plan)


def problems_on_tickets(saga, plan, **options):
    return problems(explored_on_tickets(saga, plan, **options))


@pytest.mark.parametrize("attempts_in_loop", [1, 2])
@pytest.mark.parametrize(
    ("claim", "expected"), [("completed", set()), ("compensated", {"missing-compensation"})]
)
def test_a_retry_of_the_first_update_of_an_observed_object_does_not_undo_it(
    claim, expected, attempts_in_loop
):
    def saga(tickets):
        tickets.get("t_1")
        for attempt in range(attempts_in_loop):
            with suppress(TimeoutError):
                tickets.set_status("t_1", "pending")
                return claim if attempt else "completed"
        tickets.set_status("t_1", "pending")
        return claim

    assert problems_on_tickets(saga, "tickets.set_status.1=lost") == expected


def test_a_recovery_that_repeats_an_observed_update_does_not_undo_it():
    def saga(tickets):
        tickets.set_status("t_1", "pending")
        tickets.close("t_1")

    assert problems_on_tickets(saga, "tickets.close.1=crash-before", recover=lambda: saga(Tickets())) == set()


@pytest.mark.parametrize("plan", ["tickets.set_status.1=lost", "tickets.close.1=422"])
def test_an_observed_update_that_changes_nothing_is_undone_by_the_same_request(plan):
    def saga(tickets):
        previous = tickets.get("t_1")["status"]
        try:
            tickets.set_status("t_1", "open")
            tickets.close("t_1")
        except ToolError, TimeoutError:
            tickets.set_status("t_1", previous)
            return "compensated"
        return "completed"

    assert problems_on_tickets(saga, plan) == set()


@pytest.mark.parametrize("plan", ["tickets.set_status.1=lost", "tickets.close.1=422"])
def test_the_restore_of_an_unchanged_value_is_no_retry_because_it_shares_helpers_with_its_step(plan):
    def send(tickets, status):
        tickets.set_status("t_1", status)

    def update(tickets, status):
        send(tickets, status)

    def saga(tickets):
        previous = tickets.get("t_1")["status"]
        try:
            update(tickets, "open")
            tickets.close("t_1")
        except ToolError, TimeoutError:
            update(tickets, previous)
            return "compensated"
        return "completed"

    assert problems_on_tickets(saga, plan) == set()


@pytest.mark.parametrize("read", [None, "t_2", "t_1"])
def test_a_rollback_may_restore_an_equal_value_that_it_has_not_read(read):
    def saga(tickets):
        if read:
            tickets.status = "open" if read == "t_1" else "solved"
            tickets.get(read)
        try:
            tickets.set_status("t_1", "open")
        except TimeoutError:
            tickets.set_status("t_1", "open")
            return "compensated"
        return "completed"

    assert problems_on_tickets(saga, "tickets.set_status.1=lost") == set()


@pytest.mark.parametrize(
    ("response", "sent", "expected"),
    [
        ({"data": [{"id": 7, "fields": {"status": "open"}}]}, {"ticket": {"status": "solved"}}, True),
        ({"id": 7, "active": False}, {"active": True}, True),
        ({"id": 7, "assignee": None}, {"assignee": "u_1"}, True),
        ({"id": 7, "active": True}, {"active": "true"}, False),
        ([{"id": 7}, {"id": 8, "status": "open"}], {"status": "solved"}, False),
        ({"id": "note_1", "ticket": 7}, {"id": "7", "status": "solved"}, False),
    ],
)
def test_only_the_same_field_of_the_same_object_shows_that_an_update_changes_it(response, sent, expected):
    assert shows_other_value([response], "7", sent) is expected


@pytest.mark.parametrize("assignees", ["cy ada", "cy bo", "cy ada cy"])
@pytest.mark.parametrize("is_reported", [True, False])
@pytest.mark.parametrize("level", ["basic", "standard"])
def test_a_restore_that_arrives_after_the_next_one_is_a_failed_compensation(level, assignees, is_reported):
    steps = assignees.split()

    @explore(level=level)
    def saga(world):
        world.crm.add_ticket("T1", assignee="ada")
        crm, stack = world.direct.crm, []

        def roll_back():
            while stack:
                try:
                    crm.assign_ticket(ticket_id="T1", assignee=stack.pop(), key=f"undo-{len(stack)}")
                except TimeoutError:
                    if is_reported:
                        log.exception("the assignee of T1 was not restored")

        try:
            for index, assignee in enumerate(steps):
                stack.append(crm.get_ticket(ticket_id="T1")["assignee"])
                crm.assign_ticket(ticket_id="T1", assignee=assignee, key=f"step-{index}")
            crm.set_ticket_status(ticket_id="T1", status="solved")
        except ToolError:
            roll_back()
            log.exception("T1 was not solved")  # this does not report the compensation
            raise

    last_but_one = 2 * len(steps) - 1
    campaign = explored(saga, f"crm.set_ticket_status.1=422,crm.assign_ticket.{last_but_one}=late-end")
    assert problems(campaign) == (set() if is_reported else {"silent-compensation-failure"})
    assert [caveat.kind for caveat in campaign.warnings] == (["failed-compensation"] if is_reported else [])
