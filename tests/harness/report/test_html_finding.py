"""Finding cards: the outcome, the highlighted difference and the swim lanes."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from tests.harness.report.browser.made_finding import finding
from tests.messages import assert_message
from tests.seeds import property_settings

from sagaproof._report.html.finding import contrast, lanes, outcome_text, short_timeline
from sagaproof._report.schema import ErrorPart, Step, ToldPart

FINDING = finding(1, 0, "mail.send.1=503")


def test_the_outcome_is_what_the_saga_reported_or_raised() -> None:
    assert FINDING.told is not None
    assert_message(outcome_text(FINDING.told), "'compensated'", "support.py:90")
    error = ErrorPart(type="ReadTimeout", text="timed out", number=4)
    told = ToldPart(claim="raised", how="raised", where="a.py:1", errors=(error,), cases=())
    assert_message(outcome_text(told), "ReadTimeout: timed out", "a.py:1")


def test_a_long_timeline_is_shortened_but_keeps_clock_jumps_and_the_end() -> None:
    calls = [Step(kind="call", at=0, what="crm.get", operation="crm.get", number=n) for n in range(1, 41)]
    jump, end = Step(kind="slept", at=0, what="jump"), Step(kind="ended", at=0, what="end")
    found = short_timeline(FINDING.model_copy(update={"timeline": (*calls[:20], jump, *calls[20:], end)}))
    assert [(row.omitted, row.step.number or row.step.what) for row in found.rows] == [
        (0, 1),
        (0, 2),
        (18, "jump"),
        (19, 40),
        (0, "end"),
    ]


TEXTS = st.text(alphabet="ab ;.", max_size=12)


@pytest.mark.parametrize(
    ("one", "other", "differs"),
    [
        ("told 503; not applied", "told ok; not applied", ("503", "ok")),
        ("told ok; applied twice", "told ok; applied", (" twice", "")),
        ("said no", "said no", ("", "")),
        ("nothing more", "told ok", ("nothing more", "told ok")),
        ("a a", "a", (" a", "")),
    ],
)
def test_differences_are_marked(one: str, other: str, differs: tuple[str, str]) -> None:
    here, there = contrast(one, other)
    assert (here.differs, there.differs) == differs


@property_settings(100)
@given(TEXTS, TEXTS)
def test_both_texts_are_whole_and_alike_outside_of_the_mark(one: str, other: str) -> None:
    here, there = contrast(one, other)
    assert "".join(here) == one
    assert "".join(there) == other
    assert (here.before, here.after) == (there.before, there.after)


def test_systems_stand_in_the_order_in_which_the_run_came_to_them() -> None:
    assert lanes(FINDING).systems == ("billing", "ledger", "mail", "crm", "desk")


def test_each_call_is_in_the_lane_of_its_system_and_the_end_in_none() -> None:
    found = lanes(FINDING)
    for row in found.rows:
        if row.lane is None:
            assert row.step.kind in {"died", "restarted", "ended"}
        else:
            assert row.step.operation.startswith(f"{found.systems[row.lane]}.")


def test_an_effect_whose_response_was_an_error_is_a_gap() -> None:
    assert [row.step.number for row in lanes(FINDING).rows if row.unreported] == [4]


def test_the_step_that_the_passing_plan_names_is_where_the_runs_diverge() -> None:
    assert [row.step.number for row in lanes(FINDING).rows if row.diverges] == [4]


def test_a_passing_plan_whose_step_the_timeline_folds_marks_nothing() -> None:
    assert FINDING.twin is not None
    other = FINDING.model_copy(update={"twin": FINDING.twin.model_copy(update={"step": "9 elsewhere"})})
    assert not any(row.diverges for row in lanes(other).rows)
    assert not any(row.diverges for row in lanes(FINDING.model_copy(update={"twin": None})).rows)


def test_a_store_of_the_saga_has_a_lane_and_its_agent_has_none() -> None:
    steps = (
        Step(kind="asked", at=0, what="agent, step 1: pay", told="ok"),
        Step(kind="noted", at=0, what="journal.append.1", operation="journal.append", happened="written"),
    )
    found = lanes(FINDING.model_copy(update={"timeline": steps, "twin": None}))
    assert found.systems == ("journal",)
    assert [row.lane for row in found.rows] == [None, 0]
    assert found.rows[1].text == "written"
