"""A report and a baseline that `pytest --saga-audit` of 0.4.0 has written still open whole.

The report's white space was removed. The baseline has been given a reason and a later date.
"""

import json
from html import unescape
from pathlib import Path

from tests.harness.report.test_json_file import assert_contains

from sagaproof._cli import main as cli
from sagaproof._report.json_file import as_json, from_json

FOLDER = Path(__file__).with_name("stored_audit")
REPORT = FOLDER / "report.json"


def test_no_value_is_lost():
    text = REPORT.read_text("utf-8")
    (stored,) = json.loads(text)["scenarios"]
    (written,) = json.loads(as_json(from_json(text)))["scenarios"]

    for name in ("problems", "findings", "failures", "checks"):
        assert stored[name]
        assert_contains(written[name], stored[name])


def test_each_format_shows_the_problem_with_its_guess(tmp_path, capsys):
    (problem,) = json.loads(REPORT.read_text("utf-8"))["scenarios"][0]["problems"]
    page, summary = tmp_path / "report.html", tmp_path / "report.md"

    assert cli.main(["report", str(REPORT), f"--html={page}", f"--markdown={summary}"]) == 1

    html, markdown = unescape(page.read_text("utf-8")), summary.read_text("utf-8")
    for text in (capsys.readouterr().out, html, markdown):
        assert problem["id"] in text
        assert problem["keep"] in text
        assert "mail is assumed to raise" in text
    for text in (html, markdown):
        assert "(if it writes)" in text
        assert "(on canned responses)" in text
    assert "the audit applied only its rules" in html


def test_the_baseline_accepts_the_problem():
    assert cli.main(["report", str(REPORT), f"--baseline={FOLDER / 'known.toml'}"]) == 0


def test_the_rule_that_found_it_is_explained():
    (finding, *_) = json.loads(REPORT.read_text("utf-8"))["scenarios"][0]["findings"]

    assert finding["check"] == "orphan"
    assert cli.main(["explain", finding["check"]]) == 0
