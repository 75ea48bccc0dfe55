"""Guess which of the tables that a saga writes to hold business state."""

from __future__ import annotations

import re
from typing import Final

from sagaproof._inference.recorder import Run

_RECORD: Final = re.compile(
    r"(log|logentr(y|ie)|audit|histor(y|ie)|event|attempt|session|cache|token|lock|queue|outbox|task|job)s?"
    r"($|_)|audit|histor",
    re.IGNORECASE,
)


def business_tables(run: Run) -> list[str]:
    """Return the tables whose rows should agree with the outcome, given the fault-free run."""
    writes = [index for index, call in enumerate(run.calls) if call.is_write]
    first: dict[str, int] = {}
    last: dict[str, int] = {}
    for calls_before, tables in run.commits:
        for table in tables:
            first.setdefault(table, calls_before)
            last[table] = calls_before
    # A row that is stored before a write and changed after it records the attempt, so it may stay.
    attempts = {table for table in first if any(first[table] <= index < last[table] for index in writes)}
    return sorted(table for table in first if table not in attempts and not _RECORD.search(table))
