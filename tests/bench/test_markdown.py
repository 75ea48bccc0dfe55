"""Tables are written where they belong, below the commit that was measured."""

import subprocess

import pytest
from tests.bench.markdown import with_part
from tests.bench.provenance import measured_commit, with_commit

pytestmark = pytest.mark.soak

PAGE = "Text.\n\n<!-- first -->\nold\n<!-- end -->\n\n<!-- second -->\n<!-- end -->\n"


def test_a_table_without_a_place_on_the_page_is_an_error():
    with pytest.raises(LookupError, match="<!-- gone -->"):
        with_part(PAGE, "gone", "text")
    with pytest.raises(LookupError, match="<!-- gone -->"):
        with_commit(PAGE, ["gone"], "aaaaaaa")


def test_a_new_measurement_replaces_the_commit_of_its_own_table_only():
    page = with_commit(PAGE, ["first", "second"], "aaaaaaa")
    page = with_commit(with_part(page, "first", "new"), ["first"], "bbbbbbb")

    assert page == (
        "Text.\n\nMeasured at commit bbbbbbb.\n<!-- first -->\n\nnew\n\n<!-- end -->\n\n"
        "Measured at commit aaaaaaa.\n<!-- second -->\n<!-- end -->\n"
    )


def test_a_partial_measurement_keeps_the_earlier_commits():
    page = PAGE
    for commit in ("aaaaaaa", "bbbbbbb", "bbbbbbb"):
        page = with_commit(page, ["first"], commit, partly=True)

    assert "Text.\n\nMeasured at commits aaaaaaa, bbbbbbb.\n<!-- first -->\n" in page


def test_uncommitted_code_is_not_attributed_to_the_commit(tmp_path):
    git = ["git", "-C", tmp_path, "-c", "user.name=Test", "-c", "user.email=test@example.com"]
    subprocess.run([*git, "init", "--quiet"], check=True)
    subprocess.run([*git, "commit", "--quiet", "--allow-empty", "--no-gpg-sign", "-m", "Start"], check=True)
    (tmp_path / "README.md").write_text("A table was updated.")
    commit = measured_commit(tmp_path)
    assert len(commit) == 7

    (tmp_path / "harness").mkdir()
    (tmp_path / "harness" / "faster.py").write_text("")
    assert measured_commit(tmp_path) == f"{commit} (modified)"
