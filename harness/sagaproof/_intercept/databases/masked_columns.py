"""Show as much of a masked column as is the same in every run."""

from collections.abc import Mapping
from typing import Any, Final, Literal

from sagaproof._intercept.databases.declaration import Row
from sagaproof._model.effect import Record
from sagaproof._wire.normalize import VARIES, Normalizer, is_unset
from sagaproof._words import is_link_column

type Side = Literal["before", "added", "updated"]
"""A row as a commit finds it, or as it leaves it."""

_OLD_ID: Final = "<old id>"


class MaskedColumns:
    """Names the varying values of each field of each row, so that a field which gets its value back shows it.

    A link that a fault-free run replaces goes from `<old id>` to `<varies>`, and then to `<varies 2>`. The
    first new value is named as in a request, because a pending row identifies a call by it. Any other varying
    value, such as a counter or a time, has one name.
    """

    def __init__(self) -> None:
        self._replaced: set[tuple[str, str]] = set()
        """The links in which a fault-free run puts one id in place of another, by table and column."""
        self._names: dict[tuple[str, str, str], dict[str, str]] = {}
        """The name of each value of this run, by table, key and column."""

    def reset(self) -> None:
        """Forget the values of the previous run."""
        self._names = {}

    def learn(self, table: str, before: Row, after: Row) -> None:
        """Note the links that a fault-free run replaces in a row."""
        for column, old in before.items():
            new = after.get(column)
            if old != new and not is_unset(old) and not is_unset(new) and is_link_column(column, new):
                self._replaced.add((table, column))

    def named(
        self, table: str, key: str, row: Row, record: Record, normalizer: Normalizer, *, side: Side
    ) -> dict[str, Any]:
        """Return the record of a row, with names for its varying values."""
        named = dict(record)
        for column, value in row.items():
            if record.get(column) != VARIES or is_unset(value):
                continue
            names, text = self._names.setdefault((table, key, column), {}), str(value)
            if text not in names:
                # A row may keep a link to an object that may stay, such as a best-effort customer.
                reference = normalizer.reference(value) if side == "updated" else None
                names[text] = reference or self._next_name(table, column, names, side)
            named[column] = names[text]
        return named

    def _next_name(self, table: str, column: str, names: Mapping[str, str], side: Side) -> str:
        if (table, column) not in self._replaced:
            return VARIES
        if side == "before" and not names:
            return _OLD_ID
        number = 1 + sum(name != _OLD_ID for name in names.values())
        return VARIES if number == 1 else f"<varies {number}>"
