"""Whatever the rules and the checks leave to each other gets a verdict, or is named as a gap."""

import json

import pytest
from tests.plugin.audited import AUDIT
from tests.plugin.test_audit_rules import DELETION, KEPT, RENT, TEST, project_of, verdict

from sagaproof._audit import exploration
from sagaproof.errors import UsageError

THIRD_IS_IGNORED = """
for number in range(5):
    try:
        send("POST", "gym.test/towels", number=number)
    except requests.RequestException:
        if number != 2:
            HERE
            raise
"""


def test_the_middle_of_a_loop_is_judged_if_the_action_has_a_rollback(example):
    body = 'locker = send("POST", "gym.test/lockers")["id"]' + THIRD_IS_IGNORED
    assert "false-success" in verdict(project_of(example, body, DELETION))[0]


def test_the_middle_of_a_loop_is_judged_in_a_kept_test(example):
    project_of(example, 'send("PUT", "doors.test/keys/ada")' + THIRD_IS_IGNORED, "pass")
    project = example({"test_kept": KEPT.replace("WRITE", "").replace("OPTION", "")})
    assert "false-success" in verdict(project, "test_kept.py")[0]


def test_a_partial_rollback_is_a_problem_although_the_action_returns(example):
    body = f"""
        locker = send("POST", "gym.test/lockers")["id"]
        try:
            client.create_badge("ada")
        except Exception:
            logging.error("no badge")
            {DELETION}
            return
        try:
            send("PUT", "doors.test/keys/ada")
        except Exception:
            logging.error("no key")
            try: client.delete_badge("ada")
            finally: HERE
    """
    assert verdict(project_of(example, body, "pass"))[0][0] == "skipped-undo"
    assert verdict(project_of(example, body, DELETION))[0] == []


def test_a_site_whose_checks_cannot_run_is_not_explored(example, monkeypatch):
    def refuse(*_, **__):
        raise UsageError("the declarations are refused", advice="Correct them.")

    monkeypatch.setattr(exploration, "run_campaign", refuse)
    ran = project_of(example, RENT, DELETION).run(*AUDIT).came_to(5, passed=1)
    ran.audited(problems=0, sites=0, unexplored=2).says("the declarations are refused", "could not be judged")


def test_an_action_that_fails_without_a_fault_is_a_gap(example):
    body = 'send("POST", "gym.test/lockers"); send("POST", "gym.test/towels"); raise VendorError'
    project = project_of(example, body)
    test = (project.path / "test_app.py").read_text(encoding="utf-8")
    expecting = test.replace("app.run(Mock(), db)", "pytest.raises(app.VendorError, app.run, Mock(), db)")
    example({"test_app": expecting}).run(*AUDIT).says("gap: actions that fail without a fault")


def test_the_rules_keep_to_the_number_of_faults(example):
    project = project_of(example, 'ask("POST", "gym.test/towels")')
    project.run(*AUDIT, "--saga-faults=0").audited(problems=0, sites=0)


def test_an_action_that_names_cancellation_is_cancelled(example):
    app = """
        import asyncio

        async def run(client):
            try:
                await client.create_locker("ada")
            except asyncio.CancelledError:
                pass
    """
    test = """
        import asyncio, app
        from unittest.mock import AsyncMock

        def test_run():
            asyncio.run(app.run(AsyncMock()))
    """
    ran = example({"app": app, "test_app": test}).run(*AUDIT, "--saga-report=out")
    [scenario] = json.loads(ran.text("out/report.json"))["scenarios"]
    column = scenario["grid"]["faults"].index("cancel")
    assert any(row["cells"][column]["runs"] for row in scenario["grid"]["rows"]), ran.output


TASKS = """
import celery, logging, requests

queue = celery.Celery()
queue.conf.task_always_eager = True

@queue.task(autoretry_for=[requests.Timeout], max_retries=1)
def task(path):
    requests.post(f"https://gym.test/{path}", timeout=5).raise_for_status()

def view(path):
    task.delay(path)
    return True
"""


def with_task(example, call):
    test = TEST.replace("app.run(Mock(), db)", call)
    return example({"app": TASKS, "test_app": test}).run(*AUDIT, "--saga-report=out", apart=True)


@pytest.mark.integration
def test_the_retry_of_a_task_is_weighed_like_any_other(example):
    with_task(example, "app.task('lockers')").audited(problems=1).says("[duplicate-write]")
    with_task(example, "app.task('reindex_all')").audited(problems=0).says(
        "can apply gym.post_reindex_all twice"
    )


@pytest.mark.integration
def test_the_caller_of_an_eager_task_would_not_learn_of_its_failure(example):
    ran = with_task(example, "app.view('reindex')").audited(problems=0)
    assert "a worker makes gym.post_reindex after the action has ended" in ran.text("out/report.json")


EQUAL_CREATIONS = """
import requests

def send(method, path):
    response = requests.request(method, f"https://gym.test/{path}", timeout=5)
    response.raise_for_status()
    return response.json()

def run():
    lockers = []
    try:
        for _ in range(2):
            lockers.append(send("POST", "lockers")["id"])
        send("POST", "emails")
    except requests.RequestException:
        for locker in reversed(lockers):
            send("DELETE", f"lockers/{locker}")
        raise
"""
NEW_IDS = """
import requests_mock
import app

def test_run():
    with requests_mock.Mocker() as mocks:
        mocks.register_uri(requests_mock.ANY, requests_mock.ANY, json={})
        mocks.post("https://gym.test/lockers", json=lambda *_: {"id": f"lk_{mocks.call_count}"})
        app.run()
"""


@pytest.mark.integration
def test_equal_creations_with_their_own_ids_are_not_declared_idempotent(example):
    project = example({"app": EQUAL_CREATIONS, "test_app": NEW_IDS})
    ran = project.run(*AUDIT, "--saga-report=out")
    [scenario] = json.loads(ran.text("out/report.json"))["scenarios"]
    assert "incomplete-compensation" not in [problem["id"] for problem in scenario["problems"]], ran.output
