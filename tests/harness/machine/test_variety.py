"""With the phases that a user has, the examples of a machine are not spent on one script."""

from __future__ import annotations

import pytest
from hypothesis import Phase, seed, settings

from sagaproof import AgentMachine
from sagaproof._api.machine_results import RESULTS
from sagaproof._api.registry import scenario
from sagaproof._machine.script_draft import Draft
from sagaproof._machine.session import Session


@pytest.mark.soak
def test_most_examples_are_unlike_all_others(monkeypatch: pytest.MonkeyPatch) -> None:
    drafts: list[str] = []
    take = Session.take

    def noting(session: Session, draft: Draft) -> None:
        drafts.append(repr((draft.script("s"), draft.arms)))
        take(session, draft)

    monkeypatch.setattr(Session, "take", noting)
    machine = AgentMachine.of(scenario("credit-runtime"))
    seed(0)(machine)
    machine.run(settings(max_examples=200, stateful_step_count=12, database=None, phases=list(Phase)))
    RESULTS.pop()
    assert len(drafts) == 200
    assert len(set(drafts)) > 150
