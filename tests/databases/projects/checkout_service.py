"""A FastAPI checkout on a SQLAlchemy session. The buggy form forgets to put the item back into stock."""

import httpx
import pytest
from fastapi import Depends, FastAPI, HTTPException
from fastapi.testclient import TestClient
from sqlalchemy import create_engine
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column

from sagaproof import database, explore, observed, write


class Base(DeclarativeBase):
    pass


class Product(Base):
    __tablename__ = "products"
    sku: Mapped[str] = mapped_column(primary_key=True)
    stock: Mapped[int]


class Order(Base):
    __tablename__ = "orders"
    id: Mapped[int] = mapped_column(primary_key=True)
    status: Mapped[str] = mapped_column(default="pending")
    payment_id: Mapped[str | None]


def get_db():
    raise NotImplementedError


app = FastAPI()


@app.post("/checkout", status_code=201)
def checkout(form: str, db=Depends(get_db)):  # noqa: B008
    product, order = db.get(Product, "mug"), Order()
    product.stock -= 1
    db.add(order)
    db.commit()
    try:
        response = httpx.post("https://pay.test/payments", json={"order": order.id}, timeout=5)
        order.payment_id = response.raise_for_status().json()["id"]
    except httpx.HTTPError as error:
        if form == "fixed":
            product.stock += 1
        order.status = "failed"
        db.commit()
        raise HTTPException(502, "checkout failed") from error
    order.status = "paid"
    db.commit()


@pytest.fixture
def db(tmp_path, monkeypatch):
    engine = create_engine(f"sqlite:///{tmp_path}/shop.db")
    Base.metadata.create_all(engine)
    with Session(engine) as session:
        session.add(Product(sku="mug", stock=5))
        session.commit()
        monkeypatch.setitem(app.dependency_overrides, get_db, lambda: session)
        yield session
    engine.dispose()


PAY = observed("https://pay.test", writes=[write("POST /payments", undo="POST /refunds", by="payment")])
DB = database(fixture="db", cancelled={"orders": {"status": "failed"}})


@pytest.mark.parametrize("form", ["buggy", "fixed"])
@explore(saga="POST /checkout", systems=[PAY, DB], workers=2)
def test_checkout(form, db, respx_mock):
    respx_mock.post("https://pay.test/payments").respond(201, json={"id": "pay_1"})
    assert TestClient(app).post(f"/checkout?form={form}").status_code == 201
    assert db.get(Product, "mug").stock == 4
