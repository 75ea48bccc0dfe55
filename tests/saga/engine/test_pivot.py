"""Nothing irreversible before all else is settled, and nothing undone after it."""

import asyncio
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

import pytest
from tests.messages import assert_message

from sagaproof.saga import ABSENT, AsyncRuntime, Call, Found, Outcome, PivotView, Retry, Runtime, Saga, Tool

if TYPE_CHECKING:
    from tests.saga.conftest import World


def start(world: World, *, before_pivot: Callable[[PivotView], Any] | None = None, **mail: Any) -> Saga:
    tools = [
        world.tool("credit", 4, undo=world.undo_by_ref),
        world.tool("note", 3, undo=world.undo_by_ref, forward_only=True),
        world.tool("stamp", 2),
        world.tool("mail", 5, **mail),
    ]
    runtime = Runtime(
        tools, journal=world, desk=world, desk_retry=Retry(2, wait_s=0), before_pivot=before_pivot
    )
    return runtime.start("order")


def call(saga: Saga, tool: str, what: str = "w") -> Outcome:
    return saga.call(tool, {"what": what}).outcome


def test_an_irreversible_call_waits_until_nothing_is_unknown(world: World) -> None:
    world.lasting = {"credit": "lost/all"}
    saga = start(world)
    assert call(saga, "credit") is Outcome.UNKNOWN
    assert call(saga, "mail") is Outcome.FAILED
    world.lasting = {}
    assert call(saga, "credit") is Outcome.OK  # the same intent again
    assert call(saga, "mail") is Outcome.OK


def test_an_irreversible_call_goes_alone_in_its_turn(world: World) -> None:
    results = start(world).call_all([Call("credit", {"what": "c"}), Call("mail", {"what": "m"})])
    assert [result.outcome for result in results] == [Outcome.OK, Outcome.FAILED]


def test_the_agent_hears_of_a_call_that_was_not_applied_before_the_irreversible_one(world: World) -> None:
    tools = [
        world.tool("credit", 4, undo=world.undo_by_ref, fence=lambda _step: fences.pop(0)()),
        world.tool("mail", 5),
    ]
    fences: list[Callable[[], None]] = [_fail, _fail, _fail, lambda: None]
    saga = Runtime(tools, journal=world, desk=world).start("order")
    world.lasting = {"credit": "down/all"}
    assert call(saga, "credit") is Outcome.UNKNOWN
    refused = saga.call("mail", {"what": "m"})
    assert refused.outcome is Outcome.FAILED
    assert_message(refused.text, "credit (call_1)")
    assert call(saga, "mail") is Outcome.OK


def _fail() -> None:
    raise TimeoutError


@pytest.mark.parametrize(
    ("said", "outcome"), [(None, Outcome.OK), ("no stock", Outcome.FAILED), (False, Outcome.FAILED)]
)
def test_the_users_check_holds_an_irreversible_call_back(
    world: World, said: object, outcome: Outcome
) -> None:
    seen: list[PivotView] = []

    def check(view: PivotView) -> Any:
        seen.append(view)
        return said

    saga = start(world, before_pivot=check)
    call(saga, "credit")
    assert call(saga, "mail") is outcome
    assert (seen[0].tool, [step.ref for step in seen[0].done]) == ("mail", ["credit-1"])


def test_a_check_that_fails_does_not_count_as_approval(world: World) -> None:
    assert call(start(world, before_pivot=lambda _view: 1 / 0), "mail") is Outcome.FAILED
    assert world.effects == []


def test_past_the_pivot_only_calls_without_an_undo_are_allowed(world: World) -> None:
    saga = start(world)
    call(saga, "mail")
    assert call(saga, "credit") is Outcome.FAILED
    assert call(saga, "note") is Outcome.OK
    assert call(saga, "stamp") is Outcome.OK
    assert saga.finish().status == "escalated"  # the credit was wanted, and is not there


def test_a_failure_past_the_pivot_that_was_made_good_is_none(world: World) -> None:
    saga = start(world)
    call(saga, "mail")
    world.lasting = {"stamp": "refuse/all"}
    assert call(saga, "stamp") is Outcome.FAILED
    world.lasting = {}
    assert call(saga, "stamp") is Outcome.OK
    assert saga.finish().status == "completed"


def test_a_failure_past_the_pivot_is_escalated(world: World) -> None:
    saga = start(world)
    call(saga, "credit")
    call(saga, "mail")
    world.lasting = {"stamp": "refuse/all"}
    call(saga, "stamp")
    ending = saga.finish()
    assert ending.status == "escalated"
    assert ending.case is not None
    assert ending.case.pivot == "call_2"
    assert world.undos == []


def test_giving_up_past_the_pivot_undoes_nothing(world: World) -> None:
    saga = start(world)
    call(saga, "credit")
    call(saga, "mail")
    assert saga.give_up("changed my mind").status == "escalated"
    assert world.undos == []


def test_an_irreversible_call_of_unknown_outcome_is_the_pivot(world: World) -> None:
    saga = start(world)
    call(saga, "credit")
    world.lasting = {"mail": "lost/all"}
    assert call(saga, "mail") is Outcome.UNKNOWN
    assert call(saga, "credit", "more") is Outcome.FAILED
    assert saga.give_up().status == "escalated"
    assert world.undos == []


def test_a_refused_irreversible_call_is_not_a_pivot(world: World) -> None:
    saga = start(world)
    call(saga, "credit")
    world.lasting = {"mail": "refuse/all"}
    assert call(saga, "mail") is Outcome.FAILED
    assert saga.give_up().status == "compensated"
    assert world.undos == ["credit-1"]


@pytest.mark.parametrize("fault", ["late/all", "down/all", "lost/all"])
def test_a_fence_resolves_an_ambiguous_pivot(world: World, fault: str) -> None:
    saga = start(world, fence=world.fence)
    call(saga, "credit")
    world.lasting = {"mail": fault}
    call(saga, "mail")
    happened = fault == "lost/all"
    assert (saga.give_up().status == "escalated") is happened
    world.settle()
    assert any(effect.name == "mail" for effect in world.effects) is happened


def test_an_unknown_irreversible_call_is_looked_up_once_more_when_the_saga_is_given_up(world: World) -> None:
    seen = iter([ABSENT, Found({"id": "mail-1"})])
    saga = start(world, lookup=lambda _step: next(seen))
    world.lasting = {"mail": "lost/all"}
    assert call(saga, "mail") is Outcome.UNKNOWN
    ending = saga.give_up()
    assert [step.outcome for step in ending.steps] == ["ok"]


def assert_refusal(world, result, why, *values):
    """A later release finds the refusal in the journal by `why`, so that must not change."""
    [note] = [record.body for record in world.rows["order"] if "why" in record.body]
    assert (result.outcome, note["why"]) == (Outcome.FAILED, why)
    assert_message(result.text, *values)


def test_a_refusal_names_the_tool_that_was_not_called_alone(world):
    results = start(world).call_all([Call("credit", {"what": "c"}), Call("mail", {"what": "m"})])
    assert_refusal(world, results[1], "not-alone", "mail")


def test_a_refusal_names_each_call_of_unknown_outcome(world):
    world.lasting = {"credit": "lost/all", "stamp": "lost/all"}
    saga = start(world)
    call(saga, "credit")
    call(saga, "stamp")
    names = "credit (call_1), stamp (call_2)"
    assert_refusal(world, saga.call("mail", {"what": "m"}), f"unknown: {names}", names)


def test_a_refusal_names_each_call_that_turns_out_to_have_failed(world):
    tools = [world.tool("stamp", 2, fence=world.fence), world.tool("mail", 5)]
    saga = Runtime(tools, journal=world, desk=world).start("order")
    world.lasting = {"stamp": "late/all", "fence stamp": "down/all"}
    call(saga, "stamp", "a")
    call(saga, "stamp", "b")
    world.lasting = {}
    names = "stamp (call_1), stamp (call_2)"
    assert_refusal(world, saga.call("mail", {"what": "m"}), f"failed: {names}", names)


def test_a_refusal_names_each_call_that_another_task_is_making(world):
    async def run():
        arrived, may_return = asyncio.Queue(), asyncio.Event()

        async def stamp(what: str):
            arrived.put_nowait(what)
            await may_return.wait()

        async def mail():
            pytest.fail("the mail was sent")

        tools = [Tool(stamp, effect="convergent"), Tool(mail, effect="irreversible")]
        saga = AsyncRuntime(tools, journal=world, desk=world).start("order")
        tasks = []
        for what in "ab":
            tasks.append(asyncio.create_task(saga.call("stamp", {"what": what})))
            await arrived.get()
        result = await saga.call("mail", {})
        may_return.set()
        await asyncio.gather(*tasks)
        return result

    assert_refusal(world, asyncio.run(run()), "in-flight: call_1, call_2", "call_1, call_2")


@pytest.mark.parametrize(
    ("check", "reason"),
    [(lambda _view: "no stock", "no stock"), (lambda _view: {}["stock"], "KeyError: 'stock'")],
    ids=["objection", "exception"],
)
def test_a_refusal_quotes_the_users_check(world, check, reason):
    result = start(world, before_pivot=check).call("mail", {"what": "m"})
    assert_refusal(world, result, f"before-pivot: {reason}", "mail", reason)


def test_the_users_check_sees_the_saga_and_the_requested_call(world):
    seen = []
    runtime = Runtime([world.tool("mail", 5)], journal=world, before_pivot=seen.append)
    call(runtime.start("order", goal="apologize"), "mail", "sorry")
    assert seen == [PivotView("order", "apologize", "mail", {"what": "sorry"}, ())]


def test_the_users_check_may_pause_the_agent(world):
    interrupt = type("GraphInterrupt", (Exception,), {"__module__": "langgraph.errors"})

    def ask_a_person(_view):
        raise interrupt

    with pytest.raises(interrupt):
        call(start(world, before_pivot=ask_a_person), "mail")
    assert world.effects == []


@pytest.mark.parametrize(
    ("calls", "outcome"),
    [
        pytest.param(["a lost", "a"], Outcome.OK, id="the same call works later"),
        pytest.param(["a lost", "b", "a"], Outcome.OK, id="it works after another call"),
        pytest.param(["a lost", "b"], Outcome.FAILED, id="another call works later"),
        pytest.param(["a", "b", "a lost"], Outcome.FAILED, id="the same call has worked before"),
        pytest.param(["b", "a", "c", "a lost"], Outcome.FAILED, id="it has worked between others"),
    ],
)
def test_a_lost_convergent_call_holds_the_pivot_back_until_it_is_made_again(world, calls, outcome):
    saga = start(world)
    for one in calls:
        world.lasting = {"stamp": "lost/all"} if one.endswith("lost") else {}
        call(saga, "stamp", one[0])
    assert call(saga, "mail") is outcome


@pytest.mark.parametrize(("tool", "outcome"), [("stamp", Outcome.OK), ("credit", Outcome.FAILED)])
def test_an_equal_call_of_the_same_turn_makes_up_only_for_a_convergent_one(world, tool, outcome):
    saga = start(world)
    saga._core.origins = {call_id: {"message": "one response"} for call_id in ("first", "second")}
    world.lasting = {tool: "lost/all"}
    saga.call(tool, {"what": "w"}, "first")
    world.lasting = {}
    saga.call(tool, {"what": "w"}, "second")
    assert call(saga, "mail") is outcome
