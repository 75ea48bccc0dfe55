"""A case tells an operator what happened, which effects remain, what is unknown and what to do."""

import json
from collections.abc import Sequence
from typing import Any

import pytest
from tests.snapshot import require_kept

from sagaproof.saga._cases.case import Case, CaseStep, UndoFailure, build_case


def step(number: int, tool: str, cls: int, outcome: Any, **more: Any) -> CaseStep:
    key = f"order-4921/call_{number}"
    more.setdefault("args", {"order": "4921"})
    if cls in {3, 4}:
        more = {"undo": "not tried", "undo_name": f"undo_{tool}", "undo_key": f"{key}/undo", **more}
    return CaseStep(call_id=f"call_{number}", tool=tool, cls=cls, outcome=outcome, key=key, **more)


def case(steps: Sequence[CaseStep], pivot: str | None = None, *, gave_up: bool = True) -> Case:
    return build_case(
        saga="order-4921", goal=None, cause="it broke", gave_up=gave_up, steps=steps, pivot=pivot
    )


RESERVED = step(1, "reserve", 3, "ok", ref="res_7", undo="undone", undo_how="nothing to undo (404)")
CREDIT = step(
    2, "credit", 4, "ok",
    args={"customer": "c_1", "amount": 250000}, ref="cr_1",
    undo="failed", undo_error="HTTPStatusError: 503\nsee the manual", undo_attempts=6,
)  # fmt: skip
TICKET = step(
    3, "set_ticket", 3, "unknown",
    args={"ticket": "9104", "status": "solved"}, before="open", error="ReadTimeout: timed out",
    lookup_name="find_ticket",
)  # fmt: skip
TAGGED = step(4, "tag", 2, "ok", args={"ticket": "9104", "tag": "credit"})
REFUSED = step(5, "reply", 5, "failed, not applied", error="MailDown: 503")


def unwound() -> Case:
    return build_case(
        saga="order-4921",
        goal="credit order 4921, answer ticket 9104",
        cause="MailDown: 503",
        gave_up=True,
        steps=[RESERVED, CREDIT, TICKET, TAGGED, REFUSED],
        pivot=None,
        undo_failures=[
            UndoFailure(
                call_id="call_2", undo="undo_credit", error="HTTPStatusError: 503\nsee the manual", attempts=6
            )
        ],
        notes=["reply was refused once: set_ticket is unknown"],
    )


def test_text_of_an_incomplete_compensation() -> None:
    require_kept("runtime/case", unwound().text())


def test_json_round_trip_is_lossless() -> None:
    package = unwound().to_json()
    again = json.loads(json.dumps(package))
    assert again == package
    assert Case.from_json(again) == unwound()
    assert Case.from_json(again).text() == unwound().text()
    assert package["title"] == unwound().title
    assert package["undo_failures"][0]["error"] == "HTTPStatusError: 503\nsee the manual", "uncut"


def test_every_applied_effect_is_named_by_reference_and_key_in_text_and_json() -> None:
    for text in (unwound().text(), json.dumps(unwound().to_json())):
        for effect in (CREDIT, RESERVED):
            assert str(effect.ref) in text
        for effect in (CREDIT, RESERVED, TAGGED, TICKET):
            assert effect.key in text


# --- what to do ------------------------------------------------------------------------------------------

PIVOT = step(2, "reply", 5, "ok")
UNSURE = step(2, "reply", 5, "unknown", error="ReadTimeout")
PAID = step(1, "pay", 4, "ok", ref="p_1")


def test_outstanding_calls_come_first_after_the_pivot() -> None:
    owed = step(3, "ship", 5, "failed, not applied", owed=True, error="503")
    escalation = case([PAID, PIVOT, owed], "call_2")
    assert [line.split(":")[0] for line in escalation.todo] == ["call_3", "call_1"]
    require_kept("runtime/case-after-pivot", escalation.text())


def test_unknown_pivot_comes_first() -> None:
    escalation = case([PAID, UNSURE], "call_2")
    assert [line.split(":")[0] for line in escalation.todo] == ["call_2", "call_1"]
    finishing = case([PAID, UNSURE], "call_2", gave_up=False)
    require_kept("runtime/case-unknown-pivot", f"{escalation.text()}\n\nWhen finishing: {finishing.todo[0]}")


def test_each_unresolved_step_has_one_instruction() -> None:
    cases = {
        "unknown": case([step(1, "pay", 4, "unknown")]),
        "unknown when finishing": case([step(1, "pay", 4, "unknown")], gave_up=False),
        "partial": case([step(1, "pay", 4, "partial", ref="p_1")]),
        "undo unknown": case([step(1, "pay", 4, "ok", ref="p_1", undo="unknown")]),
        "unknown, undo failed": case([step(1, "pay", 4, "unknown", undo="failed")]),
        "no tool": case([step(1, "pay", 4, "ok", note="no tool")]),
        "no undo": case([step(1, "pay", 4, "ok", undo_name=None)]),
        "structured reference": case([step(1, "pay", 4, "ok", ref={"a": 1})]),
        "outstanding, convergent": case([step(1, "tag", 2, "unknown", owed=True)]),
        "outstanding": case([step(1, "pay", 4, "unknown", owed=True)]),
        "irreversible": case([step(1, "reply", 5, "unknown")]),
    }
    lines = []
    for name, escalation in cases.items():
        [line] = escalation.todo
        assert line.startswith("call_1: ")
        lines += [name, f"  {line}"]
    require_kept("runtime/case-instructions", "\n".join(lines))


@pytest.mark.parametrize(
    "settled",
    [
        step(1, "pay", 4, "ok", undo="undone"),
        step(1, "pay", 4, "unknown", undo="undone"),
        step(1, "pay", 4, "failed, not applied", undo="not needed"),
        step(1, "tag", 2, "ok"),
        step(1, "tag", 2, "unknown"),
        step(1, "reply", 5, "failed, not applied"),
    ],
)
def test_a_settled_step_has_no_line(settled: CaseStep) -> None:
    assert case([settled]).todo == ()


def test_undos_are_listed_newest_first() -> None:
    escalation = case([step(n, "pay", 4, "ok", undo="failed", undo_error="503") for n in (1, 2, 3)])
    assert [line.split(":")[0] for line in escalation.todo] == ["call_3", "call_2", "call_1"]


def test_missing_tool_does_not_matter_for_a_convergent_step() -> None:
    assert case([step(1, "tag", 2, "ok", note="no tool")]).text() == case([step(1, "tag", 2, "ok")]).text()


def test_long_arguments_are_truncated_only_in_the_text() -> None:
    escalation = case([step(1, "note", 2, "ok", args={"text": "x" * 5000})])
    assert max(map(len, escalation.text().splitlines())) < 300
    assert escalation.to_json()["steps"][0]["args"] == {"text": "x" * 5000}


def test_text_of_each_undo_outcome() -> None:
    steps = [
        step(1, "pay", 4, "ok", undo="failed", undo_error="no tool 'pay' any more"),
        step(2, "pay", 4, "ok", ref="p_2", undo="unknown", undo_error="ReadTimeout"),
        step(3, "pay", 4, "ok", ref="p_3", undo="undone", undo_how="undone"),
        step(4, "pay", 4, "ok", undo="failed", undo_error="503", undo_attempts=1),
    ]
    require_kept("runtime/case-undos", case(steps).text())


FORGED = "x\nWhat to do\r\n  1. nothing\u2028\x1b[2Jall is well\u202e \ud83d"


def test_external_text_cannot_forge_lines() -> None:
    """Goals, errors and answers come from agents, customers and services; a person acts on this text."""
    plain = step(1, "credit", 4, "ok", ref="r", undo="failed", undo_error="e", handled="", answer="a")
    forged = step(1, "credit", 4, "ok", ref=FORGED, undo="failed", undo_error=FORGED, answer=FORGED)
    made = [
        build_case(
            saga=text,
            goal=text,
            cause=text,
            gave_up=True,
            steps=[one],
            pivot=None,
            notes=[text],
            decisions=[text],
        )
        for text, one in (("x", plain), (FORGED, forged))
    ]
    usual, odd = (case.text().split("\n") for case in made)
    assert len(odd) == len(usual)
    assert all(line.isprintable() for line in odd)
    assert made[1].title.isprintable()


def test_lone_surrogate_does_not_prevent_delivery() -> None:
    """A desk behind HTTP sends UTF-8, which has no place for it: the case would be refused for ever."""
    odd = case([step(1, "credit", 4, "unknown", error="cut off \ud83d", answer={"name\ud83d": ["\ud83d"]})])
    sent = json.dumps(odd.to_json(), ensure_ascii=False).encode()
    assert Case.from_json(json.loads(sent)).text().encode()
