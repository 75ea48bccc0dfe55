"""Applications with a database: the buggy form fails with the right problem, and the fixed one passes."""

import json
from pathlib import Path

import pytest
from psycopg.conninfo import conninfo_to_dict

pytestmark = pytest.mark.integration

PROJECTS = Path(__file__).with_name("projects")
WITHOUT_PYTEST_DJANGO = ("-p", "no:django")
"""The projects configure Django themselves. The plugin would replace their mail backend."""


@pytest.fixture(params=["sqlite", "postgresql"])
def django(request, pytester, tmp_path):
    if request.param == "sqlite":
        default = {"ENGINE": "django.db.backends.sqlite3", "NAME": str(tmp_path / "django.db")}
        default["OPTIONS"] = {"transaction_mode": "IMMEDIATE"}
    else:
        place = conninfo_to_dict(request.getfixturevalue("postgres_url"))
        default = {"ENGINE": "django.db.backends.postgresql", "NAME": place["dbname"]}
        default |= {"USER": place["user"], "HOST": place["host"]}
    pytester.makepyfile(django_settings=f"DATABASES = {{'default': {default!r}}}")


def explore_both_forms(pytester, name, change=lambda source: source):
    """Return the reports of the buggy and the fixed form."""
    pytester.makepyfile(test_it=change((PROJECTS / f"{name}.py").read_text(encoding="utf-8")))
    pytester.runpytest_subprocess(*WITHOUT_PYTEST_DJANGO, "--saga-report=report", timeout=120)
    scenarios = json.loads((pytester.path / "report/report.json").read_text(encoding="utf-8"))["scenarios"]
    return sorted(scenarios, key=lambda scenario: scenario["name"])


def verdicts(buggy, fixed):
    assert fixed["status"] == "clean", fixed
    return {(one["check"], one["plan"]) for one in buggy["findings"]}, {
        one["id"] for one in buggy["problems"]
    }


@pytest.mark.sampled(1)
@pytest.mark.usefixtures("django")
def test_mail_before_the_commit(pytester):
    findings, problems = verdicts(*explore_both_forms(pytester, "mail_before_commit"))
    assert ("commit-before-pivot", "db.commit.1=commit-fails") in findings
    assert problems == {"pivot-before-commit"}


@pytest.mark.sampled(1)
@pytest.mark.usefixtures("django")
def test_two_requests_for_one_order(pytester):
    findings, problems = verdicts(*explore_both_forms(pytester, "two_requests_one_order"))
    assert ("user-invariant", "saga-1.step.2=switch") in findings
    assert "race" in problems


def test_webhook_before_the_commit(pytester):
    buggy, fixed = explore_both_forms(pytester, "webhook_before_commit")
    findings = {(finding["check"], finding["plan"]) for finding in buggy["findings"]}
    assert ("user-invariant", "provider.events.1=event-early") in findings
    # Both forms charge inside the transaction, and keep the money if its commit fails.
    assert {problem["id"] for problem in buggy["problems"]} == {"early-event", "missing-compensation"}
    assert [(problem["id"], problem["plan"]) for problem in fixed["problems"]] == [
        ("missing-compensation", "db.commit.1=commit-fails")
    ]


@pytest.mark.soak
def test_checkout_without_its_stock_rollback(pytester):
    buggy, fixed = explore_both_forms(pytester, "checkout_service")
    assert verdicts(buggy, fixed) == (
        {("rows-match-outcome", "pay.post_payments.1=422")},
        {"rows-left-behind"},
    )
    changed = [row for row in buggy["findings"][0]["world_diff"] if row["changed"]]
    assert [(row["table"], row["field"], row["before"], row["after"]) for row in changed] == [
        ("products", "stock", 5, 4)
    ]
    assert not any("without workers" in note for note in fixed["notes"])


@pytest.mark.sampled(1)
@pytest.mark.usefixtures("django")
def test_a_fixture_may_open_an_atomic_block_of_its_own(pytester):
    fixture = """
@pytest.fixture(autouse=True)
def db():
    with transaction.atomic():
        yield
        transaction.set_rollback(True)
"""
    _, problems = verdicts(
        *explore_both_forms(pytester, "mail_before_commit", lambda source: source + fixture)
    )
    assert problems == {"pivot-before-commit"}


@pytest.mark.sampled(1)
@pytest.mark.usefixtures("django")
def test_the_commit_hooks_of_django_do_not_survive_a_crash(pytester):
    def redelivered(source):
        return source.replace("@explore(", "@explore(redeliver=True, ")

    pytester.makepyfile(test_it=redelivered((PROJECTS / "mail_before_commit.py").read_text(encoding="utf-8")))
    result = pytester.runpytest_subprocess(
        *WITHOUT_PYTEST_DJANGO, "-k", "fixed", "--saga-plan=db.commit.1=crash-before", timeout=120
    )
    result.assert_outcomes(passed=1)
