"""Every note and incompleteness message has a snapshot and a row in docs/reference/errors.md."""

import asyncio
import inspect
import random
import re
import threading
from collections.abc import Callable
from functools import cache
from pathlib import Path
from types import SimpleNamespace
from typing import Any, Final

import httpx
import pytest
from tests.docs.explored import campaign_of
from tests.snapshot import FOLDER, require_kept

from sagaproof import Script, ToolCall, explore
from sagaproof._api.explored_test import exploration_of
from sagaproof._model.notice import skipped_checks
from sagaproof._report.build.scenario import build_scenario
from sagaproof._report.text.messages import notice_messages
from sagaproof._search.expected_findings import Outcome

PAGE: Final = "docs/reference/errors.md"
HERE: Final = Path(__file__).parent
PLACE: Final = re.compile(r"[^\s(]+\.py:\d+( < [^\s(]+\.py:\d+)*")
STANDS_FOR: Final = re.compile(r"\\?\b[A-Z]+(:[A-Z]+)?\b|\\\.\\\.\\\.")
TICKET: Final = "https://crm.test/tickets/9104"

# What a test may do wrong. All but the first differ from it in that alone. ------------------------------


def note(timeout: float | None = 5) -> None:
    httpx.post(f"{TICKET}/notes", json={"text": "x"}, timeout=timeout).raise_for_status()


def usual() -> None:
    note()


def has_no_timeout() -> None:
    note(timeout=None)


def asks_for_what_is_not_there() -> None:
    httpx.get(f"{TICKET}/nothing", timeout=5)
    note()


def leaves_a_thread() -> None:
    threading.Thread(target=threading.Event().wait, args=(0.5,), name="mailer", daemon=True).start()
    note()


async def leaves_a_task() -> None:
    note()
    left = asyncio.get_running_loop().create_task(asyncio.Event().wait(), name="mailer")
    await asyncio.sleep(0)
    assert not left.done()


def has_a_chance_of_its_own() -> None:
    random.Random()
    note()


def refuses() -> str:
    try:
        httpx.get(f"{TICKET}0", timeout=5).raise_for_status()
    except httpx.HTTPError:
        return "refused"
    return "completed"


def raises() -> None:
    httpx.get(f"{TICKET}0", timeout=5).raise_for_status()


def does_nothing() -> None:
    """Makes no call."""


def undoes_once() -> str:
    note = httpx.post(f"{TICKET}/notes", json={"text": "x"}, timeout=5).json()["id"]
    try:
        httpx.get(TICKET, timeout=5).raise_for_status()
    except httpx.HTTPError:
        httpx.delete(f"https://crm.test/notes/{note}", timeout=5).raise_for_status()
        return "compensated"
    return "completed"


class Agent:
    """Has two tools, of which one is called, and an undo that is not."""

    def __init__(self, world: Any) -> None:
        self.crm = world.direct.crm
        self.tools = [
            SimpleNamespace(name="set_ticket_status", undo=self.reopen),
            SimpleNamespace(name="assign"),
        ]

    def reopen(self) -> None:
        raise AssertionError

    def call(self, tool: str, args: dict[str, Any], _: str) -> Any:
        return getattr(self.crm, tool)(**args)

    def give_up(self) -> str:
        return "raised"

    def finish(self) -> str:
        return "completed"


SOLVE = Script("solve", (ToolCall("set_ticket_status", {"ticket_id": "9104", "status": "solved"}),))

CASES: Final[dict[str, tuple[Callable[[], Any], dict[str, Any]]]] = {
    "usual": (usual, {}),
    "no timeout": (has_no_timeout, {"families": ["silence"]}),
    "no route": (asks_for_what_is_not_there, {}),
    "thread left": (leaves_a_thread, {"faults": 0}),
    "task left": (leaves_a_task, {"faults": 0}),
    "chance": (has_a_chance_of_its_own, {}),
    "refuses without a fault": (refuses, {}),
    "raises without a fault": (raises, {}),
    "no call": (does_nothing, {}),
    "budget": (usual, {"runs": 3}),
    "all excluded": (usual, {"exclude": {"*": "OPS-7"}}),
    "check left out": (usual, {"skip_checks": {"terminates": "OPS-7"}}),
    "condition never met": (usual, {"when": {"crm.add_note=503": lambda _: False}}),
    "state never reached": (undoes_once, {"faults": 2, "require_sometimes": ["undo-retried"]}),
    "state that cannot be reached": (usual, {"require_sometimes": ["undo-retried"]}),
    "tools not tried": (usual, {"agent": Agent, "scripts": [SOLVE]}),
}


@cache
def lines_of(name: str) -> tuple[str, ...]:
    """What is told of a case, places aside."""
    body, options = CASES[name]

    def case(world: Any) -> Any:
        world.crm.add_ticket("9104")
        return None if "agent" in options else body()

    async def async_case(world: Any) -> Any:
        world.crm.add_ticket("9104")
        return await body()

    chosen = async_case if inspect.iscoroutinefunction(body) else case
    wanted: dict[str, Any] = {"faults": 1, "families": ["outage"]} | options
    exploration = exploration_of(explore(**wanted)(chosen))
    assert exploration is not None
    campaign = campaign_of(exploration)
    assert campaign.errors == []
    said = [f"incomplete: {line}" for line in campaign.incomplete]
    campaign.notices += skipped_checks(exploration.skip_checks)
    said += map(str, notice_messages(build_scenario(Outcome(campaign)), verbose=True))
    return tuple(PLACE.sub("FILE:LINE", line.replace(f"{HERE}/", "")) for line in said)


@pytest.mark.parametrize("name", CASES)
def test_it_is_told_in_the_words_that_are_kept(name: str) -> None:
    usual = () if name == "usual" else lines_of("usual")
    told = [line for line in lines_of(name) if line not in usual]
    assert told
    require_kept(f"notes/{name.replace(' ', '-')}", "\n".join(told))


def test_no_words_are_kept_that_nothing_says() -> None:
    assert {path.stem for path in (FOLDER / "notes").iterdir()} == {name.replace(" ", "-") for name in CASES}


def rows(text: str, heading: str) -> list[re.Pattern[str]]:
    """What stands in the first column below a heading; words in capitals, and dots, stand for anything."""
    section = text.partition(f"## {heading}\n")[2].partition("\n## ")[0]
    cells = re.findall(r"^\| (`.*?`) \| ", section, re.MULTILINE)
    said = [one for cell in cells for one in re.findall(r"`(.+?)`", cell)]
    return [re.compile(STANDS_FOR.sub(".+", re.escape(one))) for one in said]


@pytest.mark.parametrize(
    ("heading", "begins"),
    [("Incomplete", "incomplete: "), ("Warnings", "warning: "), ("Gaps", "gap: "), ("Notes", "note: ")],
)
def test_each_has_a_row(page: Callable[[str], Any], heading: str, begins: str) -> None:
    said = rows(page(PAGE).text, heading)
    kept = [
        line for path in Path(FOLDER / "notes").iterdir() for line in path.read_text("utf-8").splitlines()
    ]
    lines = [line.removeprefix(begins) for line in kept if line.startswith(begins)]
    assert [line for line in lines if not any(one.search(line) for one in said)] == []
