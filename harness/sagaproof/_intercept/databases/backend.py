"""The interface of a database backend: access for the harness, and recognizing the saga's connections."""

import re
from abc import ABC, abstractmethod
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from contextvars import ContextVar
from functools import lru_cache
from typing import Any, Final, NamedTuple

from sagaproof._intercept.databases.declaration import DatabaseSpec, Row
from sagaproof.errors import UsageError

_COMMENTS: Final = re.compile(r"\A(?:\s|--[^\n]*|/\*.*?\*/|\()*", re.DOTALL)
_ANY_COMMENT: Final = re.compile(r"--[^\n]*|/\*.*?\*/", re.DOTALL)
"""Libraries that tag queries put a comment anywhere, even after the first word."""

_WORD: Final = re.compile(r"[\w$]+")
_TEXT: Final = re.compile(r"'(?:[^']|'')*'")
_WRITES: Final = frozenset({"insert", "update", "delete", "replace", "merge", "truncate"})
_SAVEPOINT: Final = re.compile(
    r"(?:savepoint|(?:release|rollback(?:\s+\w+)?\s+to)(?:\s+savepoint)?)\s+(\"[^\"]+\"|\w+)[\s;]*",
    re.IGNORECASE | re.DOTALL,
)
_LOCKING_READ: Final = re.compile(r"\bfor\s+(no\s+key\s+)?update\b")


class TableSchema(NamedTuple):
    """The columns of a table, and those that identify a row. `key` is empty without a primary key."""

    columns: tuple[str, ...]
    key: tuple[str, ...]


class RowChange(NamedTuple):
    """A row before and after a transaction, as the database has it. `key` identifies it in its table."""

    table: str
    key: tuple[Any, ...]
    before: Row | None
    after: Row | None


class Statement(NamedTuple):
    """The little that is parsed of a statement: its words in lower case, and whether it may write."""

    words: tuple[str, ...]
    writes: bool
    savepoint: str | None = None
    """The savepoint that it creates, releases or rolls back to, as it is written."""

    @property
    def verb(self) -> str:
        """The first word."""
        return self.words[0] if self.words else ""

    def named(self, tables: Iterable[str]) -> list[str]:
        """Return the tables that it mentions."""
        words = set(self.words)
        return [table for table in tables if words.issuperset(_words(table.rpartition(".")[2]))]

    def written(self, tables: Iterable[str]) -> list[str]:
        """Return the tables that it writes to directly."""
        named = self.named(tables) if self.writes else []
        first = min(
            named, key=lambda table: self.words.index(_words(table.rpartition(".")[2])[0]), default=None
        )
        return named if first is None or self.verb == "with" else [first]


@lru_cache(maxsize=2048)
def statement(sql: str) -> Statement:
    """Parse a statement."""
    text = _TEXT.sub("''", _COMMENTS.sub("", sql)).lower()
    words = tuple(_WORD.findall(text))
    verbs = _WORD.findall(_LOCKING_READ.sub("", text)) if words[:1] == ("with",) else words[:1]
    savepoint = _SAVEPOINT.fullmatch(_ANY_COMMENT.sub(" ", sql).strip())
    return Statement(words, not _WRITES.isdisjoint(verbs), savepoint[1] if savepoint else None)


@lru_cache(maxsize=2048)
def _words(name: str) -> tuple[str, ...]:
    return tuple(_WORD.findall(name.lower())) or (name,)


def quoted(name: str) -> str:
    """Quote an identifier."""
    return '"' + name.replace('"', '""') + '"'


class Backend(ABC):
    """The harness's own connection to a declared database, for the duration of one run of a test."""

    identity: Hashable
    """Equal for two backends of the same database. None if a forked process gets a copy of it."""

    is_lasting = False
    """Whether the database is older than the session, so that other programs may depend on it."""

    def __init__(self, spec: DatabaseSpec, enclosed: Any = None) -> None:
        self.spec = spec
        self.enclosed = enclosed
        """The user's connection on which the test holds a transaction that it will roll back, once known."""

    @abstractmethod
    def schema(self, connection: Any = None) -> Mapping[str, TableSchema]:
        """Return the tables. If they have changed, they are read again, through `connection` if given."""

    @abstractmethod
    def execute(self, sql: str, parameters: Sequence[Any] | Mapping[str, Any]) -> list[dict[str, Any]]:
        """Execute and commit a statement, and return its rows."""

    @abstractmethod
    def select(self, table: str, limit: int | None = None) -> list[dict[str, Any]]:
        """Return the committed rows of a table, or the first `limit` of them."""

    @abstractmethod
    def owns(self, connection: Any) -> bool:
        """Return whether a connection of the user's leads to this database."""

    @abstractmethod
    def is_own(self, connection: object) -> bool:
        """Return whether a connection is one that only the harness uses."""

    @abstractmethod
    def close(self) -> None:
        """Restore the rows that the database had when this backend was created, and disconnect."""

    @abstractmethod
    def require_reset(self, connection: Any, parsed: Statement) -> None:
        """Raise `UsageError` if a statement would change a lasting database for good."""

    def enclose(self, connection: Any) -> None:
        """Note a connection that is inside the transaction of the test."""
        self.enclosed = connection

    @abstractmethod
    def rewind_ids(self, earlier: Any) -> Any:
        """Between two runs, set the counters of ids back, so that the fixtures get the same ones again.

        It is called after `close`. `earlier` is what the previous call has returned, or None.
        """

    def end_set_up(self) -> None:  # noqa: B027  # optional
        """Note that a set-up has run, which may have replaced the whole database."""

    def notice_migrations(self) -> None:  # noqa: B027  # optional
        """Take in the tables and columns that the body of the test has added before its saga."""

    def uninstall(self) -> None:  # noqa: B027  # optional
        """Remove whatever stays in the database between runs."""


def never_committed(spec: DatabaseSpec, what: str) -> UsageError:
    """Return the error for a test whose commits do not reach the database."""
    return spec.error(
        what,
        "If the saga's caller is what commits, name that function as saga=. Inside a transaction that the "
        "test rolls back, only Django's atomic blocks and SQLAlchemy's sessions can commit, and only on that "
        "connection. Otherwise commit the set-up: the database is reset after each run anyway.",
    )


caller: ContextVar[Callable[[Callable[[], Any]], Any] | None] = ContextVar("sagaproof_caller", default=None)
"""Set in the thread of a driver that works for an async task. It calls a function in that task."""


def in_caller[T](function: Callable[[], T]) -> T:
    """Call a function where the user's code waits, because it may pause that code or look at its stack."""
    call_back = caller.get()
    result: T = function() if call_back is None else call_back(function)
    return result
