"""The system behind `database(...)`: it turns committed rows into the changes of an effect."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final, Literal

from sagaproof._inject.gate import Gate
from sagaproof._intercept.databases.backend import Backend, RowChange
from sagaproof._intercept.databases.declaration import DatabaseSpec, Row
from sagaproof._intercept.databases.masked_columns import MaskedColumns, Side
from sagaproof._model.changes import field_changes, is_gone
from sagaproof._model.diff import changed_fields, failure_statuses
from sagaproof._model.effect import Change, Record
from sagaproof._model.operation import COMMIT, MODEL_REQUEST, TableInfo, database_commit
from sagaproof._model.script import PROMPT
from sagaproof._wire.normalize import Normalizer, masked_times
from sagaproof._world.delivery import Delivery, Handled
from sagaproof._world.operation import Declared
from sagaproof._world.system import System
from sagaproof.errors import suggest

_CANCELLED: Final = "(cancelled)"
"""The field that marks a row which counts as absent."""

_SAMPLED_ROWS_MAX: Final = 50_000


class Database(System):
    """The user's database, as `world.db`. Its methods are for set-up and invariants, and get no faults."""

    def __init__(self, spec: DatabaseSpec) -> None:
        self.name = spec.name  # type: ignore[misc]  # each instance is a system of its own
        super().__init__()
        self.spec = spec
        self.backends: list[Backend] | None = None
        """None outside the body of a test. Without a target, there is one for each database written to."""
        self.before_run: Callable[[], None] = lambda: None
        self.is_setting_up = False
        self.statements = 0
        """How many statements of the saga have succeeded."""
        self.write_statements = 0
        """How many statements of the saga have written to business tables, even if they changed no row."""
        self.normalizer = Normalizer()
        self._masked_columns = MaskedColumns()
        self._conversations: set[str] = set()
        commit = database_commit(spec.name)
        self._declared = {COMMIT: Declared(commit, dict, "", 200, {}, frozenset(), takes_if_match=False)}

    def rows(self, table: str, /, **where: object) -> list[dict[str, Any]]:
        """Return the committed rows of a table, as dicts, whose columns have the given values."""
        backends = self._open()
        backend = next((backend for backend in backends if table in backend.schema()), backends[0])
        schema = backend.schema()
        if table not in schema:
            raise self.spec.error(f"there is no table {table!r}", suggest(table, schema))
        for column in where.keys() - {*schema[table].columns}:
            raise self.spec.error(f"{table} has no column {column!r}", suggest(column, schema[table].columns))
        return [
            row for row in backend.select(table) if all(row[name] == value for name, value in where.items())
        ]

    def execute(self, sql: str, parameters: Sequence[Any] | Mapping[str, Any] = ()) -> list[dict[str, Any]]:
        """Execute and commit one statement on a connection of its own, and return its rows as dicts."""
        return self._open()[0].execute(sql, parameters)

    def sample(self, size: int) -> Iterator[tuple[str, list[dict[str, Any]]]]:
        """Yield each business table with up to `size` rows: the first, the last, and others from all over."""
        for backend in self.backends or ():
            for table in backend.schema():
                if self.spec.role_of(table) == "business":
                    yield table, _spread(backend.select(table, _SAMPLED_ROWS_MAX), size)

    def _open(self) -> list[Backend]:
        if self.backends is None:
            raise self.spec.error(
                f"world.{self.name} is not available outside the body of an explored test",
                "In a fixture, use your own connection.",
            )
        if not self.backends:
            raise self.spec.error(
                f"world.{self.name} is used before the test has written to any database",
                "Pass a target, as in database(engine).",
            )
        return self.backends

    def reset(self) -> None:
        """Forget the ids of the previous run. Its rows were restored when it ended."""
        super().reset()
        self.normalizer.reset()
        self._masked_columns.reset()
        self.before_run()

    def handle(self, delivery: Delivery) -> Handled:
        """Record a commit that has been made. `delivery.request` has its changes, or None if it failed."""
        if delivery.request is None:
            return Handled(409, {"error": {"code": "rolled_back"}}, code="rolled back")
        return Handled(200, None, delivery.request)

    def delivery_of(self, rows: Sequence[RowChange], gate: Gate) -> Delivery:
        """Describe a commit of these rows."""
        tables = gate.world.tables
        for row in rows:
            columns = row.after or row.before or {}
            volatile = self.spec.ignored_columns(row.table, columns) | {_CANCELLED}
            self._recognize_conversation(row, gate)
            role = self.role_of(row.table)
            tables[self.name, row.table] = TableInfo(
                self.name, row.table, ((_CANCELLED, (True,)),), volatile, role
            )
        changes = tuple(map(self._change, rows))
        args = dict.fromkeys(change.table for change in changes)
        business = (change for change in changes if tables[self.name, change.table].role == "business")
        sets = tuple(one for row in business for one in field_changes(tables[self.name, row.table], row))
        reverts = self._reverted(changes, gate)
        return Delivery(COMMIT, {"tables": ", ".join(args)}, request=changes, reverts=reverts, sets=sets)

    def role_of(self, table: str) -> Literal["business", "journal", "outbox"]:
        """Return the role of a table. One that stores an agent's conversation is a journal."""
        return "journal" if table in self._conversations else self.spec.role_of(table)

    def _recognize_conversation(self, row: RowChange, gate: Gate) -> None:
        """Note a table in which an agent stores its prompt, outside any tool. It only records the attempt."""
        is_declared = self.spec.business or self.spec.role_of(row.table) != "business"
        if (
            is_declared
            or MODEL_REQUEST.full not in gate.world.operations
            or gate.actor.calls.requested.current
        ):
            return
        if PROMPT in repr(row.after):
            self._conversations.add(row.table)
            gate.hooks.note(
                f"{self.name}.{row.table} stores the agent's conversation, so its rows may stay after a "
                "failure. List it in journal= of database() to confirm that, or in business= to check it",
                "",
            )

    def _change(self, row: RowChange) -> Change:
        source = f"{self.name}.{row.table}"
        key = self.normalizer.identifier(source, "key", ",".join(map(str, row.key)))
        if self.normalizer.is_sampling and row.before and row.after:
            self._masked_columns.learn(row.table, row.before, row.after)
        before = row.before and self._record(row.table, key, row.before, "before")
        after = row.after and self._record(row.table, key, row.after, "updated" if row.before else "added")
        return Change(row.table, key, before, after)

    def _record(self, table: str, key: str, row: Row, side: Side) -> Record:
        # Times are masked first, so that the rest of a text with a time in it is still compared.
        values = {
            name: masked_times(value) if isinstance(value, str) else value for name, value in row.items()
        }
        masked = self.normalizer.row(f"{self.name}.{table}", values)
        record = self._masked_columns.named(table, key, row, masked, self.normalizer, side=side)
        return {**record, _CANCELLED: True} if self.spec.is_cancelled(table, row) else record

    def _reverted(self, changes: Sequence[Change], gate: Gate) -> int | None:
        """Guess which commit these changes take back. That decides when faults strike, and no verdict."""
        saga, calls = gate.scheduler.saga(), gate.actor.calls.all
        if not gate.actor.process.restarts and all(one.succeeded for one in calls if one.saga == saga):
            return None
        info: Callable[[Change], TableInfo] = lambda change: gate.world.tables[self.name, change.table]  # noqa: E731
        now = {(one.table, one.key): one for one in changes if info(one).role == "business"}
        for effect in reversed(gate.world.standing.effects):
            if effect.system == self.name and calls[effect.call].saga == saga:
                pairs = ((earlier, now.get((earlier.table, earlier.key))) for earlier in effect.changes)
                if any(later and _takes_back(info(later), earlier, later) for earlier, later in pairs):
                    return effect.call
        return None


def _spread(rows: list[dict[str, Any]], size: int) -> list[dict[str, Any]]:
    """Neighbouring rows are often alike, such as all flights of one day."""
    if len(rows) <= 2:
        return rows
    positions = dict.fromkeys(round(step * (len(rows) - 1) / (size - 1)) for step in range(size))
    first, *others = positions
    return [rows[position] for position in (first, *reversed(others))]


def _takes_back(info: TableInfo, earlier: Change, later: Change) -> bool:
    """Whether a row goes that had come, comes that had gone, has failed, or has a field moved back."""
    if failure_statuses(later.after) - failure_statuses(later.before):
        return True
    fields = changed_fields(info, earlier) & changed_fields(info, later)
    if "" in fields:
        return is_gone(info, earlier.before) == is_gone(info, later.after)
    for field in fields:
        first, second, third, fourth = ((row or {}).get(field) for row in (*earlier[2:], *later[2:]))
        if first == fourth:
            return True
        numbers = [one for one in (first, second, third, fourth) if isinstance(one, int | float)]
        if len(numbers) == 4 and (numbers[1] - numbers[0]) * (numbers[3] - numbers[2]) < 0:
            return True
    return False
