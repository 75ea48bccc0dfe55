"""Read from source code what a function calls, and what is done with the result of a call."""

import ast
import io
from collections.abc import Iterator
from functools import lru_cache
from itertools import islice
from types import CodeType
from typing import Final, NamedTuple

from sagaproof._intercept.mocks.origins import CALL
from sagaproof._sandbox.call_sites import source_of, tree_of

_CONTAINERS: Final = (ast.Dict, ast.DictComp, ast.List, ast.ListComp, ast.Set, ast.SetComp)


class SourceCall(NamedTuple):
    """A call as it is written. The defaults describe one that may do anything."""

    steps: tuple[str, ...] = ()
    """A variable, and the steps from there to what is called."""
    passed: tuple[tuple[str, ...], ...] = ()
    """The same for each argument, which may be a function."""
    text: str = ""
    """The first argument, if it is a string literal."""
    is_discarded: bool = True
    is_getter: bool = False
    """The caller loops over its result, or works with the result and has passed nothing."""
    then: str = ""
    """The method that is called on its result at once."""
    is_on_container: bool = False
    is_on_stream: bool = False
    """It is a method of files, on an object to which the module writes as to one: `out.write(text)`."""


@lru_cache(maxsize=4096)
def call_at(filename: str, code: CodeType, offset: int) -> SourceCall:
    """Return the call that an instruction makes. Code objects of different files can be equal."""
    _, line, _, column = next(islice(code.co_positions(), offset // 2, None))
    return (_calls_by_end(filename) or {}).get((line, column), SourceCall())


def calls_in(code: CodeType) -> Iterator[SourceCall]:
    """Yield the calls of a function and its inner functions. Without source, that is one unknown call."""
    calls = _calls_by_end(code.co_filename)
    ends = dict.fromkeys((line, column) for _, line, _, column in code.co_positions() if column is not None)
    if calls is None or not ends:
        yield SourceCall(("", CALL))
        return
    yield from (calls[end] for end in ends if end in calls)
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from calls_in(constant)


@lru_cache(maxsize=256)
def _calls_by_end(filename: str) -> dict[tuple[int | None, int | None], SourceCall] | None:
    source = source_of(filename)
    tree = tree_of(source)
    if source and not tree.body:  # it does not parse
        return None
    parents = {child: node for node in ast.walk(tree) for child in ast.iter_child_nodes(node)}
    containers: dict[tuple[str, ...], bool] = {}
    for node, parent in parents.items():
        if isinstance(node, ast.Name | ast.Attribute) and isinstance(node.ctx, ast.Store):
            value = getattr(parent, "value", None)
            is_container = isinstance(value, _CONTAINERS) or _steps(value) in {("dict", CALL), ("set", CALL)}
            containers[_steps(node)] = is_container and containers.get(_steps(node), True)
    streams = {
        _steps(node.func)[:-1]
        for node in parents
        if isinstance(node, ast.Call)
        and _steps(node.func)[1:][-1:] == ("write",)
        and len(node.args) == 1
        and not node.keywords
    }
    calls = {}
    for node, parent in parents.items():
        if isinstance(node, ast.Call):
            user = parents[parent] if isinstance(parent, ast.Await) else parent
            arguments = [*node.args, *(keyword.value for keyword in node.keywords)]
            is_chained = getattr(parents.get(parent), "func", None) is parent
            is_handed_on = isinstance(parent, ast.Expr | ast.Return | ast.Await | ast.Lambda)
            calls[node.end_lineno, node.end_col_offset] = SourceCall(
                steps=_steps(node.func),
                passed=tuple(_steps(one) for one in arguments if isinstance(one, ast.Name | ast.Attribute)),
                text=str(arguments[0].value) if arguments and isinstance(arguments[0], ast.Constant) else "",
                is_discarded=isinstance(user, ast.Expr),
                is_getter=getattr(user, "iter", None) in {node, parent} or not (arguments or is_handed_on),
                then=parent.attr if is_chained and isinstance(parent, ast.Attribute) else "",
                is_on_container=containers.get(_steps(node.func)[:-1], False),
                is_on_stream=_steps(node.func)[:-1] in streams
                and hasattr(io.TextIOBase, _steps(node.func)[-1]),
            )
    return calls if tree.body else None


def _steps(node: ast.AST | None) -> tuple[str, ...]:
    if isinstance(node, ast.Attribute):
        return (*_steps(node.value), node.attr)
    if isinstance(node, ast.Call):
        return (*_steps(node.func), CALL)
    return (node.id if isinstance(node, ast.Name) else "",)
