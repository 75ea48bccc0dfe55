"""`one-irreversible-per-step`: a step applies at most one irreversible effect."""

from collections.abc import Iterator, Sequence
from typing import Final

from sagaproof._checks.analysis.uncertainty import pivot_effects
from sagaproof._checks.analysis.wording import call_at, effect_text
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.effect import Effect
from sagaproof._model.event import Called, Died, ToolRequested, ToolReturned
from sagaproof._model.history import Call, History
from sagaproof._model.operation import EffectClass

_TOOLS: Final = "tools"


class OneIrreversiblePerStep(Builtin):
    """One irreversible effect per step.

    A step runs from an agent's tool call to its result. At most one irreversible call takes effect in it: if
    a second one failed, the step would be half done, with no way to undo it. Calls made while two steps
    overlap belong to neither. A synchronous callable wrapped by `world.tool` is also a step: it makes at most
    one irreversible call, and if it is irreversible itself, it calls no other irreversible tool. Reached by a
    step with one irreversible effect.
    """

    slug = "one-irreversible-per-step"
    traits = Traits(
        "strict",
        Mistake.TWO_PIVOTS,
        "conduct",
        scope="saga",
        needs_journal=False,
        illustrates=Mistake.TWO_PIVOTS,
    )

    def applies(self, facts: Facts) -> bool:
        """Applies if an agent drives the saga call by call, and one call is irreversible."""
        return facts.steps and EffectClass.IRREVERSIBLE in facts.classes

    def judge(self, history: History) -> Verdict:
        """Check the irreversible effects step by step."""
        if history.script.opaque and all(call.operation.system != _TOOLS for call in history.calls):
            return NOT_REACHED
        if not any(effect in pivot_effects(history) for effect in history.effects):
            return NOT_REACHED
        reached = False
        for step, calls in (*_steps(history), *_tools(history)):
            done = [e for call in calls for e in call.effects[:1] if e in pivot_effects(history)]
            if len(done) > 1:
                return _twice(history, step, done)
            reached = reached or bool(done)
        return HELD if reached else NOT_REACHED


def _steps(history: History) -> Iterator[tuple[str, Sequence[Call]]]:
    """Yield each step with the calls that started while it was the only step running."""
    if history.script.opaque:
        return
    under_way: dict[int, tuple[str, list[Call]]] = {}
    for event in history.events:
        match event:
            case ToolRequested():
                under_way[event.step] = (f"step {event.step} ({event.tool})", [])
            case ToolReturned():
                if event.step in under_way:
                    yield under_way.pop(event.step)
            case Died():
                yield from under_way.values()
                under_way.clear()
            case Called() if len(under_way) == 1:
                call = history.calls[event.call]
                if call.first is event:
                    next(iter(under_way.values()))[1].append(call)
            case _:
                pass
    yield from under_way.values()


def _tools(history: History) -> Iterator[tuple[str, Sequence[Call]]]:
    """Yield the calls of each attempt of a synchronous tool.

    An irreversible tool and the mail that it sends are one effect. Two tools were declared separately, so
    they are two.
    """
    for outer in history.calls:
        if outer.operation.system != _TOOLS or "immediate" in outer.operation.traits:
            continue
        for arrival in outer.arrivals:
            inner = [c for c in history.calls if arrival.position < c.started < arrival.told_position]
            irreversible = [c for c in inner if c.operation.cls is EffectClass.IRREVERSIBLE]
            of_tools = [c for c in irreversible if c.operation.system == _TOOLS]
            yield f"tool {outer.operation.name}", [outer, *of_tools]
            yield f"tool {outer.operation.name}", [c for c in irreversible if c not in of_tools]


def _twice(history: History, step: str, done: Sequence[Effect]) -> Verdict:
    first, second = done[0], done[1]
    calls = sorted({e.call for e in done})
    return violated(
        f"{step} applied two irreversible effects: {effect_text(first)} and {effect_text(second)}",
        because=" and ".join(call_at(history.calls[call]) for call in calls[:2]) + " are both irreversible",
        calls=calls,
    )
