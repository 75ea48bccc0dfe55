"""The people of the fakes: fixed by default, and from Faker for a locale."""

import subprocess
import sys

import pytest

from sagaproof.errors import UsageError
from sagaproof_fakes._people import person
from sagaproof_fakes.billing import Billing
from sagaproof_fakes.crm import Crm

EXPLORED = """
import random, sys, time, uuid
from sagaproof import explore

drawn = set()

@explore(level="basic")
def test(world, locale):
    contact = world.crm.add_contact(locale=locale)
    drawn.add((random.random(), uuid.uuid4(), time.time()))
    world.direct.mail.send(to=contact["email"], subject=contact["name"], body="Hello")

test(locale=None)
assert "faker" not in sys.modules
test(locale="ja_JP")
assert len(drawn) == 1, "the run that imports Faker differs from the others"
"""


def test_the_released_people_stay():
    assert person(1) == ("Sherry Fitzgerald", "sherry.fitzgerald.1@example.com")
    assert person(25) == ("Leah Fitzgerald", "leah.fitzgerald.25@example.com")
    assert person(625) == ("Leah Le", "leah.le.625@example.com")


def test_both_fakes_have_the_same_person_of_a_locale():
    contact, customer = Crm().add_contact(locale="ja_JP"), Billing().add_customer(locale="ja_JP")
    assert (contact["name"], contact["email"]) == (customer["name"], customer["email"])
    assert not contact["name"].isascii()
    assert contact["email"].isascii()


def test_earlier_people_make_no_difference():
    people = [person(number, "el_GR") for number in range(5)]
    person.cache_clear()
    assert [person(number, "el_GR") for number in reversed(range(5))] == people[::-1]
    assert len({one.name for one in people}) == 5


def test_an_unknown_locale_is_a_usage_error():
    with pytest.raises(UsageError, match="'ja_JP'"):
        Crm().add_contact(locale="jp_JP")


def test_faker_is_imported_only_for_a_locale_and_works_inside_a_run():
    subprocess.run([sys.executable, "-c", EXPLORED], check=True)
