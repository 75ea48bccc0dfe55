"""Idempotency keys: stored responses, their lifetime, and fences."""

from typing import Any, Final, NamedTuple

from sagaproof._model.effect import Change, Record

LIFETIME_S: Final = 24 * 3600.0
"""How long a key is remembered unless a system says otherwise: a day, as Stripe documents for its v1 API."""


def key_flaw(key: object, length_max: int) -> str:
    """Say why a service would reject an idempotency key; "" if it is valid."""
    text = str(key)
    if not text.strip():
        return "is empty"
    if len(text) > length_max:
        return f"has {len(text)} characters, more than {length_max}"
    if not (text.isascii() and text.isprintable()) or text != text.strip():
        return f"{text!r} is not valid in a header: use printable ASCII without spaces at either end"
    return ""


class KeyEntry(NamedTuple):
    """The entry of one key. `state` is done, in-flight or fenced; `is_reverted` means undone by key.

    `overwritten` has the table, key and field of each value in its rows that another writer has set since.
    """

    state: str
    operation: str
    args: Record
    status: int
    body: Any
    changes: tuple[Change, ...]
    at: float
    wire: Any = None
    is_reverted: bool = False
    overwritten: tuple[tuple[str, str, str], ...] = ()


class KeyMemory:
    """The keys of one system. An entry older than `lifetime_s` is forgotten, a fence included."""

    __slots__ = ("entries", "lifetime_s")

    def __init__(self, lifetime_s: float) -> None:
        self.entries: dict[str, KeyEntry] = {}
        self.lifetime_s = lifetime_s

    def get(self, key: str, now: float) -> KeyEntry | None:
        """Return the entry of a key, unless it has expired."""
        entry = self.entries.get(key)
        if entry is not None and now - entry.at > self.lifetime_s:
            del self.entries[key]
            return None
        return entry

    def claim(self, key: str, operation: str, args: Record, now: float) -> None:
        """Mark a key as in flight. Other calls with it are rejected until this one is done."""
        self.entries[key] = KeyEntry("in-flight", operation, args, 0, None, (), now)

    def done(
        self,
        key: str,
        operation: str,
        args: Record,
        status: int,
        body: Any,
        *,
        changes: tuple[Change, ...],
        now: float,
        wire: Any = None,
    ) -> None:
        """Store the status and body of the first call for its retries, even if that is a server error."""
        self.entries[key] = KeyEntry("done", operation, args, status, body, changes, now, wire)

    def mark_reverted(self, key: str) -> None:
        """Record that the writes of a call have been reverted."""
        self.entries[key] = self.entries[key]._replace(is_reverted=True)

    def mark_overwritten(self, change: Change) -> None:
        """Record another writer's change. The row cannot show it if it repeats a value that a call wrote."""
        before, after = change.before or {}, change.after or {}
        for key, entry in self.entries.items():
            if any((own.table, own.key) == (change.table, change.key) for own in entry.changes):
                fields = [
                    (change.table, change.key, name) for name in after if before.get(name) != after[name]
                ]
                self.entries[key] = entry._replace(overwritten=(*entry.overwritten, *fields))

    def fence(self, key: str, operation: str, now: float) -> None:
        """Reject any call that still arrives with this key."""
        self.entries[key] = KeyEntry("fenced", operation, {}, 409, None, (), now)
