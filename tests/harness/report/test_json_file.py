"""A report is read back as it was written, and nothing else is taken for one."""

import json
import re
from pathlib import Path

import pytest
from tests.messages import assert_message, raises_message

from sagaproof._report.json_file import as_json, from_json
from sagaproof._report.schema import Report
from sagaproof.errors import UsageError

RELEASED = Path(__file__).parents[2] / "compat" / "data"


def test_a_report_comes_back_as_it_was(report: Report) -> None:
    assert from_json(as_json(report)) == report


def test_the_schema_is_named_first(report: Report) -> None:
    assert next(iter(json.loads(as_json(report)).items())) == ("schema", "sagaproof-report/4")


def assert_contains(written, stored):
    """Assert that `written` has every value of `stored`. Its objects may have more keys."""
    if isinstance(stored, dict):
        for key, value in stored.items():
            assert_contains(written[key], value)
    elif isinstance(stored, list):
        for written_item, stored_item in zip(written, stored, strict=True):
            assert_contains(written_item, stored_item)
    else:
        assert written == stored


@pytest.mark.parametrize("folder", ["project", "06c6c12"], ids=["without problems", "with problems"])
def test_version_2_is_read_and_written_as_the_current_one_without_loss(folder):
    text = (RELEASED / folder / "saved" / "report.json").read_text(encoding="utf-8")
    stored = json.loads(text)
    assert stored.pop("schema") == "sagaproof-report/2"

    written = json.loads(as_json(from_json(text)))

    assert written["schema"] == "sagaproof-report/4"
    assert_contains(written, stored)


def test_a_gate_of_version_3_keeps_its_result_and_text():
    gate = {"gate": "fail-under", "passed": True, "text": "met by the explored tests only"}
    stored = {"schema": "sagaproof-report/3", "gates": [gate | {"omits_machines": True}]}

    assert json.loads(as_json(from_json(json.dumps(stored))))["gates"] == [gate]


@pytest.mark.parametrize(
    ("text", "named"),
    [
        ("", "empty"),
        ("[]", "schema"),
        ("{}", "schema"),
        ("<html>", "JSON"),
        ("[" * 100_000, "100"),
        ('{"schema": "junit/1"', "JSON"),
        ('{"schema": "junit/1"}', "'junit/1'"),
        ('{"schema": 3}', "3"),
        ('{"schema": "sagaproof-report/2", "scenarios": ]}', "line 1, column 47"),
        ('{"schema": "sagaproof-report/2", "runs": ' + "[" * 100_000, "100"),
        ('{"schema": "sagaproof-report/0"}', "'sagaproof-report/0'"),
        ('{"schema": "sagaproof-report/2", "scenarios": [{"name": 1}]}', "scenarios.0.name"),
        ('{"schema": "sagaproof-report/2", "extra": 1}', "extra"),
    ],
)
def test_other_text_is_refused_with_its_place(text: str, named: str) -> None:
    with raises_message(UsageError, named, varying=r"(Input should|Extra inputs)[^(]*") as caught:
        from_json(text, where="part a")
    assert "(part a)" in str(caught.value)


def test_a_report_is_torn_wherever_it_breaks_off(report: Report) -> None:
    text = as_json(report.model_copy(update={"version": 'a "\\ \x07 name'})).rstrip()
    messages = set()
    for end in (*range(1, 400), *range(400, len(text), 97), *range(len(text) - 50, len(text))):
        with pytest.raises(UsageError) as caught:
            from_json(text[:end], where="part a")
        messages.add(re.sub(r"\d+", "<line>", str(caught.value)))
    [message] = messages
    assert_message(message, "<line>", "part a")


def test_a_byte_order_mark_is_ignored(report: Report) -> None:
    assert from_json(f"\ufeff{as_json(report)}") == report
