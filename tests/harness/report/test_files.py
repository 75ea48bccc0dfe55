"""Reports are written atomically, and partial reports are combined in a stable order."""

from pathlib import Path

import pytest
from tests.messages import raises_message
from tests.stdlib_patches import patch_for_sagaproof

from sagaproof._report.files import merge_parts, write_atomically, write_part, write_reports
from sagaproof._report.json_file import from_json
from sagaproof._report.schema import Report
from sagaproof.errors import UsageError


def names(folder: Path) -> list[str]:
    return sorted(path.name for path in folder.iterdir())


def test_each_format_is_a_file(report: Report, tmp_path: Path) -> None:
    paths = write_reports(report, tmp_path / "deep" / "down")
    assert [path.name for path in paths] == ["report.json", "report.html", "console.txt"]
    assert names(tmp_path / "deep" / "down") == sorted(path.name for path in paths)
    assert from_json(paths[0].read_text(encoding="utf-8")) == report


@pytest.mark.parametrize("interruption", [KeyboardInterrupt, OSError(28, "No space left on device", "x")])
def test_a_failed_write_leaves_the_old_report(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, interruption: BaseException | type[BaseException]
) -> None:
    one, other = tmp_path / "a", tmp_path / "b"
    write_atomically({one: "old", other: "old"})

    def stop(_: int) -> None:
        raise interruption

    patch_for_sagaproof(monkeypatch, "os.fsync", stop)
    with pytest.raises((KeyboardInterrupt, UsageError)):
        write_atomically({one: "new", other: "new"})
    assert names(tmp_path) == ["a", "b"]
    assert (one.read_text(), other.read_text()) == ("old", "old")


def test_a_failure_between_two_files_leaves_no_draft(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def stop(draft: Path, target: Path) -> Path:
        raise OSError(13, f"Permission denied for {draft.name}", str(target))

    patch_for_sagaproof(monkeypatch, Path, "replace", stop)
    with pytest.raises(UsageError, match="Permission denied"):
        write_atomically({tmp_path / "a": "x"})
    assert names(tmp_path) == []


def test_a_folder_that_is_a_file_is_refused_with_advice(report: Report, tmp_path: Path) -> None:
    (tmp_path / "reports").write_text("")
    with raises_message(UsageError, "report.json"):
        write_reports(report, tmp_path / "reports")


@pytest.fixture
def parts(report: Report) -> dict[str, Report]:
    one = report.scenarios[0]
    return {name: Report(scenarios=(one.model_copy(update={"name": name}),)) for name in "cab"}


def test_parts_come_together_by_name_whoever_wrote_first(tmp_path: Path, parts: dict[str, Report]) -> None:
    for order in ("cab", "bca"):
        for name in order:
            write_part(parts[name], tmp_path / order)
    merged = merge_parts(tmp_path / "cab")
    assert [scenario.name for scenario in merged.scenarios] == ["a", "b", "c"]
    assert merged == merge_parts(tmp_path / "bca")
    assert merged.problems == ()


def test_the_same_scenario_again_replaces_its_part(tmp_path: Path, parts: dict[str, Report]) -> None:
    assert write_part(parts["a"], tmp_path) == write_part(parts["a"], tmp_path)
    assert len(merge_parts(tmp_path).scenarios) == 1


def test_a_torn_part_is_named_and_the_others_are_kept(tmp_path: Path, parts: dict[str, Report]) -> None:
    write_part(parts["a"], tmp_path)
    torn = write_part(parts["b"], tmp_path)
    torn.write_bytes(torn.read_bytes()[:200])
    merged = merge_parts(tmp_path)
    assert [scenario.name for scenario in merged.scenarios] == ["a"]
    assert len(merged.problems) == 1
    assert torn.name in merged.problems[0]
    assert merged.exit_code == 3


def test_a_part_that_is_not_text_is_named(tmp_path: Path) -> None:
    (tmp_path / "x.part.json").write_bytes(b"\xff\xfe")
    assert "x.part.json" in merge_parts(tmp_path).problems[0]


def test_a_part_whose_writer_was_killed_is_named(tmp_path: Path) -> None:
    (tmp_path / ".x.part.json.42.part").write_text("{")
    assert "is incomplete" in merge_parts(tmp_path).problems[0]


def test_no_folder_gives_an_empty_report(tmp_path: Path) -> None:
    assert merge_parts(tmp_path / "none") == Report()
