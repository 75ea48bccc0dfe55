"""One response is held back while concurrent calls go on. See also `tests/generated/test_fan_outs.py`."""

import asyncio
import inspect
import logging
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from tests.campaigns import explored, fixes_of, found, problems, text_of
from tests.generated.fan_outs import AsyncBoard, Board, campaign_of, raise_first

from sagaproof import Script, ToolCall, explore, observed, write
from sagaproof._model.event import Responded

log = logging.getLogger("held")
log.propagate = False

WRONG_ORDER = {"wrong-compensation-order"}
LEFT_RUNNING = "board.create.2=422,board.create.3=held"
board, plain_board = AsyncBoard(), Board()


def campaign(saga, plan=None, **options):
    kind = AsyncBoard if inspect.iscoroutinefunction(saga) or "agent" in options else Board
    system = observed(kind, name="board", writes=[write("create", undo="delete")])
    options = {"level": "basic", "faults": 1, "families": ["rejection"], **options}
    return explored(explore(systems=[system], **options)(saga), plan)


@pytest.mark.sampled(1)
@pytest.mark.parametrize("fan_out", ["gather", "pool_results"])
def test_a_sibling_that_is_left_running_replays_and_gets_its_own_fix(fan_out):
    searched = campaign_of("mock_object", fan_out, waits=False)
    assert ("no-silent-residue", LEFT_RUNNING) in found(searched)
    [fix] = fixes_of(searched)
    assert "wait until each concurrent call has ended" in fix
    assert "best_effort" not in fix
    replays = [campaign_of("mock_object", fan_out, waits=False, plan=LEFT_RUNNING) for _ in range(3)]
    assert len({tuple(event.point for event in one.replayed.of(Responded)) for one in replays}) == 1
    assert problems(replays[0]) == {"missing-compensation"}
    assert "the response to 3 arrives" in text_of(searched)


@pytest.mark.parametrize("fan_out", ["gather", "pool_results"])
def test_undos_that_are_sent_at_once_get_their_own_fix(fan_out):
    searched = campaign_of("own_class", fan_out, "all-at-once")
    [fix] = fixes_of(searched)
    assert "wait for the response" in fix
    assert "without waiting for the compensation" in " ".join(text_of(searched).split())


@pytest.mark.parametrize("fan_out", ["gather", "pool_results"])
def test_the_undos_of_independent_steps_may_be_sent_at_once(fan_out):
    options = {"faults": 1, "families": ["rejection"], "independent": ["board.create"]}
    assert problems(campaign_of("own_class", fan_out, "all-at-once", **options)) == set()


async def in_sequence(make):
    await make("a")
    await make("b")


async def with_deadlines(make):
    await asyncio.wait_for(make("a"), 5)
    await asyncio.wait_for(make("b"), 5)


async def in_awaited_tasks(make):
    await asyncio.create_task(make("a"))
    await asyncio.gather(make("b"))


async def beside_a_task(make):
    task = asyncio.create_task(make("a"))
    await asyncio.sleep(1)
    try:
        await make("b")
    finally:
        await task


async def after_the_result_of_a_sibling(make):
    first = asyncio.create_task(make("a"))

    async def second():
        await make(f"below {await first}")

    await asyncio.gather(first, second())


def undone_in_order(steps):
    async def saga():
        made = []

        async def make(text):
            made.append(await board.create(text))
            return made[-1]

        try:
            await steps(make)
            await board.create("last")
        except Exception:
            for card in made:
                await board.delete(card)
            raise

    return campaign(saga)


@pytest.mark.parametrize(
    ("steps", "expected"),
    [
        (in_sequence, WRONG_ORDER),
        (with_deadlines, WRONG_ORDER),
        (in_awaited_tasks, WRONG_ORDER),
        (after_the_result_of_a_sibling, WRONG_ORDER),
        (beside_a_task, set()),
    ],
)
def test_steps_have_an_order_if_one_waits_for_the_other(steps, expected):
    assert problems(undone_in_order(steps)) == expected


@pytest.mark.parametrize("steps", [in_sequence, with_deadlines, in_awaited_tasks])
def test_a_sequential_saga_has_one_run_for_each_fault(steps):
    assert undone_in_order(steps).runs == 1 + 3


@pytest.mark.parametrize("waits", ["result", "shutdown"])
def test_jobs_have_an_order_if_one_is_submitted_after_the_other_has_ended(waits):
    def saga():
        made = []
        for text in ("a", "b"):
            pool = ThreadPoolExecutor(2)
            job = pool.submit(lambda text=text: made.append(plain_board.create(text)))
            job.result() if waits == "result" else pool.shutdown()
        try:
            plain_board.create("last")
        except Exception:
            for card in made:
                plain_board.delete(card)
            raise

    assert problems(campaign(saga, "board.create.3=422")) == WRONG_ORDER


@pytest.mark.parametrize(
    ("workers", "has_lock", "expected"), [(1, False, set()), (2, True, set()), (2, False, WRONG_ORDER)]
)
def test_undos_in_a_pool_keep_their_order_if_they_run_one_at_a_time(workers, has_lock, expected):
    def saga():
        made, slots = [], threading.Semaphore(1 if has_lock else 2)

        def undo(card):
            with slots:
                plain_board.delete(card)

        try:
            for text in ("a", "b", "last"):
                made.append(plain_board.create(text))  # noqa: PERF401  # a failure must keep the earlier ones
        except Exception:
            with ThreadPoolExecutor(workers) as pool:
                list(pool.map(undo, made[::-1]))
            raise

    assert problems(campaign(saga)) == expected


@pytest.mark.parametrize(("reports", "level"), [(False, "basic"), (True, "basic"), (True, "standard")])
def test_a_cancelled_sibling_has_an_unknown_outcome(reports, level):
    async def saga():
        made, result = [], "completed"

        async def make(text):
            made.append(await board.create(text))

        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(make("a"))
                group.create_task(make("b"))
        except* Exception:
            for card in made:
                await board.delete(card)
            if reports:
                log.exception("a call of create may have been applied")
            result = "compensated"
        return result

    replayed = campaign(saga, "board.create.1=422,board.create.2=held", level=level)
    assert problems(replayed) == (set() if reports else {"unknown-outcome"})
    assert all("is cancelled because a concurrent call has failed" in fix for fix in fixes_of(replayed))


@pytest.mark.parametrize("has_deadline", [False, True])
@pytest.mark.parametrize(
    ("cancels", "expected"),
    [("before", set()), ("after", {"missing-compensation"}), ("never", {"missing-compensation"})],
)
def test_a_sibling_has_to_be_cancelled_before_the_rollback_begins(cancels, has_deadline, expected):
    async def make(text):
        await (asyncio.wait_for(board.create(text), 30) if has_deadline else board.create(text))

    async def build():
        first = await board.create("first")
        tasks = [asyncio.create_task(make(text)) for text in "ab"]
        try:
            await asyncio.gather(*tasks)
        except Exception:
            log.exception("a call of create may have been applied")
            if cancels == "before":
                tasks[1].cancel()
            await board.delete(first)
            if cancels == "after":
                tasks[1].cancel()
            raise

    def saga():
        asyncio.run(build())  # at its end, this cancels the tasks that are left

    system = observed(AsyncBoard, name="board", writes=[write("create", undo="delete")])
    replayed = explored(explore(systems=[system], level="basic")(saga), LEFT_RUNNING)
    assert problems(replayed) == expected
    assert all("wait until each concurrent call has ended" in fix for fix in fixes_of(replayed))


def test_a_step_that_undoes_itself_after_the_rollback_is_out_of_order():
    async def saga():
        has_failed = False

        async def make(text):
            card = await board.create(text)
            if has_failed:
                await board.delete(card)

        first = await board.create("first")
        try:
            await asyncio.gather(make("a"), make("b"))
        except Exception:
            has_failed = True
            await board.delete(first)
            raise

    replayed = campaign(saga, LEFT_RUNNING)
    assert problems(replayed) == WRONG_ORDER
    assert "wait until each concurrent call has ended" in fixes_of(replayed)[0]


def test_what_a_saga_does_may_depend_on_the_order_of_the_responses():
    async def saga():
        cards = [await card for card in asyncio.as_completed([board.create(text) for text in "abcd"])]
        await board.create(" then ".join(card.upper() for card in cards))

    assert campaign(saga, "").replayed.calls[-1].first.args == {
        "text": "CARD_A then CARD_B then CARD_C then CARD_D"
    }
    held = campaign(saga, "board.create.1=held")
    assert held.replayed.calls[-1].first.args == {"text": "CARD_B then CARD_C then CARD_D then CARD_A"}
    assert problems(held) == set()


@pytest.mark.parametrize("pause", [0, 0.1])
def test_a_hold_trips_no_deadline_of_a_saga_that_polls(pause):
    async def saga():
        async with asyncio.timeout(1):
            tasks = [asyncio.create_task(board.create(text)) for text in "ab"]
            while not all(task.done() for task in tasks):  # noqa: ASYNC110
                await asyncio.sleep(pause)

    history = campaign(saga, "board.create.1=held").replayed
    assert [response.call for response in history.of(Responded)] == [1, 0]
    assert history.ending.how == "returned"


def test_wrapped_functions_are_held_too():
    async def create(text):
        return {"id": f"card_{text}"}

    async def delete(id):  # noqa: A002  # the name of the ref
        pass

    @explore(level="basic", faults=1, families=["rejection"])
    async def test(world):
        undo = world.tool(delete, effect="compensable", ref="id")
        step, made = world.tool(create, effect="compensable", undo=undo, ref="id"), []

        async def make(text):
            made.append((await step(text))["id"])

        try:
            await asyncio.gather(make("a"), make("b"))
        except Exception:
            for card in made.copy():
                await undo(card)
            raise

    assert ("no-silent-residue", "tools.create.1=422,tools.create.2=held") in found(explored(test))


def test_a_response_arrives_although_a_sibling_waits_for_a_lock_of_its_thread():
    def saga():
        lock = threading.Lock()

        def make(text):
            with lock:
                plain_board.create(text)

        with ThreadPoolExecutor(2) as pool:
            list(pool.map(make, "ab"))

    history = campaign(saga, "board.create.1=held").replayed
    assert [response.call for response in history.of(Responded)] == [0, 1]


def test_an_operation_can_be_excluded_from_holds():
    options = {"faults": 1, "families": ["rejection"], "exclude": {"board.create=held": "tested elsewhere"}}
    assert campaign_of("own_class", "gather", **options).runs == 1 + 5


@pytest.mark.parametrize("slots", [1, 3])
@pytest.mark.parametrize(("cleans_up", "expected"), [(True, set()), (False, {"missing-compensation"})])
def test_concurrent_items_of_a_job_are_judged_one_by_one(slots, cleans_up, expected):
    async def job():
        free = asyncio.Semaphore(slots)

        async def item(name):
            async with free:
                card = None
                try:
                    card = await board.create(f"{name}-front")
                    await board.create(f"{name}-back")
                except Exception:
                    log.exception("%s is skipped", name)
                    if card and cleans_up:
                        await board.delete(card)

        await asyncio.gather(*map(item, "abc"))

    assert problems(campaign(job)) == expected


@pytest.mark.parametrize("has_group", [False, True])
def test_a_job_that_gives_up_does_not_pass_for_one_that_skips_an_item(has_group):
    async def make(text):
        await board.create(text)

    async def in_a_group():
        async with asyncio.TaskGroup() as group:
            for text in "abc":
                group.create_task(make(text))

    async def job():
        try:
            await (in_a_group() if has_group else asyncio.gather(*map(make, "abc")))
        except Exception:
            log.exception("the job has failed")

    assert problems(campaign(job)) == {"missing-compensation"}


def agent_campaign(turn, sides, waits):
    class Agent:
        def __init__(self):
            self.made = []

        async def call(self, tool, args, call_id):  # noqa: ARG002  # the protocol of a dispatcher
            async def make(side):
                self.made.append(await board.create(f"{args['name']}-{side}"))

            raise_first(await asyncio.gather(*map(make, sides), return_exceptions=waits))

        async def give_up(self):
            await asyncio.gather(*map(board.delete, self.made))
            return "compensated"

        async def finish(self):
            return "completed"

    def set_up():
        pass

    return campaign(set_up, agent=Agent, scripts=[Script("print", (turn,), is_cut=False)])


def test_parallel_tool_calls_are_not_held_and_may_be_undone_at_once():
    turn = tuple(ToolCall("print_card", {"name": name}, f"call_{name}") for name in "abc")
    searched = agent_campaign(turn, ["front"], waits=False)
    assert (problems(searched), searched.runs) == (set(), 1 + 3)


@pytest.mark.parametrize(("waits", "expected"), [(True, set()), (False, {"missing-compensation"})])
def test_the_calls_within_a_tool_are_held(waits, expected):
    turn = ToolCall("print_card", {"name": "a"}, "call_a")
    assert problems(agent_campaign(turn, ["front", "back"], waits)) == expected
