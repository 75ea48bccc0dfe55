"""Read the arguments of a declaration as the user has written them, to print it again."""

import ast
import inspect
import warnings
from itertools import islice
from typing import NamedTuple

from sagaproof._sandbox.call_sites import source_of


class Source(NamedTuple):
    """The file with a call of `observed` or `write`, and the line and column at which that call ends."""

    filename: str
    end: tuple[int | None, int | None]

    def argument(self, name: str) -> str | None:
        """Return the source of a keyword argument, or for an empty name that of the first positional one."""
        try:
            with warnings.catch_warnings(action="ignore"):  # about the user's invalid escapes, for example
                tree = ast.parse(source_of(self.filename))
        except SyntaxError, ValueError:
            return None
        for node in ast.walk(tree):
            if isinstance(node, ast.Call) and (node.end_lineno, node.end_col_offset) == self.end:
                values = {keyword.arg: keyword.value for keyword in node.keywords}
                value = values.get(name) if name else next(iter(node.args), values.get("target"))
                return None if value is None else ast.unparse(value)
        return None


def source_of_caller() -> Source | None:
    """Return the place from which the calling function was called."""
    frame = inspect.currentframe()
    for _ in range(2):
        frame = None if frame is None else frame.f_back
    if frame is None:
        return None
    _, line, _, column = next(islice(frame.f_code.co_positions(), frame.f_lasti // 2, None))
    return Source(frame.f_code.co_filename, (line, column))
