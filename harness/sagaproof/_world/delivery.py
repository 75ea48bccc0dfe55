"""The input and output of a system: a delivered call, its result, and the events that it sends."""

from typing import Any, NamedTuple

from sagaproof._model.changes import FieldChange
from sagaproof._model.effect import Amount, Change, Record
from sagaproof._model.fault import Observed
from sagaproof._model.timestamps import without_volatile
from sagaproof._world.keys import KeyEntry


class Undone(NamedTuple):
    """The step that an observed service has matched with an undo, by the key of its row.

    `row` is None if the step had no effect. `amount` and `out_of` are as in `Effect`. `others` are as in
    `Binding`. `further_rows` are those of the other steps that it undoes, if it has a list of ids. A fake
    knows the `effect` itself, and gives its id in place of a row.
    """

    row: str | None
    amount: Amount | None = None
    out_of: Amount | None = None
    others: tuple[int, ...] = ()
    further_rows: tuple[str, ...] = ()
    effect: int | None = None


class Delivery(NamedTuple):
    """One call as it arrives at a system.

    With `target_key` it undoes or fences the call with that key, and `args` is empty. `request` is the
    original request, for a system that forwards it. `reverts` is the earlier commit or observed update, by
    its logical call, that this one restores.

    `has_default_retries`: the client retries, although nobody configured it to.
    `accepted` is the number of entries in `args` if a batch has lost its others to a fault. `credentials`
    and `sets` are as in `Called`. `undoes` is the step that an observed service expects the call to take
    back. `objects` are the aliases of the random ids in the request, which `args` may mask. `formerly` is as
    in `Called`.
    """

    operation: str
    args: Record
    key: str | None = None
    if_match: str | None = None
    target_key: str | None = None
    request: Any = None
    over_http: bool = False
    reverts: int | None = None
    has_default_retries: bool = False
    accepted: int | None = None
    credentials: tuple[str, ...] = ()
    sets: tuple[FieldChange, ...] = ()
    undoes: Undone | None = None
    objects: frozenset[str] = frozenset()
    formerly: str = ""


class Emission(NamedTuple):
    """The type and data of an event that a system sends."""

    type: str
    data: Record


class Handled(NamedTuple):
    """The result of a delivery. `changes` is empty for reads, rejections and replays.

    `events` are the events that it caused. `wire` holds what the dialect needs besides the status and body,
    and is not part of the history. `undone` is what the call has taken back in an observed service, and
    `replaces` is as in `Effect`. With `failure`, the caller observes that in place of a response.
    """

    status: int
    body: Any
    changes: tuple[Change, ...] = ()
    code: str = ""
    replayed: bool = False
    events: tuple[Emission, ...] = ()
    wire: Any = None
    undone: Undone | None = None
    replaces: tuple[str, ...] = ()
    failure: Observed | None = None

    @property
    def ok(self) -> bool:
        """Whether the service accepted the call."""
        return self.status < 400


def from_memory(entry: KeyEntry, delivery: Delivery, volatile: frozenset[str]) -> Handled:
    key = delivery.key
    if entry.state == "fenced":
        return refused(
            409, "fenced", f"key {key!r} was fenced off by an undo: this call will never be applied"
        )
    same_args = without_volatile(entry.args, volatile) == without_volatile(delivery.args, volatile)
    if entry.operation != delivery.operation or not same_args:
        return refused(
            400, "key_reused", f"key {key!r} was first used with other parameters ({entry.operation})"
        )
    if entry.state == "in-flight":
        return refused(409, "key_in_use", f"the first call with key {key!r} is still in progress")
    return Handled(entry.status, entry.body, replayed=True, wire=entry.wire)


def refused(status: int, code: str, message: str) -> Handled:
    return Handled(status, {"error": {"code": code, "message": message}}, code=code)
