"""Summarize the coverage of compensation code: `undo code not reached: billing_saga.py:41-44, 52`."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field

from sagaproof._report.schema import CodePart, UndoCodePart


@dataclass
class _File:
    """The coverage of one file, united over all scenarios."""

    ran: dict[int, bool] = field(default_factory=dict)  # line -> whether a run with a fault executed it
    missing: set[int] = field(default_factory=set)
    taken: set[tuple[int, int]] = field(default_factory=set)
    not_taken: set[tuple[int, int]] = field(default_factory=set)

    def add(self, undo: UndoCodePart) -> None:
        for line in undo.lines:
            self.ran[line.line] = self.ran.get(line.line, False) or bool(line.faults)
        self.missing.update(undo.missing)
        self.taken.update((branch.line, branch.to) for branch in undo.branches)
        self.not_taken.update(undo.missing_branches)

    @property
    def never(self) -> list[int]:
        return sorted(self.missing - self.ran.keys())

    @property
    def fault_free(self) -> list[int]:
        return sorted(line for line, faulty in self.ran.items() if not faulty)

    @property
    def open_branches(self) -> list[tuple[int, int]]:
        """The branches not taken from executed lines, except those to a line already reported as missed."""
        gone = set(self.never)
        left = self.not_taken - self.taken
        return sorted(branch for branch in left if branch[0] in self.ran and branch[1] not in gone)


def code_lines(parts: Iterable[CodePart | None]) -> list[str]:
    """Describe the compensation code that no fault reached. Return no lines if nothing was measured."""
    measured = [part for part in parts if part is not None]
    if not measured:
        return []
    files: dict[str, _File] = {}
    for part in measured:
        for undo in part.undos:
            files.setdefault(undo.file, _File()).add(undo)
    unmeasured = sorted({file for part in measured for file in part.unmeasured})
    lines = [*_gaps(dict(sorted(files.items())))]
    if not files and not unmeasured:
        return ["undo code: none found, because no run called an undo and none is registered"]
    if not lines and files:
        count = sum(len(file.ran) for file in files.values())
        lines = [f"undo code: faults reached each of its {count} lines"]
    if unmeasured:
        lines.append(f"undo code not measured, because coverage.py omits it: {', '.join(unmeasured)}")
    return lines


def _gaps(files: Mapping[str, _File]) -> Iterator[str]:
    never = [f"{name}:{ranges(f.never, f.ran)}" for name, f in files.items() if f.never]
    fault_free = [f"{name}:{ranges(f.fault_free, {})}" for name, f in files.items() if f.fault_free]
    branches = [f"{name}:{_branches(f.open_branches)}" for name, f in files.items() if f.open_branches]
    if never:
        yield f"undo code not reached: {'; '.join(never)}"
    if fault_free:
        yield f"undo code reached only without a fault: {'; '.join(fault_free)}"
    if branches:
        yield f"undo branches not taken: {'; '.join(branches)}"


def _branches(found: Iterable[tuple[int, int]]) -> str:
    return ", ".join(f"{line}->{to if to > 0 else 'exit'}" for line, to in found)


def ranges(lines: Iterable[int], between: Iterable[int]) -> str:
    """Format lines as `41-44, 52`, joining those that no statement in `between` separates."""
    others = frozenset(between)
    groups: list[list[int]] = []
    for line in lines:
        if groups and not any(other in others for other in range(groups[-1][-1], line)):
            groups[-1].append(line)
        else:
            groups.append([line])
    return ", ".join(str(g[0]) if len(g) == 1 else f"{g[0]}-{g[-1]}" for g in groups)
