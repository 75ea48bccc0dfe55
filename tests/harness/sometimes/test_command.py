"""`sagaproof run --require-sometimes`, and what a scenario brings along of its own."""

import json
from typing import Any

import pytest
from tests.messages import assert_any_message

from sagaproof import Scenario
from sagaproof._cli import main as cli
from sagaproof._search.settings import Settings
from sagaproof.sometimes import Sometimes


def look(world: Any) -> str:
    """Reads, and is right under every fault."""
    world.crm.add_ticket("9104")
    try:
        world.direct.crm.get_ticket(ticket_id="9104")
    except Exception:  # noqa: BLE001
        return "refused"
    return "completed"


OWN = Sometimes("looked-twice", (("a look", bool), ("another", lambda history: len(history.calls) > 1)))


@pytest.fixture(autouse=True)
def scenario(monkeypatch: pytest.MonkeyPatch) -> None:
    one = Scenario("looks", "Looks.", ("crm",), body=look, sometimes=(OWN,), settings=Settings(faults=1))
    monkeypatch.setattr("sagaproof._cli.run.find_scenario", lambda _: one)


@pytest.mark.parametrize(
    ("arguments", "code"),
    [
        ([], 0),
        (["--require-sometimes", "none"], 0),
        (["--require-sometimes", "all"], 2),
        (["--require-sometimes", "looked-twice"], 2),
        (["--require-sometimes", "full-unwind, pivot-rejected"], 0),
    ],
)
def test_the_exit_code_tells_whether_what_is_required_was_reached(
    arguments: list[str], code: int, capsys: pytest.CaptureFixture[str]
) -> None:
    assert cli.main(["run", "looks", "-v", *arguments]) == code
    assert_any_message(capsys.readouterr().out.splitlines(), "1 of 2", "looked-twice (1/2)")


def test_a_name_that_is_not_there_is_an_error(capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main(["run", "looks", "--require-sometimes", "looked-thrice"]) == 3
    assert_any_message(capsys.readouterr().out.splitlines(), "'looked-thrice'", "'looked-twice'")


def test_json_has_stages_and_the_best_partial(capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main(["run", "looks", "--json"]) == 0
    (part,) = json.loads(capsys.readouterr().out)["scenarios"]
    assert part["sometimes"][-1] == {
        "sometimes": "looked-twice",
        "state": "not reached",
        "count": 0,
        "best": 1,
        "stages": ["a look", "another"],
        "script": "opaque",
        "plan": "",
        "number": 1,
    }
