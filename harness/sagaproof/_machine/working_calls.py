"""The arguments with which probe runs saw a tool work, and which of them apply at a point of a run."""

from collections.abc import Iterator, Mapping, Sequence
from copy import deepcopy
from typing import Any, NamedTuple

from sagaproof._machine.arguments import ResultField
from sagaproof._machine.live_run import MadeCall
from sagaproof._model.result_paths import value_at
from sagaproof._words import is_id


class SameArgument(NamedTuple):
    """A placeholder for an argument of the call that must come first."""

    name: str


class WorkingCalls(NamedTuple):
    """How to call one tool.

    Attributes:
        arguments: The arguments of calls that worked, one after the other. A `ResultField` or a
            `SameArgument` refers to a call of `after`.
        after: The tool that must have been called first, if any.
        writes: Whether the calls had an effect. Otherwise they only succeeded.
        is_repeatable: Whether the same call works again.
        deletes: Whether it deletes a row, after which other calls with the same id have no effect.
    """

    arguments: tuple[Mapping[str, Any], ...]
    after: str = ""
    writes: bool = True
    is_repeatable: bool = True
    deletes: bool = False


def filled(arguments: Mapping[str, Any], earlier: MadeCall | None) -> dict[str, Any] | None:
    """Return arguments with the values that they take from an earlier call, or None if it lacks one."""
    args = {}
    for name, value in arguments.items():
        if not isinstance(value, SameArgument | ResultField):
            args[name] = deepcopy(value)
            continue
        if earlier is None:
            return None
        try:
            if isinstance(value, SameArgument):
                args[name] = earlier.args[value.name]
            else:
                args[name] = value_at(earlier.result, value.field) if value.field else earlier.result
        except LookupError:
            return None
    return args


def ready_arguments(
    tool: str, working: Mapping[str, WorkingCalls], made: Sequence[MadeCall]
) -> Iterator[dict[str, Any]]:
    """Yield the arguments with which a tool should work after the successful calls `made`, the best first."""
    own = working[tool]
    for position, earlier in _predecessors(own, working, made):
        # A write may make the same arguments work again, but a second login or lookup does not.
        start = position + 1 if earlier is not None and earlier.has_effect else 0
        since = [call for call in made[start:] if call.has_effect]
        for arguments in own.arguments:
            args = filled(arguments, earlier)
            if args is None or any(_has_deleted(call, args, working) for call in since):
                continue
            if own.is_repeatable or not any((call.tool, call.args) == (tool, args) for call in since):
                yield args


def _predecessors(
    own: WorkingCalls, working: Mapping[str, WorkingCalls], made: Sequence[MadeCall]
) -> list[tuple[int, MadeCall | None]]:
    """Return the calls on which a call can build, with their positions, the latest first."""
    if not own.after:
        return [(-1, None)]
    needs_effect = own.after in working and working[own.after].writes
    return [
        (position, call)
        for position, call in reversed(list(enumerate(made)))
        if call.tool == own.after and (call.has_effect or not needs_effect)
    ]


def _has_deleted(call: MadeCall, args: Mapping[str, Any], working: Mapping[str, WorkingCalls]) -> bool:
    if call.tool not in working or not working[call.tool].deletes:
        return False
    return any(is_id(name) and args.get(name) == value for name, value in call.args.items())
