"""The exception classes that a failing mock may raise in place of the assumed one, in the current run."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from sagaproof._wire.messages import Failure

Occasion = tuple[str, Failure | int]
"""A service, and a status or the way in which a connection fails. A client has one class for that."""


@dataclass
class ClassChoices:
    """The runner sets `chosen`. The interceptor adds what the handlers around each failed call name.

    The classes are not `is_exhaustive` if a handler depends on more than the class, such as on an error code.
    """

    chosen: Mapping[Occasion, type[Exception]] = field(default_factory=dict)
    offered: dict[tuple[Occasion, type[Exception]], None] = field(default_factory=dict)
    is_exhaustive: bool = True

    def begin(self, chosen: Mapping[Occasion, type[Exception]]) -> None:
        """Start a run."""
        self.chosen, self.offered, self.is_exhaustive = chosen, {}, True


CLASS_CHOICES: Final = ClassChoices()
