"""The signs that two calls set the same field.

Any two writes may do so, and `doubts` assumes that they do if the outcome of one was unknown. These signs
decide where that would escalate too much: for concurrent calls, for a request that was lost although its
retry succeeded, and after a person has seen the doubt.
"""

from collections.abc import Iterator
from typing import Any, Final

from sagaproof.saga._journal.state import StepState
from sagaproof.saga.tool import EffectClass

ANY_TOOLS: Final = "fields-shared-by-any-tools"
"""The patch from which a workflow doubts more than the repeats that `may_overlap` another call."""


def are_concurrent(step: StepState, other: StepState) -> bool:
    """Return whether the agent made two calls at once, and so relies on their independence."""
    first, second = sorted((step, other), key=lambda one: one.index)
    return second.index - first.index <= second.beside


def is_same_kind(step: StepState, other: StepState) -> bool:
    """Return whether two steps have the same tool or undo, or both set a state one after the other."""
    if step.tool == other.tool or (step.undo is not None and step.undo == other.undo):
        return True
    return max(step.cls, other.cls) <= EffectClass.REVERSIBLE and not are_concurrent(step, other)


def may_overlap(step: StepState, other: StepState) -> bool:
    """Return whether two steps are of one kind, and have no references that set them apart."""
    if not is_same_kind(step, other):
        return False
    if step.ref == other.ref or (step.before is not None and other.before is not None):
        return True  # beside a value to restore, `ref` may be a revision of one object
    if step.ref is not None and other.ref is not None:
        return False
    # Only one names its object: the other changes it too if it is given that name, as in close(ticket=7).
    return step.ref in other.args.values() if other.ref is None else other.ref in step.args.values()


def replaces(later: StepState, earlier: StepState) -> bool:
    """Return whether a step seems to have replaced a value of an earlier one, which its undo would restore.

    For example, set_plan("B") has returned {"previous": "A"} after upgrade("A").
    """
    is_restored = later.cls is EffectClass.REVERSIBLE or later.before is not None
    if is_restored and later.tool == earlier.tool and may_overlap(later, earlier):
        return True
    is_alike = _fields(later.response) == _fields(earlier.response)
    if not (is_restored or is_alike):
        return False  # a charge that quotes the customer of an earlier order replaces nothing
    echoed = set(_texts(later.args))
    if is_alike:
        echoed &= set(_texts(earlier.response))
    replaced = set(_texts(later.response)) - echoed | set(_texts(later.before))
    return not replaced.isdisjoint(_texts(earlier.args))


def _texts(value: Any) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict | list):
        for inner in value.values() if isinstance(value, dict) else value:
            yield from _texts(inner)


def _fields(response: Any) -> set[str]:
    return set(response) if isinstance(response, dict) else set()
