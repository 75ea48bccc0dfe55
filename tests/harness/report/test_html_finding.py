"""Finding cards: the summary, the highlighted difference and the swim lanes."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st
from tests.harness.report.browser.made_finding import finding
from tests.seeds import property_settings

from sagaproof._report.html.finding import contrast, lanes, summarize
from sagaproof._report.schema import ErrorPart, Step, ToldPart

FINDING = finding(1, 0, "mail.send.1=503")


def test_it_has_the_claim_what_stands_the_reason_and_the_rule() -> None:
    found = summarize(FINDING)
    assert found.claim == "it said 'compensated' at support.py:90"
    assert found.contradictions == (
        "billing.issue_credit cr_1 (2500.00 usd) of step 2 still stands, and no open case names it",
    )
    assert found.because == FINDING.because
    assert found.rule == "A compensation that fails is raised or escalated."


def test_a_check_of_the_user_has_no_rule_to_show() -> None:
    assert summarize(FINDING.model_copy(update={"check": "own-check"})).rule == ""


def test_an_error_is_what_a_saga_said_that_raised() -> None:
    error = ErrorPart(type="ReadTimeout", text="no answer", number=4)
    told = ToldPart(claim="raised", how="raised", where="a.py:1", errors=(error,), cases=())
    assert (
        summarize(FINDING.model_copy(update={"told": told})).claim
        == "it raised ReadTimeout: no answer at a.py:1"
    )


def test_where_nothing_stands_the_world_contradicts() -> None:
    bare = FINDING.model_copy(update={"residue": ()})
    assert summarize(bare).contradictions[0] == "billing.credits[cr_0] is there, was not there at the start"
    row = bare.world_diff[0].model_copy(update={"field": "status", "after": "open", "fault_free": "solved"})
    completed = bare.model_copy(update={"claim": "completed", "world_diff": (row,)})
    assert summarize(completed).contradictions == (
        "billing.credits[cr_0].status is open, without faults solved",
    )


def test_many_contradictions_are_counted_and_not_all_listed() -> None:
    found = summarize(FINDING.model_copy(update={"residue": FINDING.residue * 7})).contradictions
    assert len(found) == 5
    assert found[-1].startswith("and 3 more")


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
def test_what_is_not_alike_is_marked(one: str, other: str, differs: tuple[str, str]) -> None:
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


def test_an_effect_whose_answer_was_an_error_is_a_gap() -> None:
    assert [row.step.number for row in lanes(FINDING).rows if row.unreported] == [4]


def test_the_step_that_the_twin_names_is_where_the_runs_part() -> None:
    assert [row.step.number for row in lanes(FINDING).rows if row.diverges] == [4]


def test_a_twin_whose_step_the_timeline_folds_marks_nothing() -> None:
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
