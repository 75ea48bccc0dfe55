"""What is kept of a run once its history is gone."""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Mapping
from dataclasses import dataclass, field, replace

from sagaproof._model.claim import Claim
from sagaproof._model.faults import FAULTS
from sagaproof._model.plan import Injection, Plan
from sagaproof._model.point import Point, PointClass

__all__ = ["Record", "is_crash", "restarts_saga"]


@dataclass(slots=True)
class Record:
    """One run: its plan, the verdicts by slug, and how it can be extended.

    `parent` and `added` say how its plan was made (None for the empty one), `cells` what
    it covers. `stands_for` holds the records that look the same at the same point; their extensions are
    not run unless the audit says so. `crash_state` is what the last new process came upon after all faults
    had been met, `restart` the number of that one. `dated`: the wall clock may have been looked at. `share`
    counts the plans that it was made for: more than one where its parent stands for others. `escalated`: a
    case was opened, `timed`: any clock may have been looked at. See the modules `signature` and `echo` for
    `signature`, `whole`, `cause` and `echo`.
    """

    plan: Plan
    claim: Claim | None
    violated: frozenset[str]
    held: frozenset[str]
    parent: Plan | None = None
    added: Injection | None = None
    extensions: tuple[Injection, ...] = ()
    unfiltered: tuple[Injection, ...] = ()
    cells: tuple[tuple[PointClass, str], ...] = ()
    signature: Hashable = None
    whole: Hashable = None
    cause: Hashable = None
    echo: Hashable = None
    escalated: bool = False
    inert: bool = False
    crash_state: Hashable = None
    restart: int = 0
    dated: bool = True
    timed: bool = True
    stands_for: tuple[Record, ...] = ()
    left: Mapping[str, int] = field(default_factory=dict)

    @property
    def share(self) -> int:
        """How many plans it was made for, itself among them."""
        return 1 + sum(self.left.values())

    @property
    def way(self) -> tuple[Point, ...]:
        """The points after its last fault in the order of the trace, also where `until_a_crash` puts none."""
        return tuple(dict.fromkeys(injection.point for injection in self.unfiltered or self.extensions))

    @property
    def rule(self) -> str:
        """The rule by which it may stand for others."""
        return "R1" if self.crash_state is None else "R2"

    def weighed(self) -> Mapping[str, int]:
        """How many plans that are left out its extensions count for, by rule: also what it stands for."""
        if not self.stands_for:
            return self.left
        weight = Counter(self.left)
        for record in self.stands_for:
            weight.update({record.rule: 1})
            weight.update(record.left)
        return weight

    @property
    def lives(self) -> bool:
        """Whether the first process ran the saga alone."""
        return not any(map(restarts_saga, self.plan))

    def until_a_crash(self) -> Record:
        """This record for a script that is the same until a restart: extended by crashes and pauses only."""
        return replace(
            self,
            extensions=tuple(filter(restarts_saga, self.extensions)),
            unfiltered=self.extensions,
            stands_for=tuple(record.until_a_crash() for record in self.stands_for),
        )


def is_crash(injection: Injection) -> bool:
    """Whether a fault kills the process, or may."""
    return FAULTS[injection.fault].may_kill


def restarts_saga(injection: Injection) -> bool:
    """Whether another process may take over the saga under a fault."""
    return is_crash(injection) or FAULTS[injection.fault].pauses
