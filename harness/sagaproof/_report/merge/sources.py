"""Track the original reports inside a merged report.

A merged file embeds its originals, so the result of merging does not depend on order, grouping or overlap.
"""

import hashlib
from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from sagaproof._report.schema import OriginalPart, Report, ScenarioPart
from sagaproof.errors import UsageError

_NAMED_MAX: Final = 3
_MERGE_AGAIN: Final = "Merge its source reports again."


class Source(NamedTuple):
    """A report and the name of its file."""

    name: str
    report: Report


class Original(NamedTuple):
    """The unmerged report of one scenario, and the files it was read from."""

    files: tuple[str, ...]
    version: str | None
    part: ScenarioPart

    @property
    def label(self) -> str:
        """The names of its files, for messages."""
        return names_of(self.files)


def originals_of(sources: Iterable[Source]) -> list[Original]:
    """Return the originals in canonical order. Those that differ only in duration count as one."""
    found: dict[str, Original] = {}
    for one in (one for source in sources for one in _unpack(source)):
        digest = _digest(one)
        known = found.get(digest)
        found[digest] = one if known is None else _joined(known, one)
    return [found[digest] for digest in sorted(found, key=lambda digest: (*_sort_key(found[digest]), digest))]


def as_parts(originals: Sequence[Original], scenarios: Sequence[ScenarioPart]) -> tuple[OriginalPart, ...]:
    """Convert originals for embedding. One that equals its merged scenario is not stored twice."""
    there = {scenario.name: scenario for scenario in scenarios}
    return tuple(
        OriginalPart(
            name=one.part.name,
            files=one.files,
            version=one.version,
            scenario=None if there.get(one.part.name) == one.part else one.part,
        )
        for one in originals
    )


def preserve_originals(report: Report, merged: Report) -> Report:
    """Embed the unmarked scenarios of `merged` in `report`, where a baseline has since changed them."""
    before = {scenario.name: scenario for scenario in merged.scenarios}
    after = {scenario.name: scenario for scenario in report.scenarios}
    parts = (
        part.model_copy(update={"scenario": before[part.name]})
        if part.scenario is None and before[part.name] != after.get(part.name)
        else part
        for part in report.made_of
    )
    return report.model_copy(update={"made_of": tuple(parts)})


def names_of(names: Sequence[str]) -> str:
    """Join names, abbreviating a long list."""
    few = names if len(names) <= _NAMED_MAX else names[: _NAMED_MAX - 1]
    more = len(names) - len(few)
    return ", ".join(few) + (f" and {more} more" if more else "")


def _unpack(source: Source) -> Iterator[Original]:
    report = source.report
    there = {scenario.name: scenario for scenario in report.scenarios}
    if not report.made_of:
        yield from (Original((source.name,), report.version, scenario) for scenario in report.scenarios)
    for part in report.made_of:
        scenario = part.scenario or there.get(part.name)
        if scenario is None:
            raise UsageError(
                f"made_of names {part.name!r}, which is missing", where=source.name, advice=_MERGE_AGAIN
            )
        yield Original(part.files, part.version, scenario)


def _digest(one: Original) -> str:
    timeless = one.part.model_copy(update={"seconds": None})
    return hashlib.sha256(f"{one.version}\0{timeless.model_dump_json()}".encode()).hexdigest()


def _sort_key(one: Original) -> tuple[object, ...]:
    shard = one.part.shard
    return (one.part.name, 0 if shard is None else shard.of, () if shard is None else shard.parts, one.files)


def _joined(one: Original, other: Original) -> Original:
    known = [part.seconds for part in (one.part, other.part) if part.seconds is not None]
    part = one.part.model_copy(update={"seconds": max(known, default=None)})
    return Original(tuple(sorted({*one.files, *other.files})), one.version, part)
