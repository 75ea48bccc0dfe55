"""A process that dies at an await leaves what one leaves that dies before or after some call or write.

So no await needs a point of its own: whoever is killed at each call and each write was killed everywhere.
"""

from collections.abc import Callable, Hashable

import pytest

from sagaproof._api.registry import scenario
from sagaproof._api.subjects import subject_of_scenario
from sagaproof._inject.gate import Gate
from sagaproof._model.event import Called, Died, StoreWrite
from sagaproof._model.history import History
from sagaproof._model.plan import EMPTY, Plan
from sagaproof._model.script import Script
from sagaproof._run.runner import Runner
from sagaproof._sandbox.virtual_loop import VirtualLoop
from sagaproof._search.candidates import Candidates
from sagaproof._search.settings import Settings
from sagaproof._search.subject import runner_of


class Reaper:
    """Ends the first process of a run when its loop has gone round `turns` times: all its tasks wait then."""

    def __init__(self, gate: Callable[[], Gate]) -> None:
        self._gate = gate
        self.turns = 0

    def look(self) -> None:
        """One more turn of the loop begins."""
        self.turns -= 1
        process = self._gate().actor.process
        if self.turns == 0 and process.restarts == 0:
            log = self._gate().world.log
            met = [event for event in log if isinstance(event, Called | StoreWrite)]
            if met and not is_closed(met[-1]):
                process.mark_dead(met[-1].point)


def is_closed(event: Called | StoreWrite) -> bool:
    """Whether nothing is left to do: what comes after it is not the saga's."""
    return isinstance(event, StoreWrite) and event.record[-1].get("kind") == "closed"


def planned(runner: Runner, script: Script, twin: History) -> set[Hashable]:
    """What new processes come upon after each death that can be planned."""
    candidates = Candidates(Settings(families=("crash",)), restarts=True)
    return {runner.run(script, Plan.of(one), twin).crash_state for one in candidates.of(twin)}


def test_a_death_at_an_await_leaves_what_a_planned_one_leaves(monkeypatch: pytest.MonkeyPatch) -> None:
    subject = subject_of_scenario(scenario("goodwill-parallel"))
    deaths = 0
    with runner_of(subject, Settings()) as runner:
        reaper = Reaper(lambda: runner.world.gate)
        go_round = VirtualLoop._run_once  # type: ignore[attr-defined]

        def look_and_go_round(loop: VirtualLoop) -> None:
            reaper.look()
            go_round(loop)

        monkeypatch.setattr(VirtualLoop, "_run_once", look_and_go_round)
        for script in subject.all_scripts():
            reaper.turns = 0
            twin = runner.run(script, EMPTY)
            known = planned(runner, script, twin)
            for turns in range(1, 20):
                reaper.turns = turns
                history = runner.run(script, EMPTY, twin)
                if any(history.of(Died)):
                    deaths += 1
                    assert history.crash_state in known, (script.name, turns)
    assert deaths >= 15
