"""In the story of the person who answers, the answer settles what the saga could not."""

from typing import Any

import pytest

from sagaproof._api.campaigns import Selection, run_campaign
from sagaproof._api.registry import scenario
from sagaproof._api.subjects import subject_of_scenario
from sagaproof._model.event import StoreWrite

GIVES_UP = "gives up after the credit"
UNDO_FAILS = ("billing.reverse_credit.1=503/2", "to the end, given up after 1")


@pytest.mark.parametrize(
    ("plan", "script", "choice", "ends"),
    [
        (*UNDO_FAILS, "retry", {"status": "compensated", "settled": "compensated"}),
        (
            "crm.set_ticket_priority.1=503/2",
            "to the end",
            "go on",
            {"status": "completed", "settled": "completed"},
        ),
    ],
)
def test_what_was_decided_first_is_carried_out_once(
    plan: str, script: str, choice: str, ends: dict[str, str]
) -> None:
    story = scenario("goodwill-decided")
    campaign = run_campaign(subject_of_scenario(story), story.settings, Selection(plan, script))
    assert campaign.replayed is not None
    assert campaign.findings == []
    written: list[Any] = [
        event.record[2] for event in campaign.replayed.events if isinstance(event, StoreWrite)
    ]
    assert [one["body"]["choice"] for one in written if one["kind"] == "decision"] == [choice]
    assert [one["body"] for one in written if one["kind"] == "ended"] == [{"status": "escalated"}, ends]


@pytest.mark.parametrize(
    ("plan", "script"),
    [
        # The answer comes sooner than a rate limit allows.
        ("crm.set_ticket_priority.1=503,crm.set_ticket_priority.1:2=429", "to the end"),
        ("crm.set_ticket_priority.1=429/all,journal.append.7=crash-before", "to the end"),
        ("billing.reverse_credit.1=429/all,journal.append.9=kept-but-error", GIVES_UP),
        # It is carried out by a process that finds the saga at its end.
        ("billing.reverse_credit.1=503/all,desk.open_case.1=503/all", GIVES_UP),
        ("billing.reverse_credit.1=503/all,journal.append.12=disk-full", GIVES_UP),
        # It takes away the reason for which the case was opened.
        ("billing.issue_credit.1=503/all,billing.reverse_credit.1=422", GIVES_UP),
        ("billing.reverse_credit.1=422,mail.send.1=422", "to the end"),
        ("billing.reverse_credit.1=422,mail.send.1=503/all", "to the end"),
        # It has a mail sent anew, under a key that no case can know.
        ("mail.lookup.1@1=outage-30s,mail.send.1=crash-before", "to the end"),
        ("mail.lookup.1@1=outage-30s,mail.send.1=crash-late", "to the end"),
    ],
)
def test_nothing_is_found_where_an_answer_meets_two_faults(plan: str, script: str) -> None:
    story = scenario("goodwill-decided")
    campaign = run_campaign(subject_of_scenario(story), story.settings, Selection(plan, script))
    assert campaign.replayed is not None
    assert campaign.replayed.cases
    assert campaign.findings == []
