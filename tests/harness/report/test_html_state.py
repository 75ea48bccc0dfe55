"""Only real differences in the final state are marked as wrong."""

from typing import Any

from tests.harness.report.browser.made_finding import finding
from tests.messages import assert_message

from sagaproof._report.html.state import Leftover, leftovers, state_rows
from sagaproof._report.schema import FindingPart, WorldRow

FINDING = finding(1, 0, "mail.send.1=503")
ESCALATED = (FINDING.residue[0].model_copy(update={"named": True}),)


def credit(key: str, **fields: Any) -> dict[str, Any]:
    return {"id": key, "amount": 5, "created_at": 1, **fields}


def row(key: str, after: Any, fault_free: Any, **fields: Any) -> WorldRow:
    defaults = {"field": "", "before": None, "changed": after is not None, "differs": after != fault_free}
    return WorldRow(
        system="billing", table="credits", key=key, after=after, fault_free=fault_free, **defaults | fields
    )


def run(claim: str, *rows: WorldRow, **fields: Any) -> FindingPart:
    return FINDING.model_copy(update={"claim": claim, "world_diff": rows, **fields})


def wrong(found: FindingPart) -> list[tuple[str, str]]:
    return [(one.row.key, line.text) for one in state_rows(found) for line in one.lines if line.is_wrong]


def test_an_uncompensated_effect_is_wrong() -> None:
    text = "billing.issue_credit cr_1 (2500.00 usd) (call 2) was neither compensated nor escalated"
    assert leftovers(FINDING) == (Leftover(text, is_wrong=True),)


def test_an_escalated_effect_is_listed_but_is_not_wrong() -> None:
    found = run("escalated", row("cr_1", credit("cr_1"), None), residue=ESCALATED)
    assert [one.is_wrong for one in leftovers(found)] == [False]
    assert wrong(found) == []


def test_an_escalation_excuses_only_the_effect_that_it_names() -> None:
    other = FINDING.residue[0].model_copy(update={"ref": "cr_2"})
    rows = (row("cr_1", credit("cr_1"), None), row("cr_2", credit("cr_2"), None))
    assert wrong(run("escalated", *rows, residue=(*ESCALATED, other))) == [("cr_2", "amount: 5")]


def test_the_effects_of_a_completed_saga_are_wanted() -> None:
    found = run("completed", row("cr_1", credit("cr_1"), credit("cr_1")))
    assert (leftovers(found), wrong(found)) == ((), [])


def test_a_duplicate_is_wrong_and_its_original_is_not() -> None:
    original = row("cr_1", credit("cr_1", created_at=9), credit("cr_1"))
    found = run("completed", original, row("cr_2", credit("cr_2", note=None), None))
    assert wrong(found) == [("cr_2", "amount: 5")]
    [message] = [one.text for one in leftovers(found)]
    assert_message(message, "billing.credits[cr_2]")


def test_ids_and_timestamps_are_not_differences() -> None:
    found = run(
        "completed",
        row("cr_1", None, credit("cr_1")),
        row("cr_2", credit("cr_2", created_at=9), None),
        row("in_1", "cr_2", "cr_1", field="credit"),
        row("in_1", 9, 1, field="updated_at", before=0),
    )
    assert (leftovers(found), wrong(found)) == ((), [])


def test_a_wrong_or_missing_value_of_a_completed_saga_is_marked() -> None:
    found = run(
        "completed",
        row("cr_1", credit("cr_1", amount=7), credit("cr_1", note="n")),
        row("cr_2", None, credit("cr_2", amount=1)),
        row("in_1", "open", "paid", field="status", before="open", changed=False),
    )
    assert wrong(found) == [
        ("cr_1", "amount: 7"),
        ("cr_1", "note: (none)"),
        ("cr_2", "(none)"),
        ("in_1", "open"),
    ]
    assert_message(leftovers(found)[2].text, "billing.credits[in_1].status", "open", "paid")


def test_a_failed_saga_is_not_blamed_for_missing_rows_or_rows_of_the_fault_free_run() -> None:
    rows = (row("cr_1", credit("cr_1"), credit("cr_1")), row("cr_2", None, credit("cr_2")))
    assert wrong(run("compensated", *rows)) == []


def test_without_uncompensated_effects_the_changed_state_is_listed() -> None:
    found = run("compensated", row("in_1", "void", "paid", field="status", before="open"), residue=())
    (leftover,) = leftovers(found)
    assert leftover.is_wrong
    assert_message(leftover.text, "billing.credits[in_1].status", "void", "open")
