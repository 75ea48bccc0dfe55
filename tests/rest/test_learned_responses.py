"""A machine adapts the responses of a REST fake to the errors of the tools."""

import dataclasses
import enum
from contextlib import asynccontextmanager
from datetime import UTC, date, datetime
from http import HTTPStatus
from types import SimpleNamespace
from typing import Literal
from uuid import UUID

import pydantic
import pydantic.v1
import pydantic_ai
import pytest
from agents import Agent, function_tool
from langchain.agents import create_agent
from mcp.server import MCPServer
from tests.rest.learning import discovered
from tests.rest.support import HTTP, send

from sagaproof import agents
from sagaproof._rest.lessons import Lesson


class State(enum.Enum):
    OPEN = "open"
    DONE = "done"


def ticket_model(library, **config):
    class Owner(library.BaseModel):
        id: int
        login: str

    class Ticket(library.BaseModel, **config):
        id: int
        queue_id: int
        createdAt: datetime  # noqa: N815
        due: date
        weight: float
        urgent: bool
        status: State
        channel: Literal["mail", "phone"]
        owner: Owner
        watchers: list[Owner]
        link: library.HttpUrl
        level: int = library.Field(gt=500)

    return Ticket


@dataclasses.dataclass
class Receipt:
    id: str
    serial: str
    total: int


class Cat(pydantic.BaseModel):
    kind: Literal["cat"]
    lives: int


class Dog(pydantic.BaseModel):
    kind: Literal["dog"]


class Pet(pydantic.BaseModel):
    id: UUID
    animal: Cat | Dog = pydantic.Field(discriminator="kind")
    keeper: Cat | str
    toys: list[str] = pydantic.Field(min_length=1)


class Done(pydantic.BaseModel):
    success: bool


TICKET, STRICT_TICKET = ticket_model(pydantic), ticket_model(pydantic, extra="forbid")
OLD_TICKET = ticket_model(pydantic.v1, extra="forbid")
LABELS = {"new": "New", "old": "Old"}


def require(condition):
    if not condition:
        raise RuntimeError("the service did not confirm it")


def state_in_a_variable(response):
    state = response.json().get("state")
    require(state in ("queued", "sent"))


AFTER_A_WRITE = {
    "key": lambda response: response.json()["permalink"],
    "key of a copy": lambda response: dict(response.json())["permalink"],
    "nested keys": lambda response: response.json()["links"]["web"]["href"].upper(),
    "envelope": lambda response: response.json()["result"]["ticket"]["subject"],
    "list as envelope": lambda response: response.json()["results"][0]["subject"],
    "bare list": lambda response: response.json()[0]["id"],
    "None after get": lambda response: response.json().get("owner").get("login").lower(),
    "item of an empty list": lambda response: response.json()["data"]["lines"][0]["sku"],
    "sum": lambda response: response.json()["balance"] / 100,
    "formatted number": lambda response: f"{response.json()['fee']:.2f}",
    "parsed number": lambda response: float(response.json()["fee"]),
    "time": lambda response: datetime.fromisoformat(response.json().get("due")),
    "time in a format": lambda response: datetime.strptime(response.json()["due"], "%d.%m.%Y"),  # noqa: DTZ007
    "epoch": lambda response: datetime.fromtimestamp(response.json()["created"], UTC),
    "expanded field": lambda response: response.json()["status"]["category"]["key"],
    "enum": lambda response: State(response.json()["status"]),
    "table": lambda response: LABELS[response.json()["status"]],
    "attributes": lambda response: SimpleNamespace(**response.json()).permalink,
    "pydantic 2": lambda response: TICKET(**response.json()),
    "pydantic 2 from text": lambda response: TICKET.model_validate_json(response.content),
    "pydantic 2 in an envelope": lambda response: STRICT_TICKET(**response.json()["payload"]),
    "pydantic 1": lambda response: OLD_TICKET.parse_obj(response.json()),
    "unions": lambda response: Pet.model_validate(response.json()),
    "field by field": lambda response: Cat(kind="cat", lives=response.json().get("remaining")),
    "whole body as a field": lambda response: Done(success=response.json()),
    "dataclass": lambda response: Receipt(**response.json()),
    "status code": lambda response: require(response.status_code == 200),
    "named status code": lambda response: require(response.status_code == HTTPStatus.ACCEPTED),
    "flag": lambda response: require(response.json().get("ok")),
    "flag and key": lambda response: (require(response.json().get("ok")), response.json()["ts"]),
    "no error": lambda response: require(not response.json()["error"]),
    "status value": lambda response: require(response.json()["status"] == "succeeded"),
    "numeric code": lambda response: require(response.json().get("code") == 0),
    "state in a variable": state_in_a_variable,
    "id after get": lambda response: require(response.json().get("result", {}).get("id")),
}


@pytest.mark.parametrize("case", AFTER_A_WRITE)
def test_tool_can_read_the_response_to_its_write(case):
    def create_ticket(subject: str):
        AFTER_A_WRITE[case](HTTP.post("/tickets", json={"subject": subject}).raise_for_status())
        return "created"

    working, lessons = discovered(create_ticket)
    assert "create_ticket" in working
    assert {lesson.route for lesson in lessons} == {"POST /tickets"}


def only_a_list(body):
    require(isinstance(body, list))
    return body[0]["id"]


BEFORE_A_WRITE = {
    "iterated": lambda body: [queue["id"] for queue in body][0],  # noqa: RUF015
    "iterated with get": lambda body: [queue.get("id") for queue in body][0],  # noqa: RUF015
    "indexed": lambda body: body[0]["id"],
    "sliced": lambda body: body[:2][0]["id"],
    "unpacked": lambda body: [Receipt(**queue) for queue in body][0].id,  # noqa: RUF015
    "validated": lambda body: str(pydantic.TypeAdapter(list[TICKET]).validate_python(body)[0].id),
    "type checked": only_a_list,
    "envelope": lambda body: body["rows"][0]["id"],
    "envelope with a default": lambda body: body.get("rows", [])[0]["id"],
    "two envelopes": lambda body: body["_embedded"]["rows"][0]["id"],
    "data as an envelope": lambda body: body["data"]["queues"][0]["id"],
    "fields of items": lambda body: max(body["items"], key=lambda one: one["start"]["at"])["id"],
    "selected": lambda body: next(one["id"] for one in body["items"] if one["status"] == "open"),
}


@pytest.mark.parametrize("case", BEFORE_A_WRITE)
def test_tool_gets_past_the_read_before_its_write(case):
    def create_ticket(subject: str):
        queue = BEFORE_A_WRITE[case](send("GET", "/queues"))
        return send("POST", f"/queues/{queue}/tickets", subject=subject)["id"]

    working, lessons = discovered(create_ticket)
    assert "create_ticket" in working
    assert {lesson.route for lesson in lessons} == {"GET /queues"}


def test_tool_that_works_teaches_nothing():
    def create_ticket(subject: str):
        ticket = send("POST", "/tickets", subject=subject)
        try:
            link = ticket["link"]
        except KeyError:
            link = ticket.get("url")
        return {"link": link, "note": "not yet assigned"}

    working, lessons = discovered(create_ticket)
    assert ("create_ticket" in working, lessons) == (True, ())


def test_exception_in_the_words_of_a_success_is_seen():
    def create_ticket(subject: str):
        try:
            return send("POST", "/tickets", subject=subject)["permalink"]
        except KeyError as error:
            return f"Sorry, no luck with {error}"

    assert discovered(create_ticket)[1] == (Lesson("POST /tickets", "add", ("permalink",), "permalink"),)


@pytest.mark.parametrize("name", ["ticket_id", "gid", "ticketNumber"])
def test_another_name_for_the_id_names_the_object(name):
    def create_ticket(subject: str):
        ticket = send("POST", "/tickets", subject=subject)[name]
        require(send("GET", f"/tickets/{ticket}")["subject"] == subject)

    assert discovered(create_ticket)[1] == (Lesson("POST /tickets", "alias", (name,), "id"),)


def test_uuid_names_the_object():
    def create_ticket(subject: str):
        ticket = UUID(send("POST", "/tickets", subject=subject)["id"])
        require(send("GET", f"/tickets/{ticket}")["subject"] == subject)

    assert "create_ticket" in discovered(create_ticket)[0]


def test_only_the_search_that_the_tool_needs_finds_something():
    found = []

    def create_ticket(subject: str):
        queue = send("GET", "/queues?name=Support")["items"][0]
        found.append(send("GET", "/queues?name=Other")["items"])
        return send("POST", f"/queues/{queue['id']}/tickets", subject=subject)["id"]

    assert "create_ticket" in discovered(create_ticket)[0]
    assert found[-1] == []


def test_guess_that_makes_paging_endless_is_dropped():
    def create_ticket(subject: str):
        while send("GET", "/queues")["more"]:
            pass
        return send("POST", "/tickets", subject=subject)["id"]

    working, lessons = discovered(create_ticket)
    assert "create_ticket" in working
    assert [(lesson.path, bool(lesson.value)) for lesson in lessons] == [(("more",), False)]


def test_lesson_that_breaks_another_tool_is_dropped():
    def add_note(ticket_id: str):
        require(send("GET", f"/tickets/{ticket_id}")["status"] == "active")
        return send("POST", "/notes", ticket_id=ticket_id)["id"]

    def send_survey(ticket_id: str):
        require(send("GET", f"/tickets/{ticket_id}")["status"] == "closed")
        return send("POST", "/surveys", ticket_id=ticket_id)["id"]

    working, lessons = discovered(add_note, send_survey)
    assert (list(working), lessons) == (["add_note"], ())


def test_tool_that_needs_another_one_first_teaches_nothing():
    def close_ticket(ticket_id: str):
        return send("PATCH", f"/tickets/{ticket_id}", phase="closed")["id"]

    def send_survey(ticket_id: str):
        require(send("GET", f"/tickets/{ticket_id}").get("phase") == "closed")
        return send("POST", "/surveys", ticket_id=ticket_id)["id"]

    working, lessons = discovered(close_ticket, send_survey)
    assert (set(working), lessons) == ({"close_ticket", "send_survey"}, ())


def test_response_before_the_first_turn_is_learned():
    @asynccontextmanager
    async def sign_in(_server):
        yield send("GET", "/me")["workspace"]["slug"]

    server = MCPServer("desk", lifespan=sign_in)

    @server.tool()
    def create_ticket(subject: str) -> str:
        return send("POST", "/tickets", subject=subject)["permalink"]

    working, lessons = discovered(agent=agents.mcp(server))
    assert "create_ticket" in working
    assert {lesson.route for lesson in lessons} == {"GET /me", "POST /tickets"}


def create_with_link(subject: str) -> str:
    """Open a ticket."""
    return send("POST", "/tickets", subject=subject)["links"]["web"]


def create_on_day(day: str) -> str:
    """Book a visit on a day such as 2020-05-06, or 06.05.2020 (day as DD.MM.YYYY)."""
    return send("POST", "/visits", day=day)["id"] if day[2:3] == "." else "Error: no"


FUNCTIONS = [create_with_link, create_on_day]


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    "agent",
    [
        agents.openai_agents(lambda model: Agent("a", model=model, tools=[*map(function_tool, FUNCTIONS)])),
        agents.langgraph(lambda model: create_agent(model, FUNCTIONS)),
        agents.pydantic_ai(lambda model: pydantic_ai.Agent(model, tools=FUNCTIONS)),
    ],
)
def test_each_framework_shows_exceptions_and_descriptions(agent):
    assert set(discovered(agent=agent)[0]) == {"create_with_link", "create_on_day"}
