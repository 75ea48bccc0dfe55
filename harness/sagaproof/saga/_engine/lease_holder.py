"""Hold the lease of one saga, and append its records under that lease."""

from asyncio import CancelledError
from collections.abc import Callable
from typing import Final

from sagaproof.saga._journal.leases import Lease, LeasedJournal
from sagaproof.saga._journal.state import SagaState
from sagaproof.saga._tools.classify import Verdict
from sagaproof.saga.journal import JournalError, NotJson, Record, Superseded

_SURVIVABLE: Final = (NotJson, CancelledError, KeyboardInterrupt, SystemExit, GeneratorExit)
"""Errors after which the runner may still end the saga, and therefore keeps its lease."""


class LeaseHolder:
    """This runner's claim on one saga. With a journal that has no leases, `current` is always None.

    It must not refer to its `Core`: a lease ends when its last reference goes, and a reference cycle would
    delay that until the next garbage collection. Hold the saga's mutex for the methods that use the journal.
    """

    __slots__ = ("_error", "_journal", "_seconds", "_state", "current")

    def __init__(self, journal: LeasedJournal | None, seconds: float, state: SagaState) -> None:
        self._journal = journal
        self._seconds = seconds
        self._state = state
        self._error: JournalError | None = None  # the error with which `confirm` stopped this runner
        self.current: Lease | None = None

    def adopt(self, lease: Lease) -> None:
        """Take over a lease that was claimed when the saga was started or recovered."""
        self.current, self._error = lease, None

    def append(self, number: int, record: Record) -> None:
        """Append a record under the lease, claiming the saga first if necessary."""
        journal, saga = self._journal, self._state.id
        assert journal is not None
        if record.kind == "decision" and self.current is None:
            # A decision is stored even while another runner holds the saga; that runner reads it later.
            journal.append(saga, number, record)
            return
        journal.append(saga, number, record, self.current or self._claim(journal))
        if record.kind == "closed":
            self.current = None

    def confirm(self) -> None:
        """Check that no other runner has taken over. Call it before sending anything."""
        if self._journal is None:
            return
        try:
            if self.current is None:
                self._claim(self._journal)
            else:
                self._journal.confirm(self.current)
        except JournalError as error:
            self._error = error
            self.abandon_after(error)
            raise

    def release(self) -> None:
        """Release the lease, if there is one. A later write claims the saga again."""
        lease, self.current = self.current, None
        if lease is not None and self._journal is not None:
            self._journal.release(lease)

    def abandon_after(self, error: BaseException) -> None:
        """Let other runners in this process take the saga after an error that may end this one.

        That is a journal failure or a crash, possibly simulated by a test. It then does not matter whether a
        traceback keeps this runner alive; if the runner continues anyway, its epoch decides whether it may.
        """
        if self.current is not None and not isinstance(error, _SURVIVABLE):
            self.current.abandon()

    def guard(self, classifier: Callable[[Exception], Verdict]) -> Callable[[Exception], Verdict]:
        """Wrap an error classifier so that a failed `confirm` propagates instead of being retried."""

        def guarded(error: Exception) -> Verdict:
            if error is self._error:
                raise error
            return classifier(error)

        return guarded

    def _claim(self, journal: LeasedJournal) -> Lease:
        """Claim the saga. Raise `Leased` if it is held, and `Superseded` if the journal has newer records."""
        lease = journal.claim(self._state.id, self._seconds)
        if lease.number != self._state.number:
            journal.release(lease)
            raise Superseded(self._state.id, self._state.number + 1)
        self.current = lease
        return lease
