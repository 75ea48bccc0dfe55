"""Choose the line at which a problem points: that of the user's step, and not of a helper that it calls."""

import ast
from collections.abc import Collection, Sequence
from functools import lru_cache
from itertools import pairwise
from typing import Final

from sagaproof._model.history import Call, History
from sagaproof._sandbox.call_sites import source_of, tree_of

_Function = ast.FunctionDef | ast.AsyncFunctionDef


def places_of(call: Call) -> list[str]:
    """Return `file:line` for the user's frames on the way to a call, innermost first."""
    return [*call.first.site.split(" < "), *call.first.callers]


def place_of_step(places: Sequence[str], history: History | None) -> str:
    """Return the innermost place outside the helpers. A line that serves several operations is in one."""
    # A shrunk example may have a single call, so the source has to show what its run cannot.
    depth = _helper_depth(places)
    places = places[depth:]
    calls = [] if history is None else [*history.calls, *(history.twin or history).calls]
    if depth:  # one call of a helper may read a value and then set it, and is still one step
        calls = [call for call in calls if call.operation.writes]
    served = {
        place: len({call.operation.full for call in calls if place in places_of(call)}) for place in places
    }
    if served[places[0]] > 1:
        places = places[1:] or places
    return min(places, key=lambda place: max(served[place], 1))


def _helper_depth(places: Sequence[str]) -> int:
    """Count the innermost lines that only pass on a target, which their callers choose among several."""
    depth = 0
    for count, (place, caller) in enumerate(pairwise(places), start=1):
        file, _, line = place.rpartition(":")
        function = _function_at(source_of(file), int(line)) if line.isdigit() else None
        if function is None or not _uses_parameters(function, int(line)):
            break
        if len(_targets(function.name, source_of(file), source_of(caller.rpartition(":")[0]))) > 1:
            depth = count
    return depth


@lru_cache(maxsize=64)
def _targets(name: str, *sources: str) -> set[tuple[str, ...]]:
    """Return what the calls of a function ask for: a method or a path as text, or a client's method."""
    targets = set()
    for node in (node for source in set(sources) for node in ast.walk(_tree_of(source))):
        if isinstance(node, ast.Call) and name in {
            getattr(node.func, "id", ""),
            getattr(node.func, "attr", ""),
        }:
            named = (
                one for one in node.args if isinstance(one, ast.JoinedStr | ast.Attribute) or _is_text(one)
            )
            targets.add(tuple(map(ast.dump, named)))
    return targets - {()}


def _is_text(node: ast.AST) -> bool:
    return isinstance(node, ast.Constant) and isinstance(node.value, str)


def _uses_parameters(function: _Function, line: int) -> bool:
    """Return whether a call on a line uses a parameter of its function, or a variable made from one."""
    given = {node.arg for node in ast.walk(function.args) if isinstance(node, ast.arg)} - {"self", "cls"}
    for node in ast.walk(function):
        if isinstance(node, ast.Assign) and _mentions(node.value, given):
            given |= {target.id for target in node.targets if isinstance(target, ast.Name)}
    calls = (node for node in ast.walk(function) if isinstance(node, ast.Call) and _covers(node, line))
    return any(_mentions(call, given) for call in calls)


def _mentions(node: ast.AST, names: Collection[str]) -> bool:
    return any(isinstance(one, ast.Name) and one.id in names for one in ast.walk(node))


@lru_cache(maxsize=64)
def _function_at(source: str, line: int) -> _Function | None:
    nodes = ast.walk(_tree_of(source))
    around = (node for node in nodes if isinstance(node, _Function) and _covers(node, line))
    return max(around, key=lambda function: function.lineno, default=None)


def _covers(node: ast.stmt | ast.expr, line: int) -> bool:
    return node.lineno <= line <= (node.end_lineno or node.lineno)


_tree_of: Final = lru_cache(maxsize=8)(tree_of)
