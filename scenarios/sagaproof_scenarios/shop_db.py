"""The SQLite database of the scenarios that have one. Each run has its own file."""

import sqlite3
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from sagaproof import World

__all__ = ["path", "transaction"]


def path(world: World) -> Path:
    """Return the file of the database."""
    return world.path / "shop.db"


@contextmanager
def transaction(world: World) -> Iterator[sqlite3.Connection]:
    """Connect, and commit at the end of the block, or roll back if it raises."""
    with closing(sqlite3.connect(path(world))) as db, db:
        yield db
