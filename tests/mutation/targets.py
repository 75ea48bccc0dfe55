"""The files that are mutated, each with the fast tests that have to kill its mutants."""

from pathlib import Path
from typing import Final

REPO: Final = Path(__file__).parents[2]
PACKAGE: Final = REPO / "harness" / "sagaproof"

_CHECKS: Final = "tests/harness/checks"
_ORDER: Final = (f"{_CHECKS}/test_reverse_order.py", f"{_CHECKS}/test_reverse_order_stories.py")
_ENGINE: Final = "tests/saga/engine"
_UNWINDING: Final = (
    *(f"{_ENGINE}/test_{name}.py" for name in ("compensation", "decisions", "doubts", "pivot", "undo_trail")),
    "tests/saga/journal/test_redelivery.py",
)
_UPDATES: Final = ("tests/harness/model/updates",)

TESTS_BY_FILE: Final[dict[str, tuple[str, ...]]] = {
    "_checks/builtin/no_unwind_past_pivot.py": (f"{_CHECKS}/test_no_unwind_past_pivot.py",),
    "_checks/builtin/ambiguous_pivot_is_pivot.py": (f"{_CHECKS}/test_ambiguous_pivot_is_pivot.py",),
    "_checks/builtin/no_silent_undo_failure.py": (f"{_CHECKS}/test_no_silent_undo_failure.py",),
    "_checks/fate/visibility.py": (f"{_CHECKS}/test_visibility.py",),
    "saga/_engine/compensation.py": _UNWINDING,
    "saga/_engine/pivot.py": _UNWINDING,
    "_model/updates/assumptions.py": _UPDATES,
    "_model/updates/course.py": _UPDATES,
    "_model/updates/judge.py": _UPDATES,
    "_model/updates/roles.py": _UPDATES,
    "_model/updates/stacks.py": _UPDATES,
    "_model/updates/writes.py": _UPDATES,
    "_checks/analysis/possible_steps.py": (*_ORDER, f"{_CHECKS}/test_no_unwind_past_pivot.py"),
    "_checks/builtin/reverse_order.py": (*_ORDER, "tests/verdicts/test_shared_results.py"),
}
"""A survivor costs one run of each test that reaches its line, so list no long tests."""


def files_under(path: Path) -> list[str]:
    """Return the targets that a file or folder selects."""
    return [file for file in TESTS_BY_FILE if (PACKAGE / file).is_relative_to(path.resolve())]
