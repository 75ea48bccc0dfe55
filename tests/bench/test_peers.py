"""The comparison with other tools: its sagas behave as described, and its measurements run."""

from collections.abc import Mapping
from typing import Any

import pytest
from tests.bench.peers import compare, services
from tests.bench.peers.environments import OURS, SCRIPTS, name_of, requirements, search
from tests.bench.peers.toy import BUGS, Saga, drive
from tests.bench.peers.with_sagaproof import explored
from tests.bench.provenance import REPO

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


def test_each_peer_has_a_script_and_is_not_in_the_environment_of_the_tests() -> None:
    peers = set(map(name_of, requirements()))
    lock = (REPO / "requirements.lock").read_text(encoding="utf-8")

    assert peers == SCRIPTS.keys() - {OURS}
    assert [name for name in peers if f"\n{name}==" in lock] == []


def test_a_search_that_crashes_is_an_error_and_not_a_miss(tmp_path):
    with pytest.raises(RuntimeError, match="KeyError: 'no-such-saga'"):
        search(tmp_path, (OURS, "no-such-saga", "basic"))


def test_a_seed_that_misses_counts_as_slow_and_the_ratio_uses_the_lowest_level():
    seconds = {
        (OURS, "swallows", "standard"): 8,
        (OURS, "swallows", "strict"): 100,
        ("faultbench==1", "swallows", "0"): 1,
        ("faultbench==1", "swallows", "1"): 4,
        ("ordeal==1", "swallows", "0"): 1,
    }

    def run(job):
        return {"cpu": seconds[job], "wall": seconds[job] + 1}

    assert compare.time_ratios("swallows", list(seconds), 3, run) == {"cpu": 8 / 4, "wall": 9 / 5}
    del seconds["faultbench==1", "swallows", "1"]
    assert compare.time_ratios("swallows", list(seconds), 3, run) is None


@pytest.mark.parametrize("level", ["basic", "standard"])
def test_the_lower_levels_do_not_complain_of_the_right_saga(level):
    campaign = explored(Saga, Settings(level=level))

    assert (campaign.errors, campaign.findings) == ([], [])
