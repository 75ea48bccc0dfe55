"""Which requests take a step back without any declaration, and what the fake says about its guesses."""

import httpx
import pytest
from tests.campaigns import explored, problems
from tests.messages import assert_message
from tests.rest.support import HTTP, URL, effects, notes, send, serving, undone

from sagaproof import explore, rest


@pytest.fixture
def world():
    with serving(rest(URL)) as world:
        yield world


@pytest.mark.parametrize(
    ("request_line", "body", "name", "is_undo"),
    [
        ("PATCH /invoices/{}", {"status": "voided"}, "update_invoice", True),
        ("POST /invoices/{}", {"Status": "DELETED"}, "update_invoice", True),
        ("PUT /invoices/{}", {"state": "cancelled"}, "update_invoice", True),
        ("PUT /invoices/{}/void", {}, "update_void", True),
        ("POST /invoices/{}/archive", {}, "archive_invoice", True),
        ("POST /invoices/{}/deleteInvoice", {}, "delete_invoice_invoice", True),
        ("PATCH /invoices/{}", {"status": "paid"}, "update_invoice", False),
        ("PATCH /invoices/{}", {"note": "voided"}, "update_invoice", False),
        ("PUT /invoices/{}/finalize", {}, "update_finalize", False),
        ("POST /invoices/{}/removeTag", {"tag": "new"}, "remove_tag_invoice", False),
    ],
)
def test_a_request_keeps_its_name_in_plans_whether_or_not_it_is_an_undo(
    world, request_line, body, name, is_undo
):
    send(*request_line.format(send("POST", "/invoices")["id"]).split(), **body)
    assert (effects(world)[1], undone(world)[1]) == (name, 0 if is_undo else None)


@pytest.mark.parametrize("member", [{"tag_id": "102"}, {"name": "102"}, {"id": "102"}])
def test_removing_a_tag_from_a_contact_leaves_the_tag(world, member):
    send("POST", "/contacts/101/tags", **member)
    send("DELETE", "/contacts/101/tags/102")
    assert undone(world) == [None, 0]
    assert HTTP.get("/tags/102").is_success


@pytest.mark.parametrize("path", ["/users/101/email", "/charges/101/refund", "/orders/101/finalize"])
@pytest.mark.parametrize("body", [{}, {"amount": 5}])
def test_a_put_has_one_effect_however_often_it_is_sent(world, path, body):
    send("PUT", path, **body)
    send("PUT", path, **body)
    assert len(effects(world)) == 1


@pytest.mark.parametrize("request_line", ["DELETE /tags", "DELETE /tags/remove", "POST /tags/delete"])
def test_a_deletion_may_name_its_object_by_its_fields(world, request_line):
    for name in ("vip", "late"):
        send("POST", "/tags/add", name=name, ticket=101)
    send(*request_line.split(), name="vip", ticket="101")
    assert (effects(world)[-1], undone(world)) == ("delete_tag", [None, None, 0])


def test_each_object_has_its_own_singleton(world):
    send("PUT", "/users/101/address", city="Lund")
    assert "city" not in send("GET", "/users/102/address")
    assert send("GET", "/users/101/address")["city"] == "Lund"
    assert effects(world) == ["update_address"]


@pytest.mark.parametrize(
    "request_line",
    [
        "GET /tickets/nobody",
        "PUT /tickets/nobody",
        "POST /tickets/nobody/cancel",
        "POST /tickets/nobody/tags",
    ],
)
def test_the_unknown_id_of_a_machine_names_no_object(world, request_line):
    assert HTTP.request(*request_line.split(), json={"a": 1}).status_code == 404
    assert effects(world) == []


def verdict(steps, undos):
    """Each request is a method, a path in which `{}` is the id of the first response, and a body."""

    @explore(systems=[rest(URL)], level="basic", families=["rejection"], faults=1)
    def test():
        made = ""
        for method, path, body in steps:
            response = send(method, path.format(made), **body)
            made = made or response["id"]
        try:
            send("POST", "/shipments")
        except httpx.HTTPError:
            for method, path, body in undos:
                send(method, path.format(made), **body)
            return "compensated"
        return "completed"

    return problems(explored(test, "shop.create_shipment.1=422"))


CREATE, DELETE = ("POST", "/orders", {}), ("DELETE", "/orders/{}", {})
ARCHIVE, UNARCHIVE = ("POST", "/orders/{}/archive", {}), ("POST", "/orders/{}/unarchive", {})
CANCEL, REOPEN = (("PATCH", "/orders/{}", {"status": status}) for status in ("cancelled", "active"))
READ = ("GET", "/orders/101", {})
ADD_A, ADD_B = (("POST", "/orders/{}/addTag", {"tag": tag}) for tag in "ab")
REMOVE_A, REMOVE_B = (("POST", "/orders/{}/removeTag", {"tag": tag}) for tag in "ab")
LOCK = ("PUT", "/orders/{}/lock", {})
PUT = ("PUT", "/holds/order-7", {"seats": 1})


@pytest.mark.parametrize(
    ("steps", "undos", "is_correct"),
    [
        ([CREATE, CANCEL], [REOPEN, DELETE], True),
        ([CREATE, CANCEL], [DELETE], True),
        ([CREATE, CANCEL], [REOPEN], False),
        ([CREATE, ARCHIVE], [UNARCHIVE, DELETE], True),
        ([CREATE, ARCHIVE], [UNARCHIVE], False),
        ([READ, CANCEL], [REOPEN], True),
        ([READ, CANCEL], [], False),
        ([READ, ARCHIVE], [UNARCHIVE], True),
        ([READ, ARCHIVE], [], False),
        ([READ, ADD_A, ADD_B], [REMOVE_B, REMOVE_A], True),
        ([READ, ADD_A, ADD_B], [REMOVE_A], False),
        ([READ, ADD_A], [REMOVE_B], False),
        ([READ, REMOVE_A], [ADD_A], True),
        ([READ, LOCK], [("DELETE", "/orders/{}/lock", {})], True),
        ([READ, LOCK], [("PUT", "/orders/{}/unlock", {})], True),
        ([READ, LOCK], [("PUT", "/orders/102/unlock", {})], False),
        ([READ, LOCK], [], False),
        ([PUT], [("PUT", "/holds/order-7", {"seats": None})], True),
        ([PUT], [("PUT", "/holds/order-7", {"seats": 0})], False),
    ],
)
def test_a_rollback_is_judged_by_what_it_leaves(steps, undos, is_correct):
    assert (verdict(steps, undos) == set()) is is_correct


@pytest.mark.parametrize("fields", [{"seats": None}, {"status": "cancelled"}])
def test_the_repetition_of_a_put_is_not_its_undo(world, fields):
    for _ in range(2):
        send("PUT", "/holds/order-7", **fields)
    assert set(undone(world)) == {None}


def test_a_repeated_action_is_said_to_be_assumed_harmless(world):
    send("POST", "/invoices/101/remind")
    send("PUT", "/invoices/101", total=1)
    send("PUT", "/invoices/101", total=1)
    assert notes(world) == []
    send("POST", "/invoices/101/remind")
    (note,) = notes(world)
    assert_message(note, "POST /invoices/{id}/remind", "idempotent=")


def test_an_undo_that_names_something_else_is_said_to_be_assumed(world):
    made = send("POST", "/invoices")["id"]
    send("POST", f"/invoices/{made}/cancel")
    assert notes(world) == []
    send("POST", f"/invoices/{made}/cancel_reminder")
    (note,) = notes(world)
    assert_message(note, "POST /invoices/{id}/cancel_reminder", "writes=")
