"""Every fault of the table fires on every kind of system, and the code sees only errors of its client.

Each row makes its calls once without a fault. Then each fault that the table allows at one of those points
is injected in a run of its own.
"""

import asyncio
import json
import os
import smtplib
import sqlite3
from collections.abc import Callable
from contextlib import closing, contextmanager, nullcontext
from functools import cache, partial
from operator import itemgetter
from typing import NamedTuple
from unittest import mock
from urllib.error import URLError

import boto3
import botocore.exceptions
import httpx
import moto
import openai
import psycopg
import pytest
import python_http_client.exceptions
import requests
import resend
import respx
import stripe
import urllib3
from formance_sdk_python.models.errors import SDKBaseError
from google.genai.errors import APIError as GeminiError
from hubspot.crm.deals import ApiException
from mcp.server.mcpserver import MCPServer
from sendgrid.helpers.mail import Mail
from tests.campaigns import attempt
from tests.databases.conftest import postgres, postgres_url  # noqa: F401  # fixtures
from tests.dialects.support import CARD, billing, formance, hubspot, send_letter, sendgrid
from tests.frameworks.api_agents import GEMINI

from sagaproof import (
    Plan,
    Script,
    ToolCall,
    ToolError,
    agents,
    database,
    explore,
    observed,
    rest,
    stores,
    write,
)
from sagaproof._api.explored_test import exploration_of
from sagaproof._api.options import ProjectOptions
from sagaproof._api.registry import dialects
from sagaproof._api.subjects import subject_of_test, systems_of_test
from sagaproof._inject.injector import require_applicable
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.event import Called, Relayed, Sent, StoreWrite
from sagaproof._model.fault import applicable
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.plan import EMPTY, Injection
from sagaproof._model.point import Phase
from sagaproof._model.script import OPAQUE
from sagaproof._run.runner import Runner
from sagaproof.errors import InternalError, UsageError
from sagaproof.saga import JournalError, Runtime

OPENAI = openai.OpenAI(api_key="made-up", base_url="https://model.test/v1", max_retries=0)
HTTP = httpx.Client(timeout=5)
WIKI = "https://wiki.test"
CHARGES = "https://pay.test/charges"
CREDIT = {"customer": "cus_7", "amount": 500}
MAIL = {"from": "shop@example.com", "to": "ada@example.com", "subject": "Receipt", "text": "Thank you."}
POSTING = {"source": "world", "destination": "a", "amount": 1, "asset": "USD/2"}
PAGE = {"content": {"application/json": {"schema": {"properties": {"page": {"properties": {"id": {}}}}}}}}
DOCUMENT = {
    "openapi": "3.0.3",
    "paths": {
        "/pages": {"post": {"responses": {"201": PAGE}}, "get": {"responses": {"200": {}}}},
        "/pages/{id}": {"delete": {"responses": {"204": {}}}, "get": {"responses": {"200": PAGE}}},
    },
}
PAY = [write("POST /charges", undo="DELETE /charges/{id}")]
BUILT_IN = (ToolError, ConnectionError, TimeoutError)


class Row(NamedTuple):
    """`calls` are independent: each is made whether or not the one before it has failed.

    A row with an `agent` has no calls. It builds the agent from the list to which that adds what it catches.
    """

    errors: tuple[type[BaseException], ...]
    calls: list[Callable]
    options: Callable[..., dict] = lambda _folder: {}
    mocks: Callable = nullcontext
    agent: Callable | None = None


def http(method, url, body=None):
    return lambda _world: HTTP.request(method, url, json=body, headers={"Idempotency-Key": url})


def with_document(folder):
    (folder / "wiki.json").write_text(json.dumps(DOCUMENT))
    return {"systems": [rest(WIKI, openapi=str(folder / "wiki.json"))]}


def speaking(**dialects):
    return lambda _folder: {"dialects": dialects}


def declaring(*systems):
    return lambda _folder: {"systems": systems}


@contextmanager
def respx_routes():
    with respx.mock(assert_all_called=False) as router:
        router.route().respond(200, json={"id": "ch_1"})
        yield


def mocked_sdk():
    return mock.patch("stripe.Charge.create", return_value={"id": "ch_1"})


def mocked_client():
    response = mock.Mock(status_code=200)
    response.json.return_value = {"id": "ch_1"}
    return mock.patch("requests.post", return_value=response)


class Depot:
    def hold(self, sku):
        return {"id": sku}


async def reserve_async(sku):
    return {"id": sku}


def append_to_file(world):
    path = world.path / "notes"
    world.durable(path.write_text, name="notes.add", store=stores.file(path))("a line\n")


def append_to_list(world):
    lines = []
    world.durable(lines.append, name="lines.add", store=stores.sequence(lines))("a line")


ORDERS = []


def with_database(folder):
    ORDERS[:] = [folder / "orders.db"]
    with closing(sqlite3.connect(ORDERS[0])) as connection:
        connection.execute("create table orders (id integer primary key)")
    return {"systems": [database(ORDERS[0])]}


def commit(_world):
    with closing(sqlite3.connect(ORDERS[0])) as connection, connection:
        connection.execute("insert into orders values (1)")


def commit_in_postgresql(_world):
    with closing(psycopg.connect(os.environ["ORDERS_URL"])) as connection:
        connection.execute("insert into orders (status) values ('new')")
        connection.commit()


@pytest.fixture
def name(request, monkeypatch):
    """The name of a row, whose server is running."""
    if request.param == "PostgreSQL":
        monkeypatch.setenv("ORDERS_URL", request.getfixturevalue("postgres_url"))
    return request.param


def append_to_journal(world):
    Runtime([], journal=world.journal).start("order-1")


def charge_with_a_handler(world):
    world.on_event(lambda _event: None)
    world.direct.billing.charge(**CREDIT)


def send_batch(_world):
    entries = [{"Id": text, "MessageBody": text} for text in "ab"]
    sqs().send_message_batch(QueueUrl=sqs().meta.endpoint_url + "/123456789012/jobs", Entries=entries)


@cache
def sqs():
    session = boto3.Session("made-up", "made-up", region_name="us-east-1")
    return session.client("sqs")


@contextmanager
def mocked_aws():
    with mock.patch.dict(os.environ, AWS_EC2_METADATA_DISABLED="true"), moto.mock_aws():
        sqs().create_queue(QueueName="jobs")
        yield


def at_the_model_api(raised):
    def entry(prompt):
        messages = [{"role": "user", "content": prompt}]
        try:
            while calls := ask_model(messages):
                for call in calls:
                    HTTP.post("https://billing.test/credits", json=CREDIT)
                    messages.append({"role": "tool", "tool_call_id": call.id, "content": "done"})
        except Exception as error:
            raised.append(error)
            raise

    return agents.model_api(entry)


def ask_model(messages):
    tools = [{"type": "function", "function": {"name": "credit", "parameters": {"type": "object"}}}]
    with OPENAI.chat.completions.stream(model="gpt", messages=messages, tools=tools) as events:
        message = events.get_final_completion().choices[0].message
    messages.append(message.model_dump(exclude_none=True))
    return message.tool_calls


def at_gemini(raised):
    def credit(amount: int) -> str:
        return HTTP.post("https://billing.test/credits", json={**CREDIT, "amount": amount}).text

    def entry(prompt):
        try:
            GEMINI.models.generate_content(model="gemini", contents=prompt, config={"tools": [credit]})
        except Exception as error:
            raised.append(error)
            raise

    return agents.model_api(entry)


def behind_mcp(raised):
    def credit(amount: int) -> None:
        try:
            HTTP.post("https://billing.test/credits", json={**CREDIT, "amount": amount})
        except Exception as error:
            raised.append(error)
            raise

    server = MCPServer("billing", log_level=None)
    server.add_tool(credit)
    return agents.mcp(server)


ON_WIKI = [
    http("POST", f"{WIKI}/pages", {"title": "one"}),
    http("GET", f"{WIKI}/pages"),
    http("PATCH", f"{WIKI}/pages/90001", {"title": "two"}),
    http("GET", f"{WIKI}/pages/404"),
    http("DELETE", f"{WIKI}/pages/90001"),
]
ROWS = {
    "fakes, direct": Row(
        BUILT_IN,
        [
            lambda world: world.direct.billing.issue_credit(**CREDIT, key="a"),
            lambda world: world.direct.billing.undo_by_key("issue_credit", "a"),
            lambda world: world.direct.crm.get_ticket(ticket_id="9104"),
            lambda world: world.direct.crm.add_notes(ticket_ids=["9104", "9105"], text="Seen."),
            lambda world: world.direct.mail.send(to="ada@example.com", subject="Hello", body="Done."),
            lambda world: world.direct.desk.open_case(title="Check", package={}),
        ],
    ),
    "fakes, HTTP": Row(
        (httpx.TransportError,),
        [
            http("POST", "https://billing.test/credits", CREDIT),
            http("GET", "https://crm.test/tickets/9104"),
            http("POST", "https://desk.test/cases", {"title": "Check", "package": {}}),
        ],
    ),
    "stripe": Row(
        (stripe.StripeError,), [lambda _: billing.payment_intents.create(CARD)], speaking(billing="stripe")
    ),
    "hubspot": Row(
        (ApiException, urllib3.exceptions.HTTPError),
        [lambda _: hubspot("deals").create({"properties": {}})],
        speaking(crm="hubspot"),
    ),
    "formance": Row(
        (SDKBaseError, httpx.TransportError),
        [
            lambda _: formance().create_transaction(
                request={"ledger": "main", "v2_post_transaction": {"metadata": {}, "postings": [POSTING]}}
            )
        ],
        speaking(ledger="formance"),
    ),
    "sendgrid": Row(
        (python_http_client.exceptions.HTTPError, URLError, ConnectionError, TimeoutError),
        [lambda _: sendgrid.send(Mail(*MAIL.values()))],
        speaking(mail="sendgrid"),
    ),
    "resend": Row(
        (resend.exceptions.ResendError,), [lambda _: resend.Emails.send(MAIL)], speaking(mail="resend")
    ),
    "smtp": Row(
        (smtplib.SMTPException, ConnectionError, TimeoutError),
        [lambda _: send_letter()],
        speaking(mail="smtp"),
    ),
    "rest": Row((httpx.TransportError,), ON_WIKI, declaring(rest(WIKI))),
    "rest with a document": Row((httpx.TransportError,), ON_WIKI, with_document),
    "observed HTTP": Row(
        (httpx.TransportError,),
        [http("POST", CHARGES, {}), http("GET", CHARGES), http("DELETE", f"{CHARGES}/ch_1")],
        declaring(observed("https://pay.test", writes=PAY)),
        respx_routes,
    ),
    "mocked SDK": Row(
        (stripe.StripeError,),
        [lambda _: stripe.Charge.create(amount=500)],
        declaring(observed("mock:stripe", writes=[write("Charge.create")])),
        mocked_sdk,
    ),
    "mocked HTTP client": Row(
        (requests.RequestException,),
        [lambda _: requests.post(CHARGES, json={}, timeout=5)],
        declaring(observed("https://pay.test", writes=PAY)),
        mocked_client,
    ),
    "observed object": Row(
        BUILT_IN, [lambda _: Depot().hold("lamp")], declaring(observed(Depot, writes=[write("hold")]))
    ),
    "wrapped functions": Row(
        BUILT_IN,
        [
            lambda world: world.tool(Depot().hold, effect="compensable", ref="id")("lamp"),
            lambda world: world.tool(reserve_async, effect="compensable", ref="id")("lamp"),
        ],
    ),
    "stores": Row((OSError,), [append_to_file, append_to_list]),
    "journal": Row((JournalError,), [append_to_journal]),
    "sink": Row((OSError,), [lambda world: world.sink(len, name="log")("a line")]),
    "events": Row(BUILT_IN, [charge_with_a_handler]),
    "AWS": Row(
        (botocore.exceptions.BotoCoreError, botocore.exceptions.ClientError),
        [send_batch],
        declaring(observed("aws", writes=[write("sqs.SendMessageBatch", effect="irreversible")])),
        mocked_aws,
    ),
    "SQLite": Row((sqlite3.Error,), [commit], with_database),
    "PostgreSQL": Row(
        (psycopg.Error,), [commit_in_postgresql], lambda _: {"systems": [database(os.environ["ORDERS_URL"])]}
    ),
    "model API": Row((openai.OpenAIError, httpx.TransportError), [], agent=at_the_model_api),
    "Gemini": Row((GeminiError, httpx.TransportError), [], agent=at_gemini),
    "MCP": Row((httpx.TransportError,), [], agent=behind_mcp),
}
NAMES = [pytest.param(name, marks=pytest.mark.integration if name == "PostgreSQL" else ()) for name in ROWS]


def injections(history):
    """Yield each fault that the table allows at a point of a run."""
    for event in history.events:
        if not isinstance(event, Called | StoreWrite | Sent | Relayed):
            continue
        operation, is_call = history.operations[event.point.operation], isinstance(event, Called)
        for fault in FAULTS.values():
            try:
                require_applicable(fault, event.point, operation, over_http=is_call and event.over_http)
            except UsageError:
                continue
            if applicable(fault, operation, Phase.JOURNAL if isinstance(event, StoreWrite) else event.phase):
                yield Injection(event.point, fault.name, 1)


@contextmanager
def running(name, folder, raised, catches=Exception):
    """Yield a function that runs a row under a plan. Its handlers add what they catch to `raised`."""
    row = ROWS[name]
    options = row.options(folder)

    def set_up(world):
        if "systems" not in options:
            world.billing.add_customer("cus_7")
            world.crm.add_ticket("9104")
            world.crm.add_ticket("9105")

    async def saga(world):
        set_up(world)
        for call in row.calls:
            try:
                if asyncio.iscoroutine(result := call(world)):
                    await result
            except catches as error:
                raised.append(error)

    if row.agent is None:
        script, test = OPAQUE, explore(recover=lambda world: None, **options)(saga)  # noqa: ARG005
    else:
        script, agent = Script("credit", (ToolCall("credit", {"amount": 500}, "c1"),)), row.agent(raised)
        test = explore(agent=agent, recover=agent, scripts=[script])(set_up)
    exploration = exploration_of(test)
    world = WorldHandle(systems_of_test(exploration, ProjectOptions()))
    subject = subject_of_test(exploration, name, {}, world, ProjectOptions())
    with closing(world), Runner(world, subject.driver, hosts=subject.hosts) as runner, row.mocks():
        yield partial(runner.run, script)


@pytest.mark.sampled(8)
@pytest.mark.parametrize("name", NAMES, indirect=True)
def test_each_fault_fires_and_raises_only_errors_of_the_client(name, tmp_path):
    raised, by_plan = [], {}
    with running(name, tmp_path, raised) as run:
        fault_free = run(EMPTY)
        assert not raised
        for injection in injections(fault_free):
            assert run(Plan([injection])).injected[injection], injection
            by_plan.update((f"{injection}: {error!r}", error) for error in raised)
            raised.clear()
    assert by_plan
    assert [text for text, error in by_plan.items() if not isinstance(error, ROWS[name].errors)] == []


GATE = "sagaproof._inject.gate._SHALLOW_CALLS"


@pytest.mark.parametrize(
    ("name", "broken"),
    [
        *((name, GATE) for name in ROWS if name != "PostgreSQL"),
        ("rest", "sagaproof._rest.fake._FIRST_ID"),
        ("rest", "sagaproof._rest.meaning.route_of"),
        ("rest", "sagaproof._rest.dialect.object_body"),
        ("rest", "sagaproof._intercept.clients.httpx.Target"),
        ("sendgrid", "sagaproof._intercept.clients.urllib.Failure"),
    ],
)
def test_a_bug_of_ours_is_a_harness_error_that_no_handler_sees(name, broken, tmp_path):
    raised = []
    with (
        running(name, tmp_path, raised) as run,
        mock.patch(broken, None),
        pytest.raises(InternalError) as stop,
    ):
        run(EMPTY)
    assert (raised, type(stop.value)) == ([], InternalError)
    assert stop.value.where.startswith("sagaproof._")


def test_catching_everything_does_not_hide_a_bug_of_ours(tmp_path):
    with (
        running("rest", tmp_path, [], BaseException) as run,
        mock.patch(GATE, None),
        pytest.raises(InternalError, match="not in your code"),
    ):
        run(EMPTY)


@pytest.mark.parametrize(
    ("call", "error"),
    [
        (lambda world: world.tool(itemgetter("a").__call__, name="pop", effect="compensable")({}), KeyError),
        (lambda world: world.tool(Depot().hold, effect="compensable")(), TypeError),
        (lambda world: world.durable(int, name="notes.add")("a"), ValueError),
        (lambda _: mock.Mock(side_effect=KeyError)(), KeyError),
        (lambda _: mock.Mock().assert_called(), AssertionError),
        (lambda _: HTTP.get(7), TypeError),
    ],
)
def test_an_error_of_the_users_own_passes_through(call, error):
    @explore(faults=0)
    def test(world):
        with pytest.raises(error):
            call(world)

    assert not attempt(test).errors


def test_the_table_has_each_fault(tmp_path):
    tried = set()
    for name in ROWS.keys() - {"PostgreSQL"}:
        with running(name, tmp_path, []) as run:
            tried.update(injection.fault for injection in injections(run(EMPTY)))

    choices = {name for name, fault in FAULTS.items() if fault.is_choice}
    # Temporal's server ends such an attempt, and raises nothing in it. See tests/temporal/test_verdicts.py.
    assert FAULTS.keys() - tried - choices == {"activity-timeout"}


def test_the_table_has_each_dialect():
    assert dialects().keys() <= ROWS.keys()
