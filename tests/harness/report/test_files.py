"""Reports are written atomically, and partial reports are combined in a stable order."""

from pathlib import Path

import pytest
from tests.messages import raises_message
from tests.stdlib_patches import patch_for_sagaproof

from sagaproof._report.files import merge_reports, write_atomically, write_reports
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


def test_parts_come_together_by_name_whoever_was_first(parts: dict[str, Report]) -> None:
    merged = merge_reports([parts[name] for name in "cab"])
    assert [scenario.name for scenario in merged.scenarios] == ["a", "b", "c"]
    assert merged == merge_reports([parts[name] for name in "bca"])
    assert merged.problems == ()
