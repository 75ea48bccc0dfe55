"""A declared service that saw no call is a gap, because nothing about it was tested."""

from unittest import mock

import pytest
from tests.campaigns import attempt, explored, gaps
from tests.messages import assert_any_message

from sagaproof import explore, observed, write
from sagaproof._report.build.scenario import build
from sagaproof._report.merge.reports import merge
from sagaproof._report.merge.sources import Source
from sagaproof._report.text.messages import gap_names, notice_messages
from sagaproof._search.expected_findings import Outcome

GAP = ["services never called"]


class Stock:
    def take(self):
        pass


class Payments:
    def charge(self):
        pass


class Pager:
    def page(self, text):
        pass


STOCK = observed(Stock, writes=[write("take")])
PAYMENTS = observed(Payments, writes=[write("charge")])
PAGER = observed(Pager, writes=[write("page", alert=True)])


def sell():
    try:
        Stock().take()
        Payments().charge()
    except Exception:
        Pager().page("take or charge failed")
        raise


@pytest.mark.parametrize("options", [{}, {"workers": 2}, {"faults": 0}], ids=str)
def test_no_gap_if_each_service_is_called_or_needs_a_fault(options):
    assert gaps(explored(explore(systems=[STOCK, PAYMENTS, PAGER], level="basic", **options)(sell))) == []


def test_function_that_replaces_a_class_method_is_observed():
    def charge_all():
        Payments.charge(amount=5)

    @explore(saga=charge_all, systems=[PAYMENTS])
    def test():
        with mock.patch.object(Payments, "charge", lambda amount: f"ch_{amount}"):
            charge_all()

    campaign = explored(test)
    assert gaps(campaign) == []
    assert [call.first.args for call in campaign.baseline.calls] == [{"amount": 5}]


def test_class_that_the_test_replaces():
    @explore(saga=sell, systems=[STOCK, PAYMENTS, PAGER])
    def test():
        with mock.patch(f"{__name__}.Payments"):
            sell()

    campaign = attempt(test)
    [reason] = campaign.incomplete
    assert reason.startswith("no run called charge of payments")
    assert gaps(campaign) == ["calls to mocks", *GAP]
    [note] = [note for note in campaign.notes if note.startswith("no call reached payments")]
    assert "mock.patch" in note
    assert any('observed("Payments"' in note for note in campaign.notes)


@pytest.mark.parametrize(
    ("service", "named"),
    [
        (observed("https://tax.test", writes=[write("POST /filings")]), "tax"),
        (observed("aws", writes=[write("sqs.SendMessage")]), "boto3"),
        (PAGER, "alerts"),
    ],
)
def test_advice_fits_the_kind_of_service(service, named):
    campaign = explored(explore(systems=[STOCK, service], level="basic")(lambda: Stock().take()))
    assert gaps(campaign) == GAP
    assert_any_message(campaign.notes, named)


class Carrier:
    def fly(self):
        pass

    def drive(self):
        pass

    def sail(self):
        pass


def ship():
    try:
        Carrier().fly()
    except Exception:  # noqa: BLE001
        Carrier().drive()


def report_of_shipping(**options):
    carrier = observed(Carrier, writes=[write("fly"), write("drive"), write("sail")])
    test = explore(systems=[carrier], level="basic", **options)(ship)
    return build([Outcome(explored(test))])


def merged(shards):
    return merge([Source(f"{number}.json", shard) for number, shard in enumerate(shards)])


def unused(report):
    return [notice.subject for notice in report.scenarios[0].notices if notice.kind == "unused"]


@pytest.mark.parametrize("options", [{}, {"workers": 2}], ids=str)
def test_a_write_that_no_run_calls_is_a_gap_but_a_fallback_is_not(options):
    report = report_of_shipping(**options)
    [message] = [each for each in notice_messages(report.scenarios[0], verbose=False) if "sail" in each.text]
    assert "drive" not in message.text
    assert message.kind == "gap"
    assert unused(report) == ["carrier.sail"]
    assert gap_names(report.scenarios[0]) == ["writes never called"]


def test_a_merge_keeps_only_the_writes_that_no_shard_called():
    shards = [report_of_shipping(shard=f"{number}/8", faults=1) for number in range(1, 9)]
    assert ["carrier.drive, carrier.sail"] in map(unused, shards)
    assert unused(merged(shards)) == ["carrier.sail"]


def take_or_order():
    try:
        Stock().take()
    except Exception:  # noqa: BLE001
        Carrier().drive()


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("methods", "others", "expected"),
    [
        (["drive"], [], []),
        (["drive", "sail"], [], ["writes never called"]),
        (["drive", "sail"], [PAYMENTS], [*GAP, "writes never called"]),
        (["drive"], [PAGER], GAP),
    ],
)
def test_a_merge_has_the_gaps_of_the_whole_if_only_some_shards_reach_a_service(methods, others, expected):
    def report(**options):
        systems = [STOCK, observed(Carrier, writes=[write(method) for method in methods]), *others]
        test = explore(systems=systems, level="basic", faults=1, **options)(take_or_order)
        return build([Outcome(explored(test))])

    shards = [report(shard=f"{number}/8") for number in range(1, 9)]
    for order in (shards, shards[::-1]):
        [scenario] = merged(order).scenarios
        assert gap_names(scenario) == expected
        assert sorted(scenario.notes) == sorted(report().scenarios[0].notes)
    assert any("carrier" in unused(shard) for shard in shards)
