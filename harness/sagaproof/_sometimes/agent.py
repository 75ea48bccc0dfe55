"""Properties of agents: giving up after any step, and deciding differently after a crash."""

from collections.abc import Iterator, Sequence

from sagaproof._checks.analysis.crash import CRASHES
from sagaproof._checks.protocol import Facts
from sagaproof._model.event import Restarted, ToolRequested, ToolReturned
from sagaproof._model.history import History
from sagaproof._model.script import AfterRestart, Script, calls_of
from sagaproof._sometimes.protocol import Sometimes


def agent(scripts: Sequence[Script]) -> Iterator[Sometimes]:
    """Return the properties that these scripts can reach: giving up at each depth, and deciding again."""
    depths = [_steps(one) for script in scripts for one in script.endings() if one.give_up_after is not None]
    for depth in range(max(depths) + 1 if depths else 0):
        yield gave_up_at(depth)
    replans = any(isinstance(script.after_restart, tuple) for script in scripts)

    def applies(facts: Facts) -> bool:
        return replans and not CRASHES.isdisjoint(facts.faults)

    yield Sometimes(
        "replanned-after-recovery",
        (
            ("a new process resumed after a crash", _restarted),
            ("and its agent requested a different call", _requested_other_calls),
        ),
        applies,
    )


def gave_up_at(depth: int) -> Sometimes:
    """Return the property that the agent gave up after this many successful steps."""

    def got_as_far(history: History) -> bool:
        return _succeeded(history) == depth

    words = "one step" if depth == 1 else f"{depth or 'none'} of its steps"
    return Sometimes(
        f"agent-gave-up-at-depth-{depth}",
        (("the agent gave up", _gave_up), (f"when {words} had succeeded", got_as_far)),
        faults_needed=0 if depth else 1,
    )


def _steps(script: Script) -> int:
    """How many tool calls a script has up to where it gives up."""
    turns = script.calls[: script.give_up_after]
    return sum(len(calls_of(turn)) for turn in turns)


def _gave_up(history: History) -> bool:
    script = history.script
    if script.give_up_after is not None:
        return True
    return script.after_restart is AfterRestart.GIVE_UP and history.restarted


def _succeeded(history: History) -> int:
    """How many different steps of the agent returned a success."""
    return len({e.step for e in history.events if e.__class__ is ToolReturned and e.outcome == "ok"})


def _restarted(history: History) -> bool:
    return history.index.restarts > 0


def _requested_other_calls(history: History) -> bool:
    if not isinstance(history.script.after_restart, tuple):
        return False
    events = iter(history.events)
    restarted = any(isinstance(event, Restarted) for event in events)
    return restarted and any(isinstance(event, ToolRequested) for event in events)
