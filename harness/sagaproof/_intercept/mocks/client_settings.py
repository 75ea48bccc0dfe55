"""Find the settings of the HTTP client whose method is mocked. A Mock on a class gets no instance."""

import inspect
from collections import ChainMap
from types import FrameType
from typing import Any, Final

from sagaproof._intercept.mocks.origins import CALL, ancestry
from sagaproof._intercept.mocks.source_calls import call_at
from sagaproof._wire.normalize import is_mock

_NAMES: Final = ("raise_for_status", "event_hooks", "hooks")


def settings_of(mock: object, owner: Any, args: tuple[Any, ...], caller: FrameType | None) -> dict[str, Any]:
    """Return the settings, named as in the constructor, of the instance of `owner` that is being called."""
    found: dict[str, Any] = {}
    for parent, steps in ancestry(mock):
        # The application has built or set up a Mock in place of its client.
        found |= parent.call_args.kwargs if steps[:1] == (CALL,) and parent.call_args else vars(parent)
    kind = owner if inspect.isclass(owner) else type(owner)
    for value in (*args[:1], *(() if caller is None else _receivers(caller)), owner):
        if issubclass(type(value), kind):
            state = getattr(value, "__dict__", {})
            found = {name.lstrip("_"): setting for name, setting in state.items()} | found
            break
    return {name: found[name] for name in _NAMES if name in found and not is_mock(found[name])}


def _receivers(caller: FrameType) -> list[object]:
    """Return the object whose method a frame calls, or what the property or getter for it refers to."""
    steps = call_at(caller.f_code.co_filename, caller.f_code, caller.f_lasti).steps
    names = ChainMap(caller.f_locals, caller.f_globals)
    holder, value = None, names.get(steps[0]) if steps else None
    for step in steps[1:-1]:
        if step != CALL:
            holder, value = value, inspect.getattr_static(value, step, None)
    getter = value.fget if type(value) is property else value
    if not inspect.isfunction(getter):
        return [value]
    used = getter.__code__.co_names
    return [inspect.getattr_static(holder, name, getter.__globals__.get(name)) for name in used]
