"""Find the source of a function, the values of its names, and what a module imports. Nothing is run."""

import ast
import inspect
import sys
from collections.abc import Mapping
from functools import lru_cache
from types import CodeType
from typing import Any

from sagaproof._sandbox.call_sites import source_of, tree_of

Definition = ast.FunctionDef | ast.AsyncFunctionDef


def definition_of(code: CodeType) -> Definition | None:
    """Return the `def` statement of a function, if its source is available."""
    return _definitions(code.co_filename).get((code.co_name, code.co_firstlineno))


@lru_cache(maxsize=256)
def _definitions(filename: str) -> dict[tuple[str, int], Definition]:
    nodes = (node for node in ast.walk(tree_of(source_of(filename))) if isinstance(node, Definition))
    return {
        (node.name, min([node.lineno, *(one.lineno for one in node.decorator_list)])): node for node in nodes
    }


def value_of(expression: ast.AST | None, names: Mapping[str, object]) -> Any:
    """Return the value of a name or an attribute, and None for anything else."""
    if isinstance(expression, ast.Attribute):
        return inspect.getattr_static(value_of(expression.value, names), expression.attr, None)
    return names.get(expression.id) if isinstance(expression, ast.Name) else None


def error_classes(value: Any) -> tuple[type[Any], ...]:
    """Return the exception classes in the value of an `except` clause."""
    if type(value) in {tuple, list}:
        return tuple(kind for element in value for kind in error_classes(element))
    return (value,) if issubclass(type(value), type) and issubclass(value, BaseException) else ()


@lru_cache(maxsize=1024)
def imports_of(module: str) -> tuple[str, ...]:
    """Return the dotted names that a loaded module imports. Its globals would not do: tests patch them."""
    namespace = getattr(sys.modules.get(module), "__dict__", {})
    names = []
    for node in ast.walk(tree_of(source_of(namespace.get("__file__") or ""))):
        if isinstance(node, ast.Import):
            names += [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            parents = (namespace.get("__package__") or "").split(".")
            parts = parents[: len(parents) - node.level + 1] if node.level else []
            names += [".".join(filter(None, [*parts, node.module, alias.name])) for alias in node.names]
    return tuple(dict.fromkeys(names))
