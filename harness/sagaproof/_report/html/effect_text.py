"""Reword the effect of a call, which a report stores as changes to tables, in plain words."""

import re
from typing import Final

_APPLIED: Final = re.compile(r"(?P<response>.*?; )??applied(?: x(?P<times>\d+))?: (?P<changes>.*)", re.DOTALL)
_ROW: Final = re.compile(r"(?P<table>\S+) (?P<key>.+) (?P<change>added|removed)")
_CALLS_TABLE: Final = "effects"
"""The table in which the harness records the calls to a service that it only observes."""


def plain_effect(happened: str) -> str:
    """Turn `applied: notes n_1 added` into `took effect: added n_1 to notes`. A response may precede it."""
    applied = _APPLIED.fullmatch(happened)
    if applied is None:
        return happened
    times = f" {applied['times']} times" if applied["times"] else ""
    changes = "; ".join(map(_plain_change, applied["changes"].split("; ")))
    return f"{applied['response'] or ''}took effect{times}: {changes}"


def _plain_change(text: str) -> str:
    row = _ROW.fullmatch(text)
    if row is None or " -> " in text:
        return text
    table, key, is_added = row["table"], row["key"], row["change"] == "added"
    if table == _CALLS_TABLE:
        return key if is_added else f"undid {key}"
    return f"added {key} to {table}" if is_added else f"removed {key} from {table}"
