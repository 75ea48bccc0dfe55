"""Explore one ordinary test with the declarations that are inferred for it."""

from __future__ import annotations

import linecache
import shlex
from collections.abc import Collection
from dataclasses import replace
from typing import NamedTuple

from sagaproof._api.campaigns import run_campaign
from sagaproof._api.explored_test import Exploration, parse_arguments
from sagaproof._api.subjects import subject_of_test, systems_of_test
from sagaproof._audit.call_sites import sites_of, stopped_sites
from sagaproof._audit.results import Obstacle, TestResult
from sagaproof._drivers.existing_test import described
from sagaproof._inference.inference import Inference
from sagaproof._inference.reactions import Place
from sagaproof._inference.recorder import OutOfTime, Recorder
from sagaproof._inference.recording import Recording
from sagaproof._inference.repeated_test import RepeatedTest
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
from sagaproof._run.environment import STOPPED_RUNS
from sagaproof._sandbox import real_time
from sagaproof._search.campaign import Campaign
from sagaproof.errors import SagaproofError


class Explored(NamedTuple):
    """The result of a test, and the obstacle for its sites.

    `sites` has those that got faults, by key. They have an obstacle of their own, which is empty if they were
    explored.
    """

    result: TestResult
    sites: dict[str, str]
    obstacle: Obstacle


def explore_test(
    test: RepeatedTest,
    session: PytestSession,
    loaded_modules: frozenset[str],
    deadline: float,
    helpers: Collection[Place] = (),
) -> Explored:
    """Explore a test until a time on the monotonic clock. Nothing is raised, not even an interrupt.

    `helpers` are the lines that write on behalf of several others.
    """
    result: TestResult = {
        "nodeid": relative_nodeid(test.item.config, test.item.nodeid),
        "sites": [],
        "is_explored": False,
        "runs": 0,
        "reason": "",
        "problems": [],
        "known": 0,
        "accepted": [],
        "stopped": [],
        "messages": [],
        "gaps": [],
        "warnings": [],
        "trace": [],
        "whole": "",
    }
    sites: dict[str, str] = {}
    try:
        with test.contained():
            recording = Recorder(test, loaded_modules, deadline).record(happy_path_only=True)
            obstacle = _explore_recording(test, recording, session, deadline, result, helpers)
        sites = dict.fromkeys(stopped_sites(recording), Obstacle.STOPPED)
        if result["is_explored"]:
            sites = {site.key: sites.get(site.key, "") for site in sites_of(recording.saga.writes)}
    except KeyboardInterrupt:
        obstacle = Obstacle.INTERRUPTED
    except SagaproofError as error:
        result["reason"] = error.what
        obstacle = Obstacle.TIME if isinstance(error, OutOfTime) else Obstacle.ERROR
    except BaseException as error:  # noqa: BLE001  # one test must not stop the audit, whatever it raises
        result["reason"] = described(error)
        obstacle = Obstacle.ERROR
    if test.error is not None:  # whatever else went wrong is its consequence
        result["reason"] = test.error.what
    result["runs"], result["stopped"] = test.count, test.attempts
    return Explored(result, sites, obstacle)


def _explore_recording(  # noqa: PLR0917
    test: RepeatedTest,
    recording: Recording,
    session: PytestSession,
    deadline: float,
    result: TestResult,
    helpers: Collection[Place],
) -> Obstacle:
    """Fill in the result, and return the obstacle for the sites that were not explored."""
    if failures := recording.failures_of_test():
        result["reason"] = f"it tests a failure: {failures[0]}"
        return Obstacle.ONLY_FAILURES

    def explore(inference: Inference) -> bool:
        try:
            campaign = _run_campaign(test, inference, session, deadline)
        except SagaproofError as error:
            result["reason"] = error.what
            return False
        if campaign.was_interrupted:
            raise KeyboardInterrupt
        return _conclude(campaign, inference, session, result, helpers, runs=test.count)

    inference, database_error = Inference(recording), recording.database_error
    result["is_explored"] = explore(inference)
    if not result["is_explored"] and inference.tables is not None and real_time.monotonic() < deadline:
        database_error = result["reason"]
        result["is_explored"] = explore(Inference(recording, with_database=False))
    if database_error:
        result["messages"].insert(0, f"gap: its database is left out, because {database_error}")
        result["gaps"].append("database writes")
    if result["is_explored"]:
        return Obstacle.OUTSIDE_SAGA
    return Obstacle.TIME if real_time.monotonic() > deadline else Obstacle.ERROR


def _run_campaign(
    test: RepeatedTest, inference: Inference, session: PytestSession, deadline: float
) -> Campaign:
    options, nodeid = session.options, test.item.nodeid
    arguments = parse_arguments(inference.arguments(), inference.options(), nodeid)
    exploration = Exploration(body=test.body, **arguments)
    settings = options.settings_for(exploration)
    if deadline != float("inf"):
        settings = replace(settings, seconds_max=max(deadline - real_time.monotonic(), 1.0))
    # The runs need the fixtures of this process.
    settings = replace(settings, executor="", workers=1)
    world = WorldHandle(systems_of_test(exploration, options.project))
    try:
        # Only loopback may be reached, whatever the project allows its explored tests.
        project = options.project.model_copy(update={"allow_hosts": (), "hosts": {}})
        subject = subject_of_test(exploration, nodeid, {}, world, project, runs=test)
        return run_campaign(subject, settings, options.selection, world=world)
    finally:
        world.close()


def _conclude(
    campaign: Campaign,
    inference: Inference,
    session: PytestSession,
    result: TestResult,
    helpers: Collection[Place],
    *,
    runs: int,
) -> bool:
    """Fill in the result and publish the report. Return whether any run with a fault was judged."""
    report = session.report_of(campaign)
    part = report.scenarios[0]
    result["reason"] = next(iter((*part.errors, *part.incomplete)), "").partition("\n")[0]
    if wrong := next((finding for finding in part.findings if not finding.plan), None):
        # The test passes, so the guesses are more likely to be wrong than the code.
        result["reason"] = f"the inferred declarations do not fit its fault-free run: {wrong.says}"
        return False
    if part.replayed is None and not any(cell.runs for cell in campaign.cells.values()):
        return False
    if campaign.replayed is not None and campaign.replayed.is_aborted:
        result["reason"] = "the run was stopped"
        return False
    if part.replayed is not None and part.errors:
        return False
    if inference.unrecorded:
        result["reason"] = f"its time ran out, so {len(inference.unrecorded)} of its faults were not tried"
    problems = tuple(_with_guesses(problem, part, inference, result["nodeid"]) for problem in part.problems)
    problems = tuple(_at_callers(problem, inference, helpers) for problem in problems)
    part = part.model_copy(update={"problems": problems, "runs": runs})
    report = report.model_copy(update={"scenarios": (part,)})
    new = new_problems(part)
    result["problems"] = [problem.model_dump_json() for problem in new]
    result["known"] = len(problems) - len(new)
    result["accepted"] = list(inference.accepted_failures())
    messages = notice_messages(part, verbose=True)
    result["messages"] += map(str, messages)
    result["gaps"] += [name for name in gap_names(part) if name != STOPPED_RUNS]  # each is named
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
