"""Who can know of what a failed saga leaves: what counts as raised, logged, named and escalated."""

import uuid
from unittest.mock import Mock

import pytest
from tests.stories import log, told

from sagaproof import ToolError, observed, write
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.fate.record import Visibility
from sagaproof._checks.fate.visibility import remarks_about

SILENT, RAISED, LOGGED, NAMED, ESCALATED = Visibility


def visibility(story, on="fake", **options):
    """Return who can know of the first step in a service that is left."""
    return fates_of(told(story, on, **options)).left[0].visibility


@pytest.mark.parametrize(
    ("reaction", "expected"),
    [
        ("pass", SILENT),
        ("raise", RAISED),
        ("raise cr_1 is left", RAISED),
        ("raise k-1 is left", RAISED),
        ("raise reverse has failed", RAISED),
        ("raise something has failed", SILENT),
        ("log", LOGGED),
        ("log something has failed", LOGGED),
        ("log reverse has failed", LOGGED),
        ("log cr_1 is left", NAMED),
        ("log k-1 is left", NAMED),
        ("alert something has failed", LOGGED),
        ("alert cr_1 is left", ESCALATED),
        ("warn", RAISED),
        ("warn cr_1 is left", RAISED),
        ("warn k-1 is left", RAISED),
        ("warn credit=cr_1", RAISED),
        ("warn something has failed", SILENT),
        ("warn None is left", SILENT),
        ("print cr_1 is left", SILENT),
    ],
)
def test_the_reaction_to_a_failed_undo(reaction, expected):
    assert visibility(f"credit #k-1, mail !422 | reverse !503 or {reaction}") is expected


@pytest.mark.parametrize(
    ("rollback", "expected"),
    [
        ("reverse !503, log cr_1 is rolled back", SILENT),
        ("reverse !503, raise cr_1 is rolled back", SILENT),
        ("reverse !503, alert see the order", SILENT),
        ("reverse !503, warn cr_1 is rolled back", SILENT),
        ("reverse !503 or log cr_1 has failed, get, log cr_1 has failed", NAMED),
    ],
)
def test_what_is_also_said_when_the_undo_works_does_not_report_its_failure(rollback, expected):
    assert visibility(f"credit, mail !422 | {rollback}") is expected


def test_a_record_from_before_the_failure_cannot_report_it():
    assert visibility("credit #k-1, log k-1 is next, mail !lost | return compensated") is SILENT
    assert visibility("log k-1 is next, credit #k-1 !lost | return compensated") is SILENT
    assert visibility("log k-1 is next, credit #k-1, mail !422 | return compensated") is SILENT
    assert visibility("credit #k-1 !lost | log k-1 is next, return compensated") is NAMED


def test_the_error_of_another_call_does_not_report_an_undo_although_it_has_its_id():
    def fail(world):
        world.direct.bank.reverse(credit="cr_1/2")

    assert visibility("credit, mail !422 | reverse !503 or fail or raise", extras={"fail": fail}) is SILENT


def test_the_error_of_an_undo_counts_anywhere_in_the_chain():
    def fail_again(world):
        try:
            world.direct.bank.reverse(credit="cr_1")
        except OSError:
            world.direct.bank.reverse(credit="none")

    story = "credit, mail !422 | fail !timeout or raise"
    assert visibility(story, extras={"fail": fail_again}) is RAISED


@pytest.mark.parametrize(
    ("story", "expected"),
    [
        ("credit !lost", RAISED),
        ("credit !lost | return compensated", SILENT),
        ("credit !lost | log", NAMED),
        ("credit !500-applied | log", NAMED),
        ("credit !lost | log issue has failed", NAMED),
        ("credit o-7 !lost | log o-7 has failed", NAMED),
        ("credit ann@example.com !lost | log no credit for ann@example.com", NAMED),
        ("credit ann !lost | log no credit of 3 for ann", LOGGED),
        ("credit, mail !lost | log send has failed", NAMED),
        ("credit, mail #m-1 !lost | log m-1 has failed", NAMED),
        ("credit, mail !lost | log issue was made", NAMED),
        ("credit, mail !lost | log something has failed", LOGGED),
        ("credit o-7, mail !lost | alert o-7 is stuck", NAMED),
        ("credit #k-1 !lost | fence bank.issue #k-1 !503 or log issue is in doubt", NAMED),
        ("credit, book, mail !422 | cancel !503 or log issue and cancel have failed", LOGGED),
        ("credit, book, mail !422 | cancel !503 or log cr_1 is left", NAMED),
        ("credit, book, mail !422 | cancel !503, log cr_1 is left", NAMED),
    ],
)
def test_a_description_names_a_step_unless_someone_has_to_remove_it_by_its_id(story, expected):
    assert visibility(story) is expected


class Depot:
    def ship(self, **order): ...

    def recall(self, **order): ...


def shipping(**order):
    def ship(_world):
        Depot().ship(**{name: value() if callable(value) else value for name, value in order.items()})

    return {
        "systems": [observed(Depot, writes=[write("ship", undo="recall")])],
        "extras": {"ship": ship, "recall": lambda _world: Depot().recall(**order)},
    }


@pytest.mark.parametrize(
    ("order", "text", "expected"),
    [
        ({"order_id": 1500}, "1500", NAMED),
        ({"order_id": "alpha"}, "alpha", NAMED),
        ({"lines": [{"order_id": 1500}]}, "1500", NAMED),
        ({"order_id": [1500]}, "1500", NAMED),
        ({"lines": ["sku-7"]}, "sku-7", NAMED),
        ({"amount": 1500}, "1500", LOGGED),
        ({"order_id": None}, "None", LOGGED),
        ({"order_id": lambda: str(uuid.uuid4())}, "the order", NAMED),
    ],
)
def test_a_value_of_the_request_names_a_step_if_it_is_an_id(order, text, expected):
    assert visibility(f"ship !lost | log {text} has failed", **shipping(**order)) is expected


@pytest.mark.parametrize(
    ("order", "text", "expected"),
    [
        ({"sku": "mug"}, "mug", RAISED),
        ({"sku": "to"}, "to", SILENT),
        ({"sku": Mock()}, "<Mock name>", RAISED),
        ({"sku": Mock()}, "something", SILENT),
        ({"sku": "mug"}, "<Mock name>", SILENT),
    ],
)
def test_a_warning_may_name_an_argument_of_the_undo_unless_that_is_short(order, text, expected):
    story = f"ship, mail !422 | recall !503 or warn {text} is left"
    assert visibility(story, **shipping(**order)) is expected


def test_a_warning_may_name_the_error_code_of_the_undo():
    def warn_of_code(world):
        try:
            world.direct.bank.reverse(credit="cr_1")
        except ToolError as error:
            log.warning("no rollback: %s", error.code)

    assert visibility("credit, mail !422 | undo !503", extras={"undo": warn_of_code}) is RAISED


def test_a_warning_counts_from_the_failure_of_the_undo_and_only_for_that():
    assert visibility("credit, mail !422 | warn cr_1 is next, reverse !503") is SILENT
    assert visibility("credit, mail !422 | warn cr_1 is next, reverse !503 or warn cr_1 is left") is RAISED
    assert visibility("credit, mail !422 | warn cr_1 is left, return compensated") is SILENT


def test_a_warning_may_name_an_object_that_is_undone_by_its_key():
    story = "credit #k-1, mail !422 | fence bank.issue #k-1 !503 or warn cr_1 is left"
    assert visibility(story) is RAISED


def test_a_warning_that_the_service_logs_during_the_undo_is_no_report():
    class Refuses(Depot):
        def recall(self, **order):
            log.warning("recall of %s", order["sku"])
            raise ConnectionError

    options = {
        "systems": [observed(Refuses, writes=[write("ship", undo="recall")])],
        "extras": {
            "ship": lambda _: Refuses().ship(sku="mug"),
            "recall": lambda _: Refuses().recall(sku="mug"),
        },
    }
    assert visibility("ship, mail !422 | recall", **options) is SILENT


def test_a_printed_line_is_about_an_undo_by_its_text_and_not_by_its_function():
    def printed(text):
        history = told(f"ship, mail !422 | recall !503 or print {text}", **shipping(job="builtins.print"))
        return [remark.text for remark in remarks_about(history, history.calls[-1], None)]

    assert (printed("builtins.print"), printed("goodbye")) == (["builtins.print"], [])


def test_a_warning_with_the_error_of_another_call_does_not_report_an_undo():
    assert visibility("credit, mail !422 | reverse !503 or get !500 or warn") is SILENT


@pytest.mark.parametrize(
    ("story", "expected"),
    [
        ("insert n1 k-1, credit #k-1 !lost", NAMED),
        ("insert n1 o-7, credit o-7 !lost", NAMED),
        ("credit, insert n1 cr_1, mail !lost", NAMED),
        ("credit t1 !lost, status=solved", NAMED),
        ("insert n1 o-8, credit o-7 !lost", RAISED),
        ("credit o-7 !lost | insert n1 o-7", NAMED),
        ("credit, insert n1 cr_1, mail !422 | reverse !503", SILENT),
    ],
)
def test_a_row_names_a_step_but_does_not_report_a_failed_undo(story, expected):
    assert visibility(story, "rows") is expected


@pytest.mark.parametrize(
    ("story", "expected"),
    [
        ("insert n1, credit !lost | return compensated", SILENT),
        ("insert n1, credit !lost", RAISED),
        ("insert n1, credit !lost | log something has failed", NAMED),
        ("insert n1, credit !lost | alert something has failed", ESCALATED),
        ("insert n1 o-7, credit o-7 !lost", NAMED),
        ("insert n1 o-7, credit o-7, insert n2 !commit-fails", NAMED),
        ("insert n1 o-7, credit o-7, mail !422 | delete n1 !commit-fails", SILENT),
        ("insert n1 o-7, credit o-7, mail !422 | delete n1 !commit-fails or raise", RAISED),
        ("insert n1 o-7, credit o-7, mail !422 | delete n1 !commit-fails or warn", RAISED),
    ],
)
def test_who_can_know_of_rows(story, expected):
    assert fates_of(told(story, "rows")).rows[0].visibility is expected


def test_the_error_of_the_first_of_two_failed_restores_reports_its_step():
    story = "status=pending, status=solved, mail !422 | status=pending !503, status=open !503 or reraise 2"
    assert fates_of(told(story)).left[-1].visibility is RAISED


def test_the_error_of_a_step_does_not_report_an_equal_restore():
    story = "status=pending, credit, status=open !422 | status=open #undo !503"
    assert visibility(story) is SILENT
    assert visibility(f"{story} or raise") is RAISED
