"""How a store of your own comes to harm: `world.durable(write, store=stores.file(path))`.

Ready-made are `file` (lines that are appended, or a file that is rewritten), `database` (SQLite), `mapping`
(a dict) and `sequence` (a list). For any other write a `Store`: functions, each of which may be left out.
"""

from __future__ import annotations

from sagaproof._inject.storage_faults import Store
from sagaproof._intercept.ready_stores import database, file, mapping, sequence

__all__ = ["Store", "database", "file", "mapping", "sequence"]
