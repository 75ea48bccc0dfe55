"""Have the server reset a PostgreSQL database if the process of the test is killed.

A statement waits there for an advisory lock that this process holds. The server does not notice that its
client has died too, and finishes it. `postgresql.sql` lists the locks.
"""

import _thread
from collections.abc import Callable
from contextlib import closing, suppress
from typing import Final

from sagaproof._intercept.databases.postgresql_link import Link

# If the triggers were only installed inside a transaction, a schema of this name may be the user's own.
_DROP: Final = "IF to_regproc('sagaproof.changed') IS NOT NULL THEN DROP SCHEMA sagaproof CASCADE; END IF;"
_RESCUE: Final = f"""
IF to_regproc('sagaproof.rescue') IS NOT NULL THEN PERFORM sagaproof.rescue(); ELSE {_DROP} END IF;
"""

UNINSTALL: Final = f"DO $$ BEGIN IF pg_try_advisory_lock(1396787009, 1) THEN {_DROP} END IF; END $$"

# It waits in short transactions, because a long one would hold up VACUUM and CREATE INDEX CONCURRENTLY.
_AFTER_DEATH: Final = f"""
DO $$ BEGIN
    LOOP
        BEGIN PERFORM pg_advisory_lock(1396787009, 1); EXIT; EXCEPTION WHEN lock_not_available THEN END;
        COMMIT;
    END LOOP;
    SET LOCAL lock_timeout = 0;
    {_RESCUE}
    COMMIT;
    PERFORM pg_advisory_unlock(1396787009, 2);
    FOR attempt IN 1..100 LOOP
        BEGIN {_DROP} EXIT; EXCEPTION WHEN lock_not_available THEN END;
    END LOOP;
END $$
"""

_NO_TIMEOUTS: Final = """
SELECT set_config(name, '0', false) FROM pg_settings WHERE name IN
    ('statement_timeout', 'transaction_timeout', 'idle_session_timeout', 'client_connection_check_interval')
"""


class Guard:
    """The claim of this process on a database. Creating it times out on a lock if another process has one."""

    def __init__(self, connect: Callable[[], Link]) -> None:
        self._link = link = connect()
        self._has_ended = _thread.allocate_lock()
        try:
            link.run(f"{_NO_TIMEOUTS}; SELECT pg_advisory_lock(1396787009, 1); DO $$ BEGIN {_RESCUE} END $$")
            waiter = connect()
            waiter.run(f"{_NO_TIMEOUTS}; SELECT pg_advisory_lock(1396787009, 2); SET lock_timeout = 200")
            self._pid = waiter.pid
            self._has_ended.acquire()
            _thread.start_new_thread(self._wait, (waiter,))  # one from `threading` would belong to the run
            is_waiting = f"SELECT (pg_blocking_pids({self._pid}) <> '{{}}')::text"
            while self._has_ended.locked() and link.value(is_waiting) != "true":
                pass
        except BaseException:
            link.close()
            raise

    def _wait(self, waiter: Link) -> None:
        try:
            with suppress(*waiter.errors), closing(waiter):
                waiter.run(_AFTER_DEATH)
        finally:
            self._has_ended.release()

    def is_alive(self) -> bool:
        """Whether it still holds. A fixture may have ended all sessions of the database."""
        return self._has_ended.locked()

    def release(self) -> None:
        """Disconnect, and remove the triggers unless that has to wait. The server finishes a failed reset."""
        with suppress(*self._link.errors), closing(self._link) as link:
            link.run(f"DO $$ BEGIN {_RESCUE} END $$")
            if self.is_alive():
                link.run(f"SELECT pg_terminate_backend({self._pid})")
            self._has_ended.acquire(timeout=2)
            link.run(f"SET lock_timeout = 20; {UNINSTALL}")
