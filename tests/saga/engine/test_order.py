"""A call that is resumed after a later one is undone in the order in which it was applied."""

import contextlib

import pytest
from tests.messages import assert_message

from sagaproof.saga import ABSENT, IN_FLIGHT, Decision, Found, Retry, Runtime, SqliteJournal, Tool
from sagaproof.saga._journal.state import SagaState


class Ticket:
    """A keyed service with one field. Each response has the previous value, which the undo restores."""

    def __init__(self):
        self.status = "new"
        self.responses = {}
        self.faults = []
        self.lookups = 0

    def apply(self, to, key):
        if key not in self.responses:
            self.responses[key] = {"was": self.status}
            self.status = to
        return self.responses[key]

    def set_status(self, to: str, *, key: str):
        if self.faults:
            raise self.faults.pop(0)
        return self.apply(to, key)

    def restore(self, step):
        self.status = step.before or step.answer["was"]

    def lookup(self, step):
        self.lookups += 1
        return Found(self.responses[step.key]) if step.key in self.responses else ABSENT


@pytest.fixture
def ticket():
    return Ticket()


@pytest.fixture
def journal():
    with SqliteJournal(":memory:") as journal:
        yield journal


@pytest.fixture
def runtime_of(ticket, journal, world):
    def make(**hooks):
        status = Tool(ticket.set_status, effect="reversible", undo=ticket.restore, retry=Retry(1), **hooks)
        tools = [status, world.tool("charge", 4, undo=world.undo_by_ref), world.tool("mail", 5)]
        return Runtime(tools, journal=journal, desk=world)

    return make


def solve(saga, call_id="solve"):
    return saga.call("set_status", {"to": "solved"}, call_id)


def interleaved(runtime, ticket):
    """Return a saga whose first call has timed out without arriving, and whose second was applied."""
    saga = runtime.start("s")
    ticket.faults = [TimeoutError()]
    assert solve(saga).outcome == "unknown"
    assert saga.call("set_status", {"to": "open"}, "open").ok
    return saga


def test_a_call_that_is_applied_when_it_is_resumed_is_undone_first(runtime_of, ticket):
    saga = interleaved(runtime_of(lookup=ticket.lookup), ticket)
    assert solve(saga, "again").ok
    assert (saga.give_up().status, ticket.status) == ("compensated", "new")


@pytest.mark.parametrize("dies_while_resending", [False, True])
def test_the_order_survives_crashes(runtime_of, ticket, crash, dies_while_resending):
    def restarted():
        return runtime_of(lookup=ticket.lookup).resume("s")

    ticket.faults = [crash()]
    with pytest.raises(crash):
        solve(restarted())
    saga = restarted()
    saga.call("set_status", {"to": "open"}, "open")
    ticket.faults = [crash()] * dies_while_resending
    with contextlib.suppress(crash):
        solve(saga)
    del saga
    ticket.apply("solved", "s/solve")
    assert (restarted().give_up().status, ticket.status) == ("compensated", "new")


def test_a_case_lists_the_undos_in_that_order(runtime_of, ticket):
    saga = interleaved(runtime_of(lookup=ticket.lookup), ticket)
    solve(saga, "again")
    saga.call("mail", {"what": "m"})
    assert [line.partition(":")[0] for line in saga.give_up().case.todo] == ["solve", "open"]


@pytest.mark.parametrize("lookup", ["none", "in flight", "failing", "found"])
def test_an_unknown_order_of_two_restores_is_escalated(runtime_of, ticket, lookup):
    hooks = {"in flight": lambda _: IN_FLIGHT, "failing": lambda _: 1 / 0, "found": ticket.lookup}
    runtime = runtime_of(lookup=hooks.get(lookup), undo_retry=Retry(1))
    saga = interleaved(runtime, ticket)
    if lookup == "found":
        ticket.apply("solved", "s/solve")  # the first request arrives late
    assert solve(saga, "again").ok
    ending = saga.give_up("no stock")
    assert (ending.status, ending.cause, ticket.status) == ("escalated", "no stock", "open")
    assert [step.undo for step in ending.steps] == ["undone", "undone"]
    assert_message("\n".join(ending.case.todo), "solve", "open")
    assert runtime.decide("s", Decision.handled("set it to new"), by="anna").ending.settled == "handled"


def test_a_call_that_is_known_to_be_applied_last_completes(runtime_of, ticket):
    saga = interleaved(runtime_of(lookup=ticket.lookup), ticket)
    solve(saga, "again")
    assert (saga.finish().status, ticket.status) == ("completed", "solved")


@pytest.mark.parametrize("has_lookup", [False, True])
def test_a_value_from_the_before_hook_is_right_in_either_order(runtime_of, ticket, has_lookup):
    runtime = runtime_of(before=lambda _: ticket.status, lookup=ticket.lookup if has_lookup else None)
    saga = interleaved(runtime, ticket)
    solve(saga, "again")
    assert (saga.give_up().status, ticket.status) == ("compensated", "new")


def test_a_later_call_that_failed_costs_no_lookup(runtime_of, ticket, http):
    saga = runtime_of(lookup=ticket.lookup).start("s")
    ticket.faults = [TimeoutError(), http(400)]
    solve(saga)
    assert saga.call("set_status", {"to": "open"}).outcome == "failed, not applied"
    lookups = ticket.lookups
    assert solve(saga, "again").ok
    assert (ticket.lookups, saga.give_up().status) == (lookups, "compensated")


def test_a_release_that_ignores_the_order_can_read_the_records(runtime_of, ticket, journal):
    solve(interleaved(runtime_of(lookup=ticket.lookup), ticket), "again")
    records = journal.read("s")
    assert [record.body.pop("order") for record in records if "order" in record.body] == ["last"]
    state = SagaState.of("s", records)
    assert (state.notes, state.step("solve").outcome) == ([], "ok")
