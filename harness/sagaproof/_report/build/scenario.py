"""Build the report of a campaign."""

import hashlib
import json
import os
from collections.abc import Iterator, Sequence
from importlib.metadata import PackageNotFoundError, version
from typing import Final

from sagaproof._coverage.results import CodeFound, UndoFunction
from sagaproof._model.event import Called, Ended, Responded
from sagaproof._model.history import History
from sagaproof._model.notice import Notice
from sagaproof._model.plan import Plan
from sagaproof._model.script import OPAQUE, Script
from sagaproof._report.baseline import mark_accepted
from sagaproof._report.build.finding import finding_part, replay_line
from sagaproof._report.build.grid import cells_part, grid
from sagaproof._report.build.notices import collapse_errors, notice_fields
from sagaproof._report.build.problem import occurrence_part
from sagaproof._report.build.tally import rows
from sagaproof._report.failure_table import failure_part, merge_rows
from sagaproof._report.formatting import PathShortener, one_line, printable
from sagaproof._report.problems import group
from sagaproof._report.redactor import Redactor
from sagaproof._report.schema import (
    CheckPart,
    CheckState,
    CodePart,
    ExclusionPart,
    FailurePart,
    ReplayPart,
    Report,
    ScenarioPart,
    SettingsPart,
    ShardPart,
    SometimesPart,
    ToolPart,
    UndoBranchPart,
    UndoCodePart,
    UndoLinePart,
    WarningPart,
)
from sagaproof._report.timeline.faults import fault_parts
from sagaproof._report.timeline.rows import timeline
from sagaproof._search.campaign import Campaign, CheckCount, SometimesCount, ToolAnswers
from sagaproof._search.expected_findings import Outcome
from sagaproof._search.judge import policy_of

REVISION_NAMES: Final = ("SAGAPROOF_REVISION", "GITHUB_SHA", "CI_COMMIT_SHA")
"""Environment variables that may hold the code revision. The first one set is used."""


def build(outcomes: Sequence[Outcome], *, stable: bool = False) -> Report:
    """Build a report. With `stable` it omits times, versions and directories, and is byte-reproducible."""
    scenarios = tuple(build_scenario(outcome, stable=stable) for outcome in outcomes)
    return Report(version=None if stable else _version(), scenarios=scenarios)


def build_scenario(outcome: Outcome, *, stable: bool = False) -> ScenarioPart:
    """Build the report of one scenario, with credentials redacted."""
    redactor = Redactor.of(outcome.campaign)
    return mark_accepted(
        redactor.scenario(_scenario(outcome, redactor.campaign(outcome.campaign), stable=stable))
    )


def _scenario(outcome: Outcome, campaign: Campaign, *, stable: bool) -> ScenarioPart:
    expectation, shard = outcome.expectation, campaign.settings.shard
    sites = PathShortener(stable=stable)
    found, replayed = grid(campaign), None
    if (run := campaign.replayed) is not None:
        replayed = ReplayPart(faults=fault_parts(run.plan, run), timeline=timeline(run, sites))
    occurrences = tuple(
        occurrence_part(one, campaign, sites, _replay_level(campaign)) for one in campaign.occurrences
    )
    return ScenarioPart(
        name=one_line(campaign.name),
        status=campaign.status.value,
        exit_code=outcome.exit_code,
        expected_met=None if expectation is None else expectation.met,
        missing=() if expectation is None else expectation.missing,
        surplus=() if expectation is None else expectation.surplus,
        scripts=tuple(campaign.scripts),
        runs=campaign.runs,
        problems=group(occurrences, campaign.settings.accept),
        findings=tuple(
            finding_part(
                finding,
                campaign.name,
                sites,
                _replay_level(campaign),
                campaign.sample,
                policy=policy_of(campaign.settings),
            )
            for finding in campaign.findings
        ),
        tally=rows(campaign),
        checks=tuple(_check(slug, count) for slug, count in campaign.checks.items()),
        sometimes=tuple(_sometimes(slug, count) for slug, count in campaign.sometimes.items()),
        grid=found,
        cells=cells_part(found),
        code=code_part(campaign.code, sites),
        excluded=_excluded(campaign),
        seconds=None if stable else round(campaign.seconds, 3),
        replayed=replayed,
        settings=_settings_part(campaign),
        shard=None if shard is None else ShardPart(parts=(shard.number,), of=shard.of),
        occurrences=() if shard is None else occurrences,
        fault_free=_history_digest(campaign.baseline),
        revision=None if stable else next(filter(None, map(os.environ.get, REVISION_NAMES)), None),
        warnings=_warnings(campaign),
        failures=merge_rows(_failures(campaign, sites)),
        tools=tuple(map(_tool_part, _tools(campaign))),
        examples=None if campaign.sample is None else campaign.sample.examples,
        is_partial=campaign.settings.is_partial,
        **notice_fields(_notices(campaign, sites), is_shard=shard is not None),
    )


def _notices(campaign: Campaign, sites: PathShortener) -> Iterator[Notice]:
    """Yield the notices of a campaign as they are shown."""

    def replay_command(script: str, plan: Plan) -> str:
        # A replay has just been run with that command, and a fault-free run needs none.
        return _replay(campaign, script, plan) if plan and campaign.replayed is None else ""

    for notice in collapse_errors(campaign.notices, replay_command):
        yield notice._replace(subject=printable(notice.subject), text=sites.short(printable(notice.text)))


def _replay(campaign: Campaign, name: str, plan: Plan) -> str:
    script = OPAQUE if name == OPAQUE.name else Script(name)
    real = campaign.settings.crash == "real"
    return replay_line(campaign.name, plan, script, real=real, level=_replay_level(campaign))


def _replay_level(campaign: Campaign) -> str:
    """Return the level if a replay must name it to get the same verdict."""
    return campaign.settings.level if campaign.settings.overrides_level else ""


def _warnings(campaign: Campaign) -> tuple[WarningPart, ...]:
    return tuple(
        WarningPart(
            kind=caveat.kind,
            operation=caveat.operation,
            text=caveat.text,
            plan=str(plan),
            script=script,
            replay=_replay(campaign, script, plan) if campaign.sample is None else "",
            is_escalated=caveat not in campaign.unescalated,
        )
        for caveat, (script, plan) in sorted(campaign.warnings.items())
    )


def _failures(campaign: Campaign, sites: PathShortener) -> Iterator[FailurePart]:
    # With `redeliver=`, a fault may have been run both with and without a second attempt.
    repeated = {(script, row.plan.faults) for script, row in campaign.rows if row.second is not None}
    for script, row in campaign.rows:
        if row.second is not None or (script, row.plan) not in repeated:
            yield failure_part(row, sites, _replay(campaign, script, row.plan), script=script)
    for tool in _tools(campaign):
        name = one_line(tool.name)
        yield from (failure_part(row, sites, "", script=name, action=name) for row in tool.rows)


def _tools(campaign: Campaign) -> tuple[ToolAnswers, ...]:
    return () if campaign.sample is None else campaign.sample.tools


def _tool_part(tool: ToolAnswers) -> ToolPart:
    answers = {name: answer for name, answer in tool._asdict().items() if name != "rows"}
    answers["name"] = one_line(tool.name)
    return ToolPart(**answers)


def check_state(violated: int, held: int, *, applies: bool) -> CheckState:
    """Return the overall state of a check from its counts."""
    if violated or held:
        return "violated" if violated else "held"
    return "not reached" if applies else "not applicable"


def _check(slug: str, count: CheckCount) -> CheckPart:
    return CheckPart(
        check=slug,
        state=check_state(count.violated, count.held, applies=count.applies),
        held=count.held,
        violated=count.violated,
        not_reached=count.not_reached,
        over_runs=None if count.over_runs is None else count.over_runs.value,
        vacuous=count.vacuous,
    )


def _sometimes(slug: str, count: SometimesCount) -> SometimesPart:
    script, plan = (None, None) if count.run is None else count.run
    return SometimesPart(
        sometimes=slug,
        state=count.state,
        count=count.count,
        best=count.best,
        stages=tuple(map(one_line, count.stages)),
        script=script,
        plan=None if plan is None else str(plan),
        number=count.number,
    )


def _excluded(campaign: Campaign) -> tuple[ExclusionPart, ...]:
    return tuple(
        ExclusionPart(operation=operation, fault=fault, reason=one_line(reason))
        for (operation, fault), reason in sorted(campaign.excluded.items())
    )


def _version() -> str | None:
    try:
        return version("sagaproof")
    except PackageNotFoundError:
        return None


def _settings_part(campaign: Campaign) -> SettingsPart:
    settings = campaign.settings
    required = settings.require_sometimes
    return SettingsPart(
        faults=settings.faults,
        statuses=settings.statuses,
        durations=settings.durations_for(has_activities=bool(campaign.engine)),
        families=settings.families,
        exclude=tuple(f"{one.operation}={one.fault}" for one in settings.exclude),
        when=tuple(one.cell for one in settings.when),
        reduce=settings.prunes,
        audit=settings.audit,
        seed=settings.seed,
        crash=settings.crash,
        require_sometimes=required if isinstance(required, tuple) else None if required else (),
        level=settings.level,  # type: ignore[arg-type]  # Settings has validated it
        best_effort=settings.best_effort,
        delivery=settings.delivery,
        fallbacks=settings.fallbacks,
        accept=tuple((problem, one_line(reason)) for problem, reason in settings.accept),
    )


def _history_digest(history: History | None) -> str | None:
    """Hash the calls and responses of a run."""
    if history is None:
        return None
    said: list[object] = []
    for event in history.events:
        if isinstance(event, Called):
            said.append((str(event.point), event.phase.value, event.key, event.args))
        elif isinstance(event, Responded):
            said.append((str(event.point), str(event.learnt), event.status, event.body))
        elif isinstance(event, Ended):
            said.append((event.ending.how, event.ending.claim))
    text = json.dumps(said, sort_keys=True, default=str)
    return hashlib.sha256(text.encode()).hexdigest()[:16]


def code_part(found: CodeFound | None, sites: PathShortener) -> CodePart | None:
    """Convert the coverage of compensation code, if it was measured."""
    if found is None:
        return None
    return CodePart(
        branch=found.branch,
        undos=tuple(_undo_code_part(function, sites) for function in found.functions),
        unmeasured=tuple(sites.short(file) for file in found.unmeasured),
    )


def _undo_code_part(one: UndoFunction, sites: PathShortener) -> UndoCodePart:
    return UndoCodePart(
        file=sites.short(one.file),
        function=one.name,
        lines=tuple(
            UndoLinePart(line=line, runs=under.runs, faults=under.faults, plan=under.plan)
            for line, under in one.lines.items()
        ),
        missing=one.missing,
        branches=tuple(
            UndoBranchPart(line=line, to=to, runs=under.runs, faults=under.faults, plan=under.plan)
            for (line, to), under in one.branches.items()
        ),
        missing_branches=one.missing_branches,
    )
