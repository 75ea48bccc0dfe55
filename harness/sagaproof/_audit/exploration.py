"""Explore one ordinary test with the declarations that are inferred for it."""

from __future__ import annotations

import linecache
import shlex
from collections.abc import Collection
from dataclasses import replace
from typing import NamedTuple

import pytest

from sagaproof._api.campaigns import run_campaign
from sagaproof._api.explored_test import Exploration, parse_arguments
from sagaproof._api.pytest_compat import PlainRuns
from sagaproof._api.subjects import subject_of_test, systems_of_test
from sagaproof._audit.call_sites import Site, sites_of
from sagaproof._audit.results import Obstacle, TestResult
from sagaproof._drivers.existing_test import described
from sagaproof._inference.inference import Inference
from sagaproof._inference.reactions import Place
from sagaproof._inference.recorder import OutOfTime, Recorder
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.plan import Plan
from sagaproof._plugin.scan import relative_nodeid
from sagaproof._plugin.session import PytestSession
from sagaproof._report.formatting import PathShortener, one_line
from sagaproof._report.json_file import as_json
from sagaproof._report.problems import new_problems
from sagaproof._report.schema import ProblemPart, Report, ScenarioPart
from sagaproof._report.text.messages import gap_names, notice_messages
from sagaproof._report.text.trace import replay_lines
from sagaproof._sandbox import real_time
from sagaproof._search.campaign import Campaign
from sagaproof.errors import SagaproofError


class Explored(NamedTuple):
    """The result of a test, the sites that got faults, and the obstacle for its other sites."""

    result: TestResult
    sites: frozenset[Site]
    obstacle: Obstacle


def explore_test(
    item: pytest.Function,
    session: PytestSession,
    loaded_modules: frozenset[str],
    deadline: float,
    helpers: Collection[Place] = (),
) -> Explored:
    """Explore a test until a time on the monotonic clock. Only an interrupt is raised.

    `helpers` are the lines that write on behalf of several others.
    """
    result: TestResult = {
        "nodeid": relative_nodeid(item.config, item.nodeid),
        "sites": [],
        "is_explored": False,
        "runs": 0,
        "reason": "",
        "problems": [],
        "known": 0,
        "accepted": [],
        "messages": [],
        "gaps": [],
        "warnings": [],
        "trace": [],
        "whole": "",
    }
    try:
        recording = Recorder(item, loaded_modules, deadline).record(happy_path_only=True)
        if failures := recording.failures_of_test():
            result["reason"] = f"it tests a failure: {failures[0]}"
            return Explored(result, frozenset(), Obstacle.ONLY_FAILURES)
        inference = Inference(recording)
        is_explored = _explore(item, inference, session, deadline, result, helpers)
        if not is_explored and inference.tables is not None and real_time.monotonic() < deadline:
            result["messages"].append(f"gap: its database is left out, because {result['reason']}")
            result["gaps"].append("database writes")
            inference = Inference(recording, with_database=False)
            is_explored = _explore(item, inference, session, deadline, result, helpers)
        if is_explored:
            result["is_explored"] = True
            return Explored(result, sites_of(inference.saga.writes), Obstacle.OUTSIDE_SAGA)
        if real_time.monotonic() > deadline:
            return Explored(result, frozenset(), Obstacle.TIME)
    except KeyboardInterrupt:
        raise
    except SagaproofError as error:
        result["reason"] = error.what
        if isinstance(error, OutOfTime):
            return Explored(result, frozenset(), Obstacle.TIME)
    except BaseException as error:  # noqa: BLE001  # one test must not stop the audit, whatever it raises
        result["reason"] = described(error)
    return Explored(result, frozenset(), Obstacle.ERROR)


def _explore(  # noqa: PLR0917
    item: pytest.Function,
    inference: Inference,
    session: PytestSession,
    deadline: float,
    result: TestResult,
    helpers: Collection[Place],
) -> bool:
    """Run a campaign and fill in the result. Return whether any fault was tried."""
    try:
        campaign = _run_campaign(item, inference, session, deadline)
    except SagaproofError as error:
        result["reason"] = error.what
        return False
    if campaign.was_interrupted:
        raise KeyboardInterrupt
    return _conclude(campaign, inference, session, result, helpers)


def _run_campaign(
    item: pytest.Function, inference: Inference, session: PytestSession, deadline: float
) -> Campaign:
    options, runs = session.options, PlainRuns(item)
    arguments = parse_arguments(inference.arguments(), inference.options(), item.nodeid)
    exploration = Exploration(body=runs.body, **arguments)
    settings = options.settings_for(exploration)
    if deadline != float("inf"):
        settings = replace(settings, seconds_max=max(deadline - real_time.monotonic(), 1.0))
    # The runs need the fixtures of this process.
    settings = replace(settings, executor="", workers=1)
    world = WorldHandle(systems_of_test(exploration, options.project))
    try:
        # Only loopback may be reached, whatever the project allows its explored tests.
        project = options.project.model_copy(update={"allow_hosts": (), "hosts": {}})
        subject = subject_of_test(exploration, item.nodeid, {}, world, project, runs=runs)
        return run_campaign(subject, settings, options.selection, world=world)
    finally:
        world.close()


def _conclude(
    campaign: Campaign,
    inference: Inference,
    session: PytestSession,
    result: TestResult,
    helpers: Collection[Place],
) -> bool:
    """Fill in the result and publish the report. Return whether any fault was tried."""
    report = session.report_of(campaign)
    part = report.scenarios[0]
    result["runs"] = part.runs
    result["reason"] = next(iter((*part.errors, *part.incomplete)), "").partition("\n")[0]
    if wrong := next((finding for finding in part.findings if not finding.plan), None):
        # The test passes, so the guesses are more likely to be wrong than the code.
        result["reason"] = f"the inferred declarations do not fit its fault-free run: {wrong.says}"
        return False
    if part.replayed is None and not any(level.run for level in campaign.levels if level.k > 0):
        return False
    if part.replayed is not None and part.errors:
        return False
    if inference.unrecorded:
        result["reason"] = f"its time ran out, so {len(inference.unrecorded)} of its faults were not tried"
    problems = tuple(_with_guesses(problem, part, inference, result["nodeid"]) for problem in part.problems)
    problems = tuple(_at_callers(problem, inference, helpers) for problem in problems)
    part = part.model_copy(update={"problems": problems})
    report = report.model_copy(update={"scenarios": (part,)})
    new = new_problems(part)
    result["problems"] = [problem.model_dump_json() for problem in new]
    result["known"] = len(problems) - len(new)
    result["accepted"] = list(inference.accepted_failures())
    messages = notice_messages(part, verbose=True)
    result["messages"] += map(str, messages)
    result["gaps"] += gap_names(part)
    result["warnings"] = [message.text for message in messages if message.kind == "warning"]
    result["trace"] = [] if part.replayed is None or new else replay_lines(part.replayed)
    result["whole"] = _publish(report, session)
    return True


def _with_guesses(problem: ProblemPart, part: ScenarioPart, inference: Inference, nodeid: str) -> ProblemPart:
    failed = {injection.point.operation.partition(".")[0] for injection in Plan.parse(problem.plan)}
    assumed = [notice.text for notice in part.notices if notice.kind == "note" and notice.subject in failed]
    guesses = (*inference.guesses_behind(problem), *(text.partition(";")[0] for text in assumed[:1]))
    keep = f"sagaproof init --from-test {shlex.quote(nodeid)}"
    return problem.model_copy(update={"guesses": guesses, "keep": keep})


def _at_callers(problem: ProblemPart, inference: Inference, helpers: Collection[Place]) -> ProblemPart:
    """Locate a problem at the caller of a helper. One test alone cannot show that a function is a helper."""
    locations = []
    for location in problem.locations:
        callers = {
            write.places[-2]
            for write in inference.saga.writes
            if write.places[1:] and write.places[-1] in helpers
            if write.places[-1][0].endswith(location.file) and write.places[-1][1] == location.line
        }
        update = {}
        if len(callers) == 1:
            file, line = callers.pop()
            source = one_line(linecache.getline(file, line).strip())
            update = {"file": PathShortener(stable=False).short(file), "line": line, "source": source}
        locations.append(location.model_copy(update=update))
    return problem.model_copy(update={"locations": tuple(locations)})


def _publish(report: Report, session: PytestSession) -> str:
    for listener in session.listeners:
        listener(report)
    return as_json(report) if session.session_report.publisher.wants_report() else ""
