"""Report the settings and patterns of a test that have no effect, because its author may rely on them.

Most are warnings: tests share their options, and one that passed in a release has to keep passing. Only what
no release has accepted is an error.

Only what the test itself declares is checked. `[tool.sagaproof]` and the command line apply to many tests,
so their values need not matter in each.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from fnmatch import fnmatchcase
from typing import Final

from sagaproof._api.explored_test import Exploration
from sagaproof._api.options import ProjectOptions
from sagaproof._checks.builtin.retry_budgets import RetryBudgets
from sagaproof._checks.campaign_check import Check
from sagaproof._checks.catalogue import TRAITS
from sagaproof._checks.mistakes import Mistake
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.operation import Operation
from sagaproof._model.redacted_names import is_named_by
from sagaproof._rest.fake import RestFake
from sagaproof._search.subject import Pattern
from sagaproof._world.system import System
from sagaproof.errors import UsageError, suggest

_FIRST_MATCH_APPLIES: Final = frozenset({"attempts", "delivery"})


def require_known_problems(exploration: Exploration) -> None:
    """Raise `UsageError` if `accept` names something that is not a problem."""
    problems = {*map(str, Mistake), *(check.slug for check in exploration.checks)}
    problems |= {slug for slug, traits in TRAITS.items() if traits.mistake is None}
    for problem in sorted(exploration.settings().accepted_ids - problems):
        raise UsageError(
            f"accept= names {problem!r}, which is not the id of a problem",
            where=exploration.name,
            advice=suggest(problem, problems),
        )


def setting_warnings(
    exploration: Exploration, checks: Sequence[Check], project: ProjectOptions, *, restarts: bool
) -> Iterator[str]:
    """Yield a warning for each setting that can have no effect, whatever the saga calls."""
    own = exploration.settings()
    if own.crash == "real" and not restarts:
        yield (
            "crash='real' has no effect, because no crash is injected. "
            "Pass recover= or redeliver= to enable crashes, or remove it."
        )
    for setting, entries in (("exclude", own.exclude), ("when", own.when)):
        for entry in entries:
            if not any(fnmatchcase(name, entry.fault) for name in FAULTS):
                yield f"{setting}= names {entry.fault!r}, which matches no fault. Correct or remove it."
    if not exploration.attempts:
        return
    budgets = [check for check in checks if check.slug == RetryBudgets.slug]
    # The project may raise the default level of a test with saga=.
    in_project = exploration.settings(below=[project])
    if not budgets:
        yield (
            f"attempts= has no effect, because the check {RetryBudgets.slug} is skipped. "
            "Remove one of the two."
        )
    elif not own.profile.select(budgets) and not in_project.profile.select(budgets):
        yield (
            f"attempts= has no effect at level {in_project.level}, which does not check retries. "
            "Pass level='strict', or remove it."
        )


def fixture_warnings(exploration: Exploration, fixtures: Collection[str]) -> list[str]:
    """Return a warning for each name in `allow_fixtures` that is not among the fixtures of the test."""
    allowed = exploration.allow_fixtures
    return [
        f"allow_fixtures= names {name!r}, which is not a fixture of this test. {suggest(name, fixtures)}"
        for name in (() if isinstance(allowed, bool) else sorted(allowed))
        if name not in fixtures
    ]


def patterns_of(exploration: Exploration) -> tuple[Pattern, ...]:
    """Return the globs of operations in the settings of a test."""
    own, where = exploration.settings(), exploration.name
    paired = [glob for entry in exploration.independent if not isinstance(entry, str) for glob in entry]
    globs = {
        "exclude": [exclusion.operation for exclusion in own.exclude],
        "when": [condition.operation for condition in own.when],
        "attempts": list(exploration.attempts),
        "best_effort": list(own.best_effort),
        "independent": [*(entry for entry in exploration.independent if isinstance(entry, str)), *paired],
        "no_leftovers": [glob for writes in exploration.no_leftovers.values() for glob in writes],
        "delivery": [glob for glob, _ in own.delivery],
    }
    return (
        *(Pattern(setting, glob, where, must_match=True) for setting in globs for glob in globs[setting]),
        # A REST fake declares an operation at its first request, which may take a fault.
        *(Pattern("fallbacks", glob, where, must_match=False) for pair in own.fallbacks for glob in pair),
    )


def early_patterns(
    patterns: Iterable[Pattern], systems: Mapping[str, System], *, restarts: bool
) -> list[Pattern]:
    """Return the patterns that can be checked before any run.

    The others may name what only a run declares: a function that `world.tool` wraps, an operation of a
    REST fake, or in a saga that restarts, a store of its own.
    """
    early = []
    for pattern in patterns:
        owner = pattern.glob.partition(".")[0]
        may_be_store = restarts and owner not in systems
        is_discovered = fnmatchcase("tools", owner) or isinstance(systems.get(owner), RestFake)
        if not is_discovered and not may_be_store:
            early.append(pattern)
    return early


def check_patterns(patterns: Iterable[Pattern], operations: Mapping[str, Operation]) -> list[str]:
    """Return a warning for each pattern that applies to none of the operations, or raise `UsageError`."""
    warnings = []
    taken: dict[str, set[str]] = {setting: set() for setting in _FIRST_MATCH_APPLIES}
    for setting, glob, where, must_match in patterns:
        matched = {name for name in operations if is_named_by(name, glob)}
        if not matched and glob != "*":
            text = f"{setting}= names {glob!r}, which is not an operation of this test"
            advice = suggest(glob, operations)
            if must_match:
                raise UsageError(text, where=where, advice=advice)
            warnings.append(f"{text}. {advice}")
        if setting == "delivery" and not any(operations[name].writes for name in matched):
            raise UsageError(
                f"delivery= names {glob!r}, which matches no write",
                where=where,
                advice="Name a write that has no idempotency key, or remove it.",
            )
        if setting in taken and matched:
            if matched <= taken[setting]:
                text = f"{setting}= names {glob!r}, but an earlier glob matches all of its operations"
                advice = "The first glob that matches applies, so put the more specific one first."
                if setting == "delivery":
                    raise UsageError(text, where=where, advice=advice)
                warnings.append(f"{text}. {advice}")
            taken[setting] |= matched
    return warnings
