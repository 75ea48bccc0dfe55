"""What to harden first: the steps that the smallest failing plans break, those in most of them first."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from sagaproof._report.schema import FindingPart, ScenarioPart

__all__ = [
    "Group",
    "WeakStep",
    "distinct_checks_first",
    "finding_key",
    "group_by_run",
    "is_new",
    "new_findings",
    "rank",
    "unmet_expectations",
    "weak_steps",
]


def finding_key(finding: FindingPart) -> str:
    """What tells findings apart, as in the lists of expected ones: `check [where] claim`."""
    where = " + ".join(finding.where) or "no fault"
    return f"{finding.check} [{where}] {finding.claim or 'no claim'}"


def is_new(finding: FindingPart, scenario: ScenarioPart) -> bool:
    """Whether a finding is neither in the baseline nor expected of its scenario."""
    if finding.known is not None:
        return False
    return scenario.expected_met is None or finding_key(finding) in scenario.surplus


def new_findings(scenario: ScenarioPart) -> tuple[FindingPart, ...]:
    """The findings that count."""
    return tuple(finding for finding in scenario.findings if is_new(finding, scenario))


def unmet_expectations(scenario: ScenarioPart) -> list[str]:
    """The expected findings that a scenario lacks, each as a sentence."""
    return [f"expected and not found: {text}" for text in scenario.missing]


_PRIORITY: Final = (
    "user-assertion",
    "user-invariant",
    "terminates",
    "no-unwind-past-pivot",
    "no-forward-in-unwind",
    "no-clobber",
    "own-effects-only",
    "cancellation-safe",
    "no-silent-undo-failure",
    "late-effect-fenced",
    "undo-commutes",
    "undo-twice-is-once",
    "undone-once",
    "applied-once",
    "one-key-per-intent",
    "no-undo-skipped",
    "reverse-order",
    "empty-undo-succeeds",
    "original-error-kept",
    "errors-classified",
    "retry-budgets",
    "undo-tries-as-hard",
    "compensated-is-clean",
    "completed-is-complete",
    "same-as-twin",
    "truthful-claim",
    "rest-is-rest",
    "no-silent-residue",
    "books-balance",
)
"""What names the fault in the saga comes before what names its consequence; others come last."""


class Group(NamedTuple):
    """A finding and the other checks that the same run violates."""

    lead: FindingPart
    also: tuple[FindingPart, ...] = ()

    @property
    def replays(self) -> tuple[str, ...]:
        """The commands that show all of them. That of a comparison shows the findings of its run too."""
        compared = dict.fromkeys(one.replay for one in (self.lead, *self.also) if one.over_runs)
        return tuple(compared) or (self.lead.replay,)


def group_by_run(findings: Iterable[FindingPart]) -> tuple[Group, ...]:
    """The findings by plan and script, in the order in which the first of each came."""
    together: dict[tuple[str, str], list[FindingPart]] = {}
    for finding in findings:
        together.setdefault((finding.plan, finding.script), []).append(finding)
    return tuple(_group(some) for some in together.values())


def distinct_checks_first(groups: tuple[Group, ...]) -> tuple[Group, ...]:
    """The groups with a new leading check first: few cards then show many kinds of fault."""
    seen: set[str] = set()
    fresh: list[Group] = []
    known: list[Group] = []
    for group in groups:
        (known if group.lead.check in seen else fresh).append(group)
        seen.add(group.lead.check)
    return (*fresh, *known)


def _group(findings: list[FindingPart]) -> Group:
    lead, *also = sorted(findings, key=rank)
    return Group(lead, tuple(also))


def rank(finding: FindingPart) -> tuple[int, str]:
    """What sorts findings by how much their check tells, the most telling first."""
    known = finding.check in _PRIORITY
    return (_PRIORITY.index(finding.check) if known else len(_PRIORITY), finding.check)


class WeakStep(NamedTuple):
    """An operation, and in how many of all smallest failing plans a fault is put into it."""

    operation: str
    plans: int
    of: int


def weak_steps(findings: Mapping[str, Iterable[FindingPart]]) -> tuple[WeakStep, ...]:
    """The operations by the number of plans; those with the same number by name.

    `findings` are by scenario. Those that one plan of one script shows count once.
    """
    plans: dict[tuple[str, str, str], set[str]] = {}
    for name, some in findings.items():
        for one in some:
            broken = plans.setdefault((name, one.script, one.plan), set())
            broken |= {where.partition("/")[0] for where in one.where}
    found = Counter(operation for operations in plans.values() for operation in operations)
    ranked = sorted(found.items(), key=lambda one: (-one[1], one[0]))
    return tuple(WeakStep(operation, count, len(plans)) for operation, count in ranked)
