"""The result of a campaign: run counts per level, findings, coverage cells and gaps.

These classes hold data. Only `Collector` writes to them.
"""

from dataclasses import dataclass, field
from enum import StrEnum
from typing import Literal, NamedTuple

from sagaproof._checks.fate.policy import Caveat
from sagaproof._checks.protocol import Facts, RunName, State
from sagaproof._coverage.results import CodeFound
from sagaproof._model.finding import Finding, FindingKey
from sagaproof._model.history import History
from sagaproof._model.notice import Notice, error_texts, incomplete_texts, note_texts, unchecked_names
from sagaproof._model.operation import Operation
from sagaproof._model.plan import Plan
from sagaproof._model.point import PointClass
from sagaproof._problems.cause import Cause
from sagaproof._search.consequences import Row
from sagaproof._search.settings import Settings


class Status(StrEnum):
    """The overall result of a campaign, worst first."""

    ERROR = "error"
    FINDINGS = "findings"
    INCOMPLETE = "incomplete"
    CLEAN = "clean"
    EMPTY = "empty"

    @property
    def exit_code(self) -> int:
        """0 for clean or an empty shard, 1 for findings, 2 for incomplete, 3 for a harness error."""
        return {Status.FINDINGS: 1, Status.INCOMPLETE: 2, Status.ERROR: 3}.get(self, 0)


@dataclass(slots=True)
class Level:
    """Counts of the plans with k faults: reachable = run + pruned + skipped.

    `bound` is "exact" if every plan was generated, "by_rule" if the extensions of pruned plans were counted
    through their representatives, and "lower" if this level was not attempted or an earlier one was not
    finished. `pruned_by` has a count for each key of `pruning.RULES`. `after_failure` of the skipped plans
    extend a plan that already fails, which leaves the count complete.
    """

    k: int
    run: int = 0
    skipped: int = 0
    audited: int = 0
    mismatched: int = 0
    bound: str = "exact"
    attempted: bool = True
    pruned_by: dict[str, int] = field(default_factory=dict)
    after_failure: int = 0

    @property
    def unfinished(self) -> int:
        """The number of plans that were to run and did not."""
        return self.skipped - self.after_failure if self.attempted else 0

    @property
    def pruned(self) -> int:
        """The number of plans that another plan represents."""
        return sum(self.pruned_by.values())

    @property
    def reachable(self) -> int:
        """The number of known plans at this level (see `bound`)."""
        return self.run + self.pruned + self.skipped

    @property
    def complete(self) -> bool:
        """Whether every plan that was to run did."""
        return self.attempted and not self.unfinished and self.bound != "lower"


@dataclass(slots=True)
class CheckCount:
    """How often a check passed, failed or was not reached, and whether it applies.

    A run check counts once per run. A campaign check counts once, and its verdict is `over_runs`.
    In `vacuous` of the `held` runs, the check had nothing to decide.
    """

    held: int = 0
    violated: int = 0
    not_reached: int = 0
    applies: bool = True
    over_runs: State | None = None
    vacuous: int = 0


@dataclass(slots=True)
class SometimesCount:
    """How often a sometimes property was reached.

    `best` is the most `stages` that any run met; `run` is the first such run and `number` its position in the
    campaign. `applies`: the saga can reach it. `too_few`: it needs more faults than were allowed.
    """

    stages: tuple[str, ...]
    count: int = 0
    best: int = 0
    run: RunName | None = None
    number: int = 0
    applies: bool = True
    too_few: bool = False

    @property
    def state(self) -> Literal["reached", "not reached", "too few faults", "not applicable"]:
        """Whether it was reached, or else why not."""
        if self.count:
            return "reached"
        if not self.applies:
            return "not applicable"
        return "too few faults" if self.too_few else "not reached"

    @property
    def is_missed(self) -> bool:
        """Whether the campaign should have reached it but did not."""
        return self.state == "not reached"


class StandIn(NamedTuple):
    """A pruned plan and the plan of the same script that represents it."""

    plan: Plan
    script: str
    rule: str
    instead: Plan


@dataclass(slots=True)
class Cell:
    """Run and violation counts for one point class under one kind of fault.

    `ran` and `broke` are the smallest plans that ran and that failed. Of the `pruned` plans, `suspect` have a
    failing representative. `stand_in` is the smallest suspect plan, or else the smallest pruned one.
    """

    runs: int = 0
    violated: int = 0
    inert: int = 0
    pruned: int = 0
    suspect: int = 0
    ran: RunName | None = None
    broke: RunName | None = None
    stand_in: StandIn | None = None


@dataclass(slots=True)
class Occurrence:
    """A mistake at one call, with the findings that it causes. `example` is its smallest run."""

    cause: Cause
    example: Finding
    findings: set[FindingKey]


class RegressionTest(NamedTuple):
    """The name of a test function, and the source of a module that contains it."""

    name: str
    source: str


class ToolAnswers(NamedTuple):
    """The fields of a `ToolPart`, and the rows of the failure table for that tool."""

    name: str
    is_exercised: bool = False
    writes_twice: bool | None = None
    stops_half_done: bool | None = None
    is_safe_to_repeat: bool | None = None
    tells_truth: bool | None = None
    omits_is_error: bool = False
    rows: tuple[Row, ...] = ()


class Reach(NamedTuple):
    """The cells at which a machine could inject a fault, and why it may have left some, if it did."""

    possible: frozenset[tuple[PointClass, str]] = frozenset()
    unfinished: str = "only one example was run"
    has_tried_tools: bool = False


@dataclass(slots=True)
class Sample:
    """The extra data of a campaign whose scripts and plans were generated, not enumerated.

    `reached` has the classes of points that any run met. `shrunk` names the scripts that were minimized. A
    generated script cannot be selected by name, so `tests` has a regression test for each one with a finding.
    """

    examples: int = 0
    reached: dict[PointClass, Operation] = field(default_factory=dict)
    shrunk: tuple[str, ...] = ()
    tests: dict[str, RegressionTest] = field(default_factory=dict)
    tools: tuple[ToolAnswers, ...] = ()
    reach: Reach = field(default_factory=Reach)


@dataclass(slots=True)
class Campaign:
    """The result of exploring one saga.

    `seconds` is real time. `notices` has the notes, gaps and harness errors. `warnings` has the smallest run
    that shows each surfaced failure, and `unescalated` those of them that some run did not escalate.
    `sample` is set for an `AgentMachine`, and `engine` for a workflow with activities.
    `rows` has the unmerged rows of the failure table, each with its script.
    `unverified_steps` are the operations whose compensations count only because their requests match.
    """

    name: str
    settings: Settings
    scripts: tuple[str, ...]
    levels: list[Level] = field(default_factory=list)
    findings: list[Finding] = field(default_factory=list)
    checks: dict[str, CheckCount] = field(default_factory=dict)
    cells: dict[tuple[PointClass, str], Cell] = field(default_factory=dict)
    sometimes: dict[str, SometimesCount] = field(default_factory=dict)
    excluded: dict[tuple[str, str], str] = field(default_factory=dict)
    notices: list[Notice] = field(default_factory=list)
    facts: Facts | None = None
    baseline: History | None = None
    replayed: History | None = None
    code: CodeFound | None = None
    seconds: float = 0.0
    warnings: dict[Caveat, RunName] = field(default_factory=dict)
    occurrences: list[Occurrence] = field(default_factory=list)
    sample: Sample | None = None
    engine: str = ""
    rows: list[tuple[str, Row]] = field(default_factory=list)
    unverified_steps: frozenset[str] = frozenset()
    unescalated: set[Caveat] = field(default_factory=set)

    @property
    def runs(self) -> int:
        """The number of runs, excluding audits."""
        return sum(level.run for level in self.levels)

    @property
    def notes(self) -> list[str]:
        """The texts of the notices that do not affect the status."""
        return note_texts(self.notices)

    @property
    def unchecked(self) -> list[str]:
        """The names of what happened without being checked."""
        return unchecked_names(self.notices)

    @property
    def incomplete(self) -> list[str]:
        """The reasons why the campaign is incomplete."""
        return incomplete_texts(self.notices, is_shard=self.settings.shard is not None)

    @property
    def errors(self) -> list[str]:
        """The texts of the harness errors."""
        return error_texts(self.notices)

    @property
    def was_interrupted(self) -> bool:
        """Whether the user stopped the campaign."""
        return any(notice.kind == "interrupted" for notice in self.notices)

    @property
    def status(self) -> Status:
        """The overall result: harness errors outrank findings, which outrank gaps."""
        if self.errors:
            return Status.ERROR
        if self.findings:
            return Status.FINDINGS
        if self.incomplete:
            return Status.INCOMPLETE
        return Status.EMPTY if self._is_empty else Status.CLEAN

    @property
    def _is_empty(self) -> bool:
        """Whether this is a shard that was assigned no plans."""
        counted = sum(level.reachable for level in self.levels if level.attempted)
        return self.settings.shard is not None and not counted
