"""The webhook of a payment comes before the order is committed. The fix fails, so that it comes again."""

import tempfile

import httpx
import pytest
import sqlalchemy as sa
import stripe
from sqlalchemy.ext.asyncio import create_async_engine

from sagaproof import System, Table, database, explore, operation

URL = "https://provider.test"
FOLDER = tempfile.TemporaryDirectory()
ENGINE = create_async_engine(f"sqlite+aiosqlite:///{FOLDER.name}/db", poolclass=sa.NullPool)
ORDERS = sa.Table("orders", sa.MetaData(), sa.Column("state", sa.Text))
stripe.enable_telemetry = False


async def charge():
    http = stripe.HTTPXClient(_lib=httpx)
    client = stripe.StripeClient(
        "made-up", base_addresses={"api": URL}, http_client=http, max_network_retries=0
    )
    try:
        return (await client.v1.payment_intents.create_async({"amount": 900, "currency": "usd"})).id
    finally:
        await http.close_async()


async def upgrade():
    async with ENGINE.begin() as db:
        await db.execute(ORDERS.insert().values(state="pending"))
        await charge()


async def on_paid(form):
    async with ENGINE.begin() as db:
        if await db.scalar(ORDERS.select()):
            await db.execute(ORDERS.update().values(state="paid"))
        elif form == "fixed":
            raise LookupError("no such order yet")


class Provider(System):
    name = "provider"
    sends = ("payment.captured",)
    intents = Table()

    @operation(effect="compensable", route="POST /v1/payment_intents", ref="id")
    def create(self, amount: int, currency: str):
        ref = self.ids.next("pi")
        row = self.intents.put(
            ref, {"id": ref, "object": "payment_intent", "amount": amount, "currency": currency}
        )
        self.emit("payment.captured", row)
        return row


def settled(world):
    return "the order is still pending" if world.db.rows("orders", state="pending") else ""


@pytest.mark.parametrize("form", ["buggy", "fixed"])
@explore(level="basic", systems=[Provider, database(ENGINE)], hosts={"provider": URL}, invariants=[settled])
async def test_upgrade(world, form):
    world.db.execute("CREATE TABLE orders (state TEXT)")
    world.on_event(lambda _: on_paid(form), "payment.captured")
    await upgrade()
