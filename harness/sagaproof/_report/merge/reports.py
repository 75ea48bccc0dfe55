"""What reports that are merged do not agree about: what they are of, and what they say of the same plans."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import groupby
from typing import Final, Literal, NamedTuple, TypeAlias

from sagaproof._report.merge.grid import RowKey, row_key
from sagaproof._report.merge.scenario import overlay, sum_shards
from sagaproof._report.merge.sources import Original, Source, as_parts, names_of, originals_of
from sagaproof._report.schema import ConflictPart, GridCellPart, Report, ScenarioPart, TallyPart

__all__ = ["Layer", "Source", "conflicts_of", "layers_of", "merge", "version_conflict"]


def merge(sources: Sequence[Source]) -> Report:
    """One report of all, with the scenarios by name. The gates that others asked about are left out.

    It is made anew of the reports that its sources are, or were made of: shards that belong together are
    added up, then what tells of the same plans is laid over.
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
    """What orders versions: 0.10 comes after 0.9."""
    return [int(number) for number in re.findall(r"\d+", version)], version


class Layer(NamedTuple):
    """Different shards of one campaign, or one that is whole, and what they come to."""

    originals: tuple[Original, ...]
    part: ScenarioPart

    @property
    def label(self) -> str:
        """Its files, for a sentence."""
        return names_of(list(dict.fromkeys(file for one in self.originals for file in one.files)))


def layers_of(originals: Sequence[Original]) -> list[Layer]:
    """The layers, each filled from the first report on that fits into it."""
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


_What: TypeAlias = Literal["settings", "code", "shards"]
_COUNTED: Final = frozenset({"held", "inert", "pruned"})
_OVERLAY_NOTE: Final = "they are laid over each other, not added up"


class _Labelled(NamedTuple):
    """A report, or shards together, and its name."""

    label: str
    part: ScenarioPart


def version_conflict(originals: Sequence[Original]) -> Iterator[ConflictPart]:
    """That not all were written by the same sagaproof."""
    said = _labels_by_value((one, f"{one.version}") for one in originals)
    if len(said) > 1:
        text = f"sagaproof {_listed(said)}"
        yield ConflictPart(scenario="", what="code", where="version", text=text)


def conflicts_of(originals: Sequence[Original], layers: Sequence[Layer]) -> Iterator[ConflictPart]:
    """All of one scenario, whose reports lie in these layers."""
    name = originals[0].part.name
    values = [_provenance(one.part) for one in originals]
    for what, where in dict.fromkeys(at for one in values for at in one):
        said = _labels_by_value(
            (one, str(of.get((what, where)))) for one, of in zip(originals, values, strict=True)
        )
        if len(said) > 1:
            text = f"{_listed(said)}: {_OVERLAY_NOTE}"
            yield ConflictPart(scenario=name, what=what, where=where, text=text)
    for tellers in _comparable_groups(originals, layers):
        yield from _tally_conflicts(name, tellers)
        yield from _cell_conflicts(name, tellers)


def _provenance(part: ScenarioPart) -> dict[tuple[_What, str], object]:
    """Of what code and settings it is."""
    settings = {} if part.settings is None else part.settings.model_dump()
    found: dict[tuple[_What, str], object] = {("settings", key): value for key, value in settings.items()}
    found["settings", "scripts"] = ", ".join(part.scripts)
    found["code", "revision"] = part.revision
    found["code", "run without faults"] = part.fault_free
    if part.shard is not None:
        found["shards", ""] = f"one of {part.shard.of} shards"
    return found


def _comparable_groups(originals: Sequence[Original], layers: Sequence[Layer]) -> Iterator[list[_Labelled]]:
    """Those that tell of the same plans: all of them, or those of one shard."""
    explored = [one for one in originals if one.part.replayed is None]
    yield [
        _Labelled(layer.label, layer.part)
        for layer in layers
        if layer.part.shard is None and layer.part.replayed is None
    ]
    # Shards of which all are there are held against each other as a whole.
    cut = [one for layer in layers if layer.part.shard is not None for one in layer.originals]
    for shard in dict.fromkeys(one.part.shard for one in cut):
        yield [_Labelled(one.label, one.part) for one in explored if one.part.shard == shard]


def _tally_conflicts(name: str, tellers: Sequence[_Labelled]) -> Iterator[ConflictPart]:
    """Sizes of plan that are complete with different counts, under the same settings."""
    rows: dict[tuple[str, int], list[tuple[_Labelled, TallyPart]]] = {}
    for teller in tellers:
        for row in teller.part.tally:
            if row.complete:
                rows.setdefault((repr(teller.part.settings), row.k), []).append((teller, row))
    for (_, k), found in rows.items():
        said = _labels_by_value((teller, f"{row.reachable} reachable") for teller, row in found)
        if len(said) > 1:
            kept = max(row.run + row.pruned for _, row in found)
            text = f"{_listed(said)}: {kept} is kept"
            yield ConflictPart(scenario=name, what="tally", where=f"k={k}", text=text)


def _cell_conflicts(name: str, tellers: Sequence[_Labelled]) -> Iterator[ConflictPart]:
    """Cells that are violated by one and covered without that by another."""
    places: dict[tuple[RowKey, str], list[tuple[_Labelled, str]]] = {}
    for teller in tellers if len(tellers) > 1 else ():
        for place, cell in _cells_by_key(teller.part).items():
            if cell.state == "violated" or (cell.state in _COUNTED and not cell.suspect):
                places.setdefault(place, []).append((teller, cell.state))
    for place, found in places.items():
        states = {state for _, state in found}
        if "violated" in states and states & _COUNTED:
            text = f"{_listed(_labels_by_value(found))}: kept as violated"
            where = f"{'/'.join(place[0])}={place[1]}"
            yield ConflictPart(scenario=name, what="cell", where=where, text=text)


def _cells_by_key(part: ScenarioPart) -> dict[tuple[RowKey, str], GridCellPart]:
    return {
        (row_key(row), fault): cell
        for row in part.grid.rows
        for fault, cell in zip(part.grid.faults, row.cells, strict=True)
    }


def _labels_by_value(said: Iterable[tuple[Original | _Labelled, str]]) -> dict[str, list[str]]:
    """What was said, each with the names of those who do."""
    found: dict[str, list[str]] = {}
    for teller, text in said:
        found.setdefault(text, []).append(teller.label)
    return found


def _listed(said: Mapping[str, Sequence[str]]) -> str:
    return ", ".join(f"{text} in {names_of(names)}" for text, names in said.items())
