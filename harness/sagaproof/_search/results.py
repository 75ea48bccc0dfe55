"""The values that pass through the search: jobs, run results, records, check errors and gaps."""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Mapping
from dataclasses import dataclass, field, replace
from typing import Final, Literal, NamedTuple, TypeAlias

from sagaproof._checks.protocol import RunName, Verdict
from sagaproof._model.claim import Claim
from sagaproof._model.faults import FAULTS
from sagaproof._model.plan import Injection, Plan
from sagaproof._model.point import PointClass

__all__ = [
    "NO_EFFECT",
    "SAME_TRACE",
    "CheckError",
    "Gap",
    "GapKind",
    "Job",
    "Record",
    "RunResult",
    "is_crash",
    "restarts_saga",
]


GapKind: TypeAlias = Literal["check", "sometimes", "undo", "taken back", "called", "when", "idle", "expected"]


# The pruning rules, described in `pruning.rules`. The values are their keys in reports.
SAME_TRACE: Final = "R1"
NO_EFFECT: Final = "R4"


class Gap(NamedTuple):
    """Something that a campaign never reached. If it `spoils`, the campaign is incomplete."""

    kind: GapKind
    about: str
    text: str
    spoils: bool


class CheckError(NamedTuple):
    """An exception from a check or sometimes property in `run`. A `once` key is reported only once."""

    text: str
    once: str = ""
    run: RunName | None = None


@dataclass(slots=True)
class Record:
    """The summary of a run that outlives its history: its plan, verdicts by slug and possible extensions.

    `parent` and `added` say how the plan was built (None for the empty plan); `cells` is what it covers.
    `stands_for` holds the records that it represents, which are extended only after an audit mismatch.
    `dated`: the wall clock may have been read. `timed`: any clock may have been read.
    `escalated`: the saga escalated. See `pruning.fingerprints` for `signature`, `whole` and `cause`.
    """

    plan: Plan
    claim: Claim | None
    violated: frozenset[str]
    held: frozenset[str]
    parent: Plan | None = None
    added: Injection | None = None
    extensions: tuple[Injection, ...] = ()
    cells: tuple[tuple[PointClass, str], ...] = ()
    signature: Hashable = None
    whole: Hashable = None
    cause: Hashable = None
    escalated: bool = False
    inert: bool = False
    dated: bool = True
    timed: bool = True
    stands_for: tuple[Record, ...] = ()
    left: Mapping[str, int] = field(default_factory=dict)

    @property
    def share(self) -> int:
        """The number of plans that this run represents, including its own."""
        return 1 + sum(self.left.values())

    def weighed(self) -> Mapping[str, int]:
        """Return, by rule, how many pruned plans each extension of this record represents."""
        if not self.stands_for:
            return self.left
        weight = Counter(self.left)
        for record in self.stands_for:
            weight.update({SAME_TRACE: 1})
            weight.update(record.left)
        return weight

    @property
    def lives(self) -> bool:
        """Whether the saga ran in a single process."""
        return not any(map(restarts_saga, self.plan))

    def until_a_crash(self) -> Record:
        """Return a copy with only crash and pause extensions, for a script identical until a restart."""
        return replace(
            self,
            extensions=tuple(filter(restarts_saga, self.extensions)),
            stands_for=tuple(record.until_a_crash() for record in self.stands_for),
        )


def is_crash(injection: Injection) -> bool:
    """Return whether a fault may kill the process."""
    return FAULTS[injection.fault].may_kill


def restarts_saga(injection: Injection) -> bool:
    """Return whether a fault may make another process take over the saga."""
    return is_crash(injection) or FAULTS[injection.fault].pauses


class Job(NamedTuple):
    """A plan to run. `added` is its newest fault."""

    plan: Plan
    added: Injection | None = None


class RunResult(NamedTuple):
    """The evaluation of one run, small enough to send between processes.

    `inert`: only the faulted call could distinguish it from the fault-free run. `met`: the stages met of each
    sometimes property. `extensions`: the number of plans with one more fault.
    """

    record: Record
    violated: Mapping[str, Verdict]
    inert: bool
    met: tuple[int, ...]
    extensions: int = 0
