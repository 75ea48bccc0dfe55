"""Read the handlers around a call, and find one that makes a run depend on the class of an exception."""

import ast
import builtins
from collections import ChainMap
from collections.abc import Container, Iterator, Mapping
from functools import lru_cache
from itertools import takewhile
from types import FrameType, FunctionType
from typing import Final, NamedTuple

from sagaproof._intercept.direct import ToolError
from sagaproof._intercept.failures.source import Definition, definition_of, error_classes, value_of
from sagaproof._intercept.mocks.origins import origin_of
from sagaproof._sandbox.call_sites import frames_of, is_foreign, is_of_user
from sagaproof._wire.normalize import is_mock

_HELPERS_MAX: Final = 3
_OF_ANY_ERROR: Final = frozenset(dir(Exception))


class Dependence(NamedTuple):
    """The `file:line` of the first handler that makes a run depend on an exception, or nothing.

    `passed` are the classes of the handlers that it passes by. `is_by_class` if only its class matters.
    """

    place: str = ""
    passed: tuple[type[Exception], ...] = ()
    is_by_class: bool = True


def dependence_on(error: Exception, caller: FrameType | None) -> Dependence:
    """Follow an error through the handlers around a call, until one of them keeps it."""
    found = Dependence()
    for frame in filter(is_of_user, takewhile(_is_in_saga, frames_of(caller))):
        names = ChainMap(frame.f_locals, frame.f_globals, frame.f_builtins)
        for handlers in _guards_at(definition_of(frame.f_code), frame.f_lineno):
            caught = [_caught_by(handler, names) for handler in handlers]
            is_default = type(error) is ToolError or type(error).__module__ == "builtins"
            if is_default and any(ToolError in kinds for kinds in caught):
                return Dependence()  # the code was written for these very exceptions
            for handler, kinds in zip(handlers, caught, strict=True):
                here = found.place or f"{frame.f_code.co_filename}:{handler.lineno}"
                if isinstance(error, kinds):
                    if _looks_into(handler, handler.name, names, _quoted_fields(handler, error)):
                        return found._replace(place=here, is_by_class=False)
                    if not _raises_again(handler):
                        return found
                    break
                errors = [kind for kind in kinds if issubclass(kind, Exception)]
                if errors or not kinds:  # not only a cancellation
                    found = Dependence(here, (*found.passed, *errors), found.is_by_class and bool(kinds))
    return found


def _quoted_fields(handler: ast.ExceptHandler, error: Exception) -> set[ast.AST]:
    """Return the fields that an error has, and that a handler only puts into a message."""
    statements = (node for node in ast.walk(handler) if isinstance(node, ast.Expr | ast.Raise))
    reads = (node for one in statements for node in ast.walk(one) if isinstance(node, ast.Attribute))
    plain = {name for name, value in vars(error).items() if isinstance(value, str | int)}
    return {node for node in reads if node.attr in plain}


def supply_mocked_classes(caller: FrameType | None) -> None:
    """Replace each Mock in an `except` clause around a call, like `client.exceptions.NotFound`, by a class.

    Python raises `TypeError` as soon as any exception meets such a clause, which production never does.
    """
    for frame, handler in _handlers_around(caller):
        names = ChainMap(frame.f_locals, frame.f_globals)
        for node in handler.type.elts if isinstance(handler.type, ast.Tuple) else [handler.type]:
            if not isinstance(node, ast.Attribute) or not is_mock(owner := _through_mocks(node.value, names)):
                continue
            if is_mock(member := getattr(owner, node.attr, None)):
                real = error_classes(origin_of(member, frame).real)
                setattr(owner, node.attr, real[0] if real else _class_named(node.attr))


@lru_cache(maxsize=1024)
def _class_named(name: str) -> type[Exception]:
    """Return the same class in every run, although each run may have new mocks."""
    return type(name, (Exception,), {})


def _through_mocks(node: ast.AST, names: Mapping[str, object]) -> object:
    """Return the value of a name or an attribute, also if a Mock has yet to create it."""
    if isinstance(node, ast.Attribute) and is_mock(owner := _through_mocks(node.value, names)):
        return getattr(owner, node.attr, None)
    return value_of(node, names)


def _handlers_around(caller: FrameType | None) -> Iterator[tuple[FrameType, ast.ExceptHandler]]:
    for frame in filter(is_of_user, takewhile(_is_in_saga, frames_of(caller))):
        for handlers in _guards_at(definition_of(frame.f_code), frame.f_lineno):
            yield from ((frame, handler) for handler in handlers)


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
    return error_classes([_through_mocks(node, names) for node in ast.walk(handler.type)])


def _raises_again(handler: ast.ExceptHandler) -> bool:
    raised = (node.exc for node in ast.walk(handler) if isinstance(node, ast.Raise))
    return any(one is None or _is_variable(one, handler.name) for one in raised)


def _is_variable(node: ast.expr, name: str | None) -> bool:
    return isinstance(node, ast.Name) and node.id == name


def _looks_into(
    code: ast.AST,
    name: str | None,
    names: Mapping[str, object],
    harmless: Container[ast.AST] = (),
    depth: int = 0,
) -> bool:
    """Whether code, or a helper that it calls, tests an error's class or reads what only some errors have."""
    for node in ast.walk(code):
        if (
            isinstance(node, ast.Attribute)
            and _is_variable(node.value, name)
            and node.attr not in _OF_ANY_ERROR
            and node not in harmless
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
            if helper and any(_looks_into(helper, one, scope, (), depth + 1) for one in given):
                return True
    return False
