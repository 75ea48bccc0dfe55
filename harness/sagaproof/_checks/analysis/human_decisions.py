"""Find the calls that a saga makes because a person decided its escalation."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Hashable, Iterator, Mapping
from typing import Final, NamedTuple

from sagaproof._checks.analysis.agent_steps import Step, steps_of
from sagaproof._model.effect import Effect
from sagaproof._model.event import Notified, Sent
from sagaproof._model.history import History
from sagaproof._model.mentions import mentions, words_of

__all__ = ["does", "is_known", "is_ordered", "left_unasked"]

_NUMBER_OR_ID: Final = re.compile(r"[\w.@:/-]+", re.ASCII)

_ECHOES: Final = ("opened", "created")
"""Events that end like this say that there is a case, not that anybody has read it."""


class _Answer(NamedTuple):
    """Where in the history the saga heard of an answer, and the words of the case that was answered."""

    at: int
    words: frozenset[str]


def is_known(history: History, effect: Effect) -> bool:
    """Whether a person knows of an effect: a case names it, or it was ordered."""
    return history.is_named(effect) or is_ordered(history, effect)


def is_ordered(history: History, effect: Effect) -> bool:
    """Whether an effect carries out the answer to a case.

    It does if it was asked for after the answer, and takes back what that case names, or is the first effect
    of a call that the case names, or of a step of the agent that the case shows and that was never sent.
    """
    if Notified not in history.kinds:
        return False
    at = history.applied_at[effect.id]
    last_asked = max(one.position for one in history.calls[effect.call].arrivals if one.position < at)
    return any(answer.at < last_asked and _follows(history, effect, answer) for answer in _answers(history))


def left_unasked(history: History, twin: History) -> Counter[Hashable]:
    """The meanings of what the twin did for steps to which the agent never came here, if a person took over.

    Who has a saga completed that its agent gave up can only complete what the agent had asked for.
    """
    left: Counter[Hashable] = Counter()
    answers = list(_answers(history))
    steps = steps_of(history) if answers else []
    if not any(mentions(answer.words, s.tool) for answer in answers for s in steps if not _was_granted(s)):
        return left
    heard = (step for step in steps if step.calls or any(told.outcome for told in step.tellings))
    asked = [(step.tool, step.args) for step in heard]
    for step in steps_of(twin):
        if (step.tool, step.args) in asked:
            asked.remove((step.tool, step.args))
        else:
            left.update(twin.meaning(effect) for call in step.calls for effect in call.effects)
    return left


def _answers(history: History) -> Iterator[_Answer]:
    """Each time that the system which took a case has told the saga something about that case."""
    if Notified not in history.kinds:
        return
    bodies = {sent.point[:2]: sent.body for sent in history.of(Sent)}
    for at, event in enumerate(history.events):
        if isinstance(event, Notified) and not event.type.endswith(_ECHOES):
            about = words_of(bodies.get(event.point[:2]))
            for case in history.cases:
                if event.point.operation == f"{case.system}.events" and mentions(about, case.ref):
                    yield _Answer(at, words_of(case.args))


def _follows(history: History, effect: Effect, answer: _Answer) -> bool:
    if effect.undoes is not None:
        target = history.effects[effect.undoes]
        return any(mentions(answer.words, name) for name in (target.ref, target.key))
    call = history.calls[effect.call]
    if call.started < answer.at:
        names = (*call.keys, call.operation.name)
        return effect is call.effects[0] and any(mentions(answer.words, name) for name in names)
    return any(effect is made for made in _made_up_for(history, answer))


def _made_up_for(history: History, answer: _Answer) -> Iterator[Effect]:
    """For each step that can be ordered, the first effect of each operation since then that does it."""
    taken: set[int] = set()
    for step in _never_sent(history, answer):
        made: dict[str, Effect] = {}
        for effect in history.effects:
            is_free = effect.id not in taken and history.applied_at[effect.id] > step.tellings[0].since
            if is_free and does(history, effect, step):
                made.setdefault(effect.full, effect)
        taken.update(effect.id for effect in made.values())
        yield from made.values()


def _never_sent(history: History, answer: _Answer) -> list[Step]:
    """The refused steps that the case shows; of those that are alike one, unless it names each by its id."""
    shown = [s for s in steps_of(history) if not s.calls and not _was_granted(s) and _is_shown(s, answer)]
    found = [step for step in shown if mentions(answer.words, step.call_id)]
    for step in shown:
        if not any((step.tool, step.args) == (other.tool, other.args) for other in found):
            found.append(step)
    return found


def _was_granted(step: Step) -> bool:
    return any(told.outcome == "ok" for told in step.tellings)


def _is_shown(step: Step, answer: _Answer) -> bool:
    """Whether the person could read what they order: the tool, and the numbers and ids that it was given."""
    plain = filter(_NUMBER_OR_ID.fullmatch, _values(step.args))
    return all(mentions(answer.words, name) for name in (step.tool, *plain))


def does(history: History, effect: Effect, step: Step) -> bool:
    """Whether an effect is what a step asked for.

    Arguments of one name and type have to agree. Without any, its key has the call id, or it has all values.
    """
    if effect.undoes is not None or history.operations[effect.full].escalates:
        return False
    shared = [n for n, value in step.args.items() if n in effect.args and type(effect.args[n]) is type(value)]
    if shared:
        return all(step.args[name] == effect.args[name] for name in shared)
    wanted = set(_values(step.args))
    return mentions(words_of(effect.key), step.call_id) or set() < wanted <= words_of(effect.args)


def _values(value: object) -> Iterator[str]:
    """The texts and numbers in arguments, however deep."""
    if isinstance(value, Mapping | list | tuple):
        for inner in value.values() if isinstance(value, Mapping) else value:
            yield from _values(inner)
    elif value is not None and not isinstance(value, bool):
        yield str(value)
