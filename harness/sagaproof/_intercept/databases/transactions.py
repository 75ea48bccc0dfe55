"""Take the statements and commits of one of the saga's connections through the gate."""

import threading
from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import Any, Final, Protocol

from sagaproof._inject.gate import Gate
from sagaproof._intercept.boundary import guarded
from sagaproof._intercept.databases.backend import Backend, RowChange, Statement, in_caller
from sagaproof._intercept.databases.outer_transaction import OuterTransaction
from sagaproof._intercept.databases.system import Database
from sagaproof._intercept.tagging import tagged
from sagaproof._model.fault import Application
from sagaproof._sandbox.interrupts import SagaStopped
from sagaproof.errors import SagaproofError

LOCK: Final = "a database lock"


class Watched(ABC):
    """A connection to a declared database, during one process of a saga.

    `written` has the tables that its open transaction has written to, and `saga` the number of the saga that
    did so. `thread` used it last: a pool may pass it on.
    """

    is_of_one_thread = False
    """Whether no other thread can use the connection."""

    waits_for_locks = False
    """Whether the harness waits for locks in its place even without concurrent sagas."""

    def __init__(self, connection: Any, database: Database, backend: Backend, gate: Gate) -> None:
        self.connection = connection
        self.database = database
        self.backend = backend
        self.gate = gate
        self.written: dict[str, None] = {}
        self.saga = 0
        self.outer: OuterTransaction | None = None
        self.outer_autocommit: Callable[[], bool] | None = None
        """Is set for a connection inside the transaction of a test. See `OuterTransaction`."""
        self.thread = threading.current_thread()

    @property
    @abstractmethod
    def in_transaction(self) -> bool:
        """Whether a transaction is open. It is false once the connection is closed."""

    @abstractmethod
    def changes(self) -> list[RowChange]:
        """Return the rows that the open transaction has changed."""

    @abstractmethod
    def roll_back(self) -> None:
        """Roll the open transaction back."""

    @abstractmethod
    def release(self) -> None:
        """Roll back uncommitted writes, and undo what was done to the connection in order to watch it."""

    @abstractmethod
    def error(self, *, is_committed: bool) -> Exception:
        """Return what the driver raises for a commit that failed, or whose outcome it does not know."""

    @abstractmethod
    def run(self, sql: str) -> None:
        """Execute a statement of the harness."""

    @abstractmethod
    def prepare_outer(self) -> None:
        """Prepare to capture changes in the transaction of a test, which the driver may not have begun."""

    @abstractmethod
    def forget_changes(self) -> None:
        """Note that the changes so far count as committed, although the transaction goes on."""

    def lose_connection(self) -> None:  # noqa: B027  # a database without a server has none to lose
        """Break the connection, after a commit whose acknowledgement does not arrive."""

    def find_outer(self) -> None:
        """Before a statement, recognize the transaction of a test. `roll_back` then leaves it open."""
        if not self.in_transaction:
            self.outer = None
        if self.outer is None and self.outer_autocommit is not None:
            self.backend.enclose(self.connection)
            self.prepare_outer()
            self.outer = OuterTransaction(self.run, self.outer_autocommit)

    def in_outer[T](self, parsed: Statement, send: Callable[[], T]) -> T:
        """Send a statement, and keep track of the savepoints inside the transaction of a test."""
        if self.outer is None:
            return send()
        self.outer.before(parsed)
        result = send()
        self.outer.after(parsed)
        return result

    def commit_inner(self, discard: Callable[[], object] | None = None) -> None:
        """Inside the transaction of a test, make what would be a commit in production."""

        def apply() -> None:
            assert self.outer is not None
            self.forget_changes()
            self.outer.commit()

        if self.outer is not None and self.in_transaction:
            self.commit(apply, discard or self.roll_back, is_step=False)

    @guarded
    def before(self, parsed: Statement, *, takes_lock: bool = False) -> bool:
        """Let another saga run before a statement that others can notice. Return whether it is one."""
        gate = self.gate
        gate.actor.process.raise_if_dead()
        if gate.closed:
            raise SagaStopped(gate.closed)
        if not gate.scheduler.is_active and not self.waits_for_locks:
            return True
        if self.backend.enclosed is not None and gate.scheduler.is_active:
            error = self.database.spec.error(
                "concurrent sagas and early events need a test that really commits",
                "They cannot share the transaction of the test. With Django, use transactional_db or "
                "TransactionTestCase. With SQLAlchemy, bind the session to the engine.",
            )
            gate.world.error = gate.world.error or error
            raise error
        tables = self.backend.schema(self.connection)
        if not takes_lock and not parsed.named(tables):
            return False  # such as what a driver sends once per connection
        if gate.scheduler.is_active:
            in_caller(gate.step)
        return True

    @guarded
    def wrote(self, parsed: Statement) -> None:
        """Note a statement that has succeeded."""
        self.database.statements += 1
        if parsed.writes:
            tables = parsed.written(self.backend.schema(self.connection))
            self.written |= dict.fromkeys(tables)
            database = self.database
            database.write_statements += any(database.role_of(table) == "business" for table in tables)
            self.saga = self.gate.scheduler.saga()

    @guarded
    def commit[T](self, apply: Callable[[], T], discard: Callable[[], object], *, is_step: bool = True) -> T:
        """Commit with `apply`, or roll back with `discard` and raise, as the plan says."""
        gate = self.gate
        try:
            gate.actor.process.raise_if_dead()
            changes = self.changes()
            if changes and is_step and gate.scheduler.is_active:
                in_caller(gate.step)
            delivery = self.database.delivery_of(changes, gate) if changes else None
            admission = delivery and in_caller(lambda: gate.admit_commit(self.database, delivery))
        except BaseException as error:
            if isinstance(error, SagaproofError):  # the saga might catch it
                gate.world.error = gate.world.error or error
            discard()
            self.written = {}
            raise
        if not admission:
            result = apply()
            self.written = {}
            return result
        is_applied = admission.fault is None or admission.fault.applied is Application.YES
        try:
            if is_applied:
                result = apply()
            else:
                discard()
        except Exception as error:
            failed = admission._replace(fault=None, delivery=admission.delivery._replace(request=None))
            in_caller(lambda: gate.reply(failed, gate.resolve(failed), blocks=True))
            tagged(error, admission.logical.index)
            raise
        self.written = {}
        reply = in_caller(lambda: gate.reply(admission, gate.resolve(admission), blocks=True))
        if not reply.ok:
            if is_applied:
                self.lose_connection()
            failure = self.error(is_committed=is_applied)
            gate.note_raised(reply.call, failure)
            raise tagged(failure, reply.call)
        return result


class Connections(Protocol):
    """Finds out which connections lead to a declared database."""

    def watched(
        self, connection: Any, make: Callable[[Any, Database, Any, Gate], Watched], sql: str = ""
    ) -> Any:
        """Return the `Watched` of a connection that is about to execute `sql`, or None to leave it alone."""

    def known(self, connection: object) -> Watched | None:
        """Return the `Watched` of a connection, if the saga has used it."""

    def enclose(self, connection: object) -> bool:
        """Note that a connection is inside the transaction of the test. Return whether it is declared."""

    def is_declared(self, connection: object) -> bool:
        """Whether a connection leads to a declared database."""

    def give_up(self, connection: object) -> bool:
        """Return whether a fault may close a connection, and if so see to it that it is replaced."""

    def refuse_shared_transaction(self) -> None:
        """Raise because the transaction of the test has outlived the previous run."""

    def require_alive(self) -> None:
        """Raise if the calling code belongs to a process that has crashed."""

    def is_in_test(self) -> bool:
        """Whether the body of a test is running."""

    def is_fault_free(self) -> bool:
        """Whether the current run has no faults."""

    def is_active(self) -> bool:
        """Whether statements are of interest: in a saga, to find databases, or to protect a lasting one."""

    def is_watching(self) -> bool:
        """Whether the calling code is part of a saga."""

    def note(self, text: str, gap: str) -> None:
        """Report something that is not checked."""
