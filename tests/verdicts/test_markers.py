"""A key that guards a call against repeated requests, and the choice that an unknown outcome forces."""

# ruff: noqa: ARG002  # the arguments of a service are read from its calls

import logging
from contextlib import suppress

import pytest
from tests.campaigns import explored, found, problems, text_of

from sagaproof import explore, observed, write

log = logging.getLogger("reminders")
log.propagate = False


class Cache:
    def __init__(self):
        self.keys = set()

    def set(self, key, value, *, nx=False, ex=None):
        was_absent = key not in self.keys
        self.keys.add(key)
        return was_absent or not nx

    def setnx(self, key, value):
        return True

    def add(self, key, value, timeout=None):
        return True

    def delete(self, key):
        self.keys.discard(key)


class Phone:
    def text(self, patient):
        return "sms_1"

    def count(self, patient):
        pass


TAKE = {
    "expiring": lambda cache: cache.set("reminded:p-7", 1, nx=True, ex=600),
    "expiring add": lambda cache: cache.add("reminded:p-7", 1, 600),
    "lasting": lambda cache: cache.set("reminded:p-7", 1, nx=True),
    "setnx": lambda cache: cache.setnx("reminded:p-7", 1),
    "cached value": lambda cache: cache.set("reminded:p-7", 1, ex=600),
}
LOST = "phone.text.1=lost"
PIVOT_CHECKS = {"no-unwind-past-pivot", "ambiguous-pivot-is-pivot"}


def reminder(take="expiring", *, releases=True, counts=False):
    def remind(cache, phone):
        if not TAKE[take](cache):
            return
        try:
            phone.text("p-7")
            if counts:
                phone.count("p-7")
        except Exception:
            log.exception("could not remind p-7")
            if releases:
                cache.delete("reminded:p-7")
            raise

    return remind


def run(saga, plan=None, *, guarantee=None, idempotent=False, **options):
    setters = [
        write(name, undo="delete", ref="key", idempotent=idempotent) for name in ("set", "setnx", "add")
    ]
    systems = [
        observed(Cache, writes=setters),
        observed(Phone, writes=[write("text", effect="irreversible"), write("count")]),
    ]
    delivery = {"phone.text": guarantee} if guarantee else {}
    test = explore(saga=saga, systems=systems, delivery=delivery, **options)(lambda: saga(Cache(), Phone()))
    return explored(test, plan)


def checks(campaign):
    return {check for check, _ in found(campaign)}


@pytest.mark.parametrize("take", ["expiring", "expiring add"])
def test_releasing_an_expiring_marker_after_a_lost_response_is_a_warning(take):
    campaign = run(reminder(take))
    assert problems(campaign) == set()
    assert ("unknown-outcome", "phone.text") in campaign.warnings


def test_keeping_a_marker_after_a_rejection_is_a_problem():
    assert problems(run(reminder(releases=False))) == {"missing-compensation"}


@pytest.mark.parametrize(
    ("take", "level", "guarantee", "is_accepted"),
    [
        ("expiring", "standard", None, True),
        ("expiring", "strict", None, False),
        ("expiring", "strict", "at-least-once", True),
        ("expiring", "basic", "at-most-once", False),
        ("lasting", "basic", None, False),
        ("lasting", "basic", "at-least-once", True),
        ("setnx", "basic", None, False),
        ("setnx", "basic", "at-least-once", True),
        ("cached value", "basic", None, False),
        ("cached value", "basic", "at-least-once", False),
    ],
)
def test_the_level_and_the_guarantee_decide_about_a_release(take, level, guarantee, is_accepted):
    campaign = run(reminder(take), LOST, level=level, guarantee=guarantee)
    assert checks(campaign) & PIVOT_CHECKS == (set() if is_accepted else PIVOT_CHECKS)


def test_the_fix_names_the_declaration_only_where_it_helps():
    declaration = 'delivery={"phone.text": "at-least-once"}'
    assert declaration in " ".join(text_of(run(reminder("lasting"))).split())
    assert problems(run(reminder("lasting"), guarantee="at-least-once")) == set()
    assert "delivery=" not in text_of(run(reminder("cached value")))


@pytest.mark.parametrize("guarantee", [None, "at-least-once"])
def test_a_marker_must_stay_once_the_call_is_confirmed(guarantee):
    campaign = run(reminder(counts=True), "phone.count.1=422", guarantee=guarantee)
    assert problems(campaign) == {"compensation-after-pivot"}


def test_a_release_does_not_excuse_an_unreported_failure():
    def remind(cache, phone):
        TAKE["expiring"](cache)
        with suppress(Exception):
            return phone.text("p-7") and "completed"
        cache.delete("reminded:p-7")
        return "compensated"

    assert problems(run(remind, LOST)) == {"unknown-outcome"}


@pytest.mark.parametrize(("guarantee", "expected"), [(None, {"unrecorded-call"}), ("at-least-once", set())])
def test_the_duplicate_of_a_redelivery_after_the_release_needs_the_declaration(guarantee, expected):
    assert problems(run(reminder(), LOST, redeliver=True, guarantee=guarantee)) == expected


@pytest.mark.parametrize(("guarantee", "expected"), [(None, {"unrecorded-call"}), ("at-most-once", set())])
def test_the_loss_of_a_redelivery_that_finds_the_marker_needs_the_declaration(guarantee, expected):
    options = {"redeliver": True, "guarantee": guarantee, "idempotent": True}
    assert problems(run(reminder(releases=False), "phone.text.1=timeout", **options)) == expected
