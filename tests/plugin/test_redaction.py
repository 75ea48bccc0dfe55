"""No form of a report shows a credential or passes a control character to the terminal."""

import io
import json
import shlex

import pytest

from sagaproof import AgentMachine, Script, ToolCall
from sagaproof._cli.main import main
from sagaproof._report.json_file import as_json
from sagaproof._report.schema import Report
from sagaproof.errors import UsageError
from sagaproof.machine import recorded

SAGA = """
import httpx, pytest
from sagaproof import System, Table, explore, operation

class Users(System):
    name = "users"
    rows = Table()

    @operation(effect="reversible", ref="id", restores=("rows", "password"))
    def set_password(self, *, id: str, password: str):
        return self.rows.patch(id, password=password)

@pytest.mark.parametrize("case", ["token=public"])
@explore(faults=1, families=["outage"], systems=["billing", Users])
def test_it(world, case):
    world.billing.add_customer("c")
    world.users.rows.put("u", {"id": "u", "password": "made-up-old"})
    login = world.tool(lambda user, password, more: None, effect="convergent", name="login")
    more = {"hook": f"https://a:made-up-{'long' * 20}@b.test", "headers": [("X-Api-Key", "made-up-header")]}
    login("bob", password="made-up-argument", more={"cardPin": "made-up-pin", **more})
    world.direct.users.set_password(id="u", password="made-up-new")
    url = "https://bob:made-up-userinfo@billing.test/credits"
    httpx.get("https://billing.test/nothing?api_key=made-up-query")
    print("calling", url, "with made-up-argument")
    try:
        httpx.post(url, json={"customer": "c", "amount": 5}).raise_for_status()
    except httpx.HTTPError as error:
        raise RuntimeError("bob cannot use made-up-argument") from error
"""


def test_no_report_shows_a_credential_and_findings_replay(pytester, monkeypatch):
    pytester.makepyprojecttoml('[tool.pytest.ini_options]\n[tool.sagaproof]\nredact = ["card_pin"]')
    pytester.makepyfile(test_it=SAGA)
    folder = pytester.mkdir("r")
    monkeypatch.setenv("GITHUB_STEP_SUMMARY", str(folder / "step.md"))
    forms = ("report=r", "junit=r/junit.xml", "markdown=r/pr.md", "write-baseline=r/known.toml")
    ran = pytester.runpytest_inprocess("-vv", "-p", "no:asyncio", *(f"--saga-{form}" for form in forms))
    texts = {file.name: file.read_text() for file in folder.iterdir()} | {"console": ran.stdout.str()}
    assert len(texts) == 8
    assert [name for name, text in texts.items() if "made-up" in text] == []
    assert "tools.login bob <redacted>" in texts["console"]
    findings = json.loads(texts["report.json"])["scenarios"][0]["findings"]
    finding = next(one for one in findings if one["plan"] == "billing.issue_credit.1=503")
    (row,) = [row for row in finding["world_diff"] if row["field"] == "password"]
    assert (row["before"], row["after"], row["changed"]) == ("<redacted>", "<redacted>", True)
    replayed = pytester.runpytest_inprocess("-p", "no:asyncio", *shlex.split(finding["replay"])[1:])
    replayed.stdout.fnmatch_lines(
        [f"*{finding['check']}*", "calling https://<redacted>@billing.test/credits with <redacted>"]
    )
    assert "made-up" not in replayed.stdout.str()


def machine(needed):
    class Agent:
        def __init__(self, world):
            self.world = world

        def call(self, _tool, args, _call_id):
            if needed in {None, args["password"]}:
                self.world.direct.billing.issue_credit(customer="c", amount=5)
            return {}

        def finish(self):
            return "compensated"

        def give_up(self):
            return "compensated"

    return type(
        "Machine",
        (AgentMachine,),
        {"agent": Agent, "set_up": staticmethod(lambda world: world.billing.add_customer("c"))},
    )


@pytest.mark.parametrize("needed", [None, "made-up"])
def test_the_program_of_a_machine_reads_a_credential_only_if_it_needs_it(needed):
    with pytest.raises(AssertionError) as caught:
        machine(needed).replay(Script("s", (ToolCall("credit", {"password": "made-up"}, "c1"),)))
    report, _, program = str(caught.value).partition("Paste this")
    assert "credit <redacted>" in report
    assert "made-up" not in report + program
    value = "os.environ['SAGAPROOF_PASSWORD']" if needed else "'<redacted>'"
    assert f"{{'password': {value}}}" in program


NASTY = "a\x1b]0;title\x9b2J\u202eb"
ESCAPED = r"a\x1b]0;title\x9b2J\u202eb"


@pytest.mark.parametrize("options", [(), ("--json",)])
def test_a_report_that_is_read_back_cannot_control_the_terminal(tmp_path, capsys, options):
    (tmp_path / "report.json").write_text(as_json(Report(problems=(NASTY,))), encoding="utf-8")
    main(["report", str(tmp_path), *options])
    out = capsys.readouterr().out
    assert out.replace("\n", "").isprintable()
    assert json.loads(out)["problems"] == [NASTY] if options else ESCAPED in out


@pytest.mark.parametrize("options", [(), ("--json",)])
def test_a_terminal_without_unicode_gets_escapes(tmp_path, monkeypatch, options):
    (tmp_path / "report.json").write_text(as_json(Report(problems=("ü ✅ 😀",))), encoding="utf-8")
    stdout = io.TextIOWrapper(io.BytesIO(), encoding="cp1252")
    monkeypatch.setattr("sys.stdout", stdout)
    main(["report", str(tmp_path), *options])
    out = stdout.buffer.getvalue().decode("cp1252")
    assert json.loads(out)["problems"] == ["ü ✅ 😀"] if options else r"ü \u2705 \U0001f600" in out


def test_an_error_cannot_control_the_terminal():
    with pytest.raises(UsageError) as caught:
        recorded([{"tool": NASTY, "args": "{"}])
    assert ESCAPED in str(caught.value)


def test_the_name_of_a_script_is_escaped_and_still_replays(pytester):
    source = f"""
        from sagaproof import Script, ToolCall, explore

        class Agent:
            def __init__(self, world):
                self.world = world

            def call(self, tool, args, call_id):
                return self.world.direct.billing.issue_credit(customer="c", amount=5)

            finish = give_up = lambda self: "compensated"

        @explore(agent=Agent, scripts=[Script({NASTY!r}, (ToolCall("credit", {{}}),))], faults=0)
        def test_it(world):
            world.billing.add_customer("c")
    """
    pytester.makepyfile(test_it=source)
    out = pytester.runpytest_inprocess("-p", "no:asyncio").stdout.str()
    assert out.replace("\n", "").isprintable()
    line = next(line for line in out.splitlines() if line.lstrip().startswith("replay"))
    assert ESCAPED in line
    replayed = pytester.runpytest_inprocess("-p", "no:asyncio", *shlex.split(line)[2:])
    replayed.stdout.fnmatch_lines(["*finding* in the replay of no fault*"])
