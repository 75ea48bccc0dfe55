"""Any executor runs the plans of a user's test, and the report is the one that one process writes."""

import json
import shutil
from pathlib import Path
from typing import Any, Final

import pytest

from sagaproof._search.parallel.executor_pool import executor_of
from sagaproof.errors import UsageError

EXAMPLES: Final = Path(__file__).parents[2] / "docs" / "examples"
POOLS: Final = """
import multiprocessing, os, pathlib
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor

MADE = pathlib.Path("made")

def threads():
    MADE.touch()
    return ThreadPoolExecutor(2)

def processes_that_die_at_first():
    dies = {} if MADE.exists() else {"initializer": os._exit, "initargs": (1,)}
    MADE.touch()
    return ProcessPoolExecutor(2, multiprocessing.get_context("spawn"), **dies)
"""


def explored(pytester: pytest.Pytester, runs: int, *options: str) -> tuple[Any, str]:
    """The report of the example's test without its notes, and those."""
    result = pytester.runpytest_subprocess(
        f"--saga-runs={runs}", "--saga-stable", "--saga-report=out", *options
    )
    result.assert_outcomes(failed=1)
    (scenario,) = json.loads((pytester.path / "out/report.json").read_text(encoding="utf-8"))["scenarios"]
    scenario["notices"] = [
        notice for notice in scenario["notices"] if notice["text"] not in scenario["notes"]
    ]
    return scenario, str(scenario.pop("notes"))


@pytest.mark.integration
@pytest.mark.parametrize("runs", [60, pytest.param(400, marks=pytest.mark.soak)])
def test_threads_and_processes_find_what_one_process_finds(pytester: pytest.Pytester, runs: int) -> None:
    shutil.copytree(
        EXAMPLES,
        pytester.path,
        dirs_exist_ok=True,
        ignore=shutil.ignore_patterns("__pycache__", "frameworks"),
    )
    pytester.makepyfile(pools=POOLS)
    alone, _ = explored(pytester, runs)
    assert alone["findings"]
    for name in ("threads", "processes_that_die_at_first"):
        shared, notes = explored(pytester, runs, f"--saga-executor=pools:{name}")
        assert shared == alone
        assert ("were run again" in notes) is (name != "threads")
        (pytester.path / "made").unlink()


@pytest.mark.parametrize(
    ("factory", "said"),
    [
        ("no_such_module:pool", "cannot be created: ModuleNotFoundError"),
        ("os:pool", "cannot be created: AttributeError"),
        ("builtins:list", r"returned \[\], which is not an executor"),
    ],
)
def test_what_gives_no_executor_is_named(factory: str, said: str) -> None:
    with pytest.raises(UsageError, match=f"{factory} {said}"):
        executor_of(factory)
