"""The results of an audit, as plain JSON that the workers of pytest-xdist send to the controller."""

from enum import StrEnum
from typing import TypedDict


class SiteState(StrEnum):
    """How far the audit has got with a call site. Of several tests, the first in this order counts."""

    EXPLORED = "explored"
    UNJUDGED = "with faults that could not be judged"
    FAULTED = "with a fault, but no verdict before the audit ended"
    STOPPED = "whose error paths were all stopped"
    READ = "that turned out to be reads"
    ERROR = "in tests that could not be explored"
    NO_ACTION = "in no call that can be repeated"
    TIME = "left when the time ran out"
    INTERRUPTED = "left when the audit was interrupted"
    FAILED_FIRST = "left because pytest stopped after a failure"
    NO_PASSING_TEST = "reached only by tests that did not pass"
    FIXTURE = "reached only by fixtures"


def furthest(*states: str) -> SiteState:
    """Return the state of a site for which several tests or processes have one."""
    return next(state for state in SiteState if state in states)


class SiteResult(TypedDict):
    """A call site, and its `SiteState`."""

    text: str
    state: str


class ActionResult(TypedDict):
    """The exploration of one action. `name` is that of its scenario, and `reason` says why it fell short.

    `problems` and `rows` are JSON texts. `whole` is the report as JSON, if that is needed at the end. `trace`
    is that of a replay without problems. `assumed` names the services whose exceptions are not known. `runs`
    counts every call of the test function. `stopped` has what its error paths were kept from doing.
    `messages` are printed with -v. Without it, `gaps` are condensed, and `warnings` have a line each.
    """

    name: str
    sites: list[str]
    is_explored: bool
    runs: int
    reason: str
    problems: list[str]
    rows: list[str]
    known: int
    assumed: list[str]
    stopped: list[str]
    messages: list[str]
    gaps: list[str]
    warnings: list[str]
    trace: list[str]
    whole: str


def no_result(name: str) -> ActionResult:
    """Return the result of an action before its first run."""
    return {
        "name": name,
        "sites": [],
        "is_explored": False,
        "runs": 0,
        "reason": "",
        "problems": [],
        "rows": [],
        "known": 0,
        "assumed": [],
        "stopped": [],
        "messages": [],
        "gaps": [],
        "warnings": [],
        "trace": [],
        "whole": "",
    }


class Results(TypedDict):
    """The results of one process, or of all."""

    watched: int
    lost_workers: int
    sites: dict[str, SiteResult]
    actions: list[ActionResult]
    assumed_writes: list[str]
    assumed_reads: list[str]
    blocked: list[str]
    errors: list[str]


def no_results() -> Results:
    """Return the results before the first test."""
    return {
        "watched": 0,
        "lost_workers": 0,
        "sites": {},
        "actions": [],
        "assumed_writes": [],
        "assumed_reads": [],
        "blocked": [],
        "errors": [],
    }


def add_site(results: Results, key: str, text: str, state: str) -> None:
    """Count a call site once, however often it is added."""
    known = results["sites"].setdefault(key, {"text": text, "state": state})
    known["state"] = furthest(known["state"], state)


def merge(results: Results, other: Results) -> None:
    """Add the results of another process."""
    results["watched"] += other["watched"]
    results["actions"] += other["actions"]
    for name in ("assumed_writes", "assumed_reads", "blocked", "errors"):
        results[name] = sorted({*results[name], *other[name]})
    for key, site in other["sites"].items():
        add_site(results, key, site["text"], site["state"])
