"""Reject the settings and patterns of a test that have no effect, because its author relies on them.

Only what the test itself declares is checked. `[tool.sagaproof]` and the command line apply to many tests,
so their values need not matter in each.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from fnmatch import fnmatchcase
from typing import Final

from sagaproof._api.explored_test import Exploration
from sagaproof._api.options import ProjectOptions
from sagaproof._checks.builtin.retry_budgets import RetryBudgets
from sagaproof._checks.campaign_check import Check
from sagaproof._checks.catalogue import TRAITS
from sagaproof._checks.mistakes import Mistake
from sagaproof._model.operation import Operation
from sagaproof._search.subject import Pattern
from sagaproof.errors import UsageError, suggest

_FIRST_MATCH_APPLIES: Final = frozenset({"attempts", "delivery"})


def require_effective_settings(
    exploration: Exploration, checks: Sequence[Check], project: ProjectOptions, *, restarts: bool
) -> None:
    """Raise `UsageError` for a setting that another setting of the same test makes pointless."""
    own = exploration.settings()
    if own.crash == "real" and not restarts:
        raise UsageError(
            "crash='real' has no effect, because no crash is injected",
            where=exploration.name,
            advice="Pass recover= or redeliver= to enable crashes, or remove it.",
        )
    problems = {*map(str, Mistake), *(check.slug for check in exploration.checks)}
    problems |= {slug for slug, traits in TRAITS.items() if traits.mistake is None}
    for problem in sorted(own.accepted_ids - problems):
        raise UsageError(
            f"accept= names {problem!r}, which is not the id of a problem",
            where=exploration.name,
            advice=suggest(problem, problems),
        )
    if not exploration.attempts:
        return
    budgets = [check for check in checks if check.slug == RetryBudgets.slug]
    if not budgets:
        raise UsageError(
            f"attempts= has no effect, because the check {RetryBudgets.slug} is skipped",
            where=exploration.name,
            advice="Remove one of the two.",
        )
    # The project may raise the default level of a test with saga=.
    in_project = exploration.settings(below=[project])
    if not own.profile.select(budgets) and not in_project.profile.select(budgets):
        raise UsageError(
            f"attempts= has no effect at level {in_project.level}, which does not check retries",
            where=exploration.name,
            advice="Pass level='strict', or remove it.",
        )


def require_fixtures(exploration: Exploration, fixtures: Collection[str]) -> None:
    """Raise `UsageError` if `allow_fixtures` names something that is not among the fixtures of the test."""
    allowed = exploration.allow_fixtures
    for name in () if isinstance(allowed, bool) else sorted(allowed):
        if name not in fixtures:
            raise UsageError(
                f"allow_fixtures= names {name!r}, which is not a fixture of this test",
                where=exploration.name,
                advice=suggest(name, fixtures),
            )


def patterns_of(exploration: Exploration) -> tuple[Pattern, ...]:
    """Return the globs of operations in the settings of a test."""
    own = exploration.settings()
    independent: list[str] = []
    for entry in exploration.independent:
        independent += [entry] if isinstance(entry, str) else entry
    globs = {
        "exclude": [exclusion.operation for exclusion in own.exclude],
        "when": [condition.operation for condition in own.when],
        "attempts": list(exploration.attempts),
        "best_effort": list(own.best_effort),
        "delivery": [glob for glob, _ in own.delivery],
        "independent": independent,
    }
    return tuple(Pattern(setting, glob, exploration.name) for setting in globs for glob in globs[setting])


def early_patterns(patterns: Iterable[Pattern], systems: Collection[str], *, restarts: bool) -> list[Pattern]:
    """Return the patterns that can be checked before any run.

    The others may name what only a run declares: a function that `world.tool` wraps, or in a saga that
    restarts, a store of its own.
    """
    early = []
    for pattern in patterns:
        owner = pattern.glob.partition(".")[0]
        may_be_store = restarts and owner not in systems
        if not fnmatchcase("tools", owner) and not may_be_store:
            early.append(pattern)
    return early


def require_matches(patterns: Iterable[Pattern], operations: Mapping[str, Operation]) -> None:
    """Raise `UsageError` for the first pattern that applies to none of the operations."""
    taken: dict[str, set[str]] = {setting: set() for setting in _FIRST_MATCH_APPLIES}
    for setting, glob, where in patterns:
        matched = {name for name in operations if fnmatchcase(name, glob)}
        if not matched and glob != "*":
            raise UsageError(
                f"{setting}= names {glob!r}, which is not an operation of this test",
                where=where,
                advice=suggest(glob, operations),
            )
        if setting == "delivery" and not any(operations[name].writes for name in matched):
            raise UsageError(
                f"delivery= names {glob!r}, which matches no write",
                where=where,
                advice="Name a write that has no idempotency key, or remove it.",
            )
        if setting in taken and matched:
            if matched <= taken[setting]:
                raise UsageError(
                    f"{setting}= names {glob!r}, but an earlier glob matches all of its operations",
                    where=where,
                    advice="The first glob that matches applies, so put the more specific one first.",
                )
            taken[setting] |= matched
