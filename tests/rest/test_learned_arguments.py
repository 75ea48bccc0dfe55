"""A machine corrects the arguments of a tool by its errors and its description."""

import json
import re
from datetime import datetime
from uuid import UUID

import pydantic
import pytest
from tests.rest.learning import discovered
from tests.rest.support import send

from sagaproof._machine.learning.stated_values import stated_values

KINDS = ("repair", "survey")


def matches(pattern):
    return lambda value: re.fullmatch(pattern, value)


@pytest.mark.parametrize(
    ("is_valid", "error", "description"),
    [
        (matches(r"2026-\d\d-\d\d \d\d:\d\d"), "Use the format YYYY-MM-DD HH:MM.", ""),
        (matches(r"\d\d/\d\d/2026"), "slot must be DD/MM/YYYY", ""),
        (matches(r"\d\d:\d\d [AP]M"), "Invalid slot, expected hh:mm AM/PM", ""),
        (matches(r"2026-.{5}T.{8}Z"), "invalid", 'Book it.\n\nslot: such as "2020-05-06T09:30:00Z"'),
        (matches(r"[A-Z]{2}-\d"), "invalid", "slot (str): the bay, e.g. NW-4"),
        (matches("am|pm"), "slot must be am or pm", ""),
        (matches("early|late"), "Unknown value. Choose from ['early', 'late']", ""),
        (matches(r"\+\d+"), "The slot must be in E.164 format", ""),
        (lambda slot: slot in KINDS, "invalid", ""),
        (lambda value: datetime.strptime(value, "%d.%m.%y %H:%M"), "invalid", ""),  # noqa: DTZ007
        (lambda value: datetime.fromisoformat(value).year > 2025, "invalid", ""),
        (lambda value: isinstance(json.loads(value), dict), "slot must be a JSON object", ""),
        (UUID, "invalid", ""),
    ],
)
def test_stated_form_is_followed(is_valid, error, description):
    def book_visit(slot: str):
        try:
            is_accepted = is_valid(slot)
        except ValueError:
            is_accepted = False
        return send("POST", "/visits", slot=slot)["id"] if is_accepted else {"error": error}

    book_visit.__doc__ = description
    working, lessons = discovered(book_visit)
    assert is_valid(working["book_visit"]["slot"])
    assert not lessons


def test_one_error_about_two_times_corrects_both():
    def book_visit(start_time: str, end_time: str):
        if not all(re.fullmatch(r"[\d-]{10} [\d:]{5}", one) for one in (start_time, end_time)):
            return {"error": "Invalid date/time format. Please use YYYY-MM-DD HH:MM format."}
        return send("POST", "/visits", start=start_time, end=end_time)["id"]

    args = discovered(book_visit)[0]["book_visit"]
    assert args == {"start_time": "2026-02-02 10:00", "end_time": "2026-02-02 11:00"}


def test_errors_are_followed_one_after_the_other():
    def book_visit(stars: int, guests: list, day: str = "", hour: str = "", confirm: bool = False):
        if not 2 <= stars <= 5:
            return {"error": "stars must be between 2 and 5"}
        if not day:
            return {"error": "day is required"}
        datetime.strptime(day, "%m/%d/%Y")  # noqa: DTZ007
        if not confirm:
            return {"error": "Please confirm."}
        return send("POST", "/visits", phones=[guest["phone"] for guest in guests], hour=hour)["id"]

    args = discovered(book_visit)[0]["book_visit"]
    assert (args["stars"], args["day"], args["confirm"]) == (2, "02/02/2026", True)


def test_optional_field_within_an_argument_is_tried():
    class Change(pydantic.BaseModel):
        ticket_id: int
        name: str | None = None

    def update_ticket(params: Change):
        ticket_id = params.pop("ticket_id")
        return send("PATCH", f"/tickets/{ticket_id}", **params)["id"]

    assert set(discovered(update_ticket)[0]["update_ticket"]["params"]) == {"ticket_id", "name"}


def test_listed_value_is_not_corrected():
    sent = set()

    def book_visit(day: str):
        sent.add(day)
        return {"error": "day must look like YYYY-MM-DD"}

    working, _ = discovered(book_visit, tools={"book_visit": {"day": ["Monday"]}})
    assert (working, sent) == ({}, {"Monday"})


def test_tries_are_bounded():
    calls = []

    def book_visit(slot: str):
        calls.append(slot)
        return {"error": f"slot must be '{'x' * (len(calls) % 50)}y', says {'z' * len(calls)}"}

    assert not discovered(book_visit)[0]
    assert 24 < len(calls) < 100


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("YYYY-MM-DDTHH:MM:SS", "2026-02-02T10:00:00"),
        ("yyyy-MM-dd HH:mm:ss", "2026-02-02 10:00:00"),
        ("YYYY-MM-DDTHH:MM:SS.sssZ", "2026-02-02T10:00:00.000Z"),
        ("YYYY-MM-DDTHH:MM:SS+HH:MM", "2026-02-02T10:00:00+00:00"),
        ("as YYYYMMDD.", "20260202"),
        ("in HH:MM format", "10:00"),
        ("like 2023-12-31 14:00", "2026-02-02 10:00"),
        ("must be greater than 7", 8),
        ("Valid values: low, high.", "low"),
    ],
)
def test_first_stated_value(text, value):
    assert stated_values(text)[0] == value


@pytest.mark.parametrize(
    ("text", "values"),
    [
        ("must be real number, not str", [100]),
        ("must be real number, not dict", [100]),
        ("priority must be low or high, got 'urgent'", ["low", "high"]),
        ("Expected a date, not 'x'. Use YYYY-MM-DD", ["2026-02-02"]),
    ],
)
def test_the_rejected_value_is_not_asked_for(text, values):
    assert stated_values(text) == values


@pytest.mark.parametrize(
    "label_of", [lambda one: one["name"], lambda one: one["title"], lambda one: one.get("title", "")]
)
def test_object_that_the_tool_seeks_in_a_list_is_found(label_of):
    def create_task(project: str):
        for one in send("GET", "/projects")["items"]:
            if label_of(one).lower() == project.lower():
                return send("POST", "/tasks", project_id=one["id"])["id"]
        return {"error": f"There is no {project}."}

    assert "create_task" in discovered(create_task)[0]


def test_tool_without_a_verb_gets_the_action_that_writes():
    def ticket_tool(action: str):
        if action == "list":
            return send("GET", "/tickets")["total"]
        if action == "open":
            return send("POST", "/tickets", subject="Help")["id"]
        return "Unknown action"

    assert discovered(ticket_tool)[0] == {"ticket_tool": {"action": "open"}}


def test_count_in_the_text_of_a_read_is_no_id():
    def list_tickets():
        tickets = send("GET", "/tickets")["items"]
        return f"Tickets: {len(tickets)}. The first ticket is {tickets[0]['id']}"

    def add_note(ticket_id: int):
        return send("POST", "/notes", ticket=ticket_id)["id"]

    assert discovered(list_tickets, add_note)[0] == {"add_note": {"ticket_id": 101}}


def test_period_moves_to_the_future_in_its_form():
    def list_visits():
        return [{"start_at": "2025-03-04 09:00", "end_at": "2025-03-04 08:00"}]

    def book_visit(start_at: str, end_at: str):
        if not "2026-01-31" < start_at < end_at < "2027" or len(start_at + end_at) != 32:
            return {"error": "That is not possible."}
        return send("POST", "/visits", start=start_at, end=end_at)["id"]

    args = discovered(list_visits, book_visit)[0]["book_visit"]
    assert args == {"start_at": "2026-02-02 10:00", "end_at": "2026-02-02 11:00"}
