"""After a restart a saga goes on where its journal ends: once, in order, and never forward from an unwind."""

import logging
from typing import TYPE_CHECKING, Any

import pytest
from tests.messages import assert_any_message, assert_message, raises_message
from tests.saga.conftest import Crash

from sagaproof.saga import ABSENT, NotApplied, Outcome, Record, Retry, Runtime, SagaMisuse, UnreadableJournal

if TYPE_CHECKING:
    from tests.saga.conftest import World


def runtime(world: World, *names: str, **options: Any) -> Runtime:
    usual: dict[str, Any] = {"undo": world.undo_by_ref}
    tools = [world.tool(name, 4, **{**usual, **options}) for name in names or ("a", "b")]
    return Runtime(tools, journal=world, desk=world, desk_retry=Retry(2, wait_s=0))


def die(world: World, crash: type[BaseException], point: str, **options: Any) -> None:
    """Do a and b, give up, and die just after this point is met."""
    world.lasting = {point: "die-after/all"}
    with pytest.raises(crash):
        give_up_after_two(runtime(world, **options))
    world.lasting = {}


def give_up_after_two(fresh: Runtime) -> None:
    saga = fresh.start("order", goal="credit")
    for name in ("a", "b"):
        saga.call(name, {"what": name})
    saga.give_up("no stock")


def kinds(world: World) -> list[str]:
    return [record.kind for record in world.rows["order"]]


def test_an_id_that_is_in_use_cannot_be_started_again(world: World) -> None:
    runtime(world).start("order").finish()
    with pytest.raises(SagaMisuse, match="order"):
        runtime(world).start("order")


def test_running_saga_is_returned_without_repeating_calls(world: World, crash: type[BaseException]) -> None:
    die(world, crash, "b")
    (saga,) = runtime(world).recover()
    assert saga.call("a", {"what": "a"}).ok
    assert saga.call("b", {"what": "b"}).ok
    assert [effect.name for effect in world.effects] == ["a", "b"]
    assert saga.finish().status == "completed"


def test_interrupted_call_is_looked_up_but_not_fenced(world: World, crash: type[BaseException]) -> None:
    hooks: dict[str, Any] = {"lookup": world.look_up, "fence": world.fence}
    die(world, crash, "b", **hooks)
    runtime(world, **hooks).recover()
    assert kinds(world)[-1] == "outcome"
    assert "fence b" not in world.points


def test_absent_call_is_resent_with_its_key(world: World, crash: type[BaseException]) -> None:
    world.lasting = {"a": "die-before/all"}
    with pytest.raises(crash):
        runtime(world).start("order").call("a", {"what": "a"}, call_id="x")
    world.lasting = {}
    (saga,) = runtime(world, lookup=lambda _step: ABSENT).recover()
    assert saga.call("a", {"what": "a"}, call_id="x").ok
    assert [effect.key for effect in world.effects] == ["order/x"]


def test_rejection_after_a_restart_leaves_the_outcome_unknown(
    world: World, crash: type[BaseException]
) -> None:
    die(world, crash, "a")
    (saga,) = runtime(world).recover()
    world.lasting = {"a": "refuse/all"}
    assert saga.call("a", {"what": "a"}).outcome is Outcome.UNKNOWN


def test_an_open_call_is_not_sent_again_where_keys_are_not_honoured(
    world: World, crash: type[BaseException]
) -> None:
    world.keyed = False
    die(world, crash, "a", key=False)
    (saga,) = runtime(world, key=False).recover()
    assert saga.call("a", {"what": "a"}).outcome is Outcome.UNKNOWN
    assert len(world.effects) == 1


@pytest.mark.parametrize("point", ["journal unwinding", "journal undoing", "undo b", "journal undone"])
def test_interrupted_compensation_never_resumes_forward(
    world: World, crash: type[BaseException], point: str
) -> None:
    die(world, crash, point)
    assert runtime(world).recover() == []
    assert world.undos == ["b-2", "a-1"]
    ending = runtime(world).saga("order").ending
    assert ending is not None
    assert (ending.status, ending.cause) == ("compensated", "no stock")


def test_an_undo_that_was_given_up_before_the_restart_is_not_tried_after_it(
    world: World, crash: type[BaseException]
) -> None:
    world.plan = {}
    die(world, crash, "journal undo-failed", undo=_refuse)
    runtime(world).recover()
    assert world.undos == ["a-1"]
    assert [step.undo for step in world.cases["order/case"].steps] == ["undone", "failed"]


def _refuse(_step: object, *, key: str) -> None:
    raise NotApplied(key)


def test_non_idempotent_undo_is_not_resent_after_a_restart(world: World, crash: type[BaseException]) -> None:
    options: dict[str, Any] = {"undo": world.undo_each_time}
    die(world, crash, "undo b", **options)
    runtime(world, **options).recover()
    assert world.undos == ["b-2", "a-1"]
    assert [step.undo for step in world.cases["order/case"].steps] == ["undone", "unknown"]


def test_recovering_again_adds_nothing(world: World, crash: type[BaseException]) -> None:
    die(world, crash, "undo b")
    runtime(world).recover()
    before = (kinds(world), list(world.undos))
    assert runtime(world).recover() == []
    assert (kinds(world), world.undos) == before


def test_ending_is_rebuilt_from_the_journal(world: World) -> None:
    saga = runtime(world).start("order")
    saga.call("a", {"what": "a"})
    assert saga.give_up("no stock") == runtime(world).saga("order").ending


def test_step_with_a_missing_tool_escalates(world: World, crash: type[BaseException]) -> None:
    die(world, crash, "journal unwinding")
    runtime(world, "a").recover()
    steps = world.cases["order/case"].steps
    assert [(step.tool, step.undo, step.note) for step in steps] == [
        ("a", "undone", ""),
        ("b", "failed", "no tool"),
    ]


def test_undelivered_case_is_sent_again(world: World, caplog: pytest.LogCaptureFixture) -> None:
    saga = runtime(world, undo=_refuse).start("order")
    saga.call("a", {"what": "a"})
    world.lasting = {"desk": "down/all"}
    with caplog.at_level(logging.ERROR):
        ending = saga.give_up()
    assert (ending.status, ending.case_sent) == ("escalated", False)
    assert_any_message(caplog.messages, "order/case")
    assert runtime(world).send_cases() == 1
    world.lasting = {}
    assert runtime(world).send_cases() == 0
    assert list(world.cases) == ["order/case"]
    assert runtime(world).saga("order").ending == saga.ending or not saga.ending.case_sent  # type: ignore[union-attr]


@pytest.mark.parametrize("send_again", [Runtime.send_cases, Runtime.recover])
@pytest.mark.parametrize(("fault", "attempts"), [("refuse/all", 1), ("down/all", 6)])
def test_resume_does_not_send_a_case_again_that_the_desk_rejected(world, fault, attempts, send_again):
    running = runtime(world, undo=_refuse)
    saga = running.start("order")
    saga.call("a", {"what": "a"})
    world.lasting = {"desk": fault}
    saga.give_up()
    assert [running.resume("order").ending.case_sent for _ in range(2)] == [False, False]
    assert world.points.count("desk") == attempts
    world.lasting = {}
    send_again(running)
    assert list(world.cases) == ["order/case"]


@pytest.mark.parametrize("effect", [4, 5])
@pytest.mark.parametrize(("hook", "point"), [("lookup", "look-up a"), ("fence", "fence a")])
def test_a_case_quotes_the_error_of_the_hook_that_left_a_call_unknown(world, effect, hook, point):
    hooks = {"lookup": world.look_up, "fence": world.fence}
    tool = world.tool("a", effect, **hooks, **({"undo": world.undo_by_ref} if effect == 4 else {}))
    world.lasting = {"a": "die-before/all", point: "down/all"}
    with pytest.raises(Crash):
        Runtime([tool], journal=world, desk=world).start("order").call("a", {"what": "a"})
    ending = Runtime([tool], journal=world, desk=world).resume("order").give_up("a restart")
    assert f"its {hook} failed: Http" in ending.case.text()


def test_a_case_quotes_both_the_error_of_a_call_and_that_of_its_lookup(world):
    world.lasting = {"a": "lost/all", "look-up a": "refuse/all"}
    saga = runtime(world, "a", lookup=world.look_up).start("order")
    saga.call("a", {"what": "a"})
    (step,) = saga.finish().case.steps
    assert_message(step.error, "TimeoutError: no answer", "Http")
    assert step.error.count("HTTP 400") == 1


def resumed_with_a_rejected_lookup(world):
    tools = [world.tool("a", 4, undo=world.undo_by_ref, lookup=world.look_up), world.tool("mail", 5)]
    world.lasting = {"a": "die-after/all"}
    with pytest.raises(Crash):
        Runtime(tools, journal=world, desk=world).start("order").call("a", {"what": "a"})
    world.lasting = {"look-up a": "refuse/all"}
    saga = Runtime(tools, journal=world, desk=world).resume("order")
    world.lasting = {}
    return saga


def test_finish_does_not_repeat_a_lookup_that_was_just_rejected(world):
    ending = resumed_with_a_rejected_lookup(world).finish()
    assert (ending.status, world.points.count("look-up a")) == ("escalated", 1)


def test_an_irreversible_call_repeats_a_rejected_lookup_only_when_it_is_requested_again(world):
    saga = resumed_with_a_rejected_lookup(world)

    assert not saga.call("mail", {"what": "mail"}, "mail").ok
    assert world.points.count("look-up a") == 1

    assert saga.call("mail", {"what": "mail"}, "mail").ok
    assert world.points.count("look-up a") == 2


def test_a_rejected_lookup_never_blocks_an_irreversible_call_for_good(world):
    saga = resumed_with_a_rejected_lookup(world)
    world.lasting = {"look-up a": "refuse/all"}
    for _ in range(2):  # the second refusal is not journalled
        saga.call("mail", {"what": "mail"}, "mail")
    world.lasting = {}

    assert [saga.call("mail", {"what": "mail"}, "mail").ok for _ in range(2)] == [False, True]


def test_recovery_sends_pending_cases(world: World) -> None:
    saga = runtime(world, undo=_refuse).start("order")
    saga.call("a", {"what": "a"})
    world.lasting = {"desk": "down/all"}
    saga.give_up()
    world.lasting = {}
    assert runtime(world).recover() == []
    assert list(world.cases) == ["order/case"]
    assert kinds(world)[-1] == "closed"


def test_delivered_case_is_not_sent_again(world: World, crash: type[BaseException]) -> None:
    world.lasting = {"journal case-sent": "die-after/all"}
    saga = runtime(world, undo=_refuse).start("order")
    saga.call("a", {"what": "a"})
    with pytest.raises(crash):
        saga.give_up()
    world.lasting = {}
    runtime(world).recover()
    assert world.points.count("desk") == 1
    assert kinds(world)[-1] == "closed"


def test_unreadable_saga_does_not_block_recovery_of_others(world: World) -> None:
    for name in ("one", "two", "three"):
        runtime(world).start(name)
    world.rows["two"].append(Record("from the future", {}))  # type: ignore[arg-type]
    with pytest.raises(ExceptionGroup, match="1 of 3") as caught:
        runtime(world).recover()
    assert "'two'" in str(caught.value.exceptions[0].__notes__)


def test_inconsistent_record_raises(world: World) -> None:
    runtime(world).start("order")
    world.rows["order"].append(Record("undoing", {"call_id": "none", "at": 0.0}))
    with raises_message(UnreadableJournal, "record 2", "'order'", "undoing"):
        runtime(world).saga("order")


def test_recovery_skips_a_busy_saga(world: World) -> None:
    first = runtime(world)
    saga = first.start("order")
    (again,) = first.recover()
    saga.call("a", {"what": "a"}, call_id="x")
    assert again.call("a", {"what": "a"}, call_id="x").ok
    assert len(world.effects) == 1
