"""What the runtime asks of a journal, and the errors with which one answers."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any, Final, Literal, NamedTuple, Protocol, TypeAlias, get_args, runtime_checkable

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


Kind: TypeAlias = Literal[
    "started",  # a saga and its goal
    "intent",  # a call that is about to be sent, and how it would be undone
    "outcome",  # what is known of that call afterwards
    "unwinding",  # from here on only undos, and why
    "undoing",  # an undo that is about to be sent
    "undone",  # it is undone, and how that is known
    "undo-failed",  # it was given up: the audit trail
    "note",  # something to be told in a case
    "case",  # the package for the person on duty
    "case-sent",  # the desk has it
    "ended",  # how the saga ended
    "closed",  # nothing is left to do, unless a person decides otherwise
    "decision",  # what a person decided, before anything is done on the strength of it
    "question",  # a call that waits for the approval of a person
    "question-sent",  # the desk has it
]

KINDS: Final[tuple[Kind, ...]] = get_args(Kind)
"""All kinds, in the order in which a saga may meet them."""

_encode = json.JSONEncoder(separators=(",", ":"), allow_nan=False).encode


class NotJson(ValueError):
    """A value has no place in a journal: JSON would refuse it."""


class Record(NamedTuple):
    """One entry of the journal. `body` is a JSON object; it is not to be changed once appended."""

    kind: Kind
    body: dict[str, Any]


def to_text(value: object) -> str:
    """A value as JSON text on one line, in ASCII; raises `NotJson` where it has none (NaN included)."""
    try:
        return _encode(value)
    except (TypeError, ValueError, RecursionError) as error:
        raise NotJson(f"{_short_repr(value)} is not JSON: {error}") from error


def as_json(value: object) -> Any:
    """The value as it will be read back from the journal: tuples are lists, the keys of objects text.

    Raises `NotJson`. Who goes on with this value behaves the same before and after a restart.
    """
    return json.loads(to_text(value))


def _short_repr(value: object, longest: int = 80) -> str:
    try:
        text = repr(value)
    except Exception:  # noqa: BLE001 - a caller's object, whose repr may do anything
        text = f"a {type(value).__name__}"
    return text if len(text) <= longest else text[: longest - 3] + "..."


class JournalError(Exception):
    """The journal did not take a record, or cannot be asked: nothing may be sent on its strength."""


class UnreadableJournal(JournalError):
    """What is stored is no journal, or not a whole one. It is never read as an empty one.

    The sagas in it may have effects that nobody knows of: a person has to look before anything goes on.
    `readable` are the records of one saga that come before what is broken, if it is one that is broken.
    """

    def __init__(self, text: str, readable: Sequence[Record] = ()) -> None:
        self.readable = list(readable)
        super().__init__(text)


class Superseded(JournalError):
    """Another runner has taken the saga up: this one must stop, it works on old state.

    `number` is the record that was not written; None if the runner was stopped before it sent a call.
    """

    def __init__(self, saga: str, number: int | None = None) -> None:
        self.saga = saga
        self.number = number
        super().__init__(saga, number)

    def __str__(self) -> str:
        what = "nothing more of" if self.number is None else f"record {self.number} of"
        return (
            f"{what} saga {self.saga!r} is written or sent here: another runner drives the saga. "
            "Let that one go on, or read the saga again with recover()"
        )


class Leased(JournalError):
    """Another runner holds the saga, is alive as far as can be told, and has `left_s` seconds left."""

    def __init__(self, saga: str, runner: str, left_s: float) -> None:
        self.saga = saga
        self.runner = runner
        self.left_s = left_s
        super().__init__(saga, runner, left_s)

    def __str__(self) -> str:
        return (
            f"the saga {self.saga!r} is held by another runner ({self.runner}), for {self.left_s:.0f} s more "
            "unless it goes on. Leave it to that one, or take it up when it has let go"
        )


class Parked(JournalError):
    """The saga was parked, and is left alone until it is asked for with `retry`."""

    def __init__(self, saga: str, reason: str) -> None:
        self.saga = saga
        self.reason = reason
        super().__init__(saga, reason)

    def __str__(self) -> str:
        return (
            f"the saga {self.saga!r} is parked: {self.reason}. Mend the cause, then call retry({self.saga!r})"
        )


class WrittenOff(Parked):
    """The saga cannot be read, and a person has settled it all the same: nothing more is done about it."""

    def __str__(self) -> str:
        return (
            f"the saga {self.saga!r} cannot be read and was settled by hand: nothing more is done about it "
            f"({self.reason})"
        )


@runtime_checkable
class Journal(Protocol):
    """An append-only list of records for each saga. Called from any thread."""

    def append(self, saga: str, number: int, record: Record) -> None:
        """Keep a record for good: it is durable when this returns.

        Numbers of a saga count from 1. Raises `Superseded` if the number is in use, `NotJson` for a body
        that JSON cannot hold, `JournalError` if it could not be written; then nothing of it is kept.
        """

    def read(self, saga: str) -> list[Record]:
        """The records of a saga in the order of their numbers; none for a saga that is not known."""

    def open_sagas(self) -> list[str]:
        """The sagas of which the last record is not `closed`, oldest first.

        A person may decide about one that was closed: then records follow, and it is open until it is closed
        again.
        """
