"""Credentials that no field name gives away appear in no output. All of them are made up."""

import json

import pytest

from sagaproof._wire.url_credentials import path_tokens, redact_urls

APP = """
import logging

import requests

CHAT = "https://chat.test"
BOT = "/bot123456789:AAMadeUp1kQ7-x9Zt_Lw3Vb8Nc2Hs5Jd0Ry/sendMessage"
HOOK = "/services/T0000001/B0000001/MadeUp2kQ7x9ZtLw3Vb8Nc2H"
WEBHOOK = "/api/webhooks/112233445566778899/MadeUp3kQ7-x9Zt_Lw3Vb8Nc2Hs5Jd0RyMadeUp3kQ7-x9Zt_Lw3Vb8Nc2Hs5"
CODE = "MadeUp4kQ7x9Zt"
SETTINGS = {"db_password": "MadeUp5 x"}
LOGIN = ("bob", "MadeUp6")
VARIABLE = {"name": "DB_PASSWORD", "value": "MadeUp7"}


class UsersClient:
    def create_user(self, *args): ...
    def create_login(self, *args): ...


def job(users):
    users.create_user("bob", SETTINGS["db_password"])
    users.create_login(*LOGIN)
    for path in (BOT, HOOK, WEBHOOK):
        response = requests.post(CHAT + path, json={"text": "paid"}, timeout=5)
        try:
            response.raise_for_status()
        except requests.HTTPError:
            logging.exception("cannot post")
            raise
    requests.post(f"{CHAT}/run?code={CODE}", timeout=5)
    requests.post(f"{CHAT}/variables", json={"env": [VARIABLE]}, timeout=5)
    requests.post(f"{CHAT}/charges/ch_3NxAbC2eZvKYlo2C1gHt5Qz9/capture?code=SAVE10", timeout=5)
"""

TESTS = """
import re
from unittest import mock

import app
import responses
from sagaproof import explore, observed, write


def run():
    with responses.RequestsMock() as server:
        server.post(re.compile(".*"), json={})
        app.job(users)


def declared(*paths):
    routes = [*paths, "/run", "/variables", "/charges/{charge}/capture"]
    return [
        observed(app.CHAT, writes=[write(f"POST {route}") for route in routes]),
        observed(users, name="users", writes=[write("create_user"), write("create_login")]),
    ]


users = mock.Mock(spec=app.UsersClient)
options = {"saga": app.job, "families": ["rejection"], "faults": 1, "level": "standard"}


@explore(systems=declared("/{bot}/sendMessage", "/services/{a}/{b}/{c}", "/api/webhooks/{a}/{b}"), **options)
def test_parameters():
    run()


@explore(systems=declared(app.BOT, app.HOOK, app.WEBHOOK), **options)
def test_literals():
    run()


@explore(systems=declared(), **options)
def test_undeclared():
    run()
"""

FORMS = ("report=r", "junit=r/junit.xml", "markdown=r/pr.md", "write-baseline=r/known.toml")


@pytest.fixture
def run(pytester):
    pytester.makeini("[pytest]\npythonpath = .")
    pytester.makepyfile(app=APP, **{"tests/test_app": TESTS})
    pytester.mkdir("r")
    return lambda *arguments: pytester.runpytest_subprocess("-p", "no:asyncio", *arguments)


def leaks(texts):
    return [(name, line) for name, text in texts.items() for line in text.splitlines() if "MadeUp" in line]


def outputs(pytester, ran):
    files = {file.name: file.read_text() for file in (pytester.path / "r").iterdir()}
    return files | {"console": ran.stdout.str() + ran.stderr.str()}


@pytest.mark.sampled(1)
@pytest.mark.integration
@pytest.mark.parametrize("verbosity", ["-q", "-vv"])
@pytest.mark.parametrize("test", ["parameters", "literals"])
def test_no_output_has_a_credential_and_ids_stay(pytester, run, test, verbosity):
    ran = run(f"tests/test_app.py::test_{test}", verbosity, *(f"--saga-{form}" for form in FORMS))

    texts = outputs(pytester, ran)
    assert leaks(texts) == []
    assert "ignored-failure" in texts["console"]
    assert {"report.json", "report.html", "junit.xml", "pr.md", "known.toml"} <= texts.keys()
    for readable in ("ch_3NxAbC2eZvKYlo2C1gHt5Qz9", "SAVE10", "DB_PASSWORD", "bob"):
        assert readable in texts["report.json"]


@pytest.mark.integration
def test_the_error_for_an_undeclared_write_has_no_credential(pytester, run):
    ran = run("tests/test_app.py::test_undeclared", *(f"--saga-{form}" for form in FORMS))

    assert "/services/T0000001/B0000001/<redacted>" in ran.stdout.str()
    assert leaks(outputs(pytester, ran)) == []


@pytest.mark.soak
@pytest.mark.integration
def test_plans_and_baselines_may_have_the_real_or_the_redacted_name(pytester, run):
    app = APP.replace("response.raise_for_status()", "pass")
    pytester.makepyfile(app=app)
    test = "tests/test_app.py::test_literals"
    run(test, "--saga-report=r", "--saga-write-baseline=r/known.toml")
    (scenario,) = json.loads((pytester.path / "r/report.json").read_text())["scenarios"]
    places = [place["operation"] for problem in scenario["problems"] for place in problem["locations"]]
    (shown,) = {operation for operation in places if "services" in operation}
    real = "chat.post_services_T0000001_B0000001_MadeUp2kQ7x9ZtLw3Vb8Nc2H"
    baseline = (pytester.path / "r/known.toml").read_text()
    assert shown in baseline

    for name in (shown, real):
        replayed = run(test, f"--saga-plan={name}.1=422")
        assert "ignored-failure" in replayed.stdout.str()
        (pytester.path / "known.toml").write_text(baseline.replace(shown, name))
        assert run(test, "--saga-baseline=known.toml").ret == 0


@pytest.mark.parametrize(
    "segment",
    [
        "123e4567-e89b-12d3-a456-426614174000",
        "ch_3NxAbC2eZvKYlo2C1gHt5Qz9",
        "cs_test_a1B2c3D4e5F6g7H8i9J0k1L2m3N4o5P6",
        "112233445566778899001122334455",
        "01ARZ3NDEKTSV4RRFFQ69G5FAV",
        "da39a3ee5e6b4b0d3255bfef95601890afd80709",
        "SM0123456789abcdef0123456789abcdef",
        "values:batchUpdateByDataFilterRequest",
        "Annual-Report-2026-Final-Version.pdf",
    ],
)
def test_ids_and_names_are_no_tokens(segment):
    assert path_tokens(f"/things/{segment}/items") == []


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("for url: https://a.test/x/MadeUpkQxZtLwVbNcHsJdRyT.", "for url: https://a.test/x/<redacted>."),
        ("with url: /bot12:AAMadeUp1kQ7-x9Zt_Lw3Vb8Nc2/send (x)", "with url: /bot12:<redacted>/send (x)"),
        ("POST /hooks/madeup1kq7x9ztlw3vb8nc2hs5", "POST /hooks/<redacted>"),
        ("'https://a.test/f?a=1&code=MadeUp4kQ7%3D'", "'https://a.test/f?a=1&code=<redacted>'"),
        ("https://a.test/f?code=WELCOME2026", "https://a.test/f?code=WELCOME2026"),
        ("at /tmp/MadeUpkQxZtLwVbNcHsJdRyT/app.py:7", "at /tmp/MadeUpkQxZtLwVbNcHsJdRyT/app.py:7"),
    ],
)
def test_urls_in_text(text, expected):
    assert redact_urls(text) == expected
