"""The record of the mutants that no test can kill, and its comparison with the result of a run."""

import tomllib
from collections.abc import Mapping
from pathlib import Path
from typing import Final, NamedTuple

RECORD: Final = Path(__file__).with_suffix(".toml")

Key = tuple[str, str]
"""The function and the change of a mutant."""


class Comparison(NamedTuple):
    """The mutants of a file by their fate. The last three lists fail a run."""

    killed: list[Key]
    equivalent: list[Key]
    surviving: list[Key]
    gone: list[Key]
    """Recorded as equivalent, but there is no such mutant."""
    refuted: list[Key]
    """Recorded as equivalent, but a test kills it."""

    @property
    def is_clean(self) -> bool:
        return not (self.surviving or self.gone or self.refuted)


def read_reasons() -> dict[str, dict[Key, str]]:
    """Return why each recorded mutant is equivalent, by file."""
    record = tomllib.loads(RECORD.read_text(encoding="utf-8"))
    return {
        file: {(name, change): why for name, changes in functions.items() for change, why in changes.items()}
        for file, functions in record.items()
    }


def compare(killers: Mapping[Key, str | None], reasons: Mapping[Key, str]) -> Comparison:
    """Compare the test that has killed each mutant of a file, if any, with the file's record."""
    return Comparison(
        killed=[key for key, killer in killers.items() if killer],
        equivalent=[key for key, killer in killers.items() if not killer and key in reasons],
        surviving=[key for key, killer in killers.items() if not killer and key not in reasons],
        gone=[key for key in reasons if key not in killers],
        refuted=[key for key in reasons if killers.get(key)],
    )
