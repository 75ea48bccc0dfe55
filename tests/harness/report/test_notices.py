"""Reports and merges decide by the kind and subject of a notice, and never by its wording."""

import json

import pytest
from tests.messages import assert_message

from sagaproof._api.campaigns import plan_did_not_apply
from sagaproof._api.failure import failure_text
from sagaproof._model.notice import Notice, incomplete, note, skipped_plans
from sagaproof._model.plan import Plan
from sagaproof._report.build.scenario import build
from sagaproof._report.json_file import as_json, from_json
from sagaproof._report.merge.reports import Source, merge
from sagaproof._search.campaign import Campaign, Level
from sagaproof._search.coverage import never_called
from sagaproof._search.expected_findings import Outcome
from sagaproof._search.settings import Settings, Shard

UNDO = Notice("undo", "hold", "the undo of hold never ran", fails=True)
WHEN = Notice("when", "mail.send=503", "the condition matched no call")
UNCHECKED = Notice("unchecked", "database writes", "the saga writes to a database")
ERROR = Notice("error", "usage", "usage: a setting is wrong", fails=True)


def campaign_with(*notices, shard=None, skipped=0):
    levels = [Level(0, run=1), Level(1, run=5, skipped=skipped)]
    return Campaign("shop", Settings(shard=shard), ("opaque",), levels, notices=list(notices))


def report_with(*notices, **more):
    return build([Outcome(campaign_with(*notices, **more))], stable=True)


def as_version_2(report):
    """Return a report as it is read from a file that has no notices."""
    stored = json.loads(as_json(report)) | {"schema": "sagaproof-report/2"}
    originals = [original["scenario"] for original in stored["made_of"] if original["scenario"]]
    for scenario in (*stored["scenarios"], *originals):
        del scenario["notices"]
    return from_json(json.dumps(stored))


def as_current_version(report):
    return from_json(as_json(report))


def merged(*reports):
    return merge([Source(f"{number}.json", report) for number, report in enumerate(reports)])


@pytest.fixture(params=[as_version_2, as_current_version])
def stored(request):
    return request.param


def test_each_notice_is_shown_in_the_field_of_its_kind():
    (scenario,) = report_with(note("hello"), UNDO, WHEN, UNCHECKED, ERROR, incomplete("cut")).scenarios

    assert scenario.notes == ("hello", WHEN.text, UNCHECKED.text)
    assert scenario.unchecked == ("database writes",)
    assert scenario.incomplete == (UNDO.text, "cut")
    assert scenario.errors == (ERROR.text,)
    assert scenario.gaps == ()


def test_the_gaps_of_a_shard_do_not_fail_it():
    (scenario,) = report_with(UNDO, WHEN, shard=Shard(1, 2)).scenarios

    assert (scenario.status, scenario.incomplete, scenario.notes) == ("clean", (), (WHEN.text,))
    assert [(gap.about, gap.spoils) for gap in scenario.gaps] == [("hold", True), ("mail.send=503", False)]


def test_only_the_gaps_of_every_shard_remain(stored):
    first = report_with(UNDO, WHEN, never_called(["refund", "reply"]), UNCHECKED, shard=Shard(1, 2))
    second = report_with(UNDO, never_called(["reply", "close"]), ERROR, shard=Shard(2, 2))

    (scenario,) = merged(stored(first), stored(second)).scenarios

    assert scenario.incomplete == (UNDO.text,)
    assert scenario.notes == ("no script calls reply", UNCHECKED.text)
    assert (scenario.unchecked, scenario.errors, scenario.gaps) == (("database writes",), (ERROR.text,), ())
    assert "explain sagaproof explain usage" in failure_text(scenario)


def test_a_stored_merge_can_be_completed_by_a_new_shard(stored):
    first, second, third = (
        report_with(UNDO, skipped_plans(number, "time was up"), shard=Shard(number, 3), skipped=number)
        for number in (1, 2, 3)
    )

    (scenario,) = merged(stored(merged(first, second)), third).scenarios

    assert scenario.incomplete == (UNDO.text, skipped_plans(6, "time was up").text)
    assert_message(scenario.incomplete[1], 6, "time was up")


def test_shards_that_word_their_notices_differently_are_merged():
    reworded = [UNDO._replace(text="hold was never undone"), Notice("skipped", "time was up", "4 left", True)]
    first = report_with(UNDO, skipped_plans(3, "time was up"), shard=Shard(1, 2), skipped=3)
    second = report_with(*reworded, shard=Shard(2, 2), skipped=4)

    (scenario,) = merged(first, second).scenarios

    assert scenario.incomplete == (UNDO.text, skipped_plans(7, "time was up").text)


def test_a_text_that_resembles_another_kind_is_not_taken_for_it():
    lookalike = incomplete("3 plans were skipped: said the test's own exception")
    first, second = report_with(lookalike, shard=Shard(1, 2)), report_with(shard=Shard(2, 2))
    assert merged(first, second).scenarios[0].incomplete == (lookalike.text,)

    assert not campaign_with(incomplete("interrupted")).was_interrupted
    assert not plan_did_not_apply(campaign_with(Notice("error", "", "not-injected: said a check", True)))
    assert plan_did_not_apply(campaign_with(Notice("error", "not-injected", "any wording", True)))


def test_repeated_runs_keep_all_errors_and_notes_but_only_the_gaps_of_the_fullest(stored):
    worse = report_with(UNDO, WHEN, ERROR, UNCHECKED._replace(fails=True))

    (scenario,) = merged(stored(worse), stored(report_with(note("hello")))).scenarios

    assert (scenario.incomplete, scenario.errors) == ((), (ERROR.text,))
    assert {"hello", WHEN.text} <= set(scenario.notes)
    assert scenario.unchecked == ("database writes",)


def test_errors_that_differ_only_in_their_plan_are_shown_once():
    def raised(what, plan):
        return Notice("error", "", f"with '{plan}': {what}", True, ("opaque", Plan.parse(plan)))

    errors = raised("KeyError", "a.b.1=503"), raised("KeyError", "a.b.1=500"), raised("OSError", "a.b.1=429")

    repeated, single = report_with(*errors).scenarios[0].errors

    assert_message(repeated, "'a.b.1=503'", "KeyError", "1")
    assert_message(single, "'a.b.1=429'", "OSError")


def test_credentials_are_redacted_in_notices():
    address = "https://shop:hunter2secret@example.test/orders"

    text = as_json(report_with(Notice("unchecked", f"traffic to {address}", f"the saga writes to {address}")))

    assert "example.test" in text
    assert "hunter2secret" not in text
