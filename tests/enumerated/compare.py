"""Explore a case with the harness, and compare the result with the oracle's verdict."""

import logging
from collections import defaultdict
from dataclasses import dataclass, replace

from tests.campaigns import attempt
from tests.enumerated.oracle import MISSING, PASS, verdict_of
from tests.enumerated.sagas import ASSIGNED, STATUSES, Saga, is_foreign
from tests.enumerated.services import SERVICES

from sagaproof import Script, ToolCall, explore
from sagaproof._report.build.scenario import build_scenario
from sagaproof._search.expected_findings import Outcome

FORMS = ("function", "agent", "gives-up")
SAME_PROBLEM = {"rows-left-behind": MISSING}

MISS, FALSE_ALARM, WRONG_FIRST, ERROR = "miss", "false alarm", "wrong first problem", "harness error"
BY_SERVICE, BY_WRITER = "differs between services", "differs with another writer"
KINDS = (MISS, FALSE_ALARM, WRONG_FIRST, ERROR, BY_SERVICE, BY_WRITER)

log = logging.getLogger(__name__)
log.addHandler(logging.NullHandler())


@dataclass(frozen=True)
class Case:
    steps: tuple
    style: str
    form: str
    service: str

    @property
    def expected(self):
        return verdict_of(self.steps, self.style, self.form == "gives-up", SERVICES[self.service].traits)

    def without_assignment(self):
        return replace(self, steps=tuple(step for step in self.steps if step != ASSIGNED))

    def __str__(self):
        steps = " ".join(self.steps)
        return f"--steps '{steps}' --style {self.style} --form {self.form} --service {self.service}"


@dataclass(frozen=True)
class Result:
    case: Case
    problems: tuple
    errors: tuple

    @property
    def first(self):
        return SAME_PROBLEM.get(self.problems[0], self.problems[0]) if self.problems else PASS

    @property
    def disagreement(self):
        if self.errors:
            return ERROR
        if self.first in self.case.expected.allowed:
            return None
        if self.first == PASS:
            return MISS
        return WRONG_FIRST if self.case.expected.is_buggy else FALSE_ALARM

    def __str__(self):
        found = ", ".join([*self.problems, *(" ".join(error.split())[:200] for error in self.errors)])
        return f"{self.case}: expected {self.case.expected}, found {found or PASS}"


def turn_of(step, number, service):
    """Only an update may be requested twice with equal arguments. Anything else would be a repeated call."""
    other_write = service.other_write(step) if is_foreign(step) else None
    return other_write or ToolCall(step, {} if step in STATUSES else {"number": number}, f"call_{number}")


def script_of(case):
    turns = tuple(turn_of(step, number, SERVICES[case.service]) for number, step in enumerate(case.steps))
    return Script("steps", turns, give_up_after=len(turns) if case.form == "gives-up" else None, is_cut=False)


def campaign_of(case):
    """Explore a case with the faults that the oracle models: `422`, `lost` and `commit-fails`."""
    service = SERVICES[case.service]
    families = ["rejection", "lost answer", *(["commit"] if service.traits.has_rows else [])]
    options = {"level": "basic", "families": families, "systems": service.systems(case)}
    sagas = []

    def set_up(world):
        sagas[:] = [Saga(service(world, case), case.style, log.error)]

    def function(world):
        set_up(world)
        sagas[0].run(case.steps)

    if case.form == "function":
        test = explore(**options)(function)
    else:
        test = explore(agent=lambda: sagas[0], scripts=[script_of(case)], **options)(set_up)
    with service.installed():
        return attempt(test)


def result_of(case):
    campaign = campaign_of(case)
    problems = tuple(problem.id for problem in build_scenario(Outcome(campaign)).problems)
    return Result(case, problems, tuple(map(str, campaign.errors + campaign.incomplete)))


def disagreements(results):
    """Yield the kind and the text of each disagreement with the oracle, or between variants of a saga."""
    for result in results:
        if result.disagreement:
            yield result.disagreement, str(result)
    yield from differences(results, BY_SERVICE, lambda case: replace(case, service="all"))
    yield from differences(results, BY_WRITER, Case.without_assignment)


def differences(results, kind, common_part):
    """Variants must have the same first problem, unless the oracle itself tells them apart."""
    groups = defaultdict(list)
    for result in results:
        if not result.errors:
            groups[common_part(result.case), result.case.expected].append(result)
    for (case, expected), group in groups.items():
        if len({result.first for result in group}) > 1:
            found = "; ".join(f"{variant_name(result.case, kind)}: {result.first}" for result in group)
            yield kind, f"{case}: expected {expected}, found {found}"


def variant_name(case, kind):
    return case.service if kind == BY_SERVICE else " ".join(case.steps)
