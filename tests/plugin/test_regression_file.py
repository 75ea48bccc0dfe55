"""A file of kept tests: what is in it stays as it is, what is new comes to its end under an own name."""

from dataclasses import replace
from pathlib import Path

import pytest
from tests.messages import assert_message, raises_message

from sagaproof._api.failure import CampaignFailed
from sagaproof._api.registry import scenario
from sagaproof._cli import main as cli
from sagaproof._plugin.regression_file import add_test, append_tests
from sagaproof.errors import UsageError
from sagaproof.machine import replay

ONE = "from a import A\n\n\ndef test_found() -> None:\n    A.replay(1)\n"
OTHER = "from a import A\nfrom b import B\n\n\ndef test_found() -> None:\n    B.replay(2)\n"
OWN = '"""Mine."""\n\nimport os\n\nX = os.sep\n\n\ndef test_found() -> None:\n    assert X\n'


def test_a_new_test_comes_after_all_that_was_there_and_imports_once() -> None:
    text, name = add_test(OWN, ONE)
    text, other = add_test(text, OTHER)
    assert (name, other) == ("test_found_2", "test_found_3")
    assert text.count("from a import A") == 1
    assert text.startswith('"""Mine."""\n\nimport os\nfrom a import A\nfrom b import B\n\nX = os.sep\n')
    assert text.index("assert X") < text.index("A.replay") < text.index("B.replay")
    compile(text, "kept", "exec")


def test_a_saved_test_is_not_saved_twice() -> None:
    text, _ = add_test("", ONE)
    assert add_test(text, ONE.replace("test_found", "test_renamed")) == (text, "")


def test_a_name_that_is_taken_is_replaced_by_force_alone(tmp_path: Path) -> None:
    file = tmp_path / "test_kept.py"
    file.write_text(OWN)
    with raises_message(UsageError, "test_found"):
        append_tests(file, [ONE], name="test_found")
    assert file.read_text() == OWN
    assert append_tests(file, [ONE], name="test_found", force=True) == ["test_found"]
    assert "assert X" not in file.read_text()
    assert "X = os.sep" in file.read_text()


def test_a_file_that_is_not_python_is_left_alone(tmp_path: Path) -> None:
    file = tmp_path / "notes.py"
    file.write_text("not python at all")
    with raises_message(UsageError, "notes.py", "line 1", varying=r"invalid syntax"):
        append_tests(file, [ONE])
    assert file.read_text() == "not python at all"


def test_a_plan_of_a_scenario_is_kept_and_fails(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    file = tmp_path / "test_kept.py"
    line = ["keep", "credit-mail-first", "--plan", "crm.set_ticket_status.1=503"]
    assert cli.main([*line, "--into", str(file)]) == 0, capsys.readouterr().err
    names: dict[str, object] = {}
    exec(file.read_text(), names)
    (test,) = [one for name, one in names.items() if name.startswith("test_")]
    assert callable(test)
    with pytest.raises(CampaignFailed, match="finding"):
        test()


def test_a_plan_that_shows_nothing_is_not_kept(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    file = tmp_path / "test_kept.py"
    assert cli.main(["keep", "credit-runtime", "--plan", "mail.send.1=503", "--into", str(file)]) == 3
    assert_message(capsys.readouterr().err, "mail.send.1=503")
    assert not file.exists()


def test_a_plan_that_meets_nothing_any_more_gives_way_to_single_faults(
    capsys: pytest.CaptureFixture[str],
) -> None:
    whole = scenario("credit-runtime").scripts[0]
    replay("credit-runtime", "mail.send.1=503", replace(whole, name="short", calls=whole.calls[:1]))
    assert_message(capsys.readouterr().out, "mail.send.1=503")
