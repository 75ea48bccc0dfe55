"""The comparison with other tools: its sagas behave as described, and its measurements run."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import pytest
from tests.bench.peers import first, phases, services
from tests.bench.peers.compare import REPO, SCRIPTS, measured, requirements
from tests.bench.peers.page import filled
from tests.bench.peers.toy import BUGS, Saga, drive
from tests.bench.peers.with_sagaproof import explored

from sagaproof._search.settings import Settings

pytestmark = pytest.mark.soak

SHOWN_BY_ONE = {
    "new-key-each-try",
    "only-answered",
    "mail-in-doubt",
    "believes-all",
    "new-key-each-process",
    "starts-anew",
}


@pytest.mark.parametrize("bug", BUGS)
def test_sagaproof_complains_of_what_one_fault_shows_and_of_nothing_else(bug: str) -> None:
    campaign = explored(BUGS[bug].saga, Settings(faults=1, families=_plain(bug)))

    assert not campaign.errors
    assert bool(campaign.findings) == (bug in SHOWN_BY_ONE)


def _plain(bug: str) -> tuple[str, ...]:
    """Without other writers and forgotten keys, which alone make an undo fail."""
    return () if bug in SHOWN_BY_ONE else ("asynchronous", "crash", "lost answer", "rejection", "store")


class _Struck(services.Outside):
    """Tools of which some always fail: not made, or made with the answer lost."""

    def __init__(self, **failing: str) -> None:
        super().__init__()
        self._failing = failing

    async def call(self, tool: str, args: Mapping[str, Any]) -> Any:
        how = self._failing.get(tool)
        if how == "strange":
            return []
        if how != "down":
            answer = await super().call(tool, args)
        if how is not None:
            raise TimeoutError(tool)
        return answer


STRUCK = {
    "new-key-each-try": {"issue_credit": "lost"},
    "only-answered": {"issue_credit": "lost"},
    "mail-in-doubt": {"send_mail": "lost"},
    "believes-all": {"issue_credit": "strange"},
    "swallows": {"send_mail": "down", "undo_credit": "down"},
    "blind-case": {"send_mail": "down", "undo_credit": "down"},
}


@pytest.mark.parametrize("bug", STRUCK)
def test_the_invariant_that_the_peers_get_tells_a_bug_from_the_right_saga(bug: str) -> None:
    assert _wrong_after(Saga, STRUCK[bug]) == ""
    assert _wrong_after(BUGS[bug].saga, STRUCK[bug]) != ""


def test_a_request_that_comes_twice_is_handled_once_by_the_right_saga() -> None:
    assert _wrong_after(Saga, {}, {}) == ""
    assert _wrong_after(BUGS["starts-anew"].saga, {}) == ""
    assert _wrong_after(BUGS["starts-anew"].saga, {}, {}) != ""


def _wrong_after(saga: type[Saga], *requests: Mapping[str, str]) -> str:
    services.reset()
    claims = [drive(saga(_Struck(**failing)).handle()) for failing in requests]
    return services.wrong(claims[-1])


@pytest.mark.parametrize(
    ("failing", "said"),
    [
        ("pip", "it cannot be installed: ERROR: No matching distribution found for ordeal==9"),
        ("tests.bench.peers.with_ordeal", "it cannot be run: ImportError: no ordeal"),
    ],
)
def test_a_peer_that_cannot_be_tried_is_named_on_the_page_with_the_reason(failing, said, tmp_path):
    def run(command: Sequence[str]) -> subprocess.CompletedProcess[str]:
        stderr = f"Traceback\n{said.partition(': ')[2]}\n"
        return subprocess.CompletedProcess(command, int(failing in command), "{}", stderr)

    told = measured("ordeal==9", run, tmp_path)
    page = filled("<!-- peers: verdicts -->\n<!-- end -->", {"ordeal==9": told})

    assert told == {"problem": said}
    assert f"`ordeal==9`: {said}." in page


def test_each_peer_has_a_script_and_is_not_in_the_environment_of_the_tests() -> None:
    assert {requirement.partition("==")[0] for requirement in requirements()} == {*SCRIPTS}
    lock = Path(__file__).parents[2] / "requirements.lock"
    assert not [name for name in SCRIPTS if f"\n{name}==" in lock.read_text(encoding="utf-8")]


def test_a_seed_that_misses_counts_as_slow_and_the_ratio_uses_the_lowest_level():
    def verdicts():
        return {"problem": "", "bugs": {bug: {"found": bug == "swallows"} for bug in BUGS}}

    cpu = {
        "sagaproof": {"standard": 0.008, "strict": 0.1},
        "often==1": {"0": 0.001, "1": 0.004},
        "seldom==1": {"0": 0.001},
    }

    def search(tool, _bug, variant):
        return {"cpu": cpu[tool][variant], "runs": 7} if variant in cpu[tool] else None

    found = first.measured({tool: verdicts() for tool in cpu}, search, range(3))

    assert first.table(found, "cpu").splitlines()[2:] == [
        "| `swallows` | standard | 8.0 (7) | 100.0 (7) | 4.0 (7) | 2.00 |"
    ]


def test_every_phase_of_the_first_problem_is_timed():
    command = [sys.executable, "-m", phases.__name__, "new-key-each-try", "basic"]
    done = subprocess.run(command, cwd=REPO, check=True, capture_output=True, text=True)

    assert json.loads(done.stdout).keys() >= {label for label, _, _ in phases.PHASES}


def test_sagaproof_stops_at_its_first_problem():
    command = [sys.executable, "-m", "tests.bench.peers.with_sagaproof", "new-key-each-try", "basic"]
    done = subprocess.run(command, cwd=REPO, check=True, capture_output=True, text=True)

    complete = explored(BUGS["new-key-each-try"].saga, Settings(level="basic"))
    assert 1 < json.loads(done.stdout)["runs"] < complete.runs


@pytest.mark.parametrize("level", ["basic", "standard"])
def test_the_lower_levels_do_not_complain_of_the_right_saga(level):
    campaign = explored(Saga, Settings(level=level))

    assert (campaign.errors, campaign.findings) == ([], [])
