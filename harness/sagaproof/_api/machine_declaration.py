"""What a user says of a machine in its class, checked before anything is played."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import Any

from sagaproof._api.options import Options, read
from sagaproof._intercept.handle import WorldHandle
from sagaproof.errors import SagaproofError, UsageError, suggest

__all__ = ["filled", "options_in", "require_known", "require_words"]

_ADVICE = "Write tools = {name: {argument: [values]}}; without values for an argument, some are looked for."


def require_words(where: str, tools: Any, irreversible: Any) -> None:
    """Raise `UsageError` if these are not of the form that a machine can draw from."""
    if not isinstance(tools, Mapping):
        raise UsageError(f"tools = {tools!r} will not do", where=where, advice=_ADVICE)
    for tool, args in tools.items():
        if not isinstance(args, Mapping):
            raise UsageError(f"tools[{tool!r}] = {args!r} will not do", where=where, advice=_ADVICE)
        for name, values in args.items():
            if not _is_list(values) or not values:
                raise UsageError(
                    f"tools[{tool!r}][{name!r}] = {values!r} is no list of values",
                    where=where,
                    advice=_ADVICE,
                )
    if not _is_list(irreversible):
        raise UsageError(
            f"irreversible = {irreversible!r} will not do",
            where=where,
            advice="Give a list of names of tools.",
        )


def require_known(where: str, irreversible: Iterable[str], tools: Collection[str]) -> None:
    """Raise `UsageError` if one of the irreversible tools is none of the tools."""
    for name in irreversible:
        if name not in tools:
            raise UsageError(
                f"irreversible names {name!r}, which is no tool", where=where, advice=suggest(name, tools)
            )


def options_in(where: str, options: Mapping[str, Any]) -> Options:
    """The options on faults; `promote` is the machine's own."""
    given = {name: one for name, one in options.items() if name != "promote"}
    found: Options = read(Options, given, f"{where}.options")
    return found


def filled(where: str, set_up: Callable[[WorldHandle], object], world: WorldHandle) -> None:
    """Fill the world. What that raises is no error of the saga: it comes out as a `UsageError`."""
    try:
        set_up(world)
    except SagaproofError:
        raise
    except Exception as error:
        raise UsageError(
            f"set_up raised {type(error).__name__}: {error}",
            where=where,
            advice="It fills the world, and takes nothing else: write @staticmethod, and def set_up(world).",
        ) from error


def _is_list(values: Any) -> bool:
    return isinstance(values, Sequence | frozenset | set) and not isinstance(values, str | bytes)
