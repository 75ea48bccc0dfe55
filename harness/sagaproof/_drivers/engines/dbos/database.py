"""The system database of DBOS, which starts empty in each run."""

import sqlite3
import tempfile
from pathlib import Path
from typing import Any, Final, Protocol

import sqlalchemy as sa
from dbos import DBOS

from sagaproof._drivers.engines.dbos.compat import create_engine
from sagaproof.errors import UsageError

VERSION: Final = "sagaproof"
"""The application version of the workflows that runs start. It tells them from any others."""

_FILE: Final = "dbos.sqlite"
_MARK: Final = "dbos.emptied"
_VERSIONS: Final = "dbos_migrations"


class Database(Protocol):
    """A system database. `engine` is shared by all runs; if it is None, each launch creates its own."""

    engine: sa.Engine | None

    @property
    def url(self) -> str:
        """The SQLAlchemy URL."""

    def prepare(self, folder: Path) -> None:
        """Empty the database, unless the run that owns this folder has used it before."""


def database(url: str, schema: str) -> Database:
    """Return the database at a URL, with the tables of DBOS in `schema`. Without a URL, use SQLite."""
    return _Server(url, schema) if url else _File()


class _File:
    """A SQLite file in the run's folder. It is copied from a template, because migrations are slow."""

    def __init__(self) -> None:
        with tempfile.TemporaryDirectory(prefix="sagaproof-dbos-") as folder:
            self._path = Path(folder) / _FILE
            DBOS.migrate(self.url)
            self._template = self._path.read_bytes()
        self.engine = create_engine(self.url, None, creator=self._connect)

    @property
    def url(self) -> str:
        return f"sqlite:///{self._path}"

    def prepare(self, folder: Path) -> None:
        self._path = folder / _FILE
        if not self._path.exists():
            self._path.write_bytes(self._template)

    def _connect(self) -> sqlite3.Connection:
        """Connect to the file of the current run."""
        return sqlite3.connect(self._path, check_same_thread=False)


class _Server:
    """Tables that are emptied for each run."""

    def __init__(self, url: str, schema: str) -> None:
        self._url = url
        DBOS.migrate(url, schema=schema)
        self.engine = create_engine(url, schema)
        self._own = sa.create_engine(url, poolclass=sa.NullPool)
        tables = sa.MetaData()
        tables.reflect(self._own, schema=schema)
        self._refuse_others(tables.tables.get(f"{schema}.workflow_status"))
        self._tables = [table for table in reversed(tables.sorted_tables) if table.name != _VERSIONS]

    @property
    def url(self) -> str:
        return self._url

    def prepare(self, folder: Path) -> None:
        """Delete the rows of the last run. TRUNCATE would take PostgreSQL longer than a run."""
        mark = folder / _MARK
        if not mark.exists():
            mark.touch()
            with self._own.begin() as connection:
                for table in self._tables:
                    connection.execute(sa.delete(table))

    def _refuse_others(self, workflows: Any) -> None:
        """Raise `UsageError` for a database that is in use, since it would be emptied."""
        if workflows is None:
            return
        others = sa.select(sa.func.count()).where(workflows.c.application_version.is_distinct_from(VERSION))
        with self._own.connect() as connection:
            count = connection.execute(others).scalar()
        if count:
            raise UsageError(
                f"the database holds {count} workflows that no test has started, and would be emptied",
                where=sa.make_url(self._url).render_as_string(hide_password=True),
                advice="Give Dbos the URL of a dedicated test database. It is created if it does not exist.",
            )
