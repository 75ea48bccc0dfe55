"""If the class of a mock's exception is a guess, those that the handlers name are tried too."""

from contextlib import suppress
from unittest import mock

import httpx
import pytest
from tests.intercept.support import explored

from sagaproof import observed, write
from sagaproof._checks.fate.policy import Suspicion

DESK = observed("desk", writes=[write("hold", undo="release")])


class DeskError(Exception):
    def __init__(self, message, status=None):
        super().__init__(message)
        self.status = status


class RoomNotFound(Exception):
    pass


def release(desk, hold):
    desk.release(hold)


def swallow(desk, hold):
    with suppress(Exception):
        desk.release(hold)


def swallow_own_errors(desk, hold):
    with suppress(DeskError):
        desk.release(hold)


def two_handlers(desk, undo):
    hold = desk.hold("north")
    try:
        desk.hold("south")
    except DeskError:
        undo(desk, hold)
        raise
    except Exception:
        undo(desk, hold)
        raise


def narrow_handler(desk, undo):
    hold = desk.hold("north")
    try:
        desk.hold("south")
    except DeskError:
        undo(desk, hold)
        raise


def handler_that_quotes_a_field(desk, undo):
    hold = desk.hold("north")
    try:
        desk.hold("south")
    except DeskError as error:
        undo(desk, hold)
        raise RuntimeError(error.status) from error


def handler_of_a_library(desk, undo):
    hold = desk.hold("north")
    try:
        desk.hold("south")
    except httpx.HTTPError as error:
        if isinstance(error, httpx.TransportError) or error.response.status_code >= 400:
            undo(desk, hold)
        raise


def handler_that_branches(desk, undo):
    hold = desk.hold("north")
    try:
        desk.hold("south")
    except DeskError as error:
        if error.status != 409:
            undo(desk, hold)
        raise


def handler_for_another_failure(desk, undo):
    hold = desk.hold("north")
    try:
        desk.hold("south")
    except RoomNotFound:
        undo(desk, hold)
        raise


def run(saga, undo, plan=None, **options):
    def test():
        desk = mock.Mock(**{"hold.side_effect": lambda room: f"hold_1{room}"})
        saga(desk, undo)

    campaign = explored(test, plan, saga=saga, systems=[DESK], level="basic", faults=2, **options)
    assert (campaign.errors, campaign.incomplete) == ([], [])
    return campaign


def mistakes(campaign):
    return {one.cause.mistake for one in campaign.occurrences}


SAGAS = [two_handlers, narrow_handler, handler_that_quotes_a_field, handler_of_a_library]


@pytest.mark.parametrize("saga", SAGAS)
def test_a_problem_that_holds_with_every_class_is_a_problem(saga):
    assert mistakes(run(saga, swallow)) == {"silent-compensation-failure"}


@pytest.mark.parametrize("saga", [*SAGAS, handler_that_branches])
def test_a_rollback_that_is_right_with_some_class_passes(saga):
    assert mistakes(run(saga, release)) == set()


def test_a_service_has_one_class_for_one_kind_of_failure():
    assert mistakes(run(narrow_handler, swallow_own_errors)) == {"silent-compensation-failure"}


@pytest.mark.parametrize(
    ("saga", "undo"),
    [(narrow_handler, release), (two_handlers, swallow_own_errors), (handler_that_branches, swallow)],
)
def test_a_problem_that_depends_on_the_exception_is_a_warning(saga, undo):
    campaign = run(saga, undo)

    assert mistakes(campaign) == set()
    assert any(isinstance(warning, Suspicion) for warning in campaign.warnings)
    assert "assumed failures" in campaign.unchecked


def test_a_class_for_another_kind_of_failure_is_not_raised():
    campaign = run(handler_for_another_failure, release)

    assert mistakes(campaign) == {"missing-compensation"}
    assert "assumed failures" not in campaign.unchecked


def test_a_plan_that_only_a_named_class_reaches_replays():
    campaign = run(narrow_handler, swallow, "desk.hold.2=503,desk.release.1=503")

    assert mistakes(campaign) == {"silent-compensation-failure"}


class DeskTimedOut(DeskError):
    pass


def test_beside_a_class_for_timeouts_a_general_one_is_no_timeout():
    def saga(desk, _):
        try:
            desk.hold("north")
        except DeskTimedOut:
            desk.hold("north")
        except DeskError as error:
            if error.status == 429:
                desk.hold("north")
        except Exception:  # noqa: BLE001
            desk.hold("north")

    assert mistakes(run(saga, None, "desk.hold.1=lost")) == {"duplicate-write"}
