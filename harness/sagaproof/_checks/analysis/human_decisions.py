"""Find the calls that a saga makes because a person decided its escalation."""

import re
from collections import Counter
from collections.abc import Hashable, Iterator, Mapping
from typing import Final, NamedTuple

from sagaproof._checks.analysis.agent_steps import ToolStep, steps_of
from sagaproof._model.effect import Effect
from sagaproof._model.event import Notified, Sent
from sagaproof._model.history import History
from sagaproof._model.mentions import mentions, words_of

_NUMBER_OR_ID: Final = re.compile(r"[\w.@:/-]+", re.ASCII)

_CONFIRMATIONS: Final = ("opened", "created")
"""Suffixes of event types that only confirm that a case exists."""


class _Decision(NamedTuple):
    """The position at which the saga received a decision, and the words of the decided case."""

    at: int
    words: frozenset[str]


def is_known(history: History, effect: Effect) -> bool:
    """Return whether an escalation names an effect, or a person ordered it."""
    return history.is_escalated(effect) or is_ordered(history, effect)


def is_ordered(history: History, effect: Effect) -> bool:
    """Return whether an effect carries out a person's decision.

    It must come after the decision. It then counts if it compensates something that the case names, or if it
    is the first effect of a call that the case names or of an unsent step that the case shows.
    """
    if Notified not in history.kinds:
        return False
    at = history.applied_at[effect.id]
    last_sent = max(one.position for one in history.calls[effect.call].arrivals if one.position < at)
    return any(
        decision.at < last_sent and _follows(history, effect, decision) for decision in _decisions(history)
    )


def never_requested(history: History, fault_free: History) -> Counter[Hashable]:
    """Return the fault-free effects of steps that the agent never requested here, if a person took over.

    A person who completes an abandoned saga can only complete the steps that the agent had requested.
    """
    left: Counter[Hashable] = Counter()
    decisions = list(_decisions(history))
    steps = steps_of(history) if decisions else []
    if not any(
        mentions(decision.words, s.tool) for decision in decisions for s in steps if not _was_granted(s)
    ):
        return left
    received = (step for step in steps if step.calls or any(request.outcome for request in step.requests))
    requested = [(step.tool, step.args) for step in received]
    for step in steps_of(fault_free):
        if (step.tool, step.args) in requested:
            requested.remove((step.tool, step.args))
        else:
            left.update(fault_free.meaning(effect) for call in step.calls for effect in call.effects)
    return left


def _decisions(history: History) -> Iterator[_Decision]:
    """Return each notification that the saga received about one of its cases."""
    if Notified not in history.kinds:
        return
    bodies = {sent.point[:2]: sent.body for sent in history.of(Sent)}
    for at, event in enumerate(history.events):
        if isinstance(event, Notified) and not event.type.endswith(_CONFIRMATIONS):
            about = words_of(bodies.get(event.point[:2]))
            for case in history.cases:
                if event.point.operation == f"{case.system}.events" and mentions(about, case.ref):
                    yield _Decision(at, words_of(case.args))


def _follows(history: History, effect: Effect, decision: _Decision) -> bool:
    if effect.undoes is not None:
        target = history.effects[effect.undoes]
        return any(mentions(decision.words, name) for name in (target.ref, target.key))
    call = history.calls[effect.call]
    if call.started < decision.at:
        names = (*call.keys, call.operation.name)
        return effect is call.effects[0] and any(mentions(decision.words, name) for name in names)
    return any(effect is made for made in _made_up_for(history, decision))


def _made_up_for(history: History, decision: _Decision) -> Iterator[Effect]:
    """For each step that a person can order, return the first matching effect of each operation."""
    granted = (call for step in steps_of(history) if _was_granted(step) for call in step.calls)
    taken = {effect.id for call in granted for effect in call.effects}
    for step in _never_sent(history, decision):
        made: dict[str, Effect] = {}
        for effect in history.effects:
            is_free = effect.id not in taken and history.applied_at[effect.id] > step.requests[0].since
            if is_free and does(history, effect, step):
                made.setdefault(effect.full, effect)
        taken.update(effect.id for effect in made.values())
        yield from made.values()


def _never_sent(history: History, decision: _Decision) -> list[ToolStep]:
    """Return the refused steps that the case shows. Equal steps count once, unless it names each by id."""
    shown = [s for s in steps_of(history) if not s.calls and not _was_granted(s) and _is_shown(s, decision)]
    found = [step for step in shown if mentions(decision.words, step.call_id)]
    for step in shown:
        if not any((step.tool, step.args) == (other.tool, other.args) for other in found):
            found.append(step)
    return found


def _was_granted(step: ToolStep) -> bool:
    return any(request.outcome == "ok" for request in step.requests)


def _is_shown(step: ToolStep, decision: _Decision) -> bool:
    """Return whether the case shows a step's tool, and its numbers and ids."""
    plain = filter(_NUMBER_OR_ID.fullmatch, _values(step.args))
    return all(mentions(decision.words, name) for name in (step.tool, *plain))


def does(history: History, effect: Effect, step: ToolStep) -> bool:
    """Return whether an effect is what a step requested.

    Arguments with the same name and type must agree. If there are none, its key must contain the call id, or
    it must have all the values.
    """
    if effect.undoes is not None or history.operations[effect.full].escalates:
        return False
    shared = [n for n, value in step.args.items() if n in effect.args and type(effect.args[n]) is type(value)]
    if shared:
        return all(step.args[name] == effect.args[name] for name in shared)
    wanted = set(_values(step.args))
    return mentions(words_of(effect.key), step.call_id) or set() < wanted <= words_of(effect.args)


def _values(value: object) -> Iterator[str]:
    """Yield the strings and numbers in nested arguments."""
    if isinstance(value, Mapping | list | tuple):
        for inner in value.values() if isinstance(value, Mapping) else value:
            yield from _values(inner)
    elif value is not None and not isinstance(value, bool):
        yield str(value)
