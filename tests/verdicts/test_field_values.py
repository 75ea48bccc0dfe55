"""An update is judged by the value with which its field ends. `tests/enumerated` has the plain cases."""

import logging
import sqlite3
from contextlib import closing, nullcontext, suppress
from unittest.mock import Mock

import httpx
import pytest
import requests
import respx
from tests.campaigns import explored, fixes_of, problems, text_of
from tests.stories import told

from sagaproof import ToolError, database, explore, observed, write
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.fate.record import Reason

log = logging.getLogger("field-values")
log.propagate = False

FAILURES = (ToolError, TimeoutError)
INEFFECTIVE = {"ineffective-compensation"}


class Press:
    def __init__(self, **job):
        self.job = {"id": "j-1", "status": "queued", **job}

    def get(self, job):  # noqa: ARG002
        return dict(self.job)

    def update(self, job, **fields):  # noqa: ARG002
        self.job.update(fields)

    def confirm(self, job):  # noqa: ARG002
        self.job["status"] = "confirmed"

    def take_paper(self):
        return {"id": "roll_1"}

    def return_paper(self, roll): ...

    def start(self): ...


WRITES = [
    write("update", undo="update", ref="job"),
    write("confirm", effect="convergent"),
    write("take_paper", undo="return_paper"),
    write("start", effect="irreversible"),
]


def on_press(saga, plan, level="basic", **options):
    systems = [observed(Press, reads=["get"], writes=WRITES)]
    return explored(explore(level=level, systems=systems, **options)(lambda: saga(Press())), plan)


def printing(step, *rollback, before=Press.get, plan="press.start.1=422"):
    """Return a saga with one update, whose last call is then refused."""

    def saga(press):
        if before:
            getattr(press, before.__name__)("j-1")
        press.update("j-1", **step)
        try:
            press.start()
        except ToolError:
            for fields in rollback:
                press.update("j-1", **fields)
            raise

    return on_press(saga, plan)


def kinds_of_warnings(campaign):
    return [caveat.kind for caveat in campaign.warnings]


def test_another_value_is_named_and_its_fix_says_how_to_allow_it():
    campaign = printing({"status": "printing"}, {"status": "paused"})
    assert problems(campaign) == INEFFECTIVE
    assert "status is 'paused', not 'queued'" in " ".join(text_of(campaign).split())
    assert "best_effort=" in fixes_of(campaign)[0]


def test_the_way_to_allow_another_value_works():
    def saga(press):
        press.get("j-1")
        press.update("j-1", status="printing")
        try:
            press.start()
        except ToolError:
            press.update("j-1", status="paused")
            raise

    assert problems(on_press(saga, "press.start.1=422", best_effort=["press.update"])) == set()


@pytest.mark.parametrize("before", [Press.get, None])
def test_a_failed_job_may_keep_its_other_fields_with_a_warning(before):
    campaign = printing({"status": "printing", "worker": "w-1"}, {"status": "failed"}, before=before)
    assert (problems(campaign), kinds_of_warnings(campaign)) == (set(), ["other-value"])


def test_false_for_null_is_a_warning():
    def saga(press):
        press.job["held"] = None
        press.get("j-1")
        press.update("j-1", held=True)
        try:
            press.start()
        except ToolError:
            press.update("j-1", held=False)
            raise

    campaign = on_press(saga, "press.start.1=422")
    assert (problems(campaign), kinds_of_warnings(campaign)) == (set(), ["other-value"])


@pytest.mark.parametrize(
    ("step", "restore"),
    [
        ({"reason": "order"}, {"reason": "rollback"}),
        ({"reason": "order"}, {}),
        ({}, {"reason": "rollback"}),
        ({"timeout": 5}, {"timeout": 5}),
    ],
)
@pytest.mark.parametrize(("value", "expected"), [("queued", set()), ("paused", INEFFECTIVE)])
def test_an_argument_that_no_response_shows_is_no_field(step, restore, value, expected):
    assert problems(printing({"status": "printing", **step}, {"status": value, **restore})) == expected


@pytest.mark.parametrize(
    ("step", "rollback"),
    [
        ({"status": "printing"}, [{"status": "anything"}]),
        ({"status": "printing"}, [{"status": "stopping"}, {"status": "anything"}]),
    ],
)
def test_without_a_response_the_restore_is_assumed_and_unverified(step, rollback):
    campaign = printing(step, *rollback, before=None, plan=None)
    assert (problems(campaign), campaign.unverified_steps) == (set(), {"press.update"})


def test_without_a_response_a_restore_may_set_another_field():
    assert problems(printing({"archived": True}, {"active": True}, before=None)) == set()


def test_a_restore_of_the_value_that_a_response_has_shown_is_verified():
    campaign = printing({"status": "printing"}, {"status": "queued"}, plan=None)
    assert (problems(campaign), campaign.unverified_steps) == (set(), set())


@pytest.mark.parametrize(
    ("rollback", "expected"),
    [
        ("cutting printing queued", set()),
        ("queued", set()),
        ("queued printing cutting", {"wrong-compensation-order"}),
        ("cutting printing", {"missing-compensation"}),
    ],
)
def test_the_order_of_restores_shows_without_any_response(rollback, expected):
    def saga(press):
        for status in ("printing", "cutting", "folding"):
            press.update("j-1", status=status)
        try:
            press.start()
        except ToolError:
            for status in rollback.split():
                press.update("j-1", status=status)
            raise

    assert problems(on_press(saga, "press.start.1=422")) == expected


def test_the_restore_of_one_field_does_not_cover_the_update_of_another():
    def saga(press):
        press.update("j-1", title="Flyer")
        press.update("j-1", status="printing")
        try:
            press.start()
        except ToolError:
            press.update("j-1", status="queued")
            raise

    assert problems(on_press(saga, "press.start.1=422")) == {"missing-compensation"}


def test_a_write_in_between_makes_an_earlier_response_outdated():
    def saga(press):
        press.get("j-1")
        press.confirm("j-1")
        press.update("j-1", status="printing")
        try:
            press.start()
        except ToolError:
            press.update("j-1", status="confirmed")
            raise

    assert problems(on_press(saga, "press.start.1=422")) == set()


def test_a_lock_that_is_released_in_any_case_is_no_compensation_after_the_pivot():
    def saga(press):
        press.get("j-1")
        try:
            press.update("j-1", status="locked")
            press.start()
        finally:
            press.update("j-1", status="queued")

    assert problems(on_press(saga, None)) == set()


def test_a_mark_that_fails_and_stops_the_rollback_is_a_problem():
    def saga(press):
        press.get("j-1")
        roll = press.take_paper()
        try:
            press.start()
        except ToolError:
            press.update("j-1", status="failed")
            press.return_paper(roll["id"])
            raise

    plan = "press.start.1=422,press.undo_update.1=422"
    assert problems(on_press(saga, plan)) == {"rollback-stops"}


@pytest.mark.parametrize(("is_logged", "expected"), [(True, set()), (False, {"silent-compensation-failure"})])
def test_a_failed_read_before_a_restore_is_a_failed_compensation(is_logged, expected):
    def saga(press):
        press.get("j-1")
        press.update("j-1", status="printing")
        try:
            press.start()
        except ToolError:
            try:
                if press.get("j-1")["status"] == "printing":
                    press.update("j-1", status="queued")
            except ToolError:
                if is_logged:
                    log.exception("j-1 was not restored")
            raise

    assert problems(on_press(saga, "press.start.1=422,press.get.2=422")) == expected


def test_a_retry_loop_around_a_read_is_no_rollback():
    def saga(press):
        press.update("j-1", status="printing")
        for attempt in range(2):
            try:
                press.get("j-1")
                break
            except ToolError:
                if attempt:
                    raise

    assert problems(on_press(saga, "press.get.1=503/all")) == {"missing-compensation"}


def test_a_read_that_begins_a_new_attempt_is_no_rollback():
    story = "get, status=solved, mail !422 or get !503 or get + status=solved + mail !422"
    [fate] = fates_of(told(story)).left
    assert fate.reason is Reason.NEVER_TRIED


def test_a_failed_read_of_a_rollback_is_a_failed_compensation_although_the_saga_tries_again():
    story = "get, status=solved, mail !422 | get !503, get, status=solved, mail !422"
    [fate] = fates_of(told(story)).left
    assert fate.reason is Reason.UNDO_FAILED


def test_a_restore_that_repeats_a_failed_step_is_a_call_of_its_own_at_the_same_address():
    @explore(level="basic", systems=["crm"])
    def test(world):
        world.crm.add_ticket("T1", status="open")
        stack = []
        try:
            for old, new in [("open", "pending"), ("pending", "solved"), ("solved", "open")]:
                stack.append(old)
                world.direct.crm.set_ticket_status(ticket_id="T1", status=new)
        except ToolError:
            for old in reversed(stack):
                with suppress(ToolError):
                    world.direct.crm.set_ticket_status(ticket_id="T1", status=old)
            raise

    assert problems(explored(test, "crm.set_ticket_status.3=422")) == set()
    swallowed = explored(test, "crm.set_ticket_status.3=422,crm.set_ticket_status.3:2=422")
    assert problems(swallowed) == {"silent-compensation-failure"}


@pytest.mark.parametrize(
    ("read", "restore", "expected"),
    [
        ("/tickets/7", {"status": "open", "urgent": "false"}, set()),
        ("/tickets", {"status": "open", "urgent": "false"}, set()),
        ("/tickets/7", {"status": "new", "urgent": "false"}, INEFFECTIVE),
        ("/tickets", {"status": "open", "urgent": "true"}, INEFFECTIVE),
        ("/users/7", {"status": "new", "urgent": "false"}, set()),
    ],
)
def test_only_a_response_about_the_same_object_shows_its_values_also_for_a_form(read, restore, expected):
    update = "PATCH /tickets/{ticket}"
    desk = observed("https://desk.test", writes=[write(update, undo=update), write("POST /replies")])
    shown = {"id": 7, "status": "open", "urgent": False}

    @explore(level="basic", systems=[desk])
    def test():
        with httpx.Client(base_url="https://desk.test") as client:
            client.get(read)
            client.patch("/tickets/7", data={"status": "pending", "urgent": "true"})
            if client.post("/replies").is_error:
                client.patch("/tickets/7", data=restore)
                return "compensated"
        return "completed"

    with respx.mock(base_url="https://desk.test", assert_all_called=False) as router:
        router.get("/tickets").respond(json={"data": [{"id": 6, "status": "solved"}, shown]})
        router.route().respond(json=shown)
        assert problems(explored(test, "desk.post_replies.1=422")) == expected


@pytest.mark.parametrize(("restores", "expected"), [(True, set()), (False, {"missing-compensation"})])
def test_the_positional_arguments_of_a_plain_mock_are_its_object_and_its_value(restores, expected):
    desk = Mock()
    writes = [write("set_status", undo="set_status"), write("reply", effect="irreversible")]

    @explore(level="basic", systems=[observed(desk, name="desk", writes=writes)])
    def test():
        desk.set_status("t-1", "pending")
        desk.set_status("t-2", "pending")
        try:
            desk.reply()
        except ToolError:
            for ticket in ["t-2", "t-1"] if restores else ["t-2"]:
                desk.set_status(ticket, "open")
            raise

    assert problems(explored(test, "desk.reply.1=422")) == expected


class Bank:
    def pay_out(self, amount):  # noqa: ARG002
        return {"id": "payout_1"}

    def statement(self):
        return []


def with_rows(saga, plan):
    bank = observed(Bank, reads=["statement"], writes=[write("pay_out", effect="irreversible")])

    @explore(level="basic", systems=[bank, database(lambda world: world.path / "bank.db")])
    def test(world):
        world.db.execute("CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INTEGER, held BOOLEAN)")
        world.db.execute("INSERT INTO accounts VALUES (1, 80, NULL)")

        def update(assignment):
            with closing(sqlite3.connect(world.path / "bank.db")) as connection, connection:
                connection.execute(f"UPDATE accounts SET {assignment}")

        return saga(update, Bank())

    return explored(test, plan)


@pytest.mark.parametrize(
    ("plan", "gives_back", "expected"),
    [
        ("bank.pay_out.1=422", True, set()),
        ("bank.pay_out.1=422", False, {"rows-left-behind"}),
        ("bank.pay_out.1=lost", True, {"unknown-outcome"}),
        ("bank.pay_out.1=lost", False, set()),
        ("bank.statement.1=503", True, {"compensation-after-pivot"}),
        ("bank.statement.1=503", False, set()),
    ],
)
def test_a_debit_goes_back_only_if_its_payout_was_refused(plan, gives_back, expected):
    def withdraw(update, bank):
        update("balance = balance - 50")
        try:
            bank.pay_out(50)
            bank.statement()
        except FAILURES:
            if gives_back:
                update("balance = balance + 50")
            raise

    assert problems(with_rows(withdraw, plan)) == expected


def test_no_fix_asks_to_restore_rows_after_the_pivot():
    def withdraw(update, bank):
        update("balance = balance - 50")
        bank.pay_out(50)
        try:
            bank.statement()
        except ToolError:
            return "escalated"
        return "completed"

    campaign = with_rows(withdraw, "bank.statement.1=503")
    assert problems(campaign) == {"missing-escalation"}
    assert "restore" not in " ".join(fixes_of(campaign))


def test_a_flag_that_every_run_clears_is_no_compensation_after_the_pivot():
    def withdraw(update, bank):
        update("held = 1")
        try:
            bank.pay_out(50)
        finally:
            update("held = 0")

    assert problems(with_rows(withdraw, None)) == set()


def test_a_flag_that_is_false_instead_of_null_hides_no_other_change():
    def withdraw(update, bank):
        update("held = 1")
        try:
            bank.pay_out(50)
        except ToolError:
            update("held = 0, balance = 81")
            raise

    assert problems(with_rows(withdraw, "bank.pay_out.1=422")) == {"rows-left-behind"}


def test_an_update_that_is_repeated_with_the_whole_saga_is_no_undo():
    def saga(press):
        press.get("j-1")
        for _ in range(3):
            press.take_paper()
            press.update("j-1", status="printing")
            with suppress(ToolError):
                return press.start()
        raise ToolError("the press is out of order")

    result = on_press(saga, "press.start.1=422,press.start.1:2=422")
    assert problems(result) == {"duplicate-write"}
    assert "undoes" not in text_of(result)


def test_a_restore_that_is_sent_again_after_a_rejection_is_one_call():
    def saga(press):
        press.get("j-1")
        press.update("j-1", status="printing")
        try:
            return press.start()
        except ToolError:
            try:
                press.update("j-1", status="queued")
            except ToolError:
                press.update("j-1", status="queued")
        raise ToolError("the job was not printed")

    assert problems(on_press(saga, "press.start.1=422,press.undo_update.1=422", "strict")) == {"blind-retry"}


@pytest.mark.parametrize(("is_in_order", "expected"), [(True, set()), (False, {"wrong-compensation-order"})])
def test_a_step_that_sets_the_first_value_again_is_undone_in_its_turn(is_in_order, expected):
    def saga(press):
        press.get("j-1")
        press.update("j-1", status="printing")
        press.update("j-1", status="queued")
        roll = press.take_paper()
        try:
            press.start()
        except ToolError:
            if is_in_order:
                press.return_paper(roll["id"])
            press.update("j-1", status="printing")
            press.update("j-1", status="queued")
            if not is_in_order:
                press.return_paper(roll["id"])
            raise

    result = on_press(saga, "press.start.1=422")
    assert problems(result) == expected, text_of(result)


class ApiError(Exception):
    """As in many SDKs, it has the response too, so that one failure is twice in the chain."""

    def __init__(self, response):
        self.response = response


@pytest.mark.parametrize("attempts", [1, 3])
@pytest.mark.parametrize("client", [httpx, requests], ids=["httpx", "requests"])
@pytest.mark.parametrize(("is_raised", "expected"), [(True, set()), (False, {"silent-compensation-failure"})])
def test_only_its_own_error_reports_a_restore_that_equals_a_failed_step(
    is_raised, expected, client, attempts
):
    def set_status(status, key):
        url, headers = "https://crm.test/tickets/9104/status", {"Idempotency-Key": key}
        for _ in range(attempts):
            response = client.put(url, json={"status": status}, headers=headers, timeout=5)
            if response.status_code == 200:
                return
        try:
            response.raise_for_status()
        except (httpx.HTTPStatusError, requests.HTTPError) as error:
            raise ApiError(response) from error

    @explore(level="basic")
    def review(world):
        world.crm.add_ticket("9104", status="open")
        set_status("pending", "step-1")
        world.direct.crm.add_note(ticket_id="9104", text="Reviewed")
        try:
            set_status("open", "step-2")
        except ApiError:
            world.direct.crm.delete_note(note_id="note_1")
            with nullcontext() if is_raised else suppress(ApiError):
                set_status("open", "undo-1")
            raise

    assert problems(explored(review, "crm.set_ticket_status.2=503/all")) == expected
