"""Append regression tests to a Python file, and add the imports that they need.

Existing code is left unchanged, unless a test is replaced by name.
"""

import ast
from collections.abc import Iterable, Iterator
from itertools import count
from pathlib import Path

from sagaproof._input import read_text, reason
from sagaproof._report.files import write_atomically
from sagaproof.errors import UsageError

Function = ast.FunctionDef | ast.AsyncFunctionDef


def append_tests(file: Path, programs: Iterable[str], *, name: str = "", force: bool = False) -> list[str]:
    """Append the test of each program to a file, which may be new, and return the names of those added.

    A test whose body is already present is skipped. Raises `UsageError`, and writes nothing, if the file is
    not valid Python or if `name` is taken and `force` is false.
    """
    try:
        text = read_text(file).replace("\r\n", "\n") if file.exists() else ""
    except (OSError, ValueError) as error:
        advice = "Name another file with --into."
        raise UsageError(f"{file} cannot be read: {reason(error)}", advice=advice) from error
    names = []
    for program in programs:
        text, added = add_test(text, program, where=str(file), name=name, force=force)
        names += [added] if added else []
    if names:
        write_atomically({file: text}, "Name another file with --into, or make this one writable.")
    return names


def add_test(
    text: str, program: str, *, where: str = "", name: str = "", force: bool = False
) -> tuple[str, str]:
    """Return `text` with the single test of `program` added, and its name, which is empty if skipped."""
    module = _parse(text, where)
    (test,) = _functions(ast.parse(program))
    known = {one.name: one for one in _functions(module)}
    if any(_same_body(test, one) for one in known.values()):
        return text, ""
    new_name = name or _unused_name(test.name, known)
    if new_name in known and not force:
        raise UsageError(
            f"there is already a test {new_name}",
            where=where,
            advice="Give another --name, or --force to replace it.",
        )
    if new_name in known:
        text = _remove_test(text, known[new_name])
    source = (ast.get_source_segment(program, test) or "").replace(f"def {test.name}(", f"def {new_name}(", 1)
    text = _with_imports(text, _imports(program))
    return f"{text.rstrip()}\n\n\n{source.rstrip()}\n", new_name


def _parse(text: str, where: str) -> ast.Module:
    try:
        return ast.parse(text)
    except SyntaxError as error:
        raise UsageError(
            f"the file has a syntax error at line {error.lineno}: {error.msg}",
            where=where,
            advice="Fix it, or name another one with --into.",
        ) from error
    except (ValueError, RecursionError, MemoryError) as error:  # null bytes, or too deep for the parser
        advice = "Name another one with --into."
        raise UsageError(f"Python cannot parse the file: {error!r}", where=where, advice=advice) from error


def _functions(module: ast.Module) -> Iterator[Function]:
    return (one for one in module.body if isinstance(one, Function))


def _same_body(one: Function, other: Function) -> bool:
    return list(map(ast.dump, one.body)) == list(map(ast.dump, other.body))


def _unused_name(name: str, known: Iterable[str]) -> str:
    taken = set(known)
    return next(one for n in count(1) if (one := name if n == 1 else f"{name}_{n}") not in taken)


def _remove_test(text: str, test: Function) -> str:
    first = min([test.lineno, *(one.lineno for one in test.decorator_list)])
    lines = text.splitlines(keepends=True)
    return "".join(lines[: first - 1]).rstrip() + "\n\n\n" + "".join(lines[test.end_lineno :]).lstrip("\n")


def _imports(program: str) -> list[str]:
    found = ast.parse(program).body
    return [ast.unparse(one) for one in found if isinstance(one, ast.Import | ast.ImportFrom)]


def _with_imports(text: str, imports: Iterable[str]) -> str:
    """Return `text` with the missing imports added after its docstring and leading imports."""
    body = ast.parse(text).body
    head = 0
    known = set()
    for one in body:
        is_docstring = isinstance(one, ast.Expr) and isinstance(one.value, ast.Constant)
        if not is_docstring and not isinstance(one, ast.Import | ast.ImportFrom):
            break
        head = one.end_lineno or head
        known |= _imported_names(one)
    new = [line for line in imports if not _imported_names(ast.parse(line).body[0]) <= known]
    if not new:
        return text
    lines = text.splitlines()
    gap = [""] if head and not known else []
    return "\n".join([*lines[:head], *gap, *new, *lines[head:]])


def _imported_names(statement: ast.stmt) -> set[tuple[str, str, str | None]]:
    """Return the module, name and alias of everything that a statement imports."""
    if isinstance(statement, ast.Import):
        return {("", one.name, one.asname) for one in statement.names}
    if isinstance(statement, ast.ImportFrom):
        return {(statement.module or "", one.name, one.asname) for one in statement.names}
    return set()
