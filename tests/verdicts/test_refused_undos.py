"""An undo that a mock always refuses cannot work, unless the test has scripted that failure."""

# ruff: noqa: ARG002  # the arguments of a service are read from its calls

import logging
from unittest import mock

import httpx
import pytest
import respx
from tests.campaigns import explored, problems

from sagaproof import ToolError, explore, observed, write
from sagaproof._report.baseline import mark_accepted
from sagaproof._report.build.scenario import build_scenario
from sagaproof._search.expected_findings import Outcome

log = logging.getLogger("refused")
log.propagate = False

INEFFECTIVE = {"ineffective-compensation"}


class Refused(Exception):
    pass


class ServiceUnavailable(Exception):
    pass


class Garage:
    def __init__(self, error=None, *, is_full=False):
        self.error, self.is_full = error, is_full

    def rent(self, driver):
        return f"car_{len(driver)}"

    def hand_back(self, car, reason):
        if self.error is not None:
            raise self.error

    def insure(self):
        if self.is_full:
            raise Refused


def rental(make, plan="garage.insure.1=422", arguments=("unused",), report=log.exception, **options):
    def saga(garage):
        car = garage.rent("kim")
        try:
            garage.insure()
        except Exception:
            try:
                garage.hand_back(car, *arguments)
            except Exception:  # noqa: BLE001
                report("%s is still rented", car)
            if not garage.is_full:
                raise

    def test():
        saga(make())

    garage = observed(Garage, writes=[write("rent", undo="hand_back"), write("insure")])
    return explored(explore(saga=saga, systems=[garage], level="basic", **options)(test), plan)


@pytest.mark.parametrize(
    ("error", "expected"),
    [
        (None, set()),
        (Refused(), INEFFECTIVE),
        (ValueError("no such reason"), INEFFECTIVE),
        (ServiceUnavailable(), set()),
        (TimeoutError(), set()),
        (IndexError("pop from empty list"), set()),
        (TypeError("a typo in the fake"), set()),
        (AssertionError("must not be called"), set()),
    ],
)
def test_an_exception_counts_if_it_blames_the_request(error, expected):
    assert problems(rental(lambda: Garage(error))) == expected


def test_a_call_that_does_not_fit_its_method_cannot_work():
    assert problems(rental(Garage, arguments=())) == INEFFECTIVE


@pytest.mark.parametrize(("side_effect", "expected"), [(Refused(), INEFFECTIVE), ([Refused(), None], set())])
def test_a_mock_with_a_list_of_results_is_scripted(side_effect, expected):
    def make():
        garage = Garage()
        garage.hand_back = mock.Mock(side_effect=side_effect)
        return garage

    assert problems(rental(make)) == expected


def test_a_refusal_in_the_fault_free_run_is_what_the_test_is_about():
    assert problems(rental(lambda: Garage(Refused(), is_full=True), plan=None)) == set()


def test_a_refusal_may_be_due_to_a_call_whose_response_was_lost():
    assert problems(rental(lambda: Garage(Refused()), "garage.insure.1=lost")) == set()


def is_accepted(campaign):
    [problem] = mark_accepted(build_scenario(Outcome(campaign))).problems
    return problem.id, bool(problem.known)


def test_a_swallowed_refusal_is_still_accepted_as_a_silent_failure():
    accept = {"silent-compensation-failure": "known"}
    campaign = rental(lambda: Garage(Refused()), report=lambda *_: None, accept=accept)
    assert is_accepted(campaign) == ("ineffective-compensation", True)


@pytest.mark.parametrize(
    ("statuses", "expected"),
    [([422, 422], INEFFECTIVE), ([409, 409], INEFFECTIVE), ([503, 429], set()), ([204, 409], set())],
)
def test_a_status_counts_if_it_is_final_and_the_route_never_succeeds(statuses, expected):
    def send(method, path):
        return httpx.request(method, f"https://cars.test{path}").raise_for_status()

    def saga():
        cars = [send("POST", f"/rentals?driver={name}").json()["id"] for name in ("kim", "lee")]
        try:
            send("POST", "/policies")
        except httpx.HTTPError:
            for car in reversed(cars):
                try:
                    send("DELETE", f"/rentals/{car}")
                except httpx.HTTPError:
                    log.exception("%s is still rented", car)
            raise

    writes = [write("POST /rentals", undo="DELETE /rentals/{id}"), write("POST /policies")]

    @explore(saga=saga, systems=[observed("https://cars.test", writes=writes)], level="basic")
    def test():
        with respx.mock:
            respx.post().mock(side_effect=[httpx.Response(201, json={"id": f"car_{n}"}) for n in range(3)])
            respx.delete().mock(side_effect=[httpx.Response(status) for status in statuses])
            saga()

    assert problems(explored(test, "cars.post_policies.1=422")) == expected


@pytest.mark.parametrize(("accepted", "is_known"), [("rollback-stops", True), ("race", False)])
def test_a_repeated_undo_beside_a_forgotten_one_keeps_its_plainer_diagnosis(accepted, is_known):
    @explore(level="basic", accept={accepted: "known"})
    def test(world):
        world.billing.add_customer("cus_7")
        billing = world.direct.billing
        billing.issue_credit(customer="cus_7", amount=100)
        last = billing.issue_credit(customer="cus_7", amount=200)
        try:
            billing.issue_credit(customer="cus_7", amount=300)
        except ToolError:
            for _ in range(2):
                billing.reverse_credit(credit_id=last["id"])
            raise

    assert is_accepted(explored(test, "billing.issue_credit.3=422")) == ("ineffective-compensation", is_known)


def test_a_repeated_undo_that_is_applied_is_still_accepted_as_a_double_compensation():
    class Till:
        def charge(self, amount):
            return f"ch_{amount}"

        def refund(self, charge, amount):
            pass

    def saga(till):
        charges = [till.charge(amount) for amount in (100, 200)]
        try:
            till.charge(300)
        except Exception:
            for _ in charges:
                till.refund(charges[-1], 200)
            raise

    till = observed(Till, writes=[write("charge", undo="refund")])
    accept = {"double-compensation": "known"}
    test = explore(saga=saga, systems=[till], level="basic", accept=accept)(lambda: saga(Till()))
    assert is_accepted(explored(test, "till.charge.3=422")) == ("ineffective-compensation", True)
