"""Read from source code which exceptions are handled around a call, and what a module imports."""

from __future__ import annotations

import ast
import linecache
import sys
from collections.abc import Iterator
from functools import lru_cache
from types import FrameType
from typing import NamedTuple, TypeAlias

from sagaproof._sandbox.call_sites import frames_of, is_of_user

Handled: TypeAlias = tuple[tuple[type[Exception], ...], ...]
"""The classes that each enclosing `try` statement names, innermost first."""


class _Guard(NamedTuple):
    """The lines in the body of a `try` or `with suppress(...)`, and the expressions for what it catches."""

    scope: int
    first: int
    last: int
    caught: tuple[ast.expr, ...]


def handled_around(caller: FrameType | None) -> Handled:
    """Return what is caught around the current line of `caller`, and of the user's frames above it."""
    handled = []
    for frame in frames_of(caller):
        if not is_of_user(frame):
            continue
        code = frame.f_code
        for guard in _guards_at(code.co_filename, code.co_firstlineno, frame.f_lineno):
            kinds = [kind for caught in guard.caught for kind in _classes(_evaluated(caught, frame))]
            handled.append(tuple(kinds))
    return tuple(filter(None, handled))


@lru_cache(maxsize=4096)
def _guards_at(filename: str, function_line: int, line: int) -> tuple[_Guard, ...]:
    # A `try` around the definition of a function does not guard its calls.
    guards = [
        guard
        for guard in _guards_in(filename)
        if guard.first <= line <= guard.last and guard.scope >= function_line
    ]
    return tuple(sorted(guards, key=lambda guard: -guard.scope))


@lru_cache(maxsize=256)
def _guards_in(filename: str) -> tuple[_Guard, ...]:
    guards = []
    for node in _nodes(filename):
        if isinstance(node, ast.Try | ast.TryStar):
            caught = [handler.type for handler in node.handlers if handler.type is not None]
        elif isinstance(node, ast.With):
            calls = [item.context_expr for item in node.items if isinstance(item.context_expr, ast.Call)]
            caught = [
                arg for call in calls if ast.unparse(call.func).endswith("suppress") for arg in call.args
            ]
        else:
            continue
        guards.append(_Guard(node.lineno, node.body[0].lineno, node.body[-1].end_lineno or 0, tuple(caught)))
    return tuple(guards)


def _nodes(filename: str) -> Iterator[ast.AST]:
    try:
        return ast.walk(ast.parse("".join(linecache.getlines(filename))))
    except (SyntaxError, ValueError):
        return iter(())


def _evaluated(expression: ast.expr, frame: FrameType) -> object:
    """Return the value of a name, an attribute or a tuple of those. Calls are not run, and give None."""
    if isinstance(expression, ast.Tuple):
        return tuple(_evaluated(element, frame) for element in expression.elts)
    if isinstance(expression, ast.Starred):
        return _evaluated(expression.value, frame)
    if isinstance(expression, ast.Name):
        scopes = (frame.f_locals, frame.f_globals, frame.f_builtins)
        return next((scope[expression.id] for scope in scopes if expression.id in scope), None)
    if isinstance(expression, ast.Attribute):
        try:
            return getattr(_evaluated(expression.value, frame), expression.attr)
        except Exception:  # noqa: BLE001  # a property may raise anything
            return None
    return None


def _classes(value: object) -> Iterator[type[Exception]]:
    if type(value) in {tuple, list}:
        for element in value:  # type: ignore[attr-defined]
            yield from _classes(element)
    elif isinstance(value, type) and issubclass(value, Exception):
        yield value


@lru_cache(maxsize=1024)
def imports_of(module: str) -> tuple[str, ...]:
    """Return the dotted names that a loaded module imports. Its globals would not do: tests patch them."""
    namespace = getattr(sys.modules.get(module), "__dict__", {})
    names = []
    for node in _nodes(namespace.get("__file__") or ""):
        if isinstance(node, ast.Import):
            names += [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            parents = (namespace.get("__package__") or "").split(".")
            parts = parents[: len(parents) - node.level + 1] if node.level else []
            names += [".".join(filter(None, [*parts, node.module, alias.name])) for alias in node.names]
    return tuple(dict.fromkeys(names))
