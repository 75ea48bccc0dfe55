"""The checks judge a saga on the REST fake without any declaration of its writes and undos."""

from contextlib import suppress

import httpx
import pytest
from tests.campaigns import attempt, error_of, explored, problems
from tests.messages import assert_message
from tests.rest.support import URL, document, returning, send, with_fields

from sagaproof import explore, rest, write

SYSTEMS = [rest(URL)]
OPTIONS = {"systems": SYSTEMS, "level": "basic", "families": ["rejection"]}

STEPS = {
    "delete": lambda: ("DELETE", f"/holds/{send('POST', '/holds', sku='a')['id']}", {}),
    "action": lambda: ("POST", f"/orders/{send('POST', '/orders', sku='a')['id']}/cancel", {}),
    "refund": lambda: ("POST", "/refunds", {"charge": send("POST", "/charges", amount=900)["id"]}),
    "restore": lambda: send("PATCH", "/tickets/101", status="solved") and ("PATCH", "/tickets/101", ACTIVE),
}
ACTIVE = {"status": "active"}


def saga(step, *, order=reversed, is_quiet=False, mails_first=False):
    def run():
        undos = []
        try:
            undos.append(step())
            undos.append(("DELETE", f"/seats/{send('POST', '/seats', row=7)['id']}", {}))
            if mails_first:
                send("POST", "/invoices/101/send")
            send("POST", "/entries", note="booked")
        except httpx.HTTPError:
            errors = []
            for method, path, body in order(undos):
                try:
                    send(method, path, **body)
                except httpx.HTTPError as error:
                    errors.append(error)
            if errors and not is_quiet:
                raise ExceptionGroup("the rollback failed", errors) from None
            return "compensated"
        return "completed"

    return explore(**OPTIONS)(run)


@pytest.mark.parametrize("step", STEPS.values(), ids=STEPS)
@pytest.mark.parametrize(
    ("bug", "expected"),
    [
        ({}, set()),
        ({"order": list}, {"wrong-compensation-order"}),
        ({"order": lambda undos: undos[:0:-1]}, {"missing-compensation"}),
        ({"is_quiet": True}, {"silent-compensation-failure"}),
        ({"mails_first": True}, {"compensation-after-pivot"}),
    ],
)
def test_each_kind_of_undo_is_recognized(step, bug, expected):
    assert problems(explored(saga(step, **bug))) == expected


def test_deleting_an_object_takes_back_what_is_inside_it():
    @explore(**OPTIONS, faults=1)
    def test():
        order = send("POST", "/orders", sku="a")["id"]
        try:
            send("POST", f"/orders/{order}/lines", quantity=2)
            send("PATCH", f"/orders/{order}", note="gift")
            send("POST", "/entries", note="booked")
        except httpx.HTTPError:
            send("DELETE", f"/orders/{order}")
            return "compensated"
        return "completed"

    assert problems(explored(test)) == set()


def retrying(**key):
    @explore(systems=SYSTEMS, level="basic", faults=1, families=["lost answer"])
    def test():
        with suppress(httpx.TransportError):
            return send("POST", "/orders", **key) and "completed"
        return send("POST", "/orders", **key) and "completed"

    return test


def test_a_retry_needs_a_key_and_its_finding_replays():
    assert "duplicate-write" not in problems(explored(retrying(idempotency_key="k")))
    assert problems(explored(retrying(), "shop.create_order.1=lost")) == {"duplicate-write"}


def test_the_output_says_that_the_fake_follows_conventions():
    (note,) = [text for text in explored(saga(STEPS["delete"])).notes if "conventions" in text]
    assert_message(note, "shop")


def test_a_response_that_the_saga_cannot_use_is_no_problem():
    @explore(**OPTIONS)
    def test():
        return send("POST", "/orders", sku="a")["payload"]

    assert_message(error_of(test), "POST /orders", "payload", "respond=")
    assert not attempt(test).findings


def test_workers_give_the_same_verdict():
    def test():
        send("POST", "/seats", row=7)
        with suppress(httpx.HTTPError):
            send("POST", "/invoices/101/send")
        send("POST", "/entries", note="booked")

    alone, shared = (explored(explore(systems=SYSTEMS, level="standard", workers=n)(test)) for n in (1, 2))
    assert (shared.runs, problems(shared)) == (alone.runs, problems(alone))
    assert problems(alone)


@pytest.mark.sampled(1)
@pytest.mark.parametrize("options", [{"workers": 2}, {"crash": "real"}], ids=["workers", "real crashes"])
def test_a_document_and_declarations_reach_other_processes(tmp_path, options):
    order = with_fields(sid={"type": "string", "pattern": "^OR[0-9]{12}$"})
    path = document(tmp_path, {"/orders": {"post": returning(order)}, "/orders/{Sid}": {"delete": {}}})
    shop = rest(URL, openapi=path, writes=[write("POST /orders", undo="POST /write-offs")])

    def test():
        made = send("POST", "/orders")["sid"]
        try:
            send("POST", "/entries", note="booked")
        except httpx.HTTPError:
            send("POST", "/write-offs", order=made)
            raise

    usual = {"systems": [shop], "level": "standard", "faults": 1, "recover": lambda: "compensated"}
    alone, shared = (explored(explore(**usual, **more)(test)) for more in ({}, options))
    assert (shared.runs, problems(shared)) == (alone.runs, problems(alone))
    assert any("crash" in str(finding.plan) for finding in shared.findings)
