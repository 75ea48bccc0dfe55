"""The filters and the order of HubSpot's search."""

import operator
from collections.abc import Callable, Mapping
from datetime import datetime
from fnmatch import fnmatchcase
from typing import Any, Final

from sagaproof import Refusal

_ORDERINGS: Final[dict[str, Callable[[Any, Any], bool]]] = {
    "LT": operator.lt,
    "LTE": operator.le,
    "GT": operator.gt,
    "GTE": operator.ge,
}
_OPPOSITES: Final = {
    "NEQ": "EQ",
    "NOT_IN": "IN",
    "NOT_HAS_PROPERTY": "HAS_PROPERTY",
    "NOT_CONTAINS_TOKEN": "CONTAINS_TOKEN",
}
_OPERANDS: Final[dict[str, tuple[str, ...]]] = {
    **dict.fromkeys((*_ORDERINGS, "EQ", "CONTAINS_TOKEN"), ("value",)),
    "BETWEEN": ("value", "highValue"),
    "IN": ("values",),
    "HAS_PROPERTY": (),
}
_GROUPS_MAX: Final = 5
_GROUP_SIZE_MAX: Final = 6
_FILTERS_MAX: Final = 18
_TEXTS: Final = frozenset({"email", "firstname", "lastname", "dealname", "subject"})
"""The properties that are known to be strings, which IN finds only by values in lower case."""


def check_filters(groups: list[Any]) -> None:
    """Refuse too many filters, or an incomplete one, whether or not there is an object to test."""
    if len(groups) > _GROUPS_MAX:
        raise Refusal(400, "invalid", f"A search has at most {_GROUPS_MAX} filter groups.")
    for group in groups:
        filters = group.get("filters") if isinstance(group, Mapping) else None
        if not isinstance(filters, list) or len(filters) > _GROUP_SIZE_MAX:
            raise Refusal(400, "invalid", f"A group has a list of at most {_GROUP_SIZE_MAX} filters.")
        for one in filters:
            if not _is_filter(one):
                raise Refusal(400, "invalid", f"A filter is not valid: {one}")
    if sum(len(group["filters"]) for group in groups) > _FILTERS_MAX:
        raise Refusal(400, "invalid", f"A search has at most {_FILTERS_MAX} filters.")


def is_match(properties: Mapping[str, Any], groups: list[Any], query: str) -> bool:
    """Return whether all filters of any group hold, and some property contains the query."""
    if query and not any(query.lower() in str(value or "").lower() for value in properties.values()):
        return False
    return not groups or any(
        all(_holds(one["operator"], properties.get(one["propertyName"]), one) for one in group["filters"])
        for group in groups
    )


def in_order(found: list[tuple[Any, dict[str, Any]]], sorts: list[Any]) -> list[tuple[Any, dict[str, Any]]]:
    """Sort objects by one property: `name`, `-name`, or `propertyName` with a `direction`."""
    if len(sorts) > 1:
        raise Refusal(400, "invalid", "Only one sort can be applied.")
    for sort in sorts:
        name = str(sort.get("propertyName") if isinstance(sort, Mapping) else sort)
        descends = (
            sort.get("direction") == "DESCENDING" if isinstance(sort, Mapping) else name.startswith("-")
        )
        return sorted(
            found, key=lambda one: _comparable(one[1].get(name.lstrip("-")) or ""), reverse=descends
        )
    return found


def _is_filter(given: object) -> bool:
    if not isinstance(given, Mapping) or not isinstance(given.get("propertyName"), str):
        return False
    test = str(given.get("operator"))
    operands = _OPERANDS.get(_OPPOSITES.get(test, test))
    if operands is None or not isinstance(given.get("values"), list | None):
        return False
    return all(given.get(name) is not None for name in operands)


def _holds(test: str, value: str | list[str] | None, given: Mapping[str, Any]) -> bool:
    if test in _OPPOSITES:
        return not _holds(_OPPOSITES[test], value, given)
    if isinstance(value, list):
        return any(_holds(test, one, given) for one in value)
    if value is None or test == "HAS_PROPERTY":
        return value is not None
    if test == "CONTAINS_TOKEN":
        return any(fnmatchcase(word, str(given["value"]).lower()) for word in value.lower().split())
    if test in {"EQ", "IN"}:
        wanted = given["values"] if test == "IN" else [given["value"]]
        if test == "IN" and given["propertyName"] in _TEXTS:
            wanted = [one for one in map(str, wanted) if one == one.lower()]
        return _comparable(value) in map(_comparable, wanted)
    bounds = {"GTE": "value", "LTE": "highValue"} if test == "BETWEEN" else {test: "value"}
    return all(_ORDERINGS[one](_comparable(value), _comparable(given[name])) for one, name in bounds.items())


def _comparable(value: object) -> tuple[float, str]:
    """Return a number or a time by its size, in milliseconds, and a text without its case."""
    text = str(value)
    try:
        return (datetime.fromisoformat(text).timestamp() * 1000 if "T" in text else float(text), "")
    except ValueError:
        return (0.0, text.lower() or " ")
