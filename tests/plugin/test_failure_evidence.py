"""The audit fails a mocked wrapper as the other tests show, and so do its replay and its other workers."""

import pytest
from tests.plugin.audited import AUDIT, printed_command

CRM = """
    import asyncio, requests

    class CrmError(Exception): ...

    def _quietly(response):
        return response.ok

    def _loudly(response):
        if not response.ok:
            raise CrmError

    MODES = {"quiet": _quietly, "loud": _loudly}

    def _send(mode):
        return MODES[mode](requests.post("https://crm.test/contacts", timeout=5))

    LINKS = [_send]  # no reader of the source gets past this

    async def create_contact(mode):
        result = LINKS[0](mode)
        await asyncio.sleep(0)
        return result
"""
APP = """
    import asyncio, crm

    def join():
        try:
            asyncio.run(_join())
        except crm.CrmError:
            pass
        return "joined"

    async def _join():
        await crm.create_contact("either")
"""
TEST = """
    from unittest import mock
    import app

    def test_join():
        with mock.patch("crm.create_contact"):
            assert app.join() == "joined"
"""
OTHER = """
    import asyncio, pytest, responses, crm
    from unittest import mock

    @responses.activate
    def test_returns():
        responses.post("https://crm.test/contacts", status=500)
        assert asyncio.run(crm.create_contact("quiet")) is False

    @responses.activate
    def test_raises():
        responses.post("https://crm.test/contacts", status=500)
        with pytest.raises(crm.CrmError):
            asyncio.run(crm.create_contact("loud"))

    def test_side_effect():
        with mock.patch("crm.create_contact", side_effect=[crm.CrmError]), pytest.raises(crm.CrmError):
            asyncio.run(crm.create_contact("loud"))
"""
SHOWS_EVIDENCE = """
    from sagaproof._intercept.failures.evidence import OF_SUITE

    def pytest_sessionfinish(session):
        name = getattr(session.config, "workerinput", {}).get("workerid", "main")
        (session.path / f"{name}.txt").write_text("; ".join(OF_SUITE.get("crm.create_contact", ())))
"""
LINES = {
    "returns": "503 returns False",
    "raises": "503 raises crm.CrmError",
    "side_effect": "raises crm.CrmError",
}


@pytest.fixture
def project(example, monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    return example(
        {"crm": CRM, "app": APP, "test_app": TEST, "test_other": OTHER, "conftest": SHOWS_EVIDENCE}
    )


@pytest.mark.parametrize("other", LINES)
def test_another_test_shows_the_form_and_the_replay_has_it_too(project, other):
    audit = project.run(*AUDIT, "-k", f"test_join or test_{other}").came_to(1, passed=2, deselected=2)
    assert audit.text("main.txt") == LINES[other]

    replay = project.run(*printed_command(audit, "pytest")).came_to(1, passed=1)
    assert replay.text("main.txt") == LINES[other]


def test_without_evidence_a_class_that_the_handler_names_is_a_stated_guess(project):
    project.run(*AUDIT, "test_app.py").came_to(1, passed=1).says("assumed failures", "can raise CrmError")


def test_a_replay_forgets_a_real_run_once_the_function_has_changed(project):
    audit = project.run(*AUDIT, "-k", "test_join or test_returns")
    (project.path / "crm.py").write_text(audit.text("crm.py") + "# fixed\n")
    assert not project.run(*printed_command(audit, "pytest")).came_to(0, passed=1).text("main.txt")


@pytest.mark.integration
def test_every_worker_has_the_evidence_of_all(project):
    audit = project.run(*AUDIT, "-n2", "--dist=loadfile", apart=True).came_to(1, passed=4)
    assert audit.text("gw0.txt") == audit.text("gw1.txt") == "; ".join(sorted(LINES.values()))
