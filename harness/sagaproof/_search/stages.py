"""The levels that a machine or a long campaign searches, lowest first, and the note on where it stopped."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from sagaproof._search.levels import LEVELS, is_at_least
from sagaproof._search.settings import Settings

LONG_PLANS: Final = 20_000
"""About this many plans take a minute or more. Plans decide, not the clock, so that results repeat."""

LONG_PLANS_OF_SLOW_RUNS: Final = 2_500
"""The same for runs that go through an agent's framework or fork a process."""

STOPPED_BELOW: Final = "The search stopped there"
"""Only these words of a note show that a report is of a lower level than its test. Stored ones have them."""


def stages_of(own: Settings) -> list[Settings]:
    """Return the settings of each level up to that of the test."""
    if own.has_baseline:
        # A baseline lists the problems of the test's own level. A lower level would hide some of them
        # while it is written, and could diagnose others differently when it is read.
        return [own]
    lower = [level for level in LEVELS if not is_at_least(level, own.level)]
    return [*(_lowered(own, level) for level in lower), own]


def _lowered(own: Settings, level: str) -> Settings:
    """Return the settings of a lower level. Families that it lacks wait for the test's own level."""
    available = {fault.family for fault in Settings(level=level).kinds()}
    named = [family for family in own.families if not family.startswith("+")]
    families = tuple(family for family in named if family in available)
    faults = 0 if named and not families else own.faults
    return replace(own, level=level, families=families, faults=faults)


def failed_level_note(levels: Sequence[str], failed: str, passed: Sequence[str]) -> str:
    """Say which of the levels of a test is the lowest that fails, and which are therefore not reported."""
    position = levels.index(failed)
    note = f"the lowest level that fails is {failed}"
    if passed:
        note += f"; {' and '.join(passed)} passed"
    if unfinished := [level for level in levels[:position] if level not in passed]:
        note += f"; no problem has shown at {' and '.join(unfinished)} so far"
    if higher := levels[position + 1 :]:
        note += f". {STOPPED_BELOW}: fix these problems to continue with {' and '.join(higher)}"
    return note


def stopped_note(levels: Sequence[str], failed: str, plans: int) -> str:
    """Say that a long campaign stopped at a lower level, and how to run its estimated `plans` anyway."""
    rounded, note = (
        round(plans, 2 - len(str(plans))),
        failed_level_note(levels, failed, levels[: levels.index(failed)]),
    )
    return (
        f"{note}. Level {levels[-1]} has about {rounded:,} plans; to run them "
        f'now, pass level="{levels[-1]}" or --saga-level={levels[-1]}'
    )
