"""Word the changes of the state that a test shows."""

import re
from collections.abc import Collection
from typing import Final

from sagaproof._model.event import Shift, Shown
from sagaproof.saga.redaction import REDACTED, is_secret, redact_text

_NAME: Final = re.compile(r"[\w-]+")
_LENGTH_MAX: Final = 200


def without_secrets(shift: Shift, names: Collection[str]) -> Shift:
    """Hide the values at a path that names a credential. `names` are those of `redact=`."""
    if not any(is_secret(name, names) for name in _NAME.findall(shift.path)):
        return shift._replace(item=redact_text(shift.item, names))
    if shift.item:
        return shift._replace(item=REDACTED)
    before, after = (None if value is None else REDACTED for value in (shift.before, shift.after))
    return shift._replace(before=before, after=after)


def mismatch_text(shift: Shift) -> str:
    """Compare a value with the expected one, which is `before`: `stock["lamp"] is 4, not 5`."""
    if shift.item:
        item = _short(shift.item)
        if {shift.before, shift.after} == {0, 1}:
            return f"{shift.path} {'still has' if shift.after else 'lacks'} {item}"
        return f"the count of {item} in {shift.path} is {shift.after}, not {shift.before}"
    if shift.before is None:
        return f"{shift.path} is {_value(shift.after)}, and did not exist"
    return f"{shift.path} is {_value(shift.after)}, not {_value(shift.before)}"


def change_text(shift: Shift) -> str:
    """Describe one change: `stock["lamp"]: 5 -> 4`."""
    if not shift.item:
        return f"{shift.path}: {_value(shift.before)} -> {_value(shift.after)}"
    has_gained = int(shift.after or 0) > int(shift.before or 0)
    return f"{shift.path} {'gains' if has_gained else 'loses'} {_short(shift.item)}"


def _value(value: Shown) -> str:
    return "missing" if value is None else _short(str(value))


def _short(text: str) -> str:
    return text if len(text) <= _LENGTH_MAX else f"{text[:_LENGTH_MAX]}..."
