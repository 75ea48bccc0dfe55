"""Find the retries of a tool call that build on what its first attempt has left.

Their requests differ, so only the state shows the duplicate. A tool reads `[]` and writes `[2]`, and its
retry reads `[2]` and writes `[2, 2]`. Or it deletes the first meeting that matches, and its retry the next.
"""

from collections.abc import Iterator
from itertools import groupby
from typing import NamedTuple

from sagaproof._checks.analysis.agent_steps import ToolStep, steps_of
from sagaproof._checks.analysis.repeated_state import RepeatedState, Span, Surplus
from sagaproof._model.effect import Effect
from sagaproof._model.event import ToolRequested
from sagaproof._model.history import History
from sagaproof._model.timestamps import same_request


class _Attempts(NamedTuple):
    """Consecutive requests for one tool with the same arguments."""

    steps: list[ToolStep]
    span: Span

    @property
    def starts(self) -> list[int]:
        """The positions at which the tool is called. After a lost result, that is without a new request."""
        history, since, until = self.span
        lost_results = [at for at in history.failed_relays if since < at < until]
        return sorted([*(one.since for step in self.steps for one in step.requests), *lost_results])

    @property
    def intended(self) -> int:
        """How often the model wants the work: it has not repeated a call for lack of a result."""
        requests = (self.span.history.events[step.requests[0].since] for step in self.steps[1:])
        pairs = zip(self.steps, requests, strict=False)
        return 1 + sum(
            earlier.requests[-1].outcome == "ok" and isinstance(request, ToolRequested) and not request.rerun
            for earlier, request in pairs
        )


def compounded_writes(history: History) -> Iterator[tuple[list[Effect], Surplus]]:
    """Yield each such pair of effects, with what the second one has done."""
    fault_free = history.twin
    if fault_free is None or not history.plan or not history.asked_at or len(history.effects) < 2:
        return
    if history.index.outside or history.decided_otherwise:
        return
    if _requests(history.effects) == _requests(fault_free.effects):
        return
    for ours, usual in zip(_attempts_in(history), _attempts_in(fault_free), strict=False):
        if not _is_comparable(ours, usual):
            continue
        starts = ours.starts
        state = RepeatedState(ours.span, usual.span, starts[-1] if len(starts) > 1 else None)
        for surplus in state.surplus:
            again = surplus.effect
            # Of several new objects, the one too many may as well be what a failed attempt has left behind.
            if surplus.row.kind == "added" and not surplus.field and len(usual.span.effects) > 1:
                continue
            until = starts[-1] if starts[0] < starts[-1] <= history.applied_at[again.id] else ours.span.until
            first = _repeated_by(surplus, ours.span._replace(until=until))
            # The rows of a database have checks of their own, and equal requests are ordinary duplicates.
            if first is None or history.operations[again.full].is_commit or _is_copy(history, again, first):
                continue
            is_retry = state.is_repetition(again) and _is_sent_after(history, again, first)
            if is_retry and not history.is_undone(again):
                yield [first, again], surplus


def _is_copy(history: History, effect: Effect, earlier: Effect) -> bool:
    """Return whether two effects come from the same request, apart from the time at which it was sent."""
    drift = history.drift(history.events[history.applied_at[effect.id]].at)
    return same_request(effect.args, earlier.args, drift)


def _is_sent_after(history: History, effect: Effect, earlier: Effect) -> bool:
    """Return whether a request can have built on an effect. A copy that the network delivers has not."""
    since, until = history.applied_at[earlier.id], history.applied_at[effect.id]
    return any(since < attempt.position < until for attempt in history.calls[effect.call].arrivals)


def _repeated_by(surplus: Surplus, span: Span) -> Effect | None:
    """Return the earlier effect that had done the same work."""
    earlier = [effect for effect in span.effects if effect.id < surplus.effect.id]
    of_field = [effect for effect in surplus.row.writers_of(surplus.field) if effect in earlier]
    alike = of_field or [effect for effect in earlier if effect.full == surplus.effect.full]
    return alike[-1] if alike else None


def _attempts_in(history: History) -> list[_Attempts]:
    """Return the tool calls of a run, up to the first that overlaps with another."""
    found: list[_Attempts] = []
    for _, group in groupby(steps_of(history), key=lambda step: (step.tool, step.args)):
        steps = list(group)
        requests = sorted((one for step in steps for one in step.requests), key=lambda one: one.since)
        if found and requests[0].since < found[-1].span.until:
            return found[:-1]
        found.append(_Attempts(steps, Span(history, requests[0].since, max(one.until for one in requests))))
    return found


def _is_comparable(ours: _Attempts, usual: _Attempts) -> bool:
    """Return whether both runs want the same work, from the same state, and ours has more effects."""
    step, usual_step = ours.steps[0], usual.steps[0]
    if (step.tool, step.args) != (usual_step.tool, usual_step.args) or ours.intended > len(usual.steps):
        return False
    if len(ours.span.effects) <= len(usual.span.effects):
        return False
    earlier, usually_earlier = (one.span._replace(since=0, until=one.span.since) for one in (ours, usual))
    return _requests(earlier.effects) == _requests(usually_earlier.effects)


def _requests(effects: list[Effect]) -> list[object]:
    return [(effect.full, effect.args) for effect in effects]
