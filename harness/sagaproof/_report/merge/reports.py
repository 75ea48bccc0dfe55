"""Merge reports independently of their order, and list every disagreement between them as a conflict."""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import groupby
from typing import Final, Literal, NamedTuple

from sagaproof._report.merge.grid import RowKey
from sagaproof._report.merge.scenario import overlay, sum_shards
from sagaproof._report.merge.sources import Original, Source, as_parts, names_of, originals_of
from sagaproof._report.schema import ConflictPart, Report, ScenarioPart, TallyPart

__all__ = ["Source", "merge"]

type _What = Literal["settings", "code", "shards"]
_COUNTED: Final = frozenset({"held", "inert", "pruned"})
_OVERLAY_NOTE: Final = "they are overlaid, not added up"


def merge(sources: Sequence[Source]) -> Report:
    """Merge reports by scenario name, dropping their gate results.

    The result is rebuilt from the original reports: the shards of a campaign are summed into layers, and
    layers that cover the same plans are overlaid.
    """
    originals = originals_of(sources)
    scenarios: list[ScenarioPart] = []
    conflicts: list[ConflictPart] = [*version_conflict(originals)]
    for _, found in groupby(originals, key=lambda one: one.part.name):
        of_one = list(found)
        layers = layers_of(of_one)
        scenarios.append(overlay([layer.part for layer in layers]))
        conflicts += conflicts_of(of_one, layers)
    versions = (source.report.version for source in sources)
    return Report(
        version=max((version for version in versions if version), key=_release, default=None),
        scenarios=tuple(scenarios),
        problems=tuple(sorted({line for source in sources for line in source.report.problems})),
        conflicts=tuple(dict.fromkeys(conflicts)),
        made_of=as_parts(originals, scenarios),
    )


def _release(version: str) -> tuple[list[int], str]:
    """Return a sort key under which 0.10 follows 0.9."""
    return [int(number) for number in re.findall(r"\d+", version)], version


class Layer(NamedTuple):
    """Disjoint shards of one campaign, or one unsharded report, and their sum."""

    originals: tuple[Original, ...]
    part: ScenarioPart

    @property
    def label(self) -> str:
        """The names of its files, for messages."""
        return names_of(list(dict.fromkeys(file for one in self.originals for file in one.files)))


def layers_of(originals: Sequence[Original]) -> list[Layer]:
    """Put each report into the first layer that it can be added to."""
    layers: list[list[Original]] = []
    for one in originals:
        home = next((layer for layer in layers if all(_can_be_added(one, to) for to in layer)), None)
        if home is None:
            layers.append([one])
        else:
            home.append(one)
    return [Layer(tuple(layer), sum_shards([one.part for one in layer])) for layer in layers]


def _can_be_added(one: Original, other: Original) -> bool:
    mine, yours = one.part.shard, other.part.shard
    if mine is None or yours is None or mine.of != yours.of:
        return False
    return set(mine.parts).isdisjoint(yours.parts) and _origin(one.part) == _origin(other.part)


def _origin(part: ScenarioPart) -> tuple[object, ...]:
    return (part.settings, part.scripts, part.fault_free, part.revision)


class _Labelled(NamedTuple):
    label: str
    part: ScenarioPart


def version_conflict(originals: Sequence[Original]) -> Iterator[ConflictPart]:
    """Yield a conflict if different versions of sagaproof wrote the reports."""
    labels = _labels_by_value((one, f"{one.version}") for one in originals)
    if len(labels) > 1:
        text = f"sagaproof {_listed(labels)}"
        yield ConflictPart(scenario="", what="code", where="version", text=text)


def conflicts_of(originals: Sequence[Original], layers: Sequence[Layer]) -> Iterator[ConflictPart]:
    """Yield the conflicts among the reports of one scenario."""
    name = originals[0].part.name
    values = [_provenance(one.part) for one in originals]
    for what, where in dict.fromkeys(at for one in values for at in one):
        labels = _labels_by_value(
            (one, str(of.get((what, where)))) for one, of in zip(originals, values, strict=True)
        )
        if len(labels) > 1:
            text = f"{_listed(labels)}: {_OVERLAY_NOTE}"
            yield ConflictPart(scenario=name, what=what, where=where, text=text)
    for reports in _comparable_groups(originals, layers):
        yield from _tally_conflicts(name, reports)
        yield from _cell_conflicts(name, reports)


def _provenance(part: ScenarioPart) -> dict[tuple[_What, str], object]:
    settings = {} if part.settings is None else part.settings.model_dump()
    found: dict[tuple[_What, str], object] = {("settings", key): value for key, value in settings.items()}
    found["settings", "scripts"] = ", ".join(part.scripts)
    found["code", "revision"] = part.revision
    found["code", "run without faults"] = part.fault_free
    if part.shard is not None:
        found["shards", ""] = f"one of {part.shard.of} shards"
    return found


def _comparable_groups(originals: Sequence[Original], layers: Sequence[Layer]) -> Iterator[list[_Labelled]]:
    """Yield the groups of reports that cover the same plans: the whole campaign, or the same shard."""
    explored = [one for one in originals if one.part.replayed is None]
    yield [
        _Labelled(layer.label, layer.part)
        for layer in layers
        if layer.part.shard is None and layer.part.replayed is None and layer.part.examples is None
    ]
    # Complete sets of shards were compared as a whole above.
    cut = [one for layer in layers if layer.part.shard is not None for one in layer.originals]
    for shard in dict.fromkeys(one.part.shard for one in cut):
        yield [_Labelled(one.label, one.part) for one in explored if one.part.shard == shard]


def _tally_conflicts(name: str, reports: Sequence[_Labelled]) -> Iterator[ConflictPart]:
    """Find complete tally rows that have different counts under the same settings."""
    rows: dict[tuple[str, int], list[tuple[_Labelled, TallyPart]]] = {}
    for report in reports:
        for row in report.part.tally:
            if row.complete:
                rows.setdefault((repr(report.part.settings), row.k), []).append((report, row))
    for (_, k), found in rows.items():
        labels = _labels_by_value((report, f"{row.reachable} reachable") for report, row in found)
        if len(labels) > 1:
            kept = max(row.run + row.pruned for _, row in found)
            text = f"{_listed(labels)}: {kept} is kept"
            yield ConflictPart(scenario=name, what="tally", where=f"k={k}", text=text)


def _cell_conflicts(name: str, reports: Sequence[_Labelled]) -> Iterator[ConflictPart]:
    """Find cells that are violated in one report and covered without a violation in another."""
    places: dict[tuple[RowKey, str], list[tuple[_Labelled, str]]] = {}
    for report in reports if len(reports) > 1 else ():
        grid = report.part.grid
        for row in grid.rows:
            for fault, cell in zip(grid.faults, row.cells, strict=True):
                if cell.state == "violated" or (cell.state in _COUNTED and not cell.suspect):
                    places.setdefault((row.key, fault), []).append((report, cell.state))
    for place, found in places.items():
        states = {state for _, state in found}
        if "violated" in states and states & _COUNTED:
            text = f"{_listed(_labels_by_value(found))}: kept as violated"
            where = f"{'/'.join(place[0])}={place[1]}"
            yield ConflictPart(scenario=name, what="cell", where=where, text=text)


def _labels_by_value(labels: Iterable[tuple[Original | _Labelled, str]]) -> dict[str, list[str]]:
    found: dict[str, list[str]] = {}
    for report, text in labels:
        found.setdefault(text, []).append(report.label)
    return found


def _listed(labels: Mapping[str, Sequence[str]]) -> str:
    return ", ".join(f"{text} in {names_of(names)}" for text, names in labels.items())
