"""A declared service that saw no call is a gap, because nothing about it was tested."""

from unittest import mock

import pytest
from tests.campaigns import explored
from tests.messages import assert_any_message

from sagaproof import explore, observed, write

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
    assert explored(explore(systems=[STOCK, PAYMENTS, PAGER], level="basic", **options)(sell)).unchecked == []


def test_function_that_replaces_a_class_method_is_observed():
    def charge_all():
        Payments.charge(amount=5)

    @explore(saga=charge_all, systems=[PAYMENTS])
    def test():
        with mock.patch.object(Payments, "charge", lambda amount: f"ch_{amount}"):
            charge_all()

    campaign = explored(test)
    assert campaign.unchecked == []
    assert [call.first.args for call in campaign.baseline.calls] == [{"amount": 5}]


def test_class_that_the_test_replaces():
    @explore(saga=sell, systems=[STOCK, PAYMENTS, PAGER])
    def test():
        with mock.patch(f"{__name__}.Payments"):
            sell()

    campaign = explored(test)
    assert campaign.unchecked == ["calls to mocks", *GAP]
    [note] = [note for note in campaign.notes if note.startswith("no call reached payments")]
    assert "mock.patch" in note
    assert any('observed("mock:payments"' in note for note in campaign.notes)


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
    assert campaign.unchecked == GAP
    assert_any_message(campaign.notes, named)
