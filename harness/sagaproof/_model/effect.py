"""Effects: the committed changes of a call, and the effect that they undo."""

from collections.abc import Mapping
from decimal import Decimal
from typing import Any, NamedTuple

from sagaproof._model.mentions import words_of
from sagaproof._model.operation import EffectClass

Record = Mapping[str, Any]
"""A row of JSON values by field name. Rows are replaced, never changed in place."""

type Amount = int | Decimal
"""A whole number of minor units, or in an observed service the number as it was sent."""


def agree(first: Record, second: Record) -> bool:
    """Return whether two requests have the same value in each field that they share."""
    return all(first[field] == second[field] for field in first.keys() & second.keys())


def likeness(step: Record, undo: Record) -> tuple[bool, int]:
    """Rank a step as the target of an undo that names none: by their shared fields, then by shared values."""
    return agree(step, undo), len(words_of(list(step.values())) & words_of(list(undo.values())))


class Change(NamedTuple):
    """One row before and after a write. None means that the row does not exist."""

    table: str
    key: str
    before: Record | None
    after: Record | None


class Binding(NamedTuple):
    """The target of an undo: a logical call, and its effect if it had one.

    `certain` is False if the value that it restores is only assumed to be the old one. `is_rollback` says
    that a restore follows a failure, unlike the release of a lock. `others` are the calls that it takes back
    too, or that it may be meant for because they have replaced the same value or moved the same balance.
    An update `is_named` if its service has said which step it undoes, so that its values need not tell.
    """

    call: int | None
    effect: int | None
    certain: bool = True
    is_rollback: bool = False
    others: tuple[int, ...] = ()
    is_named: bool = False


class Effect(NamedTuple):
    """A committed change. `undoes` is the id of the effect that it compensates.

    `environment` marks an effect that no client could have prevented. In an observed service, only an undo
    shows which number of its step is an amount. So the step has none, and the undo gives back `amount`
    `out_of` that of the step, which is 0 if the step had no effect.

    A step there `replaces` the earlier ones that wrote these rows. An undo has those that count again.
    """

    id: int
    call: int
    system: str
    operation: str
    cls: EffectClass
    ref: str | None
    amount: Amount | None
    key: str | None
    args: Record
    changes: tuple[Change, ...]
    undoes: int | None = None
    environment: bool = False
    out_of: Amount | None = None
    replaces: tuple[str, ...] = ()

    @property
    def is_lasting_step(self) -> bool:
        """Whether the saga made it going forward, and it stays unless it is undone."""
        return self.undoes is None and self.cls >= EffectClass.REVERSIBLE and not self.environment

    @property
    def full(self) -> str:
        """The qualified name of the operation, such as `billing.issue_credit`."""
        return f"{self.system}.{self.operation}"
