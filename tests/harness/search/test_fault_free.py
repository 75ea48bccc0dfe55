"""The run without a fault is looked at by itself: what it lacks is told, since it is no finding."""

import asyncio
from collections.abc import Callable
from typing import Any

import httpx
from tests.messages import assert_message, raises_message

from sagaproof._checks.catalogue import checks
from sagaproof._drivers.callable import CallableDriver
from sagaproof._drivers.tool_dispatcher import FedDriver
from sagaproof._intercept.direct import ToolError
from sagaproof._model.claim import Claim, Ending
from sagaproof._model.event import Ended
from sagaproof._model.history import History
from sagaproof._model.plan import EMPTY
from sagaproof._model.script import OPAQUE, Answer, Script, ToolCall
from sagaproof._search.explorer import explore
from sagaproof._search.fault_free import require_deterministic
from sagaproof._search.settings import Settings
from sagaproof._search.subject import Subject
from sagaproof.errors import NotDeterministic
from sagaproof_fakes.crm import Crm


def notes_of(body: Callable[[Any], Any]) -> list[str]:
    subject = Subject("it", CallableDriver(body), {"crm": Crm()}, checks())
    return explore(subject, Settings(faults=1)).notes


def test_a_failure_without_a_fault_names_the_refused_call() -> None:
    def body(world: Any) -> str:
        try:
            world.direct.crm.set_ticket_status(ticket_id="9104", status="solved")
        except ToolError, OSError:
            return "refused"
        return "completed"

    (note,) = [note for note in notes_of(body) if "without any fault" in note]
    assert_message(note, "refused", "crm.set_ticket_status.1", "404")


def test_a_run_that_was_stopped_is_not_called_a_difference_of_the_saga() -> None:
    def run(ending: Ending) -> History:
        return History(OPAQUE, EMPTY, [Ended(0.0, ending)], operations={}, tables={}, injected={})

    ended = run(Ending("returned", Claim.COMPLETED))
    hung = run(Ending("hung", None, where="hung for 10 s of real time at shop.py:3"))

    with raises_message(NotDeterministic, "10 s", "shop.py:3"):
        require_deterministic(hung, ended)
    require_deterministic(hung, hung)


def test_a_saga_that_completes_gets_no_such_note() -> None:
    def body(world: Any) -> None:
        world.crm.add_ticket("9104")
        world.direct.crm.set_ticket_status(ticket_id="9104", status="solved")

    # That note names the outcome.
    assert not [note for note in notes_of(body) if "completed" in note]


def test_steps_that_overlap_have_no_order_that_a_campaign_could_miss() -> None:
    async def overlapping(world: Any) -> str | None:
        world.crm.add_ticket("9104")

        async def send(method: str, url: str, body: dict[str, str] | None = None, key: str = "") -> None:
            async with httpx.AsyncClient(timeout=3) as http:
                answer = await http.request(method, url, json=body, headers={"Idempotency-Key": key})
                answer.raise_for_status()

        ticket = "https://crm.test/tickets/9104"
        steps = (
            send("PUT", f"{ticket}/status", {"status": "solved"}, "k1"),
            send("PUT", f"{ticket}/assignee", {"assignee": "ann"}, "k2"),
        )
        failed = [r for r in await asyncio.gather(*steps, return_exceptions=True) if r is not None]
        if not failed:
            return None
        for name, key in (("set_ticket_status", "k1"), ("assign_ticket", "k2")):
            await send("POST", f"https://crm.test/operations/{name}/{key}/undo")
        return "compensated"

    settings = Settings(faults=1, families=("rejection", "silence", "late effect", "duplicate"))
    subject = Subject("it", CallableDriver(overlapping), {"crm": Crm()}, checks())
    campaign = explore(subject, settings)

    assert campaign.facts is not None
    assert len(campaign.facts.undone) == 2
    assert [text for text in campaign.incomplete if "reverse-order" in text] == []


def incomplete_of(body: Callable[[Any], Any]) -> list[str]:
    subject = Subject("it", CallableDriver(body), {"crm": Crm()}, checks())
    return explore(subject, Settings(faults=1)).incomplete


def test_a_body_that_raises_without_any_fault_is_incomplete_and_says_what_and_where() -> None:
    def after_a_call(world: Any) -> None:
        world.crm.add_ticket("9104")
        world.direct.crm.get_ticket(ticket_id="9104")["nokey"]

    def before_any(world: Any) -> None:
        world.crm.add_tikcet("9104")

    (first,) = [text for text in incomplete_of(after_a_call) if "without any fault" in text]
    assert_message(first, "KeyError", "'nokey'")
    assert "test_fault_free.py:" in first
    (second,) = incomplete_of(before_any)
    assert "add_tikcet" in second


def test_an_answer_that_lacks_what_the_script_needs_makes_the_agent_give_up_under_a_fault() -> None:
    class Agent:
        def __init__(self, world: Any) -> None:
            self.crm = world.direct.crm

        def call(self, tool: str, args: dict[str, Any], _call_id: str) -> Any:
            return getattr(self.crm, tool)(**args)

        def give_up(self) -> str:
            return "refused"

        def finish(self) -> str:
            return "completed"

    def make(world: Any) -> Agent:
        world.crm.add_ticket("9104")
        return Agent(world)

    script = Script(
        "read, note",
        (
            ToolCall("get_ticket", {"ticket_id": "9104"}),
            ToolCall("add_note", {"ticket_id": Answer(1, "id"), "text": "seen"}),
        ),
    )
    subject = Subject("it", FedDriver(make), {"crm": Crm()}, checks(), scripts=(script,))
    campaign = explore(subject, Settings(faults=1))

    assert campaign.errors == []
    assert campaign.levels[1].complete


def test_an_error_after_a_refusal_quotes_the_refusal() -> None:
    def body(_world: Any) -> None:
        httpx.get("https://crm.test/tickets/9104").raise_for_status()

    first = incomplete_of(body)[0]
    assert_message(
        first,
        "HTTPStatusError",
        "'404 Not Found'",
        "crm.get_ticket.1",
        "404",
        "'9104'",
        varying=r"Client error .* url",
    )
    assert "\n" not in first
