"""The summary for a pull request: short, whole, and safe whatever the texts hold."""

from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from tests.messages import assert_any_message, assert_message

from sagaproof._report.files import append_summary
from sagaproof._report.findings import finding_key
from sagaproof._report.schema import (
    CellsPart,
    GatePart,
    LocationPart,
    ProblemPart,
    Report,
    SymptomPart,
    TallyPart,
)
from sagaproof._report.text.markdown import BYTES_MAX, as_markdown

TALLY = TallyPart(
    k=1,
    reachable=12,
    bound="exact",
    run=9,
    pruned=2,
    skipped=1,
    audited=0,
    mismatched=0,
    complete=False,
    attempted=True,
    text="",
)


Make = Callable[..., Any]


@pytest.fixture
def scenario(scenario_of: Make) -> Make:
    return partial(scenario_of, tally=(TALLY,), cells=CellsPart(covered=7, coverable=8))


def test_it_says_what_was_covered_of_what(scenario: Make) -> None:
    text = as_markdown(Report(scenarios=(scenario(),)))

    assert_any_message(
        text.splitlines(), "| `shop` | strict | clean | 0 | 7 of 8 | ", 12, "9 run", "2 pruned", "1 skipped"
    )


def test_a_problem_has_its_places_its_fix_and_its_replay_line(scenario: Make, finding_of: Make) -> None:
    found = finding_of()
    place = LocationPart(operation="a.b", file="shop.py", line=7, source="post('/b')")
    problem = ProblemPart(
        id="duplicate-write",
        title="a.b can be applied twice",
        severity="critical",
        locations=(place,),
        plan=found.plan,
        fix="Send a key.",
        findings=(finding_key(found),),
        example=found,
        shows=((SymptomPart(problem="duplicate-write", operation="a.b"),),),
    )
    milder = scenario("first", findings=(finding_of("no-clobber"),))

    text = as_markdown(Report(scenarios=(milder, scenario(findings=(found,), problems=(problem,)))))

    assert (
        "### Critical: a.b can be applied twice\n\n`duplicate-write` in `shop`: said it\n\n"
        "- `shop.py:7` `post('/b')`\n\n**Fix:** Send a key.\n\n```sh\nsagaproof replay shop a.b.1=503\n```"
    ) in text
    assert text.index("### Critical") < text.index("### Medium")


def test_known_problems_are_counted_and_not_shown(scenario: Make, finding_of: Make) -> None:
    found = (finding_of(known="see OPS-7"), finding_of("no-clobber", says="new one"))

    text = as_markdown(Report(scenarios=(scenario(findings=found),)))

    assert "| 2 (1 known) |" in text
    assert_message(text.splitlines()[0], "1 problem", "9 runs")
    assert "new one" in text
    assert "said it" not in text


def test_gates_and_what_is_missing_stand_above_the_findings(scenario: Make, finding_of: Make) -> None:
    gate = GatePart(gate="fail-under", passed=False, text="fail-under: too few")
    one = scenario(findings=(finding_of(),), incomplete=("interrupted",))

    text = as_markdown(Report(scenarios=(one,), gates=(gate,), problems=("torn",)))

    told = [text.index(part) for part in ("✘ fail-under: too few", "torn", "gap: interrupted", "said it")]
    assert told == sorted(told)


def test_a_long_one_is_cut_between_problems_and_says_how_many_are_left(
    scenario: Make, finding_of: Make
) -> None:
    found = tuple(finding_of(f"check-{n}", says="ü" * 300) for n in range(1, 400))

    text = as_markdown(Report(scenarios=(scenario(findings=found),)))

    told = text.count("### Medium")
    assert len(text.encode()) <= BYTES_MAX
    assert_message(text.splitlines()[-1], 399 - told, varying=r"\d+")
    assert text.endswith("\n")
    assert text.count("```") == 2 * told > 50


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("<script>&amp;", "&lt;script\\>&amp;amp;"),
        ("[x](http://e)", "\\[x\\](http://e)"),
        ("a | b", "a \\| b"),
        ("# head", "\\# head"),
        ("`code` *b* _i_", "\\`code\\` \\*b\\* \\_i\\_"),
        ("@everybody", "@<!-- -->everybody"),
        ("two\nlines", "two lines"),
    ],
)
def test_texts_of_the_saga_make_no_markup(scenario: Make, finding_of: Make, text: str, shown: str) -> None:
    assert f"in `shop`: {shown}\n" in as_markdown(
        Report(scenarios=(scenario(findings=(finding_of(says=text),)),))
    )


def test_code_ends_where_it_should_whatever_is_in_it(scenario: Make, finding_of: Make) -> None:
    text = as_markdown(Report(scenarios=(scenario("a`|b", findings=(finding_of(replay="x ``` y"),)),)))

    assert "| ``a`\\|b`` |" in text
    assert "````sh\nx ``` y\n````" in text


def test_the_summary_of_a_step_is_appended_to(tmp_path: Path) -> None:
    file = tmp_path / "summary.md"
    file.write_text("before\n", encoding="utf-8")

    assert append_summary(file, "## one\n") == ""
    assert append_summary(file, "## two\n") == ""

    assert file.read_text(encoding="utf-8") == "before\n## one\n\n## two\n\n"


def test_a_summary_that_would_be_too_long_is_left_as_it_was(tmp_path: Path) -> None:
    file = tmp_path / "summary.md"
    file.write_bytes(b"x" * 1024 * 1024)

    assert_message(append_summary(file, "## one\n"), file, 8)
    assert file.stat().st_size == 1024 * 1024


def test_a_summary_for_which_there_is_no_room_on_the_disk_leaves_the_file_as_it_was(tmp_path: Path) -> None:
    file = tmp_path / "summary.md"
    file.write_text("before\n", encoding="utf-8")
    resource = pytest.importorskip("resource", reason="needs a POSIX system")
    soft, hard = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (10, hard))
    try:
        problem = append_summary(file, "## one\n")
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, (soft, hard))

    assert_message(problem, "8")
    assert file.read_text(encoding="utf-8") == "before\n"


def test_a_summary_that_cannot_be_written_is_reported(tmp_path: Path) -> None:
    assert_message(append_summary(tmp_path / "nowhere" / "summary.md", "## one\n"), "summary.md")
