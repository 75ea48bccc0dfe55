"""Find the handler that makes a run depend on the class of an exception. It never chooses that class."""

from __future__ import annotations

import ast
import builtins
from collections import ChainMap
from collections.abc import Iterator, Mapping
from functools import lru_cache
from itertools import takewhile
from types import FrameType, FunctionType
from typing import Final

from sagaproof._intercept.direct import ToolError
from sagaproof._intercept.failures.source import Definition, definition_of, error_classes, value_of
from sagaproof._sandbox.call_sites import frames_of, is_foreign, is_of_user

_HELPERS_MAX: Final = 3
_OF_ANY_ERROR: Final = frozenset(dir(Exception))


def deciding_handler(error: Exception, caller: FrameType | None) -> str:
    """Return `file:line` of a handler that the error passes by, or that looks into it; else nothing."""
    place = ""
    for frame in filter(is_of_user, takewhile(_is_in_saga, frames_of(caller))):
        names = ChainMap(frame.f_locals, frame.f_globals, frame.f_builtins)
        for handlers in _guards_at(definition_of(frame.f_code), frame.f_lineno):
            caught = [_caught_by(handler, names) for handler in handlers]
            is_default = type(error) is ToolError or type(error).__module__ == "builtins"
            if is_default and any(ToolError in kinds for kinds in caught):
                return ""  # the code was written for these very exceptions
            for handler, kinds in zip(handlers, caught, strict=True):
                here = place or f"{frame.f_code.co_filename}:{handler.lineno}"
                if isinstance(error, kinds):
                    if _looks_into(handler, handler.name, names):
                        return here
                    if not _raises_again(handler):
                        return place
                    break
                if not kinds or any(issubclass(kind, Exception) for kind in kinds):  # not only a cancellation
                    place = here
    return place


def _is_in_saga(frame: FrameType) -> bool:
    return frame.f_globals.get("__name__") != "sagaproof._run.supervisor"


@lru_cache(maxsize=1024)
def _guards_at(function: Definition | None, line: int) -> list[list[ast.ExceptHandler]]:
    """Return the handlers of each `try` and `with suppress(...)` around a line, innermost first."""
    guards = []
    for node in ast.walk(function) if function else ():
        if not isinstance(node, ast.Try | ast.TryStar | ast.With):
            continue
        if node.body[0].lineno <= line <= (node.body[-1].end_lineno or 0):
            guards.append(list(_suppressed(node)) if isinstance(node, ast.With) else node.handlers)
    return guards[::-1]


def _suppressed(node: ast.With) -> Iterator[ast.ExceptHandler]:
    for call in (item.context_expr for item in node.items):
        if isinstance(call, ast.Call) and ast.unparse(call.func).endswith("suppress"):
            yield ast.ExceptHandler(ast.Tuple(call.args, ast.Load()), None, [], lineno=node.lineno)


def _caught_by(handler: ast.ExceptHandler, names: Mapping[str, object]) -> tuple[type[BaseException], ...]:
    """Return the classes that a clause names anywhere in its expression."""
    if handler.type is None:
        return (BaseException,)
    return error_classes([value_of(node, names) for node in ast.walk(handler.type)])


def _raises_again(handler: ast.ExceptHandler) -> bool:
    raised = (node.exc for node in ast.walk(handler) if isinstance(node, ast.Raise))
    return any(one is None or _is_variable(one, handler.name) for one in raised)


def _is_variable(node: ast.expr, name: str | None) -> bool:
    return isinstance(node, ast.Name) and node.id == name


def _looks_into(code: ast.AST, name: str | None, names: Mapping[str, object], depth: int = 0) -> bool:
    """Whether code, or a helper that it calls, tests an error's class or reads what only some errors have."""
    for node in ast.walk(code):
        if (
            isinstance(node, ast.Attribute)
            and _is_variable(node.value, name)
            and node.attr not in _OF_ANY_ERROR
        ):
            return True
        if isinstance(node, ast.Match) and _is_variable(node.subject, name):
            return True
        if not isinstance(node, ast.Call) or depth > _HELPERS_MAX:
            continue
        called = value_of(node.func, names)
        positions = [index for index, argument in enumerate(node.args) if _is_variable(argument, name)]
        if positions and any(called is test for test in (isinstance, getattr, hasattr)):
            return True
        if type(called) is FunctionType and not is_foreign(called.__code__.co_filename):
            helper, scope = definition_of(called.__code__), ChainMap(called.__globals__, vars(builtins))
            parameters = [one for one in called.__code__.co_varnames if one not in {"self", "cls"}]
            given = [one.arg for one in node.keywords if _is_variable(one.value, name)]
            given += [one for index, one in enumerate(parameters) if index in positions]
            if helper and any(_looks_into(helper, one, scope, depth + 1) for one in given):
                return True
    return False
