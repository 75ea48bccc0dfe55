"""Read the arguments of a declaration as the user has written them, to print it again."""

import ast
import sys
from itertools import islice
from typing import NamedTuple

from sagaproof._sandbox.call_sites import source_of, tree_of


class Source(NamedTuple):
    """The file with a call of `observed` or `write`, and the line and column at which that call ends."""

    filename: str
    end: tuple[int | None, int | None]

    def argument(self, name: str) -> str | None:
        """Return the source of a keyword argument, or for an empty name that of the first positional one."""
        for node in ast.walk(tree_of(source_of(self.filename))):
            if isinstance(node, ast.Call) and (node.end_lineno, node.end_col_offset) == self.end:
                values = {keyword.arg: keyword.value for keyword in node.keywords}
                value = values.get(name) if name else next(iter(node.args), values.get("target"))
                return None if value is None else ast.unparse(value)
        return None


def source_of_caller() -> Source:
    """Return the place from which the calling function was called."""
    frame = sys._getframe(2)  # noqa: SLF001  # documented
    _, line, _, column = next(islice(frame.f_code.co_positions(), frame.f_lasti // 2, None))
    return Source(frame.f_code.co_filename, (line, column))
