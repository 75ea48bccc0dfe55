"""`./dev bench` stores and publishes what it measures. The measurements are replaced here."""

import subprocess

import pytest
from tests.bench import command, page, results
from tests.bench.provenance import measured_commit
from tests.bench.sections import TABLES

FIGURES = {
    "levels": {"bugs": 3, "found": {"basic": 1, "strict": 3}},
    "controls": {"controls": 2, "false_alarms": ["REF"]},
}


def test_the_published_figures_are_those_of_the_stored_results():
    texts = page.texts(results.load())

    stale = [path.name for path, text in texts.items() if path.read_text(encoding="utf-8") != text]
    assert not stale, "Run: ./dev bench --pages"


@pytest.fixture
def bench(tmp_path, monkeypatch):
    """Return a function that runs the command at a commit. Only the sections in `FIGURES` succeed."""
    files = [
        (results, "FILE", "{}"),
        (page, "README", "<!-- levels -->\n<!-- end -->\n"),
        (page, "MANUAL", "".join(f"Method.\n<!-- {name} -->\n<!-- end -->\n" for name in TABLES)),
    ]
    for module, name, text in files:
        (tmp_path / name).write_text(text, encoding="utf-8")
        monkeypatch.setattr(module, name, tmp_path / name)
    monkeypatch.setenv("BENCH_BEGAN", "0")
    monkeypatch.setattr(command, "in_fresh_process", FIGURES.__getitem__)
    monkeypatch.setattr(command, "hardware", lambda: "an abacus")

    def run(*arguments, commit="aaaaaaa"):
        monkeypatch.setattr(command, "measured_commit", lambda: commit)
        return command.main(arguments)

    return run


def test_a_section_that_fails_loses_none_of_the_others(bench, capsys):
    assert bench("detection") == 1

    assert {name: result["figures"] for name, result in results.load().items()} == FIGURES
    assert "to repeat them: ./dev bench strategies\n" in capsys.readouterr().out
    assert "1 of 3 at `basic`, 3 of 3 at `strict` (measured at aaaaaaa)" in page.README.read_text("utf-8")
    assert "false alarm |\n\nMeasured at aaaaaaa on an abacus.\n" in page.MANUAL.read_text("utf-8")


def test_a_section_that_is_measured_alone_changes_only_its_own_commit(bench):
    bench("levels", "controls")

    assert bench("controls", commit="bbbbbbb") == 0

    manual = page.MANUAL.read_text("utf-8")
    assert "| 1 of 3 bugs | aaaaaaa on an abacus |" in manual
    assert "| 1 of 2 with a false alarm | bbbbbbb on an abacus |" in manual
    assert manual.endswith("Method.\n<!-- kills -->\n<!-- end -->\n")


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["levels", "grwoth"], "there is no section 'grwoth'. The sections are levels, "),
        (["--pages", "levels"], "takes no section"),
    ],
)
def test_bad_arguments_are_refused_before_anything_is_measured(bench, arguments, message, capsys):
    with pytest.raises(SystemExit, match="2"):
        bench(*arguments)

    assert message in capsys.readouterr().err
    assert results.load() == {}


def test_a_page_without_its_part_is_an_error_before_anything_is_measured(bench):
    page.README.write_text("No markers.", encoding="utf-8")

    with pytest.raises(LookupError, match="<!-- levels -->"):
        bench("controls")
    assert results.load() == {}


def test_uncommitted_code_is_not_attributed_to_the_commit(tmp_path):
    git = ["git", "-C", tmp_path, "-c", "user.name=Test", "-c", "user.email=test@example.com"]
    subprocess.run([*git, "init", "--quiet"], check=True)
    subprocess.run([*git, "commit", "--quiet", "--allow-empty", "--no-gpg-sign", "-m", "Start"], check=True)
    (tmp_path / "tests" / "bench").mkdir(parents=True)
    (tmp_path / "tests" / "bench" / "results.json").write_text("{}", encoding="utf-8")
    commit = measured_commit(tmp_path)
    assert "modified" not in commit

    (tmp_path / "harness").mkdir()
    (tmp_path / "harness" / "faster.py").touch()
    assert measured_commit(tmp_path) == f"{commit} (modified)"
