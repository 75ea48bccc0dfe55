"""Suggest simpler alternatives when a set of tools does not need a saga."""

from collections.abc import Iterable
from typing import Final

from sagaproof.saga.tool import _EFFECTS

__all__ = ["NOTHING_WRITTEN", "NO_LAST_WORD", "ONE_SYSTEM", "ONLY_CONVERGENT", "advice"]

NOTHING_WRITTEN: Final = (
    "All tools only read. Retry a call if it fails; there is nothing to record and nothing to undo."
)

ONLY_CONVERGENT: Final = (
    "All writes are convergent: each sets a desired state. Retry them until they succeed, from a queue or a "
    "reconciliation loop; that survives a crash without any compensation."
)

ONE_SYSTEM: Final = (
    "All writes go to {system}. If it has transactions, use one: a rollback is atomic and invisible, "
    "which compensation is not."
)
"""`{system}` is the name of the system."""

NO_LAST_WORD: Final = (
    "No tool is compensable or irreversible: no money moves and nothing is sent. If a partial state may "
    "be visible for a while, a job that retries its steps until all succeed is simpler than undoing them."
)


def advice(tools: Iterable[tuple[int | str, str | None]]) -> list[str]:
    """Return the reasons not to use a saga for these tools; empty if there are none.

    Args:
        tools: For each tool, its effect class (by name or number) and the name of the system that it
            writes to (None if unknown).
    """
    classes = [(_number(effect), system) for effect, system in tools]
    writes = [(cls, system) for cls, system in classes if cls > 1]
    systems = {system for _, system in writes}
    reasons = []
    if not writes:
        reasons.append(NOTHING_WRITTEN)
    elif all(cls == 2 for cls, _ in writes):
        reasons.append(ONLY_CONVERGENT)
    elif all(cls < 4 for cls, _ in writes):
        reasons.append(NO_LAST_WORD)
    if len(writes) > 1 and len(systems) == 1 and (system := next(iter(systems))) is not None:
        reasons.append(ONE_SYSTEM.format(system=system))
    return reasons


def _number(effect: int | str) -> int:
    if not isinstance(effect, str):
        return int(effect)
    if effect not in _EFFECTS:
        raise ValueError(f"{effect!r} is not an effect class. Use one of {', '.join(map(repr, _EFFECTS))}")
    return int(_EFFECTS[effect])
