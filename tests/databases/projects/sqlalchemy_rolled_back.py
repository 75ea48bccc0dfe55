"""Sessions that join the transaction of a test. The name of each test ends with its expected problem.

The synchronous or the asynchronous tests are selected, as the driver in SHOP_URL requires.
"""

import os

import httpx
import pytest
import pytest_asyncio
import sqlalchemy as sa
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column

from sagaproof import database, explore, observed, write

PAY = observed("https://pay.test", writes=[write("POST /charges", undo="POST /refunds", by="charge")])
URL = os.environ["SHOP_URL"]


class Base(DeclarativeBase):
    pass


class Seat(Base):
    __tablename__ = "seats"
    id: Mapped[int] = mapped_column(primary_key=True)
    holder: Mapped[str | None]


def book(session, seat, *, frees):
    seat.holder = "ada"
    try:
        session.commit()
    except sa.exc.DBAPIError:
        session.rollback()
        assert seat.holder is None  # the row that the fixture has flushed is still there
        raise
    session.add(Seat(holder="never committed"))
    session.flush()
    if session.join_transaction_mode == "rollback_only":
        session.close()  # in the plain test, a rollback would end the transaction of the test
        session.add(seat)
    else:
        session.rollback()
    try:
        httpx.post("https://pay.test/charges", json={"seat": seat.id}, timeout=5).raise_for_status()
    except httpx.HTTPError:
        session.rollback()
        if frees:
            with session.begin_nested():
                seat.holder = None
            session.commit()
        raise


async def book_async(session, seat, *, frees):
    await session.run_sync(book, seat, frees=frees)


@pytest.fixture(autouse=True)
def pay(respx_mock):
    respx_mock.post("https://pay.test/charges").respond(201, json={"id": "ch_1"})


@pytest.fixture(params=["create_savepoint", "rollback_only", "conditional_savepoint"])
def mode(request):
    return request.param


def set_up(session):
    """Create the table inside the transaction. The default mode goes with the older savepoint recipe."""
    connection = session.bind
    if connection.dialect.name == "sqlite":
        connection.exec_driver_sql("BEGIN")
    Base.metadata.create_all(connection)
    if session.join_transaction_mode == "conditional_savepoint":
        savepoints = [connection.begin_nested()]

        @sa.event.listens_for(session, "after_transaction_end")
        def begin_again(*_):
            if not savepoints[-1].is_active:
                savepoints.append(connection.begin_nested())

    seat = Seat()
    session.add(seat)
    session.flush()
    return seat


@pytest.fixture
def engine():
    engine = sa.create_engine(URL)
    yield engine
    engine.dispose()


@pytest.fixture
def shop(engine, mode):
    with engine.connect() as connection:
        outer = connection.begin()
        with Session(connection, join_transaction_mode=mode) as session:
            yield session, set_up(session)
        outer.rollback()


@pytest_asyncio.fixture
async def async_shop(mode):
    engine = create_async_engine(URL)
    async with engine.connect() as connection:
        outer = await connection.begin()
        async with AsyncSession(connection, join_transaction_mode=mode) as session:
            yield session, await session.run_sync(set_up)
        await outer.rollback()
    await engine.dispose()


def has_one_seat(world):
    return len(world.db.rows("seats")) == 1


@explore(saga=book, systems=[PAY, database()], invariants=[has_one_seat])
def test_blocking__rows_left_behind(shop):
    book(*shop, frees=False)


@explore(saga=book, systems=[PAY, database(fixture="engine")], invariants=[has_one_seat])
def test_blocking__clean(shop, engine):  # noqa: ARG001  # the target
    book(*shop, frees=True)


@pytest.mark.asyncio
@explore(saga=book_async, systems=[PAY, database()], invariants=[has_one_seat])
async def test_async__rows_left_behind(async_shop):
    await book_async(*async_shop, frees=False)


@pytest.mark.asyncio
@explore(saga=book_async, systems=[PAY, database()], invariants=[has_one_seat])
async def test_async__clean(async_shop):
    await book_async(*async_shop, frees=True)
