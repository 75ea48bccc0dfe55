"""A test that pytest-django rolls back, run plainly and explored. `tests.bench.existing_tests` times it."""

import httpx
import pytest
from django.contrib.auth.models import Group, User
from django.db import transaction
from tests.bench.measured_tests import (  # noqa: F401  # the private names are fixtures
    HOLD,
    SHOP,
    SSL_CONTEXT,
    URL,
    _repeated,
    _sample,
    _write_samples,
    by,
    order,
    plain_and_explored,
)

from sagaproof import database


@pytest.fixture
def customer(db):  # noqa: ARG001
    return User.objects.create(username="ada")


def stored_order(customer, post):
    """Two commits around the three calls, as in the tests of the other databases."""
    with transaction.atomic():
        customer.is_active = False
        customer.save()
        group = Group.objects.create(name="open")
    order(post)
    group.name = "paid"
    group.save()


def on_django(respx_mock, customer, round_):  # noqa: ARG001
    respx_mock.post(f"{URL}/holds").respond(201, json=HOLD)
    respx_mock.post(f"{URL}/parcels").respond(201, json={"id": 1})
    with httpx.Client(verify=SSL_CONTEXT, trust_env=False) as http:
        stored_order(customer, by(http))
    assert Group.objects.get().name == "paid"


test_django_plain, test_django_explored = plain_and_explored(on_django, stored_order, SHOP, database())
