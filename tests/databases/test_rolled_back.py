"""In a test that is rolled back, what would be a commit in production is the commit."""

import json
from collections import Counter
from pathlib import Path

import pytest
from psycopg.conninfo import conninfo_to_dict

pytestmark = pytest.mark.integration

PROJECTS = Path(__file__).with_name("projects")
WITHOUT = "import sys\nsys.modules.update(dict.fromkeys({}))\n"
"""A module that makes drivers look as if they were not installed."""


def explore_project(pytester, name, *options, hidden=()):
    """Return the reports by test name, after checking the problem that each name ends with."""
    pytester.makepyfile(test_it=(PROJECTS / f"{name}.py").read_text(encoding="utf-8"))
    pytester.makepyfile(hide_drivers=WITHOUT.format(list(hidden)))
    result = pytester.runpytest_subprocess(
        "-p", "hide_drivers", "--saga-report=report", "--tb=short", *options, timeout=300
    )
    scenarios = json.loads((pytester.path / "report/report.json").read_text(encoding="utf-8"))["scenarios"]
    outcomes = Counter(result.parseoutcomes())
    assert (outcomes["errors"], outcomes["passed"] + outcomes["failed"]) == (0, len(scenarios))
    reports = {report["name"].rpartition("::")[2]: report for report in scenarios}
    for test, report in reports.items():
        expected = test.partition("[")[0].rpartition("__")[2].replace("_", "-")
        assert report["errors"] == [], test
        assert ([problem["id"] for problem in report["problems"]] or [report["status"]]) == [expected], test
    return reports


@pytest.mark.sampled(1)
@pytest.mark.parametrize("driver", ["sqlite3", "psycopg", pytest.param("psycopg2", marks=pytest.mark.soak)])
def test_django(pytester, request, driver):
    default = {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}
    if driver != "sqlite3":
        place = conninfo_to_dict(request.getfixturevalue("postgres_url"))
        default = {"ENGINE": "django.db.backends.postgresql", "NAME": place["dbname"]}
        default |= {"USER": place["user"], "HOST": place["host"]}
    apps = ["django.contrib.contenttypes", "django.contrib.auth"]
    pytester.makepyfile(settings=f"DATABASES = {{'default': {default!r}}}\nINSTALLED_APPS = {apps}")
    hidden = ["psycopg"] if driver == "psycopg2" else []
    reports = explore_project(pytester, "django_rolled_back", "--ds=settings", hidden=hidden)
    findings = reports["test_block__pivot_before_commit"]["findings"]
    assert "db.commit.1=commit-fails" in [finding["plan"] for finding in findings]
    # The mail of a hook is reached, or there would be a gap about a service that was never called.
    assert {test: report["unchecked"] for test, report in reports.items() if report["unchecked"]} == {
        "test_broken_hook__clean": ["commit hooks"]
    }


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("driver", "hidden"),
    [
        ("pysqlite", []),
        pytest.param("pysqlite in memory", [], marks=pytest.mark.soak),
        pytest.param("aiosqlite", [], marks=pytest.mark.soak),
        ("aiosqlite in memory", []),
        pytest.param("psycopg", [], marks=pytest.mark.soak),
        pytest.param("psycopg_async", [], marks=pytest.mark.soak),
        pytest.param("psycopg2", ["psycopg"], marks=pytest.mark.soak),
        ("asyncpg", ["psycopg", "psycopg2"]),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_sqlalchemy(pytester, request, monkeypatch, driver, hidden):
    if "sqlite" in driver:
        path = ":memory:" if "memory" in driver else pytester.path / "shop.db"
        url = f"sqlite+{driver.split()[0]}:///{path}"
    else:
        url = request.getfixturevalue("postgres_url").replace("postgresql:", f"postgresql+{driver}:")
    monkeypatch.setenv("SHOP_URL", url)
    selected = "test_async" if "aio" in driver or "async" in driver else "test_blocking"
    reports = explore_project(pytester, "sqlalchemy_rolled_back", "-k", selected, hidden=hidden)
    assert [report["unchecked"] for report in reports.values()] == [[]] * 6
