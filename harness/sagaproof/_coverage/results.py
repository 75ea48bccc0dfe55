"""The result of measuring the compensation code of a campaign."""

from dataclasses import dataclass

Branch = tuple[int, int]
"""A pair of lines. As in coverage.py, a negative number is the exit from the code that begins there."""


@dataclass(frozen=True, slots=True)
class RanUnder:
    """The number of runs, the faults in their plans, and the smallest of those plans.

    Without faults, the code ran only when nothing failed, as when an agent gives up.
    """

    runs: int
    faults: tuple[str, ...]
    plan: str


@dataclass(frozen=True, slots=True)
class UndoFunction:
    """The compensation code in one function, and the plans under which its lines and branches ran."""

    file: str
    name: str
    lines: dict[int, RanUnder]
    missing: tuple[int, ...]
    branches: dict[Branch, RanUnder]
    missing_branches: tuple[Branch, ...]


@dataclass(frozen=True, slots=True)
class CodeFound:
    """The compensation code of a campaign. `unmeasured` names the files that the measurement omits."""

    functions: tuple[UndoFunction, ...]
    unmeasured: tuple[str, ...]
    branch: bool
