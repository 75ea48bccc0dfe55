"""The SQLite `saga` table, which says for each saga whether it is open, or when it was closed.

Triggers derive it from the records. Earlier releases therefore keep it correct without knowing of it, and can
share the file during a deployment or after a rollback.
"""

# ruff: noqa: S608  # the statements are built from constants
from typing import Final

_NOW: Final = "(julianday('now') - 2440587.5) * 86400"
"""Seconds since the epoch."""

_DERIVE: Final = f"""
INSERT INTO saga (id, closed_at)
SELECT first.saga, (
    SELECT CASE last.kind WHEN 'closed' THEN {_NOW} END FROM record AS last
    WHERE last.saga = first.saga ORDER BY last.number DESC LIMIT 1
)
FROM record AS first WHERE first.number = 1
"""


def _trigger(name: str, event: str, row: str, condition: str) -> str:
    return (
        f"CREATE TRIGGER {name} AFTER {event} ON record WHEN {condition} BEGIN "
        f"DELETE FROM saga WHERE id = {row}.saga; {_DERIVE} AND first.saga = {row}.saga; END"
    )


_IS_NOT_OPEN: Final = "NOT EXISTS (SELECT 1 FROM saga WHERE id = new.saga AND closed_at IS NULL)"

SAGA_TABLE: Final = (
    "CREATE TABLE saga (id TEXT PRIMARY KEY, closed_at REAL) WITHOUT ROWID",
    "CREATE INDEX by_closing ON saga (closed_at)",
    _trigger("appended", "INSERT", "new", f"new.kind = 'closed' OR {_IS_NOT_OPEN}"),
    _trigger("deleted", "DELETE", "old", "old.kind = 'closed' OR old.number = 1"),
    _trigger("repaired", "UPDATE OF kind", "new", "new.kind != old.kind"),
    _DERIVE,
)
"""Creates and fills the table. Records have no closing time, so closed sagas count as closed just now."""

# CROSS JOIN fixes the order of the loops.
OPEN_SAGAS: Final = (
    "SELECT saga.id FROM saga CROSS JOIN record ON record.saga = saga.id AND record.number = 1 "
    "WHERE closed_at IS NULL ORDER BY record.id"
)
