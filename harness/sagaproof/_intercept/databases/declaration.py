"""`database(...)`: the declaration of the user's own database."""

import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import Any, Final, Literal

from sagaproof._words import is_bookkeeping_column
from sagaproof.errors import UsageError, suggest

type Row = Mapping[str, Any]
type Cancelled = Mapping[str, object] | Callable[[Row], object]

_NAME: Final = re.compile(r"[A-Za-z]\w*", re.ASCII)


@dataclass(frozen=True, slots=True)
class DatabaseSpec:
    """The arguments of `database`."""

    name: str
    target: object
    fixture: str | None
    business: tuple[str, ...] | None
    journal: tuple[str, ...]
    outbox: tuple[str, ...]
    cancelled: Mapping[str, Cancelled]
    ignore: tuple[str, ...]

    @property
    def is_automatic(self) -> bool:
        """Whether it stands for every database that the test writes to."""
        return self.target is None and self.fixture is None

    def role_of(self, table: str) -> Literal["business", "journal", "outbox"]:
        """Return what the rows of a table stand for."""
        if _matches(table, self.outbox):
            return "outbox"
        is_business = self.business is None or _matches(table, self.business)
        return "business" if is_business and not _matches(table, self.journal) else "journal"

    def ignored_columns(self, table: str, columns: Iterable[str]) -> frozenset[str]:
        """Return the columns of a table that no check compares."""
        return frozenset(
            one for one in columns if is_bookkeeping_column(one) or _matches(f"{table}.{one}", self.ignore)
        )

    def is_cancelled(self, table: str, row: Row) -> bool:
        """Return whether a row counts as absent."""
        rule = self.cancelled.get(table, {})
        try:
            if callable(rule):
                return bool(rule(row))
            return any(
                value(row.get(column)) if callable(value) else row.get(column) in _values(value)
                for column, value in rule.items()
            )
        except Exception as error:
            raise self.error(
                f"cancelled= for {table!r} raised {type(error).__name__}: {error}",
                f"A function for the table receives a dict with these columns: {', '.join(row)}.",
            ) from error

    def validate(self, columns: Mapping[str, Iterable[str]]) -> None:
        """Raise `UsageError` for a name that matches none of these tables or their columns."""
        qualified = [f"{table}.{column}" for table, names in columns.items() for column in names]
        of_rules = [
            f"{table}.{one}" for table, rule in self.cancelled.items() if not callable(rule) for one in rule
        ]
        named: list[tuple[str, Iterable[str], list[str]]] = [
            *(
                (option, getattr(self, option) or (), list(columns))
                for option in ("business", "journal", "outbox")
            ),
            ("cancelled", self.cancelled, list(columns)),
            ("cancelled", of_rules, qualified),
            ("ignore", self.ignore, qualified),
        ]
        for option, patterns, known in named:
            for pattern in patterns:
                if pattern not in known and (
                    option == "cancelled" or not any(fnmatchcase(one, pattern) for one in known)
                ):
                    advice = (
                        suggest(pattern, known) if known else "It has no tables. Create them in a fixture."
                    )
                    raise self.error(f"{option}= names {pattern!r}, which is not in the database", advice)

    def error(self, what: str, advice: str) -> UsageError:
        """Return an error that names this database."""
        return UsageError(what, where=f"database {self.name!r}", advice=advice)


def database(
    target: object = None,
    *,
    fixture: str | None = None,
    business: Iterable[str] | None = None,
    journal: Iterable[str] = (),
    outbox: Iterable[str] = (),
    cancelled: Mapping[str, Cancelled] | None = None,
    ignore: Iterable[str] = (),
    name: str = "db",
) -> DatabaseSpec:
    """Hand a local SQLite or PostgreSQL database over to a test, in `@explore(systems=[...])`.

    Its commits get faults, its rows are checked against the saga's outcome, and it is reset after each run.

    Args:
        target: A SQLAlchemy engine, session or sessionmaker; `django.db.connection`; a connection of
            sqlite3, psycopg, psycopg2 or asyncpg; a path or a URL; `"$NAME"` for one in an environment
            variable; or a function that takes the world and returns any of these. By default, it is whichever
            database the test writes to.
        fixture: The name of a fixture whose value is the target, instead of `target`.
        business: Globs of the tables that hold business state. By default all tables do, except those of
            `journal` and `outbox`.
        journal: Globs of tables that record what was attempted. Their rows may remain after a failure.
        outbox: Globs of tables with work for later. A step is not missing while its row is pending.
        cancelled: The rows that count as absent, by table: `{"orders": {"status": ["failed", "void"]}}`. A
            function of the value may replace the list, and a function of the row the inner dict.
        ignore: Globs of columns that are not compared, such as `orders.attempts`.
        name: The name of the system in plans, in reports and as `world.<name>`.

    Raises:
        UsageError: If an argument is invalid. The names of tables and columns are checked in the first run.
    """
    if target is not None and fixture is not None:
        raise UsageError(
            "database() takes either a target or fixture=, not both",
            advice='Write database(engine) or database(fixture="engine").',
        )
    if not _NAME.fullmatch(str(name)) or name == "tools":
        raise UsageError(f"name={name!r} is not valid", advice="Use letters, digits and underscores.")
    rules: Any = {} if cancelled is None else cancelled
    if not isinstance(rules, Mapping) or not all(
        isinstance(one, Mapping) or callable(one) for one in rules.values()
    ):
        raise UsageError(
            f"cancelled={cancelled!r} is not valid",
            advice='Write cancelled={"orders": {"status": "failed"}}.',
        )
    return DatabaseSpec(
        name,
        target,
        fixture,
        None if business is None else _names("business", business),
        _names("journal", journal),
        _names("outbox", outbox),
        dict(rules),
        _names("ignore", ignore),
    )


def _names(option: str, given: object) -> tuple[str, ...]:
    names = tuple(given) if isinstance(given, Iterable) and not isinstance(given, str) else None
    if names is None or not all(isinstance(one, str) for one in names):
        raise UsageError(
            f"{option}= must be a list of names, not {given!r}", advice=f'Write {option}=["table_name"].'
        )
    return names


def _matches(name: str, patterns: Iterable[str]) -> bool:
    return any(fnmatchcase(name, pattern) for pattern in patterns)


def _values(value: object) -> list[object]:
    values = list(value) if isinstance(value, list | tuple | set | frozenset) else [value]
    # An enum member is stored by its name or its value, depending on the library.
    return [
        *values,
        *(getattr(one, part) for one in values for part in ("name", "value") if hasattr(one, part)),
    ]
