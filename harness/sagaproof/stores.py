"""Storage faults for your own stores: `world.durable(write, store=stores.file(path))`.

Use `file` for a file that is appended to or rewritten, `database` for SQLite, `mapping` for a dict and
`sequence` for a list. Write a `Store` for anything else.
"""

from sagaproof._inject.storage_faults import Store
from sagaproof._intercept.builtin_stores import database, file, mapping, sequence

__all__ = ["Store", "database", "file", "mapping", "sequence"]
