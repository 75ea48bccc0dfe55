"""The results of an audit, as plain JSON that the workers of pytest-xdist send to the controller."""

from __future__ import annotations

from enum import StrEnum
from typing import TypedDict


class Obstacle(StrEnum):
    """Why a call site was not explored."""

    NO_PASSING_TEST = "reached only by tests that did not pass"
    ONLY_FAILURES = "reached only by tests of failures"
    OUTSIDE_SAGA = "reached only outside the call that was explored"
    STOPPED = "whose error paths were all stopped"
    ERROR = "in tests that could not be explored"
    TIME = "left when the time ran out"
    INTERRUPTED = "left when the audit was interrupted"
    FAILED_FIRST = "left because pytest stopped after a failure"


class SiteResult(TypedDict):
    """A call site. `obstacle` is empty if it was explored."""

    text: str
    obstacle: str


class TestResult(TypedDict):
    """The exploration of one test. `reason` says why it failed or stopped early.

    `problems` are JSON texts. `whole` is the report as JSON, if that is needed at the end. `trace` is that of
    a replay without problems. `accepted` describes the failures that the code seems to accept on purpose.
    `runs` counts every call of the test function. `stopped` has what its error paths were kept from doing.
    `messages` are printed with -v. Without it, the `gaps` and `warnings` of all tests are condensed.
    """

    nodeid: str
    sites: list[str]
    is_explored: bool
    runs: int
    reason: str
    problems: list[str]
    known: int
    accepted: list[str]
    stopped: list[str]
    messages: list[str]
    gaps: list[str]
    warnings: list[str]
    trace: list[str]
    whole: str


class Results(TypedDict):
    """The results of one process, or of all. `unknown` are the calls to mocks that were not understood."""

    watched: int
    lost_workers: int
    sites: dict[str, SiteResult]
    tests: list[TestResult]
    unknown: list[str]
    blocked: list[str]
    errors: list[str]


def no_results() -> Results:
    """Return the results before the first test."""
    return {
        "watched": 0,
        "lost_workers": 0,
        "sites": {},
        "tests": [],
        "unknown": [],
        "blocked": [],
        "errors": [],
    }


def merge(results: Results, other: Results) -> None:
    """Add the results of another process. A site is explored if any process has explored it."""
    results["watched"] += other["watched"]
    results["tests"] += other["tests"]
    results["unknown"] = sorted({*results["unknown"], *other["unknown"]})
    results["blocked"] = sorted({*results["blocked"], *other["blocked"]})
    results["errors"] = sorted({*results["errors"], *other["errors"]})
    for key, site in other["sites"].items():
        if not site["obstacle"] or key not in results["sites"]:
            results["sites"][key] = site
