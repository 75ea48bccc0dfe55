"""The base of the built-in checks. The judge, the levels and the diagnosis read what a check declares."""

import copy
from collections.abc import Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, replace
from typing import ClassVar, Final, Literal, Self

from sagaproof._checks.fate.policy import STRICT, Policy
from sagaproof._checks.fate.record import Fate
from sagaproof._checks.mistakes import Mistake
from sagaproof._checks.protocol import State, Verdict

__all__ = [
    "HELD_VACUOUSLY",
    "UNRANKED",
    "Builtin",
    "Mistake",
    "Traits",
    "about",
    "vacuous_mark",
    "without_fates",
]

UNRANKED: Final = 100

HELD_VACUOUSLY: Final = Verdict(State.HELD, because="the saga could not have violated it in this run")
"""A pass that reaches a check, so that it is no gap, but that does not count as a run which has tested it."""


@dataclass(frozen=True, slots=True)
class Traits:
    """How the rest of the harness treats a check.

    Attributes:
        level: The lowest level that applies it.
        mistake: The problem that a violation is reported as. With None, the check is a problem of its own,
            like a custom check: its slug is the id, and its page supplies the fix.
        shows: How far a violation proves that mistake. `conduct` is a mistake of its own, whatever else
            went wrong in the run. A `disruption` explains all other violations of the run, and a `cause`
            explains the symptoms. For a `symptom`, or a `leftover`, which is a symptom in the fate of an
            effect, the mistake is only the last resort. A `suspicion` rests on the order of calls alone, so
            it names its mistake only if no other check has found a specific one.
        scope: With `world.together`, whether it judges each `saga` or the whole `run`. A `single` check is
            skipped there.
        needs_journal: Whether it assumes that the saga can read its own records.
        rank: Sorts findings, lowest first. Causes come before consequences.
        best_effort: How it treats a best-effort step: as `absent`, as any `step`, or as absent and also
            `exempt` from what it demands of the first call that it names.
        lost_record: When it judges a call whose record was lost in a crash: `always`, because a key would
            have helped, `never`, or if a later process `resumed` the call.
        is_risk: Whether it also fails a run in which, by luck, no harm was done.
        illustrates: The problem for which `sagaproof explain` shows the example on the page of this check.
    """

    level: Literal["basic", "strict"]
    mistake: Mistake | None
    shows: Literal["conduct", "disruption", "cause", "symptom", "leftover", "suspicion"]
    _: KW_ONLY
    scope: Literal["saga", "run", "single"]
    needs_journal: bool
    rank: int = UNRANKED
    best_effort: Literal["absent", "step", "exempt"] = "absent"
    lost_record: Literal["always", "resumed", "never"] = "resumed"
    is_risk: bool = False
    illustrates: Mistake | None = None


class Builtin:
    """A check that comes with sagaproof. `policy` says what the test accepts; by default that is strict."""

    slug: str
    traits: ClassVar[Traits]
    policy = STRICT

    def under(self, policy: Policy) -> Self:
        """Return this check with another policy."""
        check = copy.copy(self)
        check.policy = policy
        return check


def vacuous_mark(slug: str) -> str:
    """Return what the passed checks of a run include beside a slug, if that check has `HELD_VACUOUSLY`."""
    return f"{slug} (vacuously)"


def about(fates: Sequence[Fate], verdict: Verdict) -> Verdict:
    """Return a violation that carries the fates to which it objects. Its sentence names one of them."""
    return replace(verdict, fates=tuple(fates))


def without_fates(violations: Mapping[str, Verdict]) -> dict[str, Verdict]:
    """Return verdicts that can outlive their run. A fate would keep its calls in memory."""
    return {slug: replace(verdict, fates=()) for slug, verdict in violations.items()}
