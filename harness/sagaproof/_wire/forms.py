"""Parse queries and form bodies whose names nest with brackets, such as `lines[0][amount]=5`."""

import re
from typing import Any, Final
from urllib.parse import parse_qsl

_NAME: Final = re.compile(r"([^\[\]]+)((?:\[[^\[\]]*\]){0,16})")
_INTEGER: Final = re.compile(r"-?[0-9]{1,18}")
_BOOLEANS: Final = {"true": True, "false": False}


def parse_form(text: str) -> dict[str, Any]:
    """Return the fields of a form as strings and dicts. A repeated name has a list of its values.

    A list that is sent with indexes or `[]` is a dict here, since `metadata[0]` looks the same. Raises
    `ValueError` for unbalanced brackets, and for a name that has both a value and fields.
    """
    form: dict[str, Any] = {}
    for name, value in parse_qsl(text, keep_blank_values=True):
        found = _NAME.fullmatch(name)
        if found is None:
            raise ValueError(f"the parameter name {name!r} is not valid")
        path: list[str] = [found[1], *(found[2][1:-1].split("][") if found[2] else [])]
        *parents, last = path
        holder = form
        for parent in parents:
            holder = holder.setdefault(parent or str(len(holder)), {})
            if not isinstance(holder, dict):
                raise ValueError(f"{name!r} is a field of a parameter that has a value")  # noqa: TRY004
        last = last or str(len(holder))
        earlier = holder.get(last)
        if isinstance(earlier, dict):
            raise ValueError(f"{name!r} has both a value and fields")  # noqa: TRY004
        holder[last] = value if earlier is None else [*_listed(earlier), value]
    return form


def as_declared(value: Any, kinds: tuple[type, ...]) -> Any:
    """Convert a form's value to one of the declared types. A value that fits none is left as it is."""
    if not kinds or isinstance(value, kinds):
        return value
    if isinstance(value, str):
        if int in kinds and _INTEGER.fullmatch(value):
            return int(value)
        if bool in kinds:
            return _BOOLEANS.get(value.lower(), value)
    if list in kinds:
        return list(value.values()) if isinstance(value, dict) else [value]
    return value


def _listed(value: Any) -> list[Any]:
    return value if isinstance(value, list) else [value]
