"""The journal protocol, its records and its errors. Only journalled records survive a crash."""

import json
from collections.abc import Sequence
from typing import Any, Final, Literal, NamedTuple, Protocol, get_args, runtime_checkable

__all__ = [
    "KINDS",
    "Journal",
    "JournalError",
    "Kind",
    "Leased",
    "NotJson",
    "Parked",
    "Record",
    "Superseded",
    "UnreadableJournal",
    "WrittenOff",
    "as_json",
    "to_text",
]


Kind = Literal[
    "started",  # a saga and its goal
    "intent",  # a call that is about to be sent, and how it would be undone
    "outcome",  # the outcome of that call
    "unwinding",  # compensation begins, with its cause
    "undoing",  # an undo that is about to be sent
    "undone",  # the undo succeeded, and how that is known
    "undo-failed",  # the undo was abandoned
    "note",  # a refused call, or the id under which a call was repeated
    "case",  # an escalation
    "case-sent",  # the desk has accepted it
    "ended",  # how the saga ended
    "closed",  # nothing is left to do, unless a person decides otherwise
    "decision",  # a person's decision, journalled before it is applied
    "question",  # an approval request
    "question-sent",  # the desk has accepted it
]

KINDS: Final[tuple[Kind, ...]] = get_args(Kind)
"""All record kinds."""

_encode = json.JSONEncoder(separators=(",", ":"), allow_nan=False).encode


class NotJson(ValueError):
    """A value cannot be journalled because it is not JSON-serializable."""


class Record(NamedTuple):
    """One journal entry.

    Attributes:
        kind: The type of the entry, such as "intent" or "outcome".
        body: A JSON object. Do not modify it after it has been appended.
    """

    kind: Kind
    body: dict[str, Any]


def to_text(value: object) -> str:
    """Serialize a value as one line of ASCII JSON. Raise `NotJson` if that fails, as for NaN."""
    try:
        return _encode(value)
    except (TypeError, ValueError, RecursionError) as error:
        raise NotJson(f"{_short_repr(value)} is not JSON: {error}") from error


def as_json(value: object) -> Any:
    """Return a value as it would be read back from the journal: tuples become lists, keys strings.

    Code that continues with this value behaves the same before and after a restart. Raises `NotJson`.
    """
    return json.loads(to_text(value))


def _short_repr(value: object, longest: int = 80) -> str:
    try:
        text = repr(value)
    except Exception:  # noqa: BLE001 - a user's `__repr__` may raise
        text = f"a {type(value).__name__}"
    return text if len(text) <= longest else text[: longest - 3] + "..."


class JournalError(Exception):
    """The journal could not be written or read. No call may be sent that depends on the failed write."""


class UnreadableJournal(JournalError):
    """The stored data is corrupt, incomplete or not a journal. It is never treated as empty.

    Its sagas may have effects that are no longer recorded, so a person must inspect it.

    Attributes:
        readable: If a single saga is damaged, its records before the damage.
    """

    def __init__(self, text: str, readable: Sequence[Record] = ()) -> None:
        self.readable = list(readable)
        super().__init__(text)


class Superseded(JournalError):
    """Another runner has taken over the saga. This runner's state is stale and it must stop.

    Attributes:
        saga: The id of the saga.
        number: The record that was not written; None if the runner was stopped before sending a call.
    """

    def __init__(self, saga: str, number: int | None = None) -> None:
        self.saga = saga
        self.number = number
        super().__init__(saga, number)

    def __str__(self) -> str:
        what = "nothing more is sent" if self.number is None else f"record {self.number} was not written"
        return (
            f"another runner has taken over saga {self.saga!r}, so {what} by this one. Let the other runner "
            "continue, or reload the saga with recover()"
        )


class Leased(JournalError):
    """Another process, thread or task, which appears to be alive, holds the saga. Try again later.

    Attributes:
        saga: The id of the saga.
        runner: The name of the process that holds it.
        left_s: The seconds until the lease expires, unless it is renewed.
    """

    def __init__(self, saga: str, runner: str, left_s: float) -> None:
        self.saga = saga
        self.runner = runner
        self.left_s = left_s
        super().__init__(saga, runner, left_s)

    def __str__(self) -> str:
        return (
            f"saga {self.saga!r} is held by another runner ({self.runner}), whose lease expires in "
            f"{self.left_s:.0f} s unless it is renewed. Try again later"
        )


class Parked(JournalError):
    """The saga is parked, and is skipped until `Runtime.retry` is called for it.

    Attributes:
        saga: The id of the saga.
        reason: Why it was parked.
    """

    def __init__(self, saga: str, reason: str) -> None:
        self.saga = saga
        self.reason = reason
        super().__init__(saga, reason)

    def __str__(self) -> str:
        return f"saga {self.saga!r} is parked: {self.reason}. Fix the cause, then call retry({self.saga!r})"


class WrittenOff(Parked):
    """The saga is unreadable and a person has settled it manually. It is never resumed."""

    def __str__(self) -> str:
        return (
            f"saga {self.saga!r} cannot be read and was settled manually, so it will not be resumed "
            f"({self.reason})"
        )


@runtime_checkable
class Journal(Protocol):
    """An append-only list of records for each saga. Implementations must be thread-safe.

    Implement `LeasedJournal` as well if several runners share the journal. `AsyncRuntime` calls a journal in
    a worker thread, unless it has the attribute `blocking = False`. A journal that deletes sagas also needs
    the method `spent_keys`; see `spent_keys_of`.
    """

    def append(self, saga: str, number: int, record: Record) -> None:
        """Append a record. It must be durable on return; after an error, nothing of it may be stored.

        Args:
            saga: The id of the saga.
            number: The position of the record in the saga, from 1.
            record: The record.

        Raises:
            Superseded: If the number is already in use.
            NotJson: If the body is not JSON-serializable.
            JournalError: If the record could not be written.
        """

    def read(self, saga: str) -> list[Record]:
        """Return the records of a saga in order; an empty list if the saga is unknown."""

    def open_sagas(self) -> list[str]:
        """Return the ids of the sagas whose last record is not `closed`, oldest first.

        A decision about a closed saga appends records, which reopens it until it is closed again.
        """
