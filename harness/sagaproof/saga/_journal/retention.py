"""Delete the sagas of a SQLite journal that finished long ago."""

import math
import time
from collections.abc import Iterator
from datetime import timedelta
from typing import Final

from sagaproof.saga._journal.lease_table import WriteOffTable
from sagaproof.saga._journal.spent_keys import SpentKeys, spent_keys_of
from sagaproof.saga._journal.state import SagaState
from sagaproof.saga.errors import SagaMisuse
from sagaproof.saga.journal import Record, UnreadableJournal

_BATCH: Final = 200
"""The sagas in one transaction, for which running sagas have to wait."""

_CLOSED_BEFORE: Final = (
    "SELECT closed_at, id FROM saga WHERE (closed_at, id) > (?, ?) AND closed_at < ? "
    "ORDER BY closed_at, id LIMIT ?"
)
# A lease row means that the saga is held, parked or written off.
_IS_UNTOUCHED: Final = (
    "SELECT 1 FROM saga WHERE closed_at = ? AND id = ? "
    "AND NOT EXISTS (SELECT 1 FROM lease WHERE lease.saga = saga.id)"
)
_SPEND: Final = (
    "INSERT OR REPLACE INTO spent_key (saga, key, state, used_at, keep_s, expires_at) "
    "VALUES (?, ?, ?, ?, ?, ?)"
)
_EXPIRED: Final = "SELECT saga, key FROM spent_key WHERE expires_at < ? LIMIT ?"


class Retention(WriteOffTable):
    """The part of `SqliteJournal` that deletes finished sagas."""

    def read(self, saga: str) -> list[Record]:
        """Return the records of a saga."""
        raise NotImplementedError

    def prune(self, older_than: timedelta, *, dry_run: bool = False) -> int:
        """Delete the sagas that finished more than `older_than` ago, and return their number.

        A saga that is open, parked or unreadable, or whose case is not settled, is kept. It is safe to
        interrupt this, and to call it while sagas run. The keys of undone calls are kept, so that a later run
        of the same id gets new ones. Those of effects left in place are kept until their `key_lifetime_s` has
        passed, so that a later run does not undo these effects.

        Args:
            older_than: Make it longer than any request can be redelivered. The id of a deleted saga is
                unknown again, so `resume` would run it a second time.
            dry_run: Only count the sagas.

        Raises:
            SagaMisuse: If `older_than` is not a positive `timedelta`.
        """
        given: object = older_than
        if not isinstance(given, timedelta) or older_than <= timedelta(0):
            raise SagaMisuse(
                f"older_than={older_than!r} is not a positive timedelta. Pass one, such as timedelta(days=90)"
            )
        count, now = 0, time.time()
        if not dry_run:
            self._delete_expired_keys(now)
        for batch in self._closed_before(now - older_than.total_seconds()):
            spent = {saga: self._spent_if_finished(saga) for _, saga in batch}
            with self.transaction("could not delete finished sagas") as connection:
                for closed_at, saga in batch:
                    keys = spent[saga]
                    if (
                        keys is None
                        or connection.execute(_IS_UNTOUCHED, (closed_at, saga)).fetchone() is None
                    ):
                        continue
                    count += 1
                    if not dry_run:
                        connection.executemany(_SPEND, _key_rows(saga, keys, closed_at, now))
                        connection.execute("DELETE FROM record WHERE saga = ?", (saga,))
        return count

    def _delete_expired_keys(self, now: float) -> None:
        while True:
            with self.transaction("could not delete expired keys") as connection:
                batch = connection.execute(_EXPIRED, (now, _BATCH)).fetchall()
                connection.executemany("DELETE FROM spent_key WHERE saga = ? AND key = ?", batch)
            if len(batch) < _BATCH:
                return

    def _closed_before(self, cutoff: float) -> Iterator[list[tuple[float, str]]]:
        after = (-math.inf, "")
        while True:
            with self.transaction("could not list finished sagas") as connection:
                batch = connection.execute(_CLOSED_BEFORE, (*after, cutoff, _BATCH)).fetchall()
            if not batch:
                return
            yield batch
            after = batch[-1]

    def _spent_if_finished(self, saga: str) -> SpentKeys | None:
        """Return the keys that a saga has spent; None if it may not be deleted."""
        try:
            records = self.read(saga)
            state = SagaState.of(saga, records)
        except UnreadableJournal:
            return None
        has_open_case = state.case is not None and not state.settled
        if has_open_case or not state.is_closed:
            return None
        return spent_keys_of(saga, records)


def _key_rows(saga: str, keys: SpentKeys, closed_at: float, now: float) -> Iterator[tuple[object, ...]]:
    for key, entry in keys.items():
        # Not from `used_at`, which is by the runtime's clock: `closed_at` and `now` are by the system's.
        expires_at = None if entry["keep_s"] is None else closed_at + entry["keep_s"]
        if expires_at is None or expires_at >= now:
            yield saga, key, entry["state"], entry["used_at"], entry["keep_s"], expires_at
