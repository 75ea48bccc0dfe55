"""Two requests see an order unpaid, and both book a payment. The fix reads the order under a lock."""

import django
import pytest
from django.conf import settings
from django.db import connection, models, transaction
from django_settings import DATABASES

from sagaproof import database, explore

settings.configure(DATABASES=DATABASES)
django.setup()


class Order(models.Model):
    paid_by = models.TextField(null=True)  # noqa: DJ001

    class Meta:
        app_label = "shop"


class Payment(models.Model):
    class Meta:
        app_label = "shop"


def book():
    return f"pay_{Payment.objects.create(pk=Payment.objects.count() + 1).pk}"


def settle(orders):
    order = orders.get()
    if order.paid_by is None:
        order.paid_by = book()
        order.save()


def pay(form):
    if form == "buggy":
        return settle(Order.objects)
    with transaction.atomic():
        return settle(Order.objects.select_for_update())


with connection.schema_editor() as editor:
    editor.create_model(Order)
    editor.create_model(Payment)


def one_payment():
    count = Payment.objects.count()
    return f"{count} payments" if count > 1 else ""


@pytest.mark.parametrize("form", ["buggy", "fixed"])
@explore(level="basic", systems=[database(connection)], invariants=[lambda _: one_payment()])
def test_pay(world, form):
    Order.objects.create()
    world.together(lambda: pay(form), lambda: pay(form))
