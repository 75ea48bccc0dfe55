"""Find the compensation code in the user's files, and compare it with the measured lines."""

import ast
import json
import tempfile
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any, Final, NamedTuple

from coverage import Coverage
from coverage.exceptions import CoverageException

from sagaproof._coverage.recording import Hits, Sites
from sagaproof._coverage.results import Branch, CodeFound, UndoFunction
from sagaproof._sandbox.call_sites import tree_of

_FUNCTIONS: Final = (ast.FunctionDef, ast.AsyncFunctionDef)
_Function = ast.FunctionDef | ast.AsyncFunctionDef


class Region(NamedTuple):
    """A range of lines in a function, inclusive."""

    function: str
    first: int
    last: int


class _Block(NamedTuple):
    function: str
    body: list[ast.stmt]

    @property
    def region(self) -> Region:
        return Region(self.function, _first(self.body[0]), self.body[-1].end_lineno or 0)

    def has(self, line: int) -> bool:
        return self.region.first <= line <= self.region.last


def regions(
    source: bytes, undo: Iterable[int], forward: Iterable[int], defined: Iterable[int]
) -> list[Region]:
    """Return the compensation code of a file, or nothing if the text is not Python.

    A region grows from each line that made an undo call for as long as it contains no forward call. That is
    an `except` block in a function that does both, or a whole function that only compensates. `defined` has
    the lines where declared undos begin.
    """
    tree = tree_of(source)
    going = frozenset(forward)
    found = {region for line in undo if line not in going for region in _around(tree, line, going)}
    wanted = frozenset(defined)
    for function, name in _functions(tree):
        if _first(function) in wanted:
            found.add(_Block(name, function.body).region)
    return sorted(r for r in found if not any(_within(r, other) for other in found))


def _within(inner: Region, outer: Region) -> bool:
    same = inner.function == outer.function and inner != outer
    return same and outer.first <= inner.first and inner.last <= outer.last


def _around(tree: ast.Module, line: int, forward: frozenset[int]) -> Iterator[Region]:
    """Yield the outermost block around a line, up to its function, that made no forward call."""
    for block in _blocks_at(tree, line):
        found = block.region
        if not any(found.first <= other <= found.last for other in forward):
            yield found
            return
    for block in [*_blocks_at(tree, line)][-1:]:
        for statement in block.body:
            yield from _alone(_Block(block.function, [statement]), line)


def _alone(block: _Block, line: int) -> Iterator[Region]:
    if block.has(line):
        yield Region(block.function, line, line)


def _blocks_at(tree: ast.Module, line: int) -> list[_Block]:
    """Return the blocks around a line in its innermost function, outermost first."""
    chain: list[_Block] = []
    for function, name in _functions(tree):
        block = _Block(name, function.body)
        if block.has(line):
            chain = [block, *_inner(function.body, name, line)]
    return chain


def _inner(body: list[ast.stmt], name: str, line: int) -> Iterator[_Block]:
    """Yield the nested blocks that contain a line, except functions and classes."""
    for statement in body:
        if isinstance(statement, (*_FUNCTIONS, ast.ClassDef)):
            continue
        for inner in _bodies(statement):
            block = _Block(name, inner)
            if block.has(line):
                yield block
                yield from _inner(inner, name, line)


def _bodies(statement: ast.stmt) -> Iterator[list[ast.stmt]]:
    for field in ("body", "orelse", "finalbody"):
        body = getattr(statement, field, None)
        if body:
            yield body
    for part in (*getattr(statement, "handlers", ()), *getattr(statement, "cases", ())):
        yield part.body


def _functions(node: ast.AST, prefix: str = "") -> Iterator[tuple[_Function, str]]:
    """Yield each function with its qualified name, outer ones first."""
    for child in ast.iter_child_nodes(node):
        name = prefix
        if isinstance(child, _FUNCTIONS):
            name = f"{prefix}{child.name}"
            yield child, name
            name += ".<locals>."
        elif isinstance(child, ast.ClassDef):
            name = f"{prefix}{child.name}."
        yield from _functions(child, name)


def _first(node: ast.stmt) -> int:
    """Return the first line of a statement, including decorators, as code objects do."""
    decorators = getattr(node, "decorator_list", ())
    first: int = min([node.lineno, *(one.lineno for one in decorators)])
    return first


def analysed(sites: Sites, hits: Hits, *, branch: bool) -> CodeFound:
    """Return the compensation code that the call sites point to, with the lines and branches that ran."""
    found = {file: of_file for file in _files(sites) if (of_file := [*_regions(file, sites)])}
    judged = _judged({file: hits for file in found if file in hits.files}, branch=branch)
    functions: list[UndoFunction] = []
    unmeasured: list[str] = []
    for file, of_file in found.items():
        if file not in judged:
            unmeasured.append(file)
            continue
        for name in dict.fromkeys(region.function for region in of_file):
            inside = _lines([region for region in of_file if region.function == name])
            functions.append(_function(file, name, inside, judged[file], hits))
    return CodeFound(tuple(functions), tuple(unmeasured), branch)


def _files(sites: Sites) -> list[str]:
    return sorted({*sites.undo, *(code.co_filename for code in sites.registered)})


def _regions(file: str, sites: Sites) -> Iterator[Region]:
    try:
        source = Path(file).read_bytes()  # in whatever encoding its first lines declare
    except OSError:
        return
    defined = [code.co_firstlineno for code in sites.registered if code.co_filename == file]
    yield from regions(source, sites.undo.get(file, ()), sites.forward.get(file, ()), defined)


def _lines(found: Iterable[Region]) -> frozenset[int]:
    return frozenset(line for region in found for line in range(region.first, region.last + 1))


def _function(
    file: str, name: str, inside: frozenset[int], judged: Mapping[str, Any], hits: Hits
) -> UndoFunction:
    def within(key: str) -> list[int]:
        return [line for line in judged[key] if line in inside]

    def branches(key: str) -> list[Branch]:
        return [(start, end) for start, end in judged.get(key, ()) if start in inside]

    return UndoFunction(
        file,
        name,
        {line: hits.line(file, [line]) for line in within("executed_lines")},
        tuple(within("missing_lines")),
        {arc: hits.branch(file, arc) for arc in branches("executed_branches")},
        tuple(branches("missing_branches")),
    )


def _judged(ran: Mapping[str, Hits], *, branch: bool) -> dict[str, dict[str, Any]]:
    """Return coverage.py's report of each file, with the user's exclusion rules."""
    if not ran:
        return {}
    judge = Coverage(data_file=None, branch=branch, config_file=False, messages=False)
    _adopt_exclusions(judge)
    try:
        files = _reported(judge, ran, branch=branch)
    finally:
        judge.get_data().close(force=True)
    resolved = {str(Path(file).resolve()): file for file in ran}
    by_path = {str(Path(name).resolve()): found for name, found in files.items()}  # possibly relative
    return {resolved[path]: found for path, found in by_path.items() if path in resolved}


def _reported(judge: Coverage, ran: Mapping[str, Hits], *, branch: bool) -> dict[str, dict[str, Any]]:
    data = judge.get_data()
    if branch:
        data.add_arcs({file: hits.arcs(file) for file, hits in ran.items()})
    else:
        data.add_lines({file: [line for _, line in hits.arcs(file)] for file, hits in ran.items()})
    with tempfile.TemporaryDirectory(prefix="sagaproof-coverage-") as folder:
        out = Path(folder) / "coverage.json"
        try:
            judge.json_report(morfs=[*ran], outfile=str(out), ignore_errors=True)
        except CoverageException:
            return {}
        files: dict[str, dict[str, Any]] = json.loads(out.read_text(encoding="utf-8"))["files"]
    return files


def _adopt_exclusions(judge: Coverage) -> None:
    theirs = Coverage.current()
    if theirs is None:
        return
    for which in ("exclude", "partial"):
        judge.clear_exclude(which)
        for pattern in theirs.get_exclude_list(which):
            judge.exclude(pattern, which)
