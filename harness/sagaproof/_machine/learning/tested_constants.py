"""Find the constants with which a line of code compares a value, as in `if body["state"] != "done"`."""

import dis
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from enum import EnumType
from functools import lru_cache
from types import CodeType
from typing import Any, Final

from sagaproof._machine.learning.tracing import Line

_WORD: Final = re.compile(r"[A-Za-z][A-Za-z_ -]{0,23}|\d{1,6}")
"""Only such a text is taken from the user's code, since a longer or stranger one may be a credential."""

_TESTS: Final = frozenset({"COMPARE_OP", "CONTAINS_OP", "IS_OP"})


@dataclass(slots=True)
class LineOfCode:
    """The names and keys in a line, whether it compares anything, and the `constants` it compares with."""

    names: list[str] = field(default_factory=list)
    constants: list[Any] = field(default_factory=list)
    compares: bool = False

    def mentions(self, name: str) -> bool:
        """Return whether it uses a variable, an attribute or a key with this name."""
        return name in self.names


def read_line(line: Line) -> LineOfCode:
    """Return what a line consists of."""
    code, number = line
    return _lines_of(code).get(number, LineOfCode())


def tested_constants(line: Line, module: Mapping[str, Any]) -> list[Any]:
    """Return the constants that a line compares with, and the members of its tables and enums."""
    code = read_line(line)
    named = [module[name] for name in code.names if name in module and name not in code.constants]
    if code.compares:
        values = [*code.constants, *named]
    else:
        values = [one for one in named if type(one) is dict or issubclass(type(one), EnumType)]
    return [one for value in values for one in _members(value) if _is_plain(one)]


def _members(value: Any) -> Iterator[Any]:
    if issubclass(type(value), EnumType):  # `isinstance` would wake a lazy proxy
        members: Mapping[str, Any] = value.__members__
        yield from (member.value for member in members.values())
    elif type(value) in {set, frozenset}:
        yield from sorted(filter(_is_plain, value), key=repr)
    elif type(value) in {tuple, list, dict}:
        yield from value
    else:
        yield value


def _is_plain(value: object) -> bool:
    return type(value) in {int, bool} or (type(value) is str and _WORD.fullmatch(value) is not None)


@lru_cache(maxsize=256)
def _lines_of(code: CodeType) -> dict[int | None, LineOfCode]:
    lines: dict[int | None, LineOfCode] = {}
    operands: list[Any] = []
    for instruction in dis.get_instructions(code):
        number = instruction.positions.lineno if instruction.positions else None
        line = lines.setdefault(number, LineOfCode())
        value = instruction.argval
        if instruction.opname in _TESTS:
            line.compares = True
            line.constants += operands
        elif instruction.opname in {"LOAD_CONST", "LOAD_SMALL_INT"}:
            line.names += [value] if isinstance(value, str) else []
            operands = [value]
            continue
        elif instruction.opname.startswith(("LOAD_", "STORE_")):
            # One instruction may load two variables.
            line.names.extend(name for name in (value if type(value) is tuple else [value]) if name)
        operands = []
    return lines
