"""The settings that determine which plans a campaign explores."""

import hashlib
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from fnmatch import fnmatchcase
from typing import Any, Final, NamedTuple
from urllib.parse import urlsplit

from _sagaproof_options import CampaignOptions
from sagaproof._model.event import Called
from sagaproof._model.fault import Fault
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.plan import ALL, Plan
from sagaproof._model.redacted_names import is_named_by
from sagaproof._problems.cause import Cause
from sagaproof._problems.identity import Accepted
from sagaproof._run.runner import Limits
from sagaproof._search.levels import LEVELS, Profile
from sagaproof.errors import UsageError, suggest

_SHARD: Final = re.compile(r"(\d+)/(\d+)")


class Shard(NamedTuple):
    """Shard `number` (from 1) out of `of`: the part of a campaign that one machine counts.

    Every shard runs all levels but the last, because pruning depends on them. At the last level it runs the
    plans whose parent it owns. Each plan is counted by exactly one shard, so the counts add up.
    """

    number: int
    of: int

    def __str__(self) -> str:
        return f"{self.number}/{self.of}"

    @classmethod
    def parse(cls, text: str) -> Shard:
        """Parse a string such as `3/10`. Raise `UsageError` if it is malformed."""
        match = _SHARD.fullmatch(text.strip())
        if not match or not 1 <= int(match[1]) <= int(match[2]):
            raise UsageError(
                f"{text!r} is not a valid shard",
                advice="Write NUMBER/TOTAL, counting from 1: 3/10 is the third of ten.",
            )
        return cls(int(match[1]), int(match[2]))

    def owns(self, script: str, parent: Plan) -> bool:
        """Return whether this shard counts the extensions of `parent`. All machines agree on the answer."""
        digest = hashlib.sha256(f"{script}\0{parent}".encode()).digest()
        return int.from_bytes(digest[:8]) % self.of == self.number - 1


_SCHEME: Final = "dask"
_ADVICE: Final = f"Write {_SCHEME}://HOST:PORT."
_FACTORY: Final = re.compile(r"[\w.]+:(?!\d)[\w.]+")


def is_factory(name: str) -> bool:
    """Return whether a string has the form `MODULE:FUNCTION`."""
    return _FACTORY.fullmatch(name) is not None


def scheduler_of(url: str) -> str:
    """Return the `HOST:PORT` of `dask://HOST:PORT`. Raise `UsageError` if it is malformed."""
    scheme, _, _ = url.partition("://")
    if scheme != _SCHEME:
        known = f"{url!r} names an unknown executor" if "://" in url else f"{url!r} is not an executor"
        raise UsageError(
            known,
            advice=f"{_ADVICE} For any other executor, write MODULE:FUNCTION. --saga-workers=N needs no "
            "cluster.",
        )
    parts = urlsplit(url)
    try:
        port = parts.port
    except ValueError:
        port = None
    if not parts.hostname or not port or f"{_SCHEME}://{parts.netloc}" != url.rstrip("/"):
        raise UsageError(f"{url!r} does not name a Dask scheduler", advice=_ADVICE)
    return parts.netloc


DURATIONS = {"once": 1, "twice": 2, "all": ALL}

CRASHES = ("simulated", "real")
"""The crash modes: an exception after which the process cannot affect the world, or SIGKILL."""

GUARANTEES = ("at-least-once", "at-most-once")
"""The values of `delivery`."""


@dataclass(frozen=True, slots=True)
class Exclusion:
    """Faults that are deliberately not injected.

    Attributes:
        operation: A glob pattern for operation names, such as `billing.*`.
        fault: A glob pattern for fault names.
        reason: The justification shown in reports.
    """

    operation: str
    fault: str
    reason: str

    def covers(self, operation: str, fault: str) -> bool:
        """Return whether this exclusion matches the operation and the fault."""
        return is_named_by(operation, self.operation) and _matches_fault(fault, self.fault)


@dataclass(frozen=True, slots=True)
class Condition:
    """Restricts the faults that match two glob patterns to the calls for which `holds` is true."""

    operation: str
    fault: str
    holds: Callable[[Called], bool]
    cell: str = ""

    def covers(self, operation: str, fault: str) -> bool:
        """Return whether this condition matches the operation and the fault."""
        return is_named_by(operation, self.operation) and _matches_fault(fault, self.fault)


def _matches_fault(fault: str, pattern: str) -> bool:
    original = FAULTS[fault].variant_of if fault in FAULTS else ""
    return fnmatchcase(fault, pattern) or (bool(original) and fnmatchcase(original, pattern))


class _LevelDurations(tuple[str, ...]):
    """Durations that were not given, and so follow the level."""

    __slots__ = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Settings(CampaignOptions):
    """The settings of a campaign. Invalid values raise `UsageError`.

    Attributes:
        faults: The maximum number of faults in one plan.
        statuses: "representative" (503 and 422 represent their classes) or "all".
        durations: How many attempts a fault lasts: any of "once", "twice" and "all". The default
            depends on the level.
        families: The fault families to use. A name with a plus, such as "+lie", adds to the defaults.
            It may also be that of a single fault, such as "+refused".
        exclude: Faults not to inject.
        when: Conditions that restrict faults to certain calls.
        runs_max: The maximum number of runs. Remaining plans count as skipped.
        seconds_max: The maximum real time in seconds. Remaining plans count as skipped.
        reduce: Whether to prune plans that are expected to behave like another. Pruning is heuristic and can
            miss a finding.
        audit: The fraction of pruned plans that is run anyway to validate the pruning.
        seed: The seed of the audit sample.
        require_sometimes: The sometimes properties that must be reached for the campaign to be complete, or
            True for all.
        crash: "simulated" (an exception) or "real" (SIGKILL).
        shard: The part of the campaign to count on this machine.
        coverage: Whether to measure which lines of compensation code ran under which plans.
        workers: The number of worker processes. It does not affect the findings.
        executor: Where to run the workers: `dask://HOST:PORT`, or `MODULE:FUNCTION` returning an executor.
        limits: The limits of a single run.
        redact: Additional field names whose values reports must hide.
        level: "basic", "standard" or "strict". The other settings apply on top of it.
        best_effort: Globs of operations that may fail, need no compensation and are no pivot.
        fail_fast: Whether to stop at the first new problem. The remaining plans count as skipped.
        delivery: Pairs of an operation glob and "at-least-once" or "at-most-once"; the first that matches
            applies. For a write without an idempotency key, it accepts the duplicate or the loss that a
            failure between the call and its record causes. A mapping is converted.
        accept: Pairs of a problem id and the reason why it does not fail the test. A mapping is converted.
        fallbacks: Pairs of operation globs: a step, and one that may replace it after a failure. A mapping is
            converted, and so is a list of replacements.
        has_baseline: Whether a baseline is read or written, so that a failing plan may be accepted.
        overrides_level: Whether `level` is not the saga's own, so that replay commands must name it.
        is_partial: Whether a command line has selected a script, or changed which faults are tried.
        accepted: The problems at which an `AgentMachine` does not stop.
    """

    # All fields are declared in the option table. These have types that it cannot import.
    exclude: tuple[Exclusion, ...] = ()
    when: tuple[Condition, ...] = ()
    shard: Shard | None = None
    limits: Limits = field(default_factory=Limits)
    durations: tuple[str, ...] = field(default_factory=_LevelDurations)
    overrides_level: bool = False
    is_partial: bool = False
    has_baseline: bool = False
    accepted: tuple[Accepted, ...] = ()

    def __post_init__(self) -> None:
        self._apply_level()
        if self.faults < 0:
            raise UsageError(f"faults={self.faults} is negative", advice="Use 0, 1, 2 or 3.")
        if self.statuses not in {"representative", "all"}:
            raise UsageError(f"statuses={self.statuses!r}", advice="Use 'representative' or 'all'.")
        self._validate_coverage()
        self._validate_declarations()
        self._validate_accept()
        self._validate_fallbacks()
        if self.workers < 1:
            raise UsageError(
                f"workers={self.workers}",
                advice="Use 1 to run in this process, or up to the number of cores.",
            )
        if self.executor and not is_factory(self.executor):
            scheduler_of(self.executor)
        if self.crash not in CRASHES:
            raise UsageError(f"crash={self.crash!r}", advice="Use 'simulated' or 'real'.")
        for name in self.durations:
            if name not in DURATIONS:
                raise UsageError(f"there is no duration {name!r}", advice=suggest(name, DURATIONS))
        known = {fault.family for fault in FAULTS.values()}
        for name in self.families:
            is_fault = name.startswith("+") and name[1:] in FAULTS
            if name.removeprefix("+") not in known and not is_fault:
                raise UsageError(f"there is no fault family {name!r}", advice=suggest(name, known))

    def _apply_level(self) -> None:
        if self.level not in LEVELS:
            raise UsageError(
                f"there is no level {self.level!r}", advice="Use 'basic', 'standard' or 'strict'."
            )
        if self.has_level_durations:
            object.__setattr__(self, "durations", _LevelDurations(self.profile.durations))

    def _validate_declarations(self) -> None:
        best_effort: object = self.best_effort
        if isinstance(best_effort, str):
            raise UsageError(
                f"best_effort= must be a list, not the string {best_effort!r}",
                advice=f"Write best_effort=[{best_effort!r}].",
            )
        try:
            delivery = dict(self.delivery)
        except TypeError, ValueError:
            raise UsageError(
                f"delivery={self.delivery!r} is not a mapping",
                advice='Write delivery={"mail.send": "at-least-once"}.',
            ) from None
        for pattern, guarantee in delivery.items():
            if guarantee not in GUARANTEES:
                raise UsageError(
                    f"delivery= has {guarantee!r} for {pattern!r}",
                    advice="Use 'at-least-once' to accept a duplicate, or 'at-most-once' to accept a loss.",
                )
        object.__setattr__(self, "delivery", tuple(delivery.items()))

    def _validate_accept(self) -> None:
        advice = 'Give each id with a reason: accept={"no-rollback": "support reviews each unfinished task"}.'
        try:
            accept: dict[str, object] = dict(self.accept)
        except TypeError, ValueError:
            raise UsageError(f"accept={self.accept!r} is not a mapping", advice=advice) from None
        for problem, reason in accept.items():
            if not isinstance(reason, str) or not reason.strip():
                raise UsageError(f"{problem!r} is accepted without a reason", advice=advice)
        object.__setattr__(self, "accept", tuple(accept.items()))

    def _validate_fallbacks(self) -> None:
        given: Any = self.fallbacks
        try:
            entries = [(old, new) for old, new in (given.items() if isinstance(given, Mapping) else given)]
            pairs = [(old, one) for old, new in entries for one in ([new] if isinstance(new, str) else new)]
        except TypeError, ValueError:
            pairs = None
        if pairs is None or not all(isinstance(glob, str) and glob for pair in pairs for glob in pair):
            raise UsageError(
                f"fallbacks={given!r} does not map operations to their replacements",
                advice='Write fallbacks={"cards.charge": "wallet.debit"}, or give a list of replacements.',
            )
        object.__setattr__(self, "fallbacks", tuple(dict.fromkeys(pairs)))

    def _validate_coverage(self) -> None:
        if self.coverage and (self.workers > 1 or self.executor):
            raise UsageError(
                "coverage is not measured in workers", advice="Use --saga-coverage without them."
            )
        if self.coverage and self.shard is not None:
            raise UsageError("coverage is not measured in shards", advice="Use --saga-coverage without one.")

    def may_fail_saga(self, called: Called, fault: str) -> bool:
        """Return whether the settings allow a fault at a call, and the call is not best-effort."""
        operation = called.point.operation
        if any(is_named_by(operation, glob) for glob in self.best_effort):
            return False
        if FAULTS[fault] not in self.kinds() or any(one.covers(operation, fault) for one in self.exclude):
            return False
        return all(one.holds(called) for one in self.when if one.covers(operation, fault))

    def faults_counted(self, plan: Plan) -> int:
        """Return the number of faults under which a plan is counted. After a fallback it may have more."""
        return min(len(plan.faults), self.faults)

    @property
    def accepted_ids(self) -> frozenset[str]:
        """The problems that `accept` lists."""
        return frozenset(problem for problem, _ in self.accept)

    def accepts(self, cause: Cause) -> bool:
        """Return whether `accept` lists a problem that a cause shows, and one for each further cause."""
        is_listed = any(Accepted(problem).covers(cause.symptoms) for problem, _ in self.accept)
        return is_listed and all(map(self.accepts, cause.further))

    def to_report(self, *causes: Cause) -> list[Cause]:
        """Return the causes to report. Further ones stand by themselves if the first may be accepted."""
        reported: list[Cause] = []
        for cause in causes:
            may_hide = self.has_baseline or self.accepts(cause.alone)
            reported += (cause._replace(further=()), *cause.further) if may_hide else (cause,)
        return reported

    @property
    def profile(self) -> Profile:
        """The definition of the level."""
        return LEVELS[self.level]

    @property
    def has_level_durations(self) -> bool:
        """Whether `durations` was not given, and so follows the level."""
        return isinstance(self.durations, _LevelDurations)

    @property
    def prunes(self) -> bool:
        """Whether to prune. The rules ignore log records, on which verdicts below strict depend."""
        return self.reduce and not self.profile.is_lenient

    @property
    def is_narrowed(self) -> bool:
        """Whether faults or demands were left out, so that correct code may not reach every check."""
        return (
            self.profile.is_lenient
            or self.faults < Settings().faults
            or not set(self.profile.durations) <= set(self.durations)
            or any(not name.startswith("+") for name in self.families)
            or bool(self.exclude or self.when or self.best_effort)
        )

    def with_families(self, *names: str) -> Settings:
        """Return the settings with these families added, unless `families` says to use only certain ones."""
        added = [f"+{name}" for name in names if f"+{name}" not in self.families]
        if not added or any(not name.startswith("+") for name in self.families):
            return self
        return replace(self, families=(*self.families, *added))

    def owns(self, script: str, parent: Plan) -> bool:
        """Return whether this campaign counts the extensions of `parent`. Only a shard may not."""
        return self.shard is None or self.shard.owns(script, parent)

    @property
    def level_omits_lasting_faults(self) -> bool:
        """Whether the duration "all" is missing because of the level, and not by the user's choice."""
        return self.has_level_durations and "all" not in self.durations

    def durations_for(self, *, has_activities: bool) -> tuple[str, ...]:
        """Return the durations for a report. A workflow engine retries, so its faults are prolonged."""
        if has_activities and self.level_omits_lasting_faults:
            return (*self.durations, "all")
        return self.durations

    def kinds(self) -> tuple[Fault, ...]:
        """Return the kinds of fault that this campaign injects, simplest first."""
        return tuple(
            fault
            for fault in FAULTS.values()
            if (self.statuses == "all" or fault.representative is None or f"+{fault.name}" in self.families)
            and not fault.is_choice
            and self._selects(fault)
        )

    def _selects(self, fault: Fault) -> bool:
        """Return whether the level and `families` select the fault."""
        if f"+{fault.family}" in self.families or f"+{fault.name}" in self.families:
            return True
        only = [name for name in self.families if not name.startswith("+")]
        if only and fault.family not in only:
            return False
        names = self.profile.faults
        if names is None:
            return bool(only) or not fault.opt_in
        if only and all(FAULTS[name].family != fault.family for name in names):
            return True  # a family that was requested by name, and of which the level has nothing
        return (fault.representative or fault.name) in names
