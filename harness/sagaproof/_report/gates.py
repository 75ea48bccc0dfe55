"""Evaluate coverage gates: a minimum share of covered cells, and required phases or fault families."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import Final, NamedTuple

from sagaproof._model.fault_table import FAULTS
from sagaproof._model.point import Phase
from sagaproof._report.build.cells import COVERED, CellState
from sagaproof._report.formatting import shorten
from sagaproof._report.schema import GatePart, Report
from sagaproof.errors import UsageError, suggest

_NAMES: Final = frozenset({*map(str, Phase), *(fault.family for fault in FAULTS.values())})
_NAMED_MAX: Final = 3
_WIDTH: Final = 100


@dataclass(frozen=True, slots=True)
class Gates:
    """The gates to apply. Raises `UsageError` for an invalid percentage or an unknown name.

    `fail_under` is the minimum percentage of covered cells. Each phase or family in `require` must have a
    covered cell and no skipped one.
    """

    fail_under: float | None = None
    require: tuple[str, ...] = ()

    def __post_init__(self) -> None:
        if self.fail_under is not None and not 0 <= self.fail_under <= 100:
            raise UsageError(
                f"fail-under={self.fail_under:g} is not a percentage", advice="Give a number from 0 to 100."
            )
        for name in self.require:
            if _spaced(name) not in _NAMES:
                raise UsageError(
                    f"there is no phase or fault family {name!r} to require",
                    advice=suggest(name, sorted(_NAMES)),
                )


class _Cell(NamedTuple):
    state: CellState
    fault: str
    phase: str
    where: str
    reason: str

    @property
    def is_covered(self) -> bool:
        return self.state in COVERED

    @property
    def is_coverable(self) -> bool:
        return self.is_covered or self.state is CellState.SKIPPED

    def belongs_to(self, name: str) -> bool:
        return name == self.phase or (self.fault in FAULTS and FAULTS[self.fault].family == name)


def apply_gates(report: Report, gates: Gates) -> Report:
    """Add the result of each gate to the report, counting the cells of all scenarios together."""
    cells = list(_cells(report))
    parts = [*report.gates]
    if gates.fail_under is not None:
        parts.append(_fail_under(cells, gates.fail_under))
    for name in gates.require:
        of_it = [cell for cell in cells if cell.belongs_to(_spaced(name))]
        parts.append(_required(name, of_it, report))
    return report.model_copy(update={"gates": tuple(parts)})


def _cells(report: Report) -> Iterator[_Cell]:
    for scenario in report.scenarios:
        for row in scenario.grid.rows:
            for fault, cell in zip(scenario.grid.faults, row.cells, strict=True):
                where = f"{fault} at {row.operation} ({row.phase}, {row.attempt}) in {scenario.name}"
                yield _Cell(CellState(cell.state), fault, row.phase, where, cell.reason)


def _fail_under(cells: Iterable[_Cell], least: float) -> GatePart:
    coverable = [cell for cell in cells if cell.is_coverable]
    covered = sum(cell.is_covered for cell in coverable)
    # Not rounded: 94.96 per cent is not 95.
    passed = bool(coverable) and 100 * covered >= least * len(coverable)
    text = f"fail-under: {_share_text(coverable)}, at least {least:g} % required"
    return GatePart(
        gate="fail-under", passed=passed, text=text + _skipped_text(coverable if not passed else ())
    )


def _share_text(coverable: Sequence[_Cell]) -> str:
    covered = sum(cell.is_covered for cell in coverable)
    share = f"{int(100 * covered / len(coverable) * 10) / 10:.1f} %" if coverable else "none"
    return f"{covered} of {len(coverable)} cells are covered ({share})"


def _required(name: str, of_it: Sequence[_Cell], report: Report) -> GatePart:
    coverable = [cell for cell in of_it if cell.is_coverable]
    covered = sum(cell.is_covered for cell in coverable)
    passed = bool(covered) and covered == len(coverable)
    text = f"require {name}: {covered} of {len(coverable)} cells are covered{_skipped_text(coverable)}"
    if not coverable:
        text = f"require {name}: {_why_uncoverable(name, of_it, report)}"
    return GatePart(gate="require", passed=passed, text=text)


def _why_uncoverable(name: str, of_it: Sequence[_Cell], report: Report) -> str:
    reasons = [f"{cell.state.value}: {cell.reason}" for cell in of_it if cell.reason]
    reasons += [
        f"excluded: {left.reason}"
        for scenario in report.scenarios
        for left in scenario.excluded
        if _spaced(name) in _families(left.fault)
    ]
    why = f" ({reasons[0]})" if reasons else ""
    advice = "Test a saga that reaches it, allow more faults, or remove the requirement"
    return f"none of its cells can be covered{why}. {advice}"


def _skipped_text(cells: Iterable[_Cell]) -> str:
    left = [shorten(cell.where, _WIDTH) for cell in cells if not cell.is_covered]
    if not left:
        return ""
    more = f", and {len(left) - _NAMED_MAX} more" if len(left) > _NAMED_MAX else ""
    return f"; skipped: {', '.join(left[:_NAMED_MAX])}{more}"


def _families(pattern: str) -> set[str]:
    """Return the fault families that an exclusion pattern matches."""
    kind = pattern.partition("/")[0]
    return {one.family for one in FAULTS.values() if fnmatchcase(one.name, kind) or one.family == kind}


def _spaced(name: str) -> str:
    """Convert a family name from its command-line spelling, which has dashes for spaces."""
    return name.replace("-", " ")
