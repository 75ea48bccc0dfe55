"""Files and plans give the same result however they were saved, and are refused beyond the limits."""

import json
from datetime import date

import pytest
from tests.messages import assert_message, raises_message

from sagaproof import Plan
from sagaproof._api.options import read_project_options
from sagaproof._cli.keep import regression_tests
from sagaproof._cli.main import main
from sagaproof._input import DEPTH_MAX, REPORT_BYTES_MAX, parse_json, parse_toml
from sagaproof._model.finding import Finding, FindingKey
from sagaproof._model.point import Phase, PointClass
from sagaproof._model.script import OPAQUE
from sagaproof._plugin.regression_file import append_tests
from sagaproof._report.baseline import Known
from sagaproof._report.baseline_file import read_known, write_known
from sagaproof._report.build.finding import finding_part
from sagaproof._report.formatting import PathShortener
from sagaproof._report.json_file import as_json
from sagaproof._report.schema import Report
from sagaproof._scaffold.settings import add_pythonpath, add_sagaproof_table, read_config
from sagaproof._search.expected_findings import compare
from sagaproof.errors import PlanError, UsageError
from sagaproof.machine import recorded

PLAN = "billing.reverse_credit.1:2@1=503/all,mail.send.1=503"
UNDO = PointClass("billing.reverse_credit", Phase.UNDO, "retry", "after-pivot")
SEND = PointClass("mail.send", Phase.FORWARD, "first", "pivot")
FINDING = Finding(FindingKey("applied-once", (UNDO, SEND), None), Plan.parse(PLAN), OPAQUE, "", "", ())
DAY = date(2099, 1, 1)


def report_of(path):
    if main(["report", str(path), "--out", str(path.with_suffix(".out"))]) == 3:
        raise UsageError("refused")
    return json.loads(path.with_suffix(".out").read_text())["version"]


def kept(path):
    append_tests(path, ["def test_b():\n    pass\n"])
    return path.read_text(encoding="utf-8")


# File name, text, reader, result.
FILES = {
    "baseline": (
        "known.toml",
        '[[known]]\ncheck = "c"\nreason = "Grüße"\nexpires = 2099-01-01\n',
        read_known,
        [Known("c", "Grüße", DAY)],
    ),
    "settings": (
        "pyproject.toml",
        '[tool.sagaproof]\nreport = "Grüße"\n',
        lambda path: read_project_options(path.parent).report,
        "Grüße",
    ),
    "init": (
        "pyproject.toml",
        "[tool.sagaproof] # Grüße",
        lambda path: add_sagaproof_table(path, read_config(path)),
        "[tool.sagaproof] # Grüße",
    ),
    "run": (
        "run.json",
        '[\n{"tool": "t", "args": {"a": "Grüße"}}]',
        lambda path: recorded(path).calls[0].args,
        {"a": "Grüße"},
    ),
    "expected": (
        "expected.json",
        '{"findings": [\n{"check": "Grüße", "where": [], "claim": null}]}',
        lambda path: compare([], path).missing,
        ("Grüße [no fault] no claim",),
    ),
    "report": ("report.json", as_json(Report(version="Grüße")), report_of, "Grüße"),
    "machines": (
        "machines.json",
        json.dumps([{"findings": [{"plan": PLAN, "program": "Grüße"}]}], ensure_ascii=False),
        lambda path: regression_tests(str(path), ", ".join(reversed(PLAN.split(","))), None),
        ["Grüße"],
    ),
    "kept": ("test_kept.py", "# Grüße\n", kept, "# Grüße\n\n\ndef test_b():\n    pass\n"),
}


@pytest.mark.parametrize("kind", FILES)
def test_a_byte_order_mark_and_crlf_change_nothing(tmp_path, kind):
    name, text, read, result = FILES[kind]
    (tmp_path / name).write_bytes(("\ufeff" + text.replace("\n", "\r\n")).encode())
    assert read(tmp_path / name) == result


@pytest.mark.parametrize("kind", FILES)
def test_utf_16_is_refused_with_the_cause(tmp_path, capsys, kind):
    name, text, read, _ = FILES[kind]
    (tmp_path / name).write_text(text, encoding="utf-16")
    with pytest.raises(UsageError) as caught:
        read(tmp_path / name)
    assert "save it as UTF-8" in f"{caught.value}{capsys.readouterr().err}"


@pytest.mark.parametrize("kind", FILES)
@pytest.mark.parametrize(
    ("flaw", "named"),
    [("encoding", "UTF-8"), ("size", "MiB"), ("nesting", "nested")],
)
def test_a_file_beyond_the_limits_is_refused(tmp_path, capsys, kind, flaw, named):
    name, text, read, _ = FILES[kind]
    path = tmp_path / name
    deep = ("" if name.endswith("json") else "a = ") + "[" * 100_000
    path.write_text(deep if flaw == "nesting" else text, encoding="cp1252")
    if flaw == "size":
        with path.open("ab") as file:
            file.truncate(REPORT_BYTES_MAX + 1)
    with pytest.raises(UsageError) as caught:
        read(path)
    assert_message(f"{caught.value}{capsys.readouterr().err}", named, varying="too many nested parentheses")


@pytest.mark.parametrize(
    ("parse", "text"),
    [
        (parse_json, lambda n: "[" * n + "]" * n),
        (parse_toml, lambda n: "a = " + "[" * (n - 1) + "]" * (n - 1)),
        (parse_toml, lambda n: ".".join("a" * n) + " = 1"),
    ],
)
def test_the_limit_of_nesting_is_exact(parse, text):
    assert parse(text(DEPTH_MAX))
    with raises_message(ValueError, "100"):
        parse(text(DEPTH_MAX + 1))


def test_a_very_long_key_is_refused():
    with pytest.raises(ValueError, match="nested"):
        parse_toml("a." * 1_000_000 + "a = 1")


@pytest.mark.parametrize(
    "text",
    [
        "",
        "# only a comment",
        "tool.ruff.fix = true\n[project]\nname = 'x'\n",
        "[tool]\nruff.fix = true\n",
        "[tool.ruff] # ours\r\nfix = true\r\n\r\n[project]\r\n\r\n[tool.mypy]\r\nstrict = true",
        "[tool.ruff]\n[[tool.mypy.overrides]]\nmodule = 'a'\n",
    ],
)
def test_init_adds_its_table_to_any_layout_and_changes_no_other_setting(tmp_path, text):
    changed = add_sagaproof_table(tmp_path / "pyproject.toml", text)
    expected = parse_toml(text)
    expected.setdefault("tool", {})["sagaproof"] = {"faults": 2}
    assert parse_toml(changed) == expected
    assert changed.startswith(text.rstrip())
    assert changed.count("\r\n") == (changed.count("\n") if "\r" in text else 0)


@pytest.mark.parametrize(
    "text",
    [
        "[tool.pytest.ini_options]\nx = 1\n[project]\n[tool.mypy]\n",
        "[tool.mypy]\n[project]\n[tool.pytest]\nini_options.x = 1\n",
        "[tool.pytest]\nini_options = { x = 1 }\n",
    ],
)
def test_init_adds_pythonpath_to_any_layout(tmp_path, text):
    (changed,) = add_pythonpath(tmp_path, text, 'it"s').values()
    expected = parse_toml(text)
    expected["tool"]["pytest"]["ini_options"]["pythonpath"] = ['it"s']
    assert parse_toml(changed) == expected


def test_brackets_in_strings_and_comments_are_not_nesting():
    many = "[{." * 200
    assert parse_json(json.dumps([f'"\\{many}'])) == [f'"\\{many}']
    text = f'# {many}\na = \'{many}\'\nb = "\\"{many}"\nc = \'\'\'\n\'{many}\'\'\'\nd = """\n"{many}"""\n'
    assert parse_toml(text) == {"a": many, "b": f'"{many}', "c": f"'{many}", "d": f'"{many}'}


def test_nesting_in_data_and_in_arguments_is_refused():
    args = {}
    args["self"] = args
    for deep in (args, "[" * 100_000):
        with raises_message(UsageError, "100"):
            recorded([{"tool": "t", "args": deep}])


@pytest.mark.parametrize("text", ["mail.send." + "1" * 5000 + "=503", "mail.send.1=503," * 100_000], ids=len)
def test_a_plan_beyond_the_limit_is_refused_briefly(text):
    with raises_message(PlanError, "4000") as caught:
        Plan.parse(text)
    assert len(str(caught.value)) < 250


TYPED = "\ufeff mail.send.1 = 503,\n\tbilling.reverse_credit.1 : 2 @ 1 =\u00a0503 / all "


def test_spaces_and_order_in_a_plan_change_nothing():
    assert str(Plan.parse(TYPED)) == PLAN


@pytest.mark.parametrize(
    ("narrowed", "fits"),
    [
        ({"plan": TYPED}, True),
        ({"where": f" {SEND}+{UNDO}"}, True),
        ({"plan": "mail.send.1=503"}, False),
        ({"plan": "no plan"}, False),
        ({"where": str(SEND)}, False),
    ],
)
def test_spaces_and_order_in_a_baseline_entry_change_nothing(narrowed, fits):
    found = finding_part(FINDING, "it", PathShortener(stable=True))
    assert Known("applied-once", "r", DAY, **narrowed).fits(found, "it") is fits


def test_spaces_and_order_in_expected_findings_change_nothing(tmp_path):
    row = {"claim": None, "where": [f"{SEND} ", f" {UNDO}"], "check": "applied-once "}
    (tmp_path / "expected.json").write_text(json.dumps({"findings": [row]}))
    assert compare([FINDING], tmp_path / "expected.json").met


HEAD = "# Owned by the payments team.\n"
FIRST = '[[known]]\ncheck = "a"\nreason = "r"\nexpires = 2099-01-01\n'
KEPT = """
# Agreed with Kim.
[[ known ]]  # see OPS-7
reason = '''
[[known]]
# no comment'''
  # until the new template is there
expires = 2099-01-01 # not later
check = 'b'
"""
GONE = '\n# About c only.\n[[known]]\ncheck = "c" # and this\nreason = "r"\nexpires = 2099-01-01\n'
TAIL = "\n# Review all of these in May.\n"


@pytest.mark.parametrize("newline", ["\n", "\r\n"])
@pytest.mark.parametrize(
    ("keep", "left"),
    [
        ("abc", HEAD + FIRST + KEPT + GONE + TAIL),
        ("ab", HEAD + FIRST + KEPT + TAIL),
        ("b", HEAD + KEPT + TAIL),
        ("", HEAD + TAIL),
    ],
    ids=["all", "two", "one", "none"],
)
def test_rewriting_a_baseline_keeps_its_comments(tmp_path, newline, keep, left):
    path = tmp_path / "known.toml"
    path.write_text(HEAD + FIRST + KEPT + GONE + TAIL, newline=newline)
    write_known(path, Report(), [one for one in read_known(path) if one.check in keep], DAY, path)
    assert path.read_bytes().decode() == left.replace("[[ known ]]", "[[known]]").replace("\n", newline)


def test_rewriting_an_inline_array_keeps_entries_and_comments(tmp_path):
    path = tmp_path / "known.toml"
    path.write_text('# Ours.\nknown = [\n {check = "a", reason = "#7", expires = 2099-01-01}, # soon\n]\n')
    before = path.read_text()
    write_known(path, Report(), read_known(path), DAY, path)
    assert path.read_text() == before

    other = Known("b", "r", DAY)
    write_known(path, Report(), [other], DAY, path)
    assert read_known(path) == [other]
    assert path.read_text().startswith("# Ours.\n")
