"""Where an agent went on although something had failed, and what it was never told of."""

from __future__ import annotations

from collections.abc import Iterator

from sagaproof._checks.analysis.agent_steps import Step, steps_of
from sagaproof._checks.analysis.crash import has_died
from sagaproof._model.event import Answered, Asked, Died, Restarted
from sagaproof._model.history import History

__all__ = ["got_over", "meant_again", "untold_steps"]


def got_over(history: History) -> frozenset[int]:
    """Where in the history calls failed in steps that the agent was told are done, or that it went on after.

    None of these failures is why it ended. Where the steps of one turn overlap, each has to be such a one.
    """
    failed = [
        arrival.told_position
        for call in history.calls
        for arrival in call.arrivals
        if arrival.told is not None and not arrival.told.ok
    ]
    steps = list(_steps(history)) if failed else []
    around = {at: [over for began, ended, over in steps if began < at < ended] for at in failed}
    return frozenset(at for at, over in around.items() if over and all(over))


def _steps(history: History) -> Iterator[tuple[int, int, bool]]:
    """From where to where each step of the agent went, and whether it went on after it."""
    tolerant = {call.call_id for call in history.script.every_call() if call.tolerates}
    asked: dict[int, tuple[int, str]] = {}
    for at, event in enumerate(history.events):
        if isinstance(event, Asked):
            asked[event.step] = (at, event.call_id)
        elif isinstance(event, Died | Restarted):
            asked.clear()
        elif isinstance(event, Answered) and event.step in asked:
            began, call_id = asked.pop(event.step)
            yield began, at, event.outcome == "ok" or call_id in tolerant


def untold_steps(history: History) -> list[Step]:
    """The steps during which a process died and of which the agent was told nothing, not even later.

    To one that went on with other calls after the restart, 'unknown' is as good as nothing.
    """
    if not history.restarted:
        return []
    nothing = {"", "unknown"} if history.decided_otherwise else {""}
    return [step for step in steps_of(history) if all(told.outcome in nothing for told in step.tellings)]


def meant_again(history: History) -> frozenset[int]:
    """The calls made for an agent that knew that the same was done, and asked once more under a new id.

    Only wishes that the fault-free run lacks are included: it ends otherwise after a restart, and leaves out
    a step that failed. One call counts for each time that the agent asked.
    """
    if not history.asked_at:
        return frozenset()
    steps = steps_of(history)
    usual = steps_of(history.twin or history)
    again = [step for step in steps if _is_beyond(history, steps, usual, step)]
    if history.decided_otherwise:
        died = next(at for at, event in enumerate(history.events) if isinstance(event, Died | Restarted))
        again += (step for step in steps if step.tellings[0].since > died and _was_told(steps, step))
    own = ([call.index for call in step.calls if call.index not in step.shared] for step in again)
    return frozenset(calls[0] for calls in own if calls)


def _is_beyond(history: History, steps: list[Step], usual: list[Step], again: Step) -> bool:
    """Whether this process had granted the same as often as the fault-free run asks for it."""
    since = again.tellings[0].since
    granted = sum(
        any(
            told.outcome == "ok" and told.until < since and not has_died(history, told.until, since)
            for told in step.tellings
        )
        for step in steps
        if (step.tool, step.args) == (again.tool, again.args)
    )
    return granted >= sum((step.tool, step.args) == (again.tool, again.args) for step in usual) > 0


def _was_told(steps: list[Step], again: Step) -> bool:
    return any(
        step.tool == again.tool
        and step.args == again.args
        and any(told.outcome == "ok" and told.until < again.tellings[0].since for told in step.tellings)
        for step in steps
        if step is not again
    )
