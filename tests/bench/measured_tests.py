"""The tests that `tests.bench.existing_tests` times, each run plainly and explored in one pytest session."""

import json
import os
import sqlite3
import ssl
import time
from contextlib import closing, contextmanager
from functools import wraps
from pathlib import Path

import fastapi
import fastapi.testclient
import httpx
import pytest
import requests
import responses
import sqlalchemy
from sqlalchemy.orm import Session
from tests.intercept.support import Shop, serving

from sagaproof import database, explore, observed, write

URL = "https://shop.test"
ROUNDS = int(os.environ.get("BENCH_ROUNDS", "1"))
PLAIN_RUNS = 16
WRITES = [write("POST /holds", ref="data.id", undo="DELETE /holds/{id}"), write("POST /parcels")]
SHOP = observed(URL, writes=WRITES)
# Under these faults every run makes all calls, as the plain test does.
WHOLE_RUNS = {"level": "strict", "durations": ["once"], "families": ["clock", "slow"], "runs": PLAIN_RUNS}
SSL_CONTEXT = ssl.create_default_context()  # shared, because only explored runs would have it cached
HOLD = {"data": {"id": "h1"}}
RESERVE = ("UPDATE products SET stock = stock - 1 WHERE id = 1", "INSERT INTO orders VALUES (7, 'open')")
CONFIRM = "UPDATE orders SET status = 'paid' WHERE id = 7"

app = fastapi.FastAPI()
samples = []


@pytest.fixture(scope="module", autouse=True)
def _write_samples():
    yield
    Path(os.environ["BENCH_SAMPLES"]).write_text(json.dumps(samples), encoding="utf-8")


@pytest.fixture(autouse=True)
def _sample(request):
    """Note when each run begins. The time to the next one covers set-up, test, judging and teardown."""
    samples.append((request.node.originalname, request.node.callspec.params["round_"], time.process_time()))


def order(post):
    holds = [post("/holds", {"sku": sku})["data"]["id"] for sku in ("mug", "lamp")]
    return post("/parcels", {"holds": holds})


def by(client, url=URL):
    return lambda path, body: client.post(url + path, json=body, timeout=5).json()


@app.post("/checkout")
def checkout(db: str):
    with closing(sqlite3.connect(db)) as connection, connection:
        connection.execute("create table orders (parcel)")
        connection.execute(
            "insert into orders values (?)", [order(by(requests, os.environ["SHOP_URL"]))["id"]]
        )


class Stock:
    def post(self, path, body):
        return {"data": {"id": body.get("sku")}, "id": path}


@pytest.fixture
def client(monkeypatch):
    with serving(Shop().handle) as url, fastapi.testclient.TestClient(app) as client:
        monkeypatch.setenv("SHOP_URL", url)
        yield client


def on_respx(respx_mock, round_):  # noqa: ARG001
    respx_mock.post(f"{URL}/holds").respond(201, json=HOLD)
    respx_mock.post(f"{URL}/parcels").respond(201, json={"id": 1})
    with httpx.Client(verify=SSL_CONTEXT, trust_env=False) as http:
        assert order(by(http)) == {"id": 1}


@responses.activate
def on_responses(round_):  # noqa: ARG001
    responses.post(f"{URL}/holds", json=HOLD)
    responses.post(f"{URL}/parcels", json={"id": 1})
    assert order(by(requests)) == {"id": 1}


def on_fastapi(client, tmp_path, round_):  # noqa: ARG001
    assert client.post("/checkout", params={"db": str(tmp_path / "db")}).status_code == 200


def on_object(round_):  # noqa: ARG001
    assert order(Stock().post)["id"] == "/parcels"


def create_store(path):
    with closing(sqlite3.connect(path)) as connection, connection:
        connection.execute("CREATE TABLE products (id INTEGER PRIMARY KEY, name TEXT, stock INTEGER)")
        connection.execute("CREATE TABLE orders (id INTEGER PRIMARY KEY, status TEXT)")
        rows = ((number, f"product {number}") for number in range(1, 11))
        connection.executemany("INSERT INTO products VALUES (?, ?, 5)", rows)


@pytest.fixture
def db_file(tmp_path):
    create_store(tmp_path / "db")
    return tmp_path / "db"


@pytest.fixture
def engine(db_file):
    engine = sqlalchemy.create_engine(f"sqlite:///{db_file}")
    yield engine
    engine.dispose()


def stored_order(transaction, post):
    """Two commits around the three calls. `transaction()` yields a function that executes SQL."""
    with transaction() as execute:
        for sql in RESERVE:
            execute(sql)
    order(post)
    with transaction() as execute:
        execute(CONFIRM)


def on_mocks(respx_mock, transaction):
    respx_mock.post(f"{URL}/holds").respond(201, json=HOLD)
    respx_mock.post(f"{URL}/parcels").respond(201, json={"id": 1})
    with httpx.Client(verify=SSL_CONTEXT, trust_env=False) as http:
        stored_order(transaction, by(http))
    with transaction() as execute:
        assert execute("SELECT status FROM orders").fetchone()[0] == "paid"


def on_sqlite3(respx_mock, db_file, round_):  # noqa: ARG001
    @contextmanager
    def transaction():
        with closing(sqlite3.connect(db_file)) as connection, connection:
            yield connection.execute

    on_mocks(respx_mock, transaction)


def on_sqlalchemy(respx_mock, engine, round_):  # noqa: ARG001
    @contextmanager
    def transaction():
        with engine.begin() as connection:
            yield connection.exec_driver_sql

    on_mocks(respx_mock, transaction)


@pytest.fixture(scope="module")
def shared_engine(tmp_path_factory):
    path = tmp_path_factory.mktemp("store") / "db"
    create_store(path)
    engine = sqlalchemy.create_engine(f"sqlite:///{path}")
    yield engine
    engine.dispose()


@pytest.fixture
def joined_session(shared_engine):
    """A session inside a transaction that is rolled back after the test."""
    with shared_engine.connect() as connection:
        connection.exec_driver_sql("BEGIN")
        with Session(connection, join_transaction_mode="create_savepoint") as session:
            yield session


def on_session(respx_mock, joined_session, round_):  # noqa: ARG001
    @contextmanager
    def transaction():
        with joined_session.begin():
            yield lambda sql: joined_session.execute(sqlalchemy.text(sql))

    on_mocks(respx_mock, transaction)


def plain_and_explored(body, saga, *systems):
    """Return the plain and the explored test; `round_` makes them take turns."""

    def copy():
        return wraps(body)(lambda *args, **kwargs: body(*args, **kwargs))  # noqa: PLW0108

    rounds = pytest.mark.parametrize("round_", range(ROUNDS), scope="module")
    repeated = pytest.mark.usefixtures("_repeated")
    return rounds(repeated(copy())), rounds(explore(saga=saga, systems=systems, **WHOLE_RUNS)(copy()))


@pytest.fixture(params=range(PLAIN_RUNS))
def _repeated():
    pass


test_respx_plain, test_respx_explored = plain_and_explored(on_respx, order, SHOP)
test_responses_plain, test_responses_explored = plain_and_explored(on_responses, order, SHOP)
test_fastapi_plain, test_fastapi_explored = plain_and_explored(
    on_fastapi, checkout, observed("$SHOP_URL", writes=WRITES)
)
test_object_plain, test_object_explored = plain_and_explored(
    on_object, order, observed(Stock, writes=[write("post")])
)
test_sqlite3_plain, test_sqlite3_explored = plain_and_explored(
    on_sqlite3, stored_order, SHOP, database(fixture="db_file")
)
test_sqlalchemy_plain, test_sqlalchemy_explored = plain_and_explored(
    on_sqlalchemy, stored_order, SHOP, database(fixture="engine")
)
test_session_plain, test_session_explored = plain_and_explored(on_session, stored_order, SHOP, database())
