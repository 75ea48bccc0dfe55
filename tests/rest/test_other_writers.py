"""Another client writes to the REST fake between the calls of a script."""

import pytest
from tests.campaigns import error_of, explored, problems
from tests.messages import assert_message
from tests.rest.support import URL, send

from sagaproof import Script, ToolCall, explore, observed, rest, write
from sagaproof.machine import OtherWrite

SHOP = rest(URL)
LOOK = ToolCall("look", {}, "look")
SOLVE = ToolCall("solve", {}, "solve")


class Agent:
    """Solves a ticket, and reopens it when the model gives up."""

    def __init__(self, seen):
        self.seen = seen

    def call(self, tool, _args, _call_id):
        if tool == "solve":
            return send("PATCH", "/tickets/101", status="solved")
        self.seen.append({one["id"]: one["status"] for one in send("GET", "/tickets")["data"]})
        return {}

    def finish(self):
        return "completed"

    def give_up(self):
        send("PATCH", "/tickets/101", status="active")
        return "compensated"


def scripted(*turns, system=SHOP, **options):
    seen = []
    script = Script("s", turns, is_cut=False, **options)

    @explore(agent=lambda: Agent(seen), scripts=[script], systems=[system], level="strict", faults=0)
    def test():
        pass

    return test, seen


FIRST = {"101": "active", "102": "active", "103": "active"}


@pytest.mark.parametrize(
    ("operation", "args", "expected"),
    [
        ("update_ticket", {"id": 102, "status": "closed"}, {**FIRST, "102": "closed"}),
        ("create_ticket", {"id": "7", "status": "new"}, {**FIRST, "7": "new"}),
        ("delete_ticket", {"id": "103"}, {"101": "active", "102": "active"}),
        ("update_ticket", {"id": "404", "status": "closed"}, FIRST),
    ],
)
def test_a_write_shows_although_no_request_has_named_its_operation(operation, args, expected):
    test, seen = scripted(OtherWrite(f"shop.{operation}", args), LOOK)
    explored(test)
    assert seen
    assert all(tickets == expected for tickets in seen)


@pytest.mark.parametrize(("field", "expected"), [("status", {"overwritten-update"}), ("assignee", set())])
def test_a_restore_must_not_overwrite_the_other_write(field, expected):
    other = OtherWrite("shop.update_ticket", {"id": "101", field: "escalated"})
    test, _ = scripted(SOLVE, other, LOOK, give_up_after=3)
    assert problems(explored(test)) == expected


@pytest.mark.parametrize(
    ("other", "words"),
    [
        (OtherWrite("shop.send_ticket", {"id": "101"}), ("'shop.send_ticket'", "shop.update_NOUN")),
        (OtherWrite("shop.update_ticket", {"status": "new"}), ("{'status': 'new'}", 'Add its "id"')),
    ],
)
def test_a_write_that_the_fake_cannot_make_is_wrong_use(other, words):
    test, _ = scripted(LOOK, other)
    assert_message(error_of(test), *words, "turn 2")


def test_a_write_to_an_observed_service_is_wrong_use():
    shop = observed(URL, name="shop", writes=[write("POST /tickets")])
    test, _ = scripted(OtherWrite("shop.post_tickets", {}), LOOK, system=shop)
    assert_message(error_of(test), "'shop.post_tickets'", "turn 1", "rest()")
