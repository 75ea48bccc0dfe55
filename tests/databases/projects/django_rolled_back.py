"""Sagas in the tests that Django rolls back. The name of each test ends with its expected problem."""

# ruff: noqa: ARG001  # fixtures that are only requested

from contextlib import suppress

import pytest
import requests
import responses
from django.contrib.auth.models import Group
from django.db import DatabaseError, IntegrityError, connection, transaction
from django.test import TestCase

from sagaproof import database, explore, observed, write

PAY = observed("https://pay.test", writes=[write("POST /charges", undo="POST /refunds", by="charge")])
MAIL = observed("https://mail.test", writes=[write("POST /messages", effect="irreversible")])
sent = []


@pytest.fixture(autouse=True)
def services():
    sent.clear()
    with responses.RequestsMock(assert_all_requests_are_fired=False) as mock:
        mock.post("https://pay.test/charges", json={"id": "ch_1"})
        mock.post("https://mail.test/messages", json={"id": "m_1"})
        yield


def charge(group):
    requests.post("https://pay.test/charges", json={"group": group.pk}, timeout=5).raise_for_status()


def welcome():
    requests.post("https://mail.test/messages", json={}, timeout=5).raise_for_status()
    sent.append("welcome")


def enroll():
    charge(Group.objects.create(name="paid"))


def enroll_or_leave():
    group = Group.objects.create(name="paid")
    try:
        charge(group)
    except requests.RequestException:
        group.delete()
        raise


@transaction.atomic
def mail_inside():
    Group.objects.create(name="paid")
    welcome()


@transaction.atomic(savepoint=False)
def mail_on_commit():
    with transaction.atomic():
        Group.objects.create(name="paid")
        transaction.on_commit(welcome)
    with suppress(KeyError), transaction.atomic():
        Group.objects.create(name="never")
        transaction.on_commit(welcome)
        raise KeyError


def explored(saga, service, target=None, **options):
    return explore(saga=saga, systems=[service, database(target)], **options)


@explored(enroll, PAY, connection)
def test_autocommit__rows_left_behind(db):
    enroll()


@explored(enroll, PAY)
def test_without_a_target__rows_left_behind(db):
    Group.objects.create(name="older")
    enroll()
    assert Group.objects.count() == 2


@explored(enroll_or_leave, PAY)
def test_compensated__clean(db):
    enroll_or_leave()


@explored(mail_inside, MAIL)
def test_block__pivot_before_commit(db):
    mail_inside()


@explored(mail_inside, MAIL)
def test_tagged_statements__pivot_before_commit(db):
    def tag(execute, sql, *rest):
        return execute(sql.replace(" ", " /* a tag */ ", 1) + " -- another", *rest)

    with connection.execute_wrapper(tag):
        mail_inside()


def mail_follows_the_row(world):
    return len(world.mail.effects) <= len(world.db.rows("auth_group")) <= 1


@explored(mail_on_commit, MAIL, invariants=[mail_follows_the_row])
def test_hook_that_the_test_expects_not_to_run__clean(db):
    mail_on_commit()
    assert sent == []


@explored(mail_on_commit, MAIL, invariants=[mail_follows_the_row])
def test_captured_hook__clean(db, django_capture_on_commit_callbacks):
    with django_capture_on_commit_callbacks(execute=True) as callbacks:
        mail_on_commit()
    assert (len(callbacks), sent) == (1, ["welcome"])


@explore(systems=[MAIL, database()], level="basic")
def test_captured_hook_in_a_whole_body__clean(db, django_capture_on_commit_callbacks):
    with django_capture_on_commit_callbacks() as callbacks:
        mail_on_commit()
    assert sent == []
    callbacks[0]()


def with_a_hook_that_needs_a_broker():
    def enqueue():
        raise ConnectionError("no broker")

    transaction.on_commit(enqueue)
    mail_on_commit()


@explored(with_a_hook_that_needs_a_broker, MAIL)
def test_broken_hook__clean(db):
    with_a_hook_that_needs_a_broker()


def after_errors():
    """Outside a block, neither a failed statement nor a failed block breaks the later ones."""
    with suppress(IntegrityError):
        Group.objects.create(name="older")
    with suppress(KeyError), transaction.atomic(savepoint=False):
        Group.objects.create(name="never")
        raise KeyError
    with suppress(DatabaseError), connection.cursor() as cursor:
        cursor.execute("SELECT missing FROM auth_group")
    Group.objects.create(name="paid")
    assert sorted(Group.objects.values_list("name", flat=True)) == ["older", "paid"]


@pytest.fixture
def older(db):
    return Group.objects.create(name="older")


@explore(systems=[database()], level="basic")
def test_errors_outside_a_block__clean(older):
    after_errors()


def get_or_enroll():
    for name in ("paid", "members"):
        Group.objects.get_or_create(name=name)


@explore(saga=get_or_enroll, systems=[database()], redeliver=True, families=["crash"], faults=1)
def test_crash__clean(older):
    get_or_enroll()


class Enrolment(TestCase):
    @classmethod
    def setUpTestData(cls):
        Group.objects.create(name="of the class")

    @explored(enroll, PAY)
    def test_in_a_test_case__rows_left_behind(self):
        enroll()
        assert Group.objects.count() == 2


def charge_a_customer(world, group):
    """A fake masks nothing, so the id has to be the same in each run."""
    world.billing.add_customer("cus_7")
    Group.objects.filter(pk=group.pk).update(name="charged")
    try:
        world.direct.billing.charge(customer="cus_7", amount=900, key=f"group-{group.pk}")
    except Exception:
        group.save()
        raise


@explore(systems=["billing", database(connection)], level="basic")
def test_ids_of_a_rolled_back_fixture__clean(world, older):
    charge_a_customer(world, older)


@explore(systems=["billing", database(connection)], level="basic")
def test_ids_of_a_flushed_fixture__clean(world, transactional_db, older):
    charge_a_customer(world, older)
