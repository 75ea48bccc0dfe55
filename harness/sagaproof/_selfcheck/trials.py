"""Run planted bugs and controls.

An expected check must detect each bug, and no check may fire on a control.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum

from sagaproof._api.registry import Planted
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.plan import EMPTY, Plan
from sagaproof._search.campaign import Campaign
from sagaproof._search.coverage import UNDO_NEVER_RUN
from sagaproof._search.explorer import explore
from sagaproof._search.settings import Settings
from sagaproof._search.subject import Subject


class TrialStatus(StrEnum):
    """The result for a planted bug or a control."""

    KILLED = "killed"
    WRONG_CHECK = "wrong check"
    SURVIVED = "survived"
    DEFERRED = "deferred"
    SILENT = "silent"
    FALSE_ALARM = "false alarm"
    BROKEN = "broken"

    @property
    def is_bad(self) -> bool:
        """Whether this result fails the self-check."""
        return self not in {TrialStatus.KILLED, TrialStatus.DEFERRED, TrialStatus.SILENT}


@dataclass(frozen=True, slots=True)
class BugTrial:
    """The campaign for one planted bug, stopped at the first expected finding.

    `fired` maps each check that fired to its smallest plan, and `plan` is the smallest with an expected
    finding. `problem` explains why the trial is invalid.
    """

    planted: Planted
    fate: TrialStatus
    fired: Mapping[str, Plan]
    runs: int = 0
    plan: Plan | None = None
    seconds: float = 0.0
    problem: str = ""

    @property
    def k(self) -> int | None:
        """The number of faults in the smallest plan."""
        return None if self.plan is None else len(self.plan)


def run_trial(planted: Planted, subject: Subject, *, families: tuple[str, ...] = ()) -> BugTrial:
    """Explore one planted bug or control. `families` further restricts its fault families."""
    assert planted.scenario is not None
    settings = settings_of(planted, families)
    return trial_of(planted, explore(subject, settings, enough=frozenset(planted.expect)))


def trial_of(planted: Planted, campaign: Campaign) -> BugTrial:
    """Judge the campaign of a planted bug or a control."""
    fired = _fired(campaign)
    meant = [plan for slug, plan in fired.items() if slug in planted.expect]
    plan = min(meant, key=len, default=None)
    errors = (notice for notice in campaign.notices if notice.kind == "error")
    problem = "; ".join(error.text for error in errors if error.subject not in planted.expect)
    if planted.faults and any(f.plan == EMPTY and f.check in planted.expect for f in campaign.findings):
        problem = "it fails without any fault, so it proves nothing"
    if problem:
        fate = TrialStatus.BROKEN
    elif planted.is_control:
        fate = TrialStatus.FALSE_ALARM if fired else TrialStatus.SILENT
    elif plan is not None:
        fate = TrialStatus.KILLED
    else:
        fate = TrialStatus.WRONG_CHECK if fired else TrialStatus.SURVIVED
    return BugTrial(planted, fate, fired, campaign.runs, plan, campaign.seconds, problem)


def _is_killed_without(trial: BugTrial, family: str, subject: Subject) -> bool:
    if family not in _families_of(trial):
        return True
    others = tuple(name for name in _all_families() if name != family)
    return run_trial(trial.planted, subject, families=others).fate is TrialStatus.KILLED


def _families_of(trial: BugTrial) -> frozenset[str]:
    """Return the families of the smallest plan. Choices cannot be disabled, so they are left out."""
    return frozenset(FAULTS[injection.fault].family for injection in (trial.plan or EMPTY).faults)


def settings_of(planted: Planted, families: tuple[str, ...] = ()) -> Settings:
    """Return the settings for the trial of a planted bug."""
    assert planted.scenario is not None
    chosen = planted.families or planted.scenario.settings.families or _all_families()
    if families:
        chosen = tuple(name for name in chosen if name in families)
    faults = planted.faults if chosen else 0
    return replace(planted.scenario.settings, faults=faults, families=chosen)


def _all_families() -> tuple[str, ...]:
    return tuple(dict.fromkeys(fault.family for fault in FAULTS.values() if not fault.opt_in))


def _fired(campaign: Campaign) -> dict[str, Plan]:
    """Map each check that fired, kind of harness error and coverage gap to its smallest plan."""
    fired: dict[str, Plan] = {}
    for finding in campaign.findings:  # the smallest plans come first
        fired.setdefault(finding.check, finding.plan)
    for notice in campaign.notices:
        if notice.kind == "error":
            fired.setdefault(notice.subject or "error", EMPTY)
        elif notice.kind == "undo":
            fired.setdefault(UNDO_NEVER_RUN, EMPTY)
    return fired


@dataclass(frozen=True, slots=True)
class Ablation:
    """The bugs that are still killed, and those that are missed, without one fault family."""

    family: str
    killed: int
    missed: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class SelfCheck:
    """The results of a self-check."""

    trials: Sequence[BugTrial]
    ablation: Sequence[Ablation] = ()

    def of(self, *statuses: TrialStatus) -> list[BugTrial]:
        """Return the trials that have one of these statuses."""
        return [trial for trial in self.trials if trial.fate in statuses]

    @property
    def mutants(self) -> list[BugTrial]:
        """The trials of planted bugs, including deferred ones."""
        return [trial for trial in self.trials if not trial.planted.is_control]

    @property
    def controls(self) -> list[BugTrial]:
        """The trials of correct sagas."""
        return [trial for trial in self.trials if trial.planted.is_control]

    @property
    def exit_code(self) -> int:
        """3 if a trial is invalid; 1 for a survivor, a wrong check or a false alarm; else 0."""
        if self.of(TrialStatus.BROKEN):
            return 3
        return 1 if any(trial.fate.is_bad for trial in self.trials) else 0


def run_ablation(trials: Sequence[BugTrial], subject_of: Callable[[Planted], Subject]) -> list[Ablation]:
    """Disable each fault family that a smallest plan uses, and rerun the bugs that used it."""
    killed = [trial for trial in trials if trial.fate is TrialStatus.KILLED]
    used = sorted(frozenset().union(*map(_families_of, killed)))
    found = []
    for family in used:
        missed = tuple(
            t.planted.id for t in killed if not _is_killed_without(t, family, subject_of(t.planted))
        )
        found.append(Ablation(family, len(killed) - len(missed), missed))
    return sorted(found, key=lambda ablation: (ablation.killed, ablation.family))
