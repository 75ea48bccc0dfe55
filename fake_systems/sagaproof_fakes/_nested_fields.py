"""Keep a dialect from ignoring a field inside a parameter. The harness checks only the top level."""

from collections.abc import Collection, Mapping
from typing import Any

from sagaproof.dialects import Dialect


def require_known(
    dialect: Dialect[Any], known: Mapping[str, Collection[str]], values: Mapping[str, Any]
) -> None:
    """Raise a usage error for a field of `values` that `known` does not list.

    `known` has the fields of each object by its dotted path, in which a list stands for its items. An object
    without an entry, such as metadata, may have any fields.
    """
    for path, value in values.items():
        if path not in known:
            continue
        for item in value if isinstance(value, list) else [value]:
            if not isinstance(item, Mapping):
                continue
            for field, inner in item.items():
                if field not in known[path] and inner is not None:
                    raise dialect.not_modelled(f"the field {field!r} of {path}")
                require_known(dialect, known, {f"{path}.{field}": inner})
