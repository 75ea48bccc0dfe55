"""No report has a credential in its regression test or in the name of an operation, and both stay usable."""

import json
import sys

import httpx
import pytest
from tests.campaigns import explored, problems

from sagaproof import explore, rest
from sagaproof._machine.codegen import imports_for, value_text
from sagaproof._machine.hidden_arguments import Variables
from sagaproof._report.redactor import Redactor

SECRET = "AAHmadeUp7Xk29fLq8Zr41mNb6Tc03vWy5d"
FORMS = ("--saga-report=r", "--saga-junit=r/junit.xml", "--saga-markdown=r/summary.md")

MACHINE = f"""
import os
import httpx
import hypothesis
from sagaproof import AgentMachine, rest

LOGIN = os.environ.get("SHOP_LOGIN", {SECRET!r})

class Dispatcher:
    def __init__(self, world):
        pass

    def call(self, tool, args, call_id):
        if args["password"] != LOGIN:
            raise PermissionError("wrong password")
        httpx.post(f"https://chat.test/bot1:{{LOGIN}}/sendMessage", json={{"text": "hi"}})
        return {{"sent": True}}

    def give_up(self):
        return "escalated"

    def finish(self):
        return "completed"

class Machine(AgentMachine):
    agent = Dispatcher
    systems = [rest("https://chat.test")]
    tools = {{"send": {{"password": [LOGIN]}}}}
    options = {{"level": "basic"}}

TestMachine = Machine.TestCase
TestMachine.settings = hypothesis.settings(max_examples=5, stateful_step_count=3, derandomize=True)
"""

EXPLORED = """
import os
import httpx
from sagaproof import explore, rest

@explore(systems=[rest("https://chat.test")], level="basic")
def test_notify(world):
    bot = f"https://chat.test/bot1:{os.environ['SHOP_LOGIN']}"
    httpx.post(f"{bot}/sendMessage", json={"text": "hi"})
    httpx.post(f"{bot}/7/pins", json={"text": "hi"})
"""
REAL_NAME = "chat.send_message_bot1_aa_hmade_up7_xk29f_lq8_zr41m_nb6_tc03v_wy5d"
"""As release 0.3.0 wrote it into plans and baselines."""
SHOWN_NAME = "chat.send_message_bot1_redacted_f4b1b86a"


def leaks(pytester, ran):
    texts = {file.name: file.read_text() for file in (pytester.path / "r").iterdir()}
    texts["console"] = ran.stdout.str()
    return [name for name, text in texts.items() if SECRET.lower()[3:17] in text.lower().replace("_", "")]


@pytest.mark.integration
def test_a_kept_test_reads_its_credential_from_the_environment(pytester, monkeypatch):
    pytester.makepyfile(test_app=MACHINE)
    ran = pytester.runpytest_subprocess(*FORMS, "--saga-keep=test_direct.py", "-v")
    assert (ran.ret, leaks(pytester, ran)) == (1, [])
    assert pytester.run(sys.executable, "-m", "sagaproof", "keep", "r/machines.json").ret == 0
    assert "os.environ['SAGAPROOF_PASSWORD']" in (pytester.path / "test_kept.py").read_text()
    assert repr(SECRET) in (pytester.path / "test_direct.py").read_text()

    monkeypatch.setenv("SAGAPROOF_PASSWORD", SECRET)
    (machine,) = json.loads((pytester.path / "r/machines.json").read_text())
    assert any("_redacted_" in finding["plan"] for finding in machine["findings"])
    kept = pytester.runpytest_subprocess("test_kept.py", "--tb=short")
    kept.assert_outcomes(failed=len(machine["findings"]))
    for finding in machine["findings"]:
        assert f"{finding['problem']} under {finding['plan'] or 'no fault'}" in kept.stdout.str()


@pytest.mark.soak
@pytest.mark.integration
def test_an_operation_of_a_rest_fake_has_both_names(pytester, monkeypatch):
    monkeypatch.setenv("SHOP_LOGIN", SECRET)
    pytester.makepyfile(test_app=EXPLORED)
    ran = pytester.runpytest_subprocess(*FORMS, "--saga-write-baseline=r/known.toml", "-v")
    assert (ran.ret, leaks(pytester, ran)) == (1, [])
    baseline = (pytester.path / "r/known.toml").read_text()
    assert SHOWN_NAME in baseline

    for name in (SHOWN_NAME, REAL_NAME):
        replayed = pytester.runpytest_subprocess(f"--saga-plan={name}.1=422", *FORMS)
        assert (replayed.ret, leaks(pytester, replayed)) == (1, [])
        assert "[ignored-failure]" in replayed.stdout.str()
    (pytester.path / "known.toml").write_text(baseline.replace(SHOWN_NAME, REAL_NAME))
    assert pytester.runpytest_subprocess("--saga-baseline=known.toml").ret == 0


@pytest.mark.parametrize("name", [REAL_NAME, SHOWN_NAME])
def test_a_setting_may_have_either_name(name):
    @explore(systems=[rest("https://chat.test")], level="basic", best_effort=[name])
    def test(world):  # noqa: ARG001
        httpx.post(f"https://chat.test/bot1:{SECRET}/sendMessage", json={"text": "hi"})

    assert problems(explored(test)) == set()


@pytest.mark.parametrize(
    ("args", "source"),
    [
        ({"password": SECRET, "user": "kim"}, "{'password': os.environ['SHOP_LOGIN'], 'user': 'kim'}"),
        ({"login": {"cvv": 123}}, "{'login': {'cvv': ast.literal_eval(os.environ['SAGAPROOF_CVV'])}}"),
        (
            {"users": [{"pwd": "a"}, {"pwd": "b"}]},
            "{'users': [{'pwd': os.environ['SAGAPROOF_PWD']}, {'pwd': os.environ['SAGAPROOF_PWD_2']}]}",
        ),
    ],
)
def test_each_credential_gets_a_variable(args, source, monkeypatch):
    monkeypatch.setenv("SHOP_LOGIN", SECRET)
    replaced = Variables(keeps_literals=False).replaced(args, Redactor(()).data(args))
    assert value_text(replaced) == source
    assert imports_for([replaced]) == ["import ast"] * ("ast." in source) + ["import os"]
