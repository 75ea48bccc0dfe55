"""Show the first problem of a test while it runs, and remember its failing plans for the next session."""

import hashlib
from collections.abc import Callable
from contextlib import suppress

import pytest

from sagaproof._api.progress import problem_notice
from sagaproof._api.report_outputs import Publisher
from sagaproof._checks.protocol import RunName
from sagaproof._model.plan import Plan
from sagaproof._report.build.scenario import build
from sagaproof._report.problems import new_problems
from sagaproof._report.schema import ScenarioPart
from sagaproof._search.campaign import Campaign
from sagaproof._search.expected_findings import Outcome
from sagaproof._search.first_problem import EarlyReport
from sagaproof.errors import PlanError


def early_report(
    item: pytest.Item, publisher: Publisher, write: Callable[[str], None], *, fail_fast: bool
) -> EarlyReport | None:
    """Return the early report of a test, or None if nobody watches and the campaign will not stop early."""
    terminal = item.config.pluginmanager.get_plugin("terminalreporter")
    if not (fail_fast or getattr(terminal, "isatty", False) or item.config.option.verbose > 0):
        return None
    accepted = {entry.problem for entry in publisher.known if entry.covers(item.nodeid)}

    def show(campaign: Campaign) -> bool:
        if any(accepted.intersection(one.cause.unless) for one in campaign.occurrences):
            return False  # the complete search may prove it to be a symptom of an accepted problem
        problems = new_problems(publisher.mark_known(build([Outcome(campaign)])).scenarios[0])
        if problems and not fail_fast:
            write(problem_notice(problems[0]))
        return bool(problems)

    return EarlyReport(show, _remembered(item))


def remember_failures(item: pytest.Item, scenario: ScenarioPart) -> None:
    """Store the plans of the new problems in pytest's cache. A partial search keeps the earlier ones too."""
    cache, before = getattr(item.config, "cache", None), _remembered(item)
    runs = [(one.example.script, one.plan) for one in new_problems(scenario) if one.plan]
    if scenario.replayed is not None or scenario.incomplete or scenario.errors:
        runs += [(script, str(plan)) for script, plan in before]
    if cache is not None and (runs or before):
        cache.set(_key(item), list(dict.fromkeys(runs)))


def _remembered(item: pytest.Item) -> list[RunName]:
    cache = getattr(item.config, "cache", None)
    with suppress(TypeError, ValueError, AttributeError, PlanError):  # a damaged cache only costs time
        return (
            []
            if cache is None
            else [(str(name), Plan.parse(plan)) for name, plan in cache.get(_key(item), [])]
        )
    return []


def _key(item: pytest.Item) -> str:
    return f"sagaproof/failing/{hashlib.sha256(item.nodeid.encode(errors='replace')).hexdigest()[:16]}"
