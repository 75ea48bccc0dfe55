"""Have mutmut make the mutants of a module, and put one of them into effect in this process.

`mutmut run` does not fit here. It skips decorated functions, names a module after its path from the
repository's root, and calls each function through frames of its own, which the harness takes for the user's.
"""

import ast
import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from types import FunctionType, ModuleType
from typing import Any

import libcst
from mutmut.mutation.file_mutation import create_mutations


@dataclass(frozen=True)
class Mutant:
    """A function with one change. `lines` are those that a test must reach to notice it.

    `change` is the text of the changed lines. With `function` it identifies the mutant, wherever in the file
    the function is, and whatever happens to its other lines.
    """

    function: str
    change: str
    original: str
    line: int
    lines: range
    source: str
    original_source: str

    def apply(self, module: ModuleType) -> None:
        """Replace the code of the function in memory, so that every reference to it gets the mutant."""
        owner: Any = module
        *classes, name = self.function.split(".")
        for one in classes:
            owner = getattr(owner, one)
        made: dict[str, Any] = {}
        exec(compile(self.source, str(module.__file__), "exec"), vars(module), made)
        function = _undecorated(vars(owner)[name])
        for attribute in ("__code__", "__defaults__", "__kwdefaults__"):
            setattr(function, attribute, getattr(made[name], attribute))


def mutants_of(source: str) -> Iterator[Mutant]:
    """Yield the mutants of all functions and methods. Constants outside them are not mutated."""
    plain = _without_decorators(source)
    tree = ast.parse(plain)
    statements = [node for node in ast.walk(tree) if isinstance(node, ast.stmt)]
    names = dict(_function_names(tree))
    module, mutations, *_ = create_mutations("<source>", plain)
    texts: dict[libcst.FunctionDef, str] = {}
    seen: set[tuple[str, str]] = set()
    count: Counter[tuple[str, str]] = Counter()
    for mutation in mutations:
        function, span = mutation.contained_by_top_level_function, mutation.source_span
        if not isinstance(function, libcst.FunctionDef):
            continue
        name = next(name for lines, name in names.items() if span.start_line in lines)
        if function not in texts:
            texts[function] = module.code_for_node(function)
        mutated = module.code_for_node(function.deep_replace(mutation.original_node, mutation.mutated_node))
        if (name, mutated) in seen:
            continue
        seen.add((name, mutated))
        original, change = _difference(texts[function], mutated)
        count[name, change] += 1
        if count[name, change] > 1:
            change += f" ({count[name, change]})"
        lines = _lines_to_reach(statements, span.start_line, span.end_line)
        yield Mutant(name, change, original, span.start_line, lines, mutated, texts[function])


def _without_decorators(source: str) -> str:
    """Blank the decorators of functions, which would keep mutmut from mutating them."""
    lines = source.splitlines(keepends=True)
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and node.decorator_list:
            for number in range(node.decorator_list[0].lineno, node.lineno):
                lines[number - 1] = "\n"
    return "".join(lines)


def _undecorated(member: Any) -> FunctionType:
    for attribute in ("fget", "func", "__wrapped__"):  # property, cached_property, and all that use wraps
        member = getattr(member, attribute, member)
    assert isinstance(member, FunctionType), member
    return member


def _function_names(parent: ast.Module | ast.ClassDef, prefix: str = "") -> Iterator[tuple[range, str]]:
    for node in parent.body:
        if isinstance(node, ast.ClassDef):
            yield from _function_names(node, f"{prefix}{node.name}.")
        elif isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            yield _lines_of(node), prefix + node.name


def _lines_of(node: ast.stmt) -> range:
    return range(node.lineno, (node.end_lineno or node.lineno) + 1)


def _lines_to_reach(statements: list[ast.stmt], first: int, last: int) -> range:
    """Return the lines of the enclosing statement up to the change. A default value matters in all lines."""
    statement = max((one for one in statements if first in _lines_of(one)), key=lambda one: one.lineno)
    if isinstance(statement, ast.FunctionDef | ast.AsyncFunctionDef):
        return _lines_of(statement)
    return range(statement.lineno, last + 1)


def _difference(before: str, after: str) -> tuple[str, str]:
    """Return the lines that differ, from each text, on one line and without comments."""
    old, new = before.splitlines(), after.splitlines()
    for end in (0, -1):
        while old and new and old[end] == new[end]:
            del old[end], new[end]
    original, change = (" ".join(re.sub(r"  # .*", "", line).strip() for line in one) for one in (old, new))
    return original, change or f"without {original}"
