"""`sagaproof run` on scenarios."""

import json
import os
import signal
from dataclasses import replace
from pathlib import Path

import pytest
from tests.harness.cli.till import FED, ONE, RIGHT, WRONG, Register, sell_two
from tests.messages import assert_any_message, assert_message

from sagaproof import Scenario, World
from sagaproof._cli import main as cli


def test_all_scenarios_run_and_the_worst_one_decides(
    register: Register, capsys: pytest.CaptureFixture[str]
) -> None:
    register(RIGHT, WRONG)

    assert cli.main(["run"]) == 1
    out = capsys.readouterr().out
    assert "till-right" in out
    assert "replay  sagaproof replay till-wrong till.sell.2=lost" in out


def test_a_clean_scenario_ends_with_0(register: Register, capsys: pytest.CaptureFixture[str]) -> None:
    register(RIGHT, WRONG)

    assert cli.main(["run", "till-right"]) == 0
    assert_any_message(capsys.readouterr().out.splitlines(), "till-right - ", varying=r"\d+")


def test_json_is_one_object_whatever_the_saga_prints(
    register: Register, capfd: pytest.CaptureFixture[str]
) -> None:
    register(RIGHT)

    assert cli.main(["run", "--json"]) == 0
    captured = capfd.readouterr()
    assert json.loads(captured.out)["scenarios"][0]["name"] == "till-right"
    assert "noise of the saga" in captured.err


def test_json_of_wrong_use_is_one_object_too(register: Register, capsys: pytest.CaptureFixture[str]) -> None:
    register(RIGHT)

    assert cli.main(["run", "till-rigth", "--json"]) == 3
    problems = json.loads(capsys.readouterr().out)["problems"]
    [message] = problems
    assert_message(message, "'till-rigth'", "'till-right'")


@pytest.mark.parametrize(
    ("arguments", "says"),
    [
        (["run", "till-rigth"], "Did you mean 'till-right'?"),
        (["run", "--fault", "2"], "--fault"),
        (["run", "--faults", "two"], "--faults"),
        (["run", "--faults", "-1"], "faults = -1 is not valid"),
        (["run", "--durations", "onse"], "Did you mean 'once'?"),
        (["replay", "till-right", "till.lok.1=503"], "Did you mean 'till.look'?"),
        (["replay", "till-right", "till.look.1=53"], "there is no fault '53'"),
        (["replay", "till-right", "till.look.9=503"], "never reached that point"),
        (["replay", "till-fed", "till.sell.1=503", "--script", "sel"], "has no script 'sel'"),
        (["replay", "till-right"], "PLAN"),
        (["rn"], "rn"),
    ],
)
def test_wrong_use_ends_with_3_and_says_what_to_do(
    register: Register, capsys: pytest.CaptureFixture[str], arguments: list[str], says: str
) -> None:
    register(RIGHT, FED)

    assert cli.main(arguments) == 3
    captured = capsys.readouterr()
    assert says in captured.out + captured.err


def test_a_budget_that_is_used_up_ends_with_2(register: Register, capsys: pytest.CaptureFixture[str]) -> None:
    register(RIGHT)

    assert cli.main(["run", "--runs", "3"]) == 2
    assert_any_message(capsys.readouterr().out.splitlines(), "skipped")


def test_accepted_findings_are_expected_from_then_on(register: Register, tmp_path: Path) -> None:
    file = tmp_path / "known.json"
    register(replace(WRONG, expected=file))

    assert cli.main(["run"]) == 3  # there is no such file yet
    assert cli.main(["run", "--accept"]) == 0
    assert cli.main(["run"]) == 0
    kept = json.loads(file.read_text(encoding="utf-8"))
    file.write_text(json.dumps({"findings": kept["findings"][1:]}), encoding="utf-8")
    assert cli.main(["run"]) == 1


def test_part_of_a_scenario_is_not_held_against_what_is_expected_of_all(
    register: Register, capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    file = tmp_path / "known.json"
    register(replace(WRONG, expected=file))
    cli.main(["run", "--accept"])
    kept = file.read_bytes()

    assert cli.main(["run", "--runs", "5"]) == 2
    assert cli.main(["run", "--faults", "0"]) == 0
    assert cli.main(["run", "--faults", "0", "--accept"]) == 3
    assert cli.main(["run", "--runs", "5", "--accept"]) == 3
    assert_any_message(capsys.readouterr().out.splitlines(), "accepted")
    assert file.read_bytes() == kept


def test_accept_without_a_file_to_write_ends_with_3(
    register: Register, capsys: pytest.CaptureFixture[str]
) -> None:
    register(WRONG)

    assert cli.main(["run", "--accept"]) == 3
    assert_any_message(capsys.readouterr().out.splitlines(), "till-wrong", "file")


def test_a_report_is_written_where_asked(register: Register, tmp_path: Path) -> None:
    register(RIGHT)

    assert cli.main(["run", "--report", str(tmp_path / "out"), "--stable"]) == 0
    assert sorted(path.name for path in (tmp_path / "out").iterdir()) == [
        "console.txt",
        "report.html",
        "report.json",
    ]


@pytest.mark.usefixtures("default_sigint")
def test_an_interruption_keeps_what_was_found_and_runs_no_more(
    register: Register, capsys: pytest.CaptureFixture[str]
) -> None:
    count = 0

    def interrupted(world: World) -> str | None:
        nonlocal count
        count += 1
        if count == 20:
            os.kill(os.getpid(), signal.SIGINT)
        return sell_two(world)

    register(Scenario("a-first", "", ("till",), body=interrupted, settings=ONE), RIGHT)

    assert cli.main(["run", "-v"]) == 1
    out = capsys.readouterr().out
    assert "a-first: gap: interrupted" in out
    assert_any_message(out.splitlines(), "till-right")
    assert "completed-is-complete" in out or "no-silent-residue" in out


def test_nothing_registered_is_not_a_pass(register: Register, capsys: pytest.CaptureFixture[str]) -> None:
    register()

    assert cli.main(["run"]) == 3
    assert_message(capsys.readouterr().err, "scenario")


BROKEN = {
    "no module": ({"till": "no_such_module:Till"}, "cannot be loaded: ModuleNotFoundError"),
    "no object": ({"till": "till_stories:Tilt"}, "cannot be loaded: AttributeError"),
    "no system": ({"till": "till_stories:scenarios"}, "which is not a System"),
    "other name": ({"kiosk": "till_stories:Till"}, "no system is registered as 'till'"),
}


@pytest.mark.parametrize(("systems", "says"), BROKEN.values(), ids=BROKEN)
def test_a_broken_registration_of_a_system_ends_with_3_and_names_it(
    register: Register, capsys: pytest.CaptureFixture[str], systems: dict[str, str], says: str
) -> None:
    register(RIGHT, systems=systems)

    assert cli.main(["run"]) == 3
    assert says in " ".join(capsys.readouterr().out.split())


@pytest.mark.parametrize("scenarios", [(7,), (RIGHT, RIGHT)], ids=["no scenario", "twice the same name"])
def test_a_broken_registration_of_scenarios_ends_with_3(
    register: Register, capsys: pytest.CaptureFixture[str], scenarios: tuple[object, ...]
) -> None:
    register(*scenarios)

    assert cli.main(["run"]) == 3
    assert_message(capsys.readouterr().err, "till_stories:scenarios")


# Gates and other forms of the report ----------------------------------------------------------------------


@pytest.mark.parametrize(
    ("gate", "code"),
    [
        (("--fail-under", "95"), 0),
        (("--fail-under", "95", "--runs", "3"), 2),
        (("--require", "forward,lost-answer"), 0),
        (("--require", "forward,crash"), 2),  # no recovery function is given
        (("--require", "query"), 2),
        (("--require", "forward"), 0),
        (("--fail-under", "120"), 3),
        (("--require", "forwrad"), 3),
    ],
)
def test_a_gate_decides_the_exit_code(register: Register, gate: tuple[str, ...], code: int) -> None:
    register(RIGHT)

    assert cli.main(["run", *gate]) == code


def test_a_gate_that_was_not_passed_is_reported(
    register: Register, capsys: pytest.CaptureFixture[str]
) -> None:
    register(RIGHT)

    cli.main(["run", "--require", "query"])

    assert_any_message(capsys.readouterr().out.splitlines(), "require query")


def test_known_findings_pass_once_they_are_written(
    register: Register, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    register(WRONG)
    file = tmp_path / "known.toml"

    assert cli.main(["run", "--write-baseline", str(file)]) == 1
    capsys.readouterr()
    assert cli.main(["run", "--baseline", str(file)]) == 0
    assert "(not reviewed yet)" in capsys.readouterr().out


def test_other_forms_of_the_report_are_written(register: Register, tmp_path: Path) -> None:
    register(RIGHT)

    assert cli.main(["run", "--junit", str(tmp_path / "j.xml"), "--markdown", str(tmp_path / "m.md")]) == 0

    assert 'name="till-right"' in (tmp_path / "j.xml").read_text(encoding="utf-8")
    assert "| `till-right` |" in (tmp_path / "m.md").read_text(encoding="utf-8")


def test_the_summary_of_a_step_on_github_is_appended_to(
    register: Register, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    register(RIGHT)
    monkeypatch.setenv("GITHUB_STEP_SUMMARY", str(tmp_path / "step.md"))

    cli.main(["run"])

    assert_message(
        (tmp_path / "step.md").read_text(encoding="utf-8").splitlines()[0], "## sagaproof: ", varying=r"\d+"
    )
