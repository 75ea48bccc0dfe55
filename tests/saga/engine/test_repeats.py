"""A repeat is one call until the caller has its result, and never hides a write that came in between."""

import asyncio

import pytest
from tests.messages import assert_message

from sagaproof.saga import ABSENT, AsyncRuntime, Call, Decision, Found, Retry, Runtime, Tool


class Account:
    """A keyed service with a plan and charges. `faults` has an error and whether it follows the effect."""

    def __init__(self):
        self.plan = "original"
        self.charges = []
        self.responses = {}
        self.faults = []

    def serve(self, key, work):
        error, is_applied = self.faults.pop(0) if self.faults else (None, True)
        if is_applied and key not in self.responses:
            self.responses[key] = work()
        if error:
            raise error
        return self.responses[key]

    def set_plan(self, plan: str, *, key: str):
        def work():
            previous, self.plan = self.plan, plan
            return {"previous": previous, "id": len(self.responses)}

        return self.serve(key, work)

    def charge(self, cents: int, *, key: str):
        return self.serve(key, lambda: self.charges.append(cents) or {"id": len(self.charges)})

    def restore(self, step):
        self.plan = step.answer["previous"]

    def lookup(self, step):
        return Found(self.responses[step.key]) if step.key in self.responses else ABSENT


RESPONSE_LOST, REQUEST_LOST = (TimeoutError, True), (TimeoutError, False)


@pytest.fixture
def account():
    return Account()


@pytest.fixture
def resume(account, world):
    """Return a function that gives the saga to a new process."""

    def run(effect="compensable", **options):
        if effect in {"reversible", "compensable"}:
            options["undo"] = account.restore
        tools = [
            Tool(account.set_plan, name=name, effect=effect, retry=Retry(1), **options)
            for name in ("set_plan", "change_plan")
        ]
        tools.append(
            Tool(account.charge, effect="compensable", ref="id", undo=lambda _: None, retry=Retry(1))
        )
        tools.append(Tool(lambda: None, name="tag", effect="convergent"))
        run.runtime = Runtime(tools, journal=world, desk=world)
        return run.runtime.resume("s")

    return run


def set_plan(saga, plan, call_id=None, tool="set_plan"):
    return saga.call(tool, {"plan": plan}, call_id)


@pytest.mark.parametrize("fault", [RESPONSE_LOST, REQUEST_LOST])
@pytest.mark.parametrize("between", ["set_plan", "change_plan"])
def test_a_convergent_call_is_sent_anew(resume, account, fault, between):
    saga = resume("convergent")
    account.faults = [fault]
    set_plan(saga, "A")
    set_plan(saga, "B", tool=between)
    assert set_plan(saga, "A").ok
    assert (saga.finish().status, account.plan) == ("completed", "A")


def test_the_first_request_of_a_call_that_was_sent_anew_cannot_arrive_late(resume, account):
    saga = resume("convergent")
    account.faults = [REQUEST_LOST]
    for plan in "ABAC":
        set_plan(saga, plan)
    account.set_plan("A", key="s/call_1")
    assert (saga.finish().status, account.plan) == ("completed", "C")


@pytest.mark.parametrize("effect", ["reversible", "compensable"])
@pytest.mark.parametrize("between", ["set_plan", "change_plan"])
@pytest.mark.parametrize("hooks", [[], ["lookup"], ["before"], ["before", "ref"]], ids=str)
def test_a_call_with_an_undo_is_not_sent_anew_but_escalated(resume, account, effect, between, hooks):
    options = {"lookup": account.lookup, "before": lambda _: account.plan, "ref": "id"}
    saga = resume(effect, **{name: options[name] for name in hooks if name != "lookup"})
    account.faults = [RESPONSE_LOST]
    set_plan(saga, "A")
    if "lookup" in hooks:  # only now, or the agent would be told at once that A was applied
        saga = resume(effect, lookup=account.lookup)
    set_plan(saga, "B", "second", tool=between)
    set_plan(saga, "A", "third")
    assert (saga.finish().status, account.plan, len(account.responses)) == ("escalated", "B", 2)


@pytest.mark.parametrize("effect", ["convergent", "reversible", "compensable", "irreversible"])
def test_an_overtaken_repeat_under_its_own_id_is_escalated(resume, account, crash, effect):
    account.faults = [(crash, True)]
    with pytest.raises(crash):
        set_plan(resume(effect, lookup=account.lookup), "A", "first")
    saga = resume(effect, lookup=account.lookup)
    set_plan(saga, "B", "second")
    set_plan(saga, "A", "first")
    ending = resume(effect).finish()
    assert (ending.status, account.plan) == ("escalated", "B")
    assert ending.case.todo[-1].startswith("first: ")


def test_the_case_names_both_calls_and_can_be_settled(resume, account):
    saga = resume()
    account.faults = [RESPONSE_LOST]
    for plan, call_id in zip("ABA", ("first", "second", "third"), strict=True):
        set_plan(saga, plan, call_id)
    case = saga.finish().case
    assert_message(f"{case.cause}\n{case.todo[-1]}", "first", "second")
    assert resume.runtime.decide("s", Decision.retry(), by="anna").ending.status == "escalated"
    assert resume.runtime.decide("s", Decision.handled("reset it"), by="anna").ending.settled == "handled"


def test_a_compensable_undo_that_may_have_restored_the_later_value_is_escalated(resume, account):
    saga = resume()
    account.faults = [REQUEST_LOST]
    for plan in "ABA":
        set_plan(saga, plan)
    assert (saga.give_up().status, account.plan) == ("escalated", "B")


def test_an_id_whose_call_was_confirmed_under_another_id_asks_for_the_value_again(resume, account):
    saga = resume()
    account.faults = [RESPONSE_LOST]
    for plan, call_id in zip("AABA", ("first", "retry", "second", "first"), strict=True):
        set_plan(saga, plan, call_id)
    assert (saga.finish().status, account.plan) == ("escalated", "B")


@pytest.mark.parametrize(("after_restart", "status"), [("A", "escalated"), ("AB", "completed")])
def test_generated_ids_that_start_again_are_a_replay_only_if_it_is_whole(resume, after_restart, status):
    for plans in ("AB", after_restart):
        saga = resume()
        for plan in plans:
            set_plan(saga, plan)
    assert saga.finish().status == status


def test_a_replay_in_which_an_earlier_call_is_sent_for_the_first_time_is_escalated(resume, account):
    def before(_args):
        return account.serve("before", lambda: "original")

    account.faults = [REQUEST_LOST]  # so the first call is refused, without a record
    for _ in range(2):
        saga = resume(before=before)
        set_plan(saga, "A", "first")
        set_plan(saga, "B", "second")
        saga.call("charge", {"cents": 9}, "third")
    assert (saga.finish().status, account.plan) == ("escalated", "A")


@pytest.mark.parametrize("restarts", [False, True])
def test_a_late_duplicate_of_a_confirmed_call_changes_nothing(resume, account, restarts):
    saga = resume()
    set_plan(saga, "A", "first")
    set_plan(saga, "B", "second")
    saga = resume() if restarts else saga
    assert set_plan(saga, "A", "first").ok
    assert (saga.finish().status, account.plan) == ("completed", "B")


@pytest.mark.parametrize("fault", [RESPONSE_LOST, REQUEST_LOST])
@pytest.mark.parametrize("end", ["finish", "give_up"])
@pytest.mark.parametrize(
    "between", [("charge", {"cents": 5}), ("set_plan", {"plan": "A"}), ("tag", {})], ids=str
)
def test_a_charge_that_is_retried_later_is_made_once(resume, account, fault, end, between):
    saga = resume()
    account.faults = [fault]
    saga.call("charge", {"cents": 900})
    saga.call(*between)
    assert saga.call("charge", {"cents": 900}).ok
    getattr(saga, end)()
    assert account.charges.count(900) == 1


def test_a_retry_of_one_call_of_a_turn_needs_no_case(resume, account):
    saga = resume("reversible")
    account.faults = [RESPONSE_LOST]
    saga.call_all([Call("set_plan", {"plan": "A"}), Call("tag")])
    assert set_plan(saga, "A").ok
    assert saga.finish().status == "completed"


@pytest.mark.parametrize("effect", ["convergent", "reversible"])
def test_a_turn_that_is_replayed_call_by_call_needs_no_case(resume, account, crash, effect):
    account.faults = [(crash, True), (crash, True)]
    with pytest.raises(crash):
        resume(effect).call_all([Call("set_plan", {"plan": plan}, plan) for plan in "AB"])
    saga = resume(effect)
    assert all(set_plan(saga, plan, plan).ok for plan in "AB")
    assert saga.finish().status == "completed"


class Shop:
    """Charges once for each key. The first charge waits for `go`."""

    def __init__(self):
        self.keys = set()
        self.has_charged, self.go = asyncio.Event(), asyncio.Event()

    async def charge(self, *, key: str):
        is_first = not self.keys
        self.keys.add(key)
        self.has_charged.set()
        if is_first:
            await self.go.wait()

    async def start(self, journal):
        tools = [
            Tool(self.charge, effect="compensable", undo=lambda _: None),
            Tool(self.wait, effect="read"),
        ]
        return await AsyncRuntime(tools, journal=journal).astart("s")

    async def wait(self):
        self.go.set()
        await asyncio.Event().wait()


@pytest.mark.asyncio
async def test_a_retry_waits_for_the_call_that_was_just_cancelled(world):
    shop = Shop()
    saga = await shop.start(world)
    first = asyncio.create_task(saga.call("charge"))
    await shop.has_charged.wait()
    first.cancel()
    assert (await saga.call("charge")).ok
    assert ((await saga.finish()).status, len(shop.keys)) == ("completed", 1)


@pytest.mark.asyncio
@pytest.mark.parametrize(("is_cancelled", "charges"), [(True, 1), (False, 2)])
async def test_a_success_in_an_unfinished_turn_is_repeated_only_once_its_caller_has_left(
    world, is_cancelled, charges
):
    world.blocking = False
    shop = Shop()
    saga = await shop.start(world)
    turn = asyncio.create_task(saga.call_all([Call("charge"), Call("wait")]))
    while world.rows["s"][-1].kind != "outcome":  # noqa: ASYNC110
        await asyncio.sleep(0)
    if is_cancelled:
        turn.cancel()
    await saga.call("charge")
    turn.cancel()
    await asyncio.wait([turn])
    assert len(shop.keys) == charges
