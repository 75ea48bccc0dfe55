"""The levels that a machine searches, lowest first, and the note on where it stopped."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from sagaproof._search.levels import LEVELS, is_at_least
from sagaproof._search.settings import Settings


def stages_of(own: Settings) -> list[Settings]:
    """Return the settings of each level up to that of the machine."""
    if own.has_baseline:
        # A baseline lists the problems of the machine's own level. A lower level would hide some of them
        # while it is written, and could diagnose others differently when it is read.
        return [own]
    lower = [level for level in LEVELS if not is_at_least(level, own.level)]
    return [*(_lowered(own, level) for level in lower), own]


def _lowered(own: Settings, level: str) -> Settings:
    """Return the settings of a lower level. Families that it lacks wait for the machine's own level."""
    available = {fault.family for fault in Settings(level=level).kinds()}
    named = [family for family in own.families if not family.startswith("+")]
    families = tuple(family for family in named if family in available)
    faults = 0 if named and not families else own.faults
    return replace(own, level=level, families=families, faults=faults)


def failed_level_note(levels: Sequence[str], failed: str) -> str:
    """Say which of the levels of a machine is the lowest that fails, and which are therefore not reported."""
    position = levels.index(failed)
    note = f"the lowest level that fails is {failed}"
    if position:
        note += f"; {' and '.join(levels[:position])} passed"
    if higher := levels[position + 1 :]:
        note += f". The search stopped there: fix these problems to continue with {' and '.join(higher)}"
    return note
