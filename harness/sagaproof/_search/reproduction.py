"""Replay each finding before it is reported. One that does not reproduce is flaky, not a bug."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from sagaproof._model.finding import Finding
from sagaproof._model.history import History
from sagaproof._sandbox.active_run import SECONDS_MAX
from sagaproof._search.campaign import Campaign
from sagaproof.errors import NotInjected

__all__ = ["reproduces"]

_AFTER_ALL_RUNS_S: Final = 2 * SECONDS_MAX


def reproduces(
    finding: Finding, replay: Callable[[float], History], shows: Callable[[History], bool], campaign: Campaign
) -> bool:
    """Whether a replay `shows` the finding. If not, report it in the campaign as flaky.

    `replay` takes the seconds by which the wall clock is ahead.
    """
    where = f"{finding.check} under {finding.plan or 'no fault'}"
    where += "" if finding.script.opaque else f" in script {finding.script.name!r}"
    try:
        history = replay(0.0)
        is_shown = shows(history)
    except NotInjected:
        is_shown = False
    if not is_shown:
        text = (
            f"flaky: {where} did not reproduce. Look for a race between threads, a real timeout, or state "
            f"that outlives a run. It was: {finding.says}"
        )
        # Other plans showed it too, and only the smallest is kept: it may well be a bug.
        (campaign.incomplete if finding.plans > 1 else campaign.notes).append(text)
    elif history.killed and not shows(replay(_AFTER_ALL_RUNS_S)):
        # A fork inherits what earlier runs remembered of a clock that has since been set back.
        campaign.notes.append(
            f"flaky: {where} does not reproduce with a later wall clock. Something remembers the time of an "
            "earlier run, such as a generator of time-ordered ids"
        )
    else:
        return True
    campaign.unchecked.append("flaky findings")
    return False
