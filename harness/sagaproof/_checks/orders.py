"""What a saga does because a person has answered its case: no fault-free run has that, and it is no secret.

An answer does not excuse all that follows. It can order what the case spoke of and had not come about, once.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterator
from typing import Final, NamedTuple

from sagaproof._checks.agent_steps import Step, steps_of
from sagaproof._model.effect import Effect
from sagaproof._model.event import Applied, Notified, Sent
from sagaproof._model.history import History
from sagaproof._model.words import mentions, words_of

__all__ = ["is_known", "is_ordered", "left_unasked"]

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
    if next(_answers(history), None) is None:
        return left
    heard = (step for step in steps_of(history) if step.calls or any(told.outcome for told in step.tellings))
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
    """For each step that was never sent and that the case shows, the first effect since then that does it."""
    taken: set[int] = set()
    for step in steps_of(history):
        was_done = step.calls or any(told.outcome == "ok" for told in step.tellings)
        if was_done or not _is_shown(step, answer):
            continue
        since = (e.effect for e in history.events[step.tellings[0].since :] if isinstance(e, Applied))
        made = next((one for one in since if one.id not in taken and _does(history, one, step)), None)
        if made is not None:
            taken.add(made.id)
            yield made


def _is_shown(step: Step, answer: _Answer) -> bool:
    """Whether the person could read what they order: the tool, and the numbers and ids that it was given."""
    plain = [text for text in map(str, _values(step)) if text.isascii() and text.replace("_", "").isalnum()]
    return all(mentions(answer.words, name) for name in (step.tool, *plain))


def _does(history: History, effect: Effect, step: Step) -> bool:
    """Whether an effect is what a step asked for: its key has the call id, or its arguments the values."""
    if effect.undoes is not None or history.operations[effect.full].escalates:
        return False
    if mentions(words_of(effect.key), step.call_id):
        return True
    wanted = words_of(_values(step))
    return bool(wanted) and wanted <= words_of(effect.args)


def _values(step: Step) -> list[object]:
    return [value for value in step.args.values() if value is not None and not isinstance(value, bool)]
