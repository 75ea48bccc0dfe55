"""`writes=`, `reads=` and `key=` of `rest()` outrank the conventions."""

from contextlib import suppress

import httpx
import pytest
from tests.campaigns import explored, fixes_of, problems
from tests.messages import raises_message
from tests.rest.support import HTTP, URL, effects, notes, send, serving, undone

from sagaproof import explore, rest, write
from sagaproof.errors import UsageError


@pytest.mark.parametrize(
    ("route", "options", "count"),
    [
        ("POST /invoices/{id}/remind", {}, 2),
        ("POST /invoices/{id}/send", {"idempotent": True}, 1),
        ("POST /invoices/{id}/cancel_reminder", {}, 2),
        ("POST /contacts", {"idempotent": True}, 1),
        ("POST /reports/search", {}, 2),
        ("POST /oauth/grants", {}, 2),
        ("PUT /Invoices", {"idempotent": False}, 2),
        ("PUT /tickets/{id}", {"idempotent": False}, 2),
        ("PUT /tickets/{id}", {}, 1),
        ("PATCH /tickets/{id}", {}, 1),
        ("GET /jobs/{id}/run", {}, 2),
    ],
)
def test_a_declared_write_counts_each_time_unless_it_is_idempotent(route, options, count):
    with serving(rest(URL, writes=[write(route, name="mine", **options)])) as world:
        for _ in range(2):
            send(*route.replace("{id}", "101").split(), size=1)
        assert (effects(world), notes(world)) == (["mine"] * count, [])


def test_a_declared_read_changes_nothing_and_a_route_may_omit_the_path_of_the_address():
    with serving(rest(f"{URL}/v2", reads=["POST /rates", "POST /v2/contacts/{id}/score"])) as world:
        assert len(send("POST", "/v2/rates", country="SE")["data"]) == 3
        assert send("POST", "/v2/contacts/101/score")["success"]
        assert effects(world) == []


@pytest.mark.parametrize(
    ("declared", "sent", "count"),
    [
        ({"key": "requestid"}, {"params": {"requestid": "k"}}, 1),
        ({"key": "meta.once"}, {"json": {"meta": {"once": "k"}}}, 1),
        ({"key": "X-Once"}, {"headers": {"Idempotency-Key": "k"}}, 2),
        ({"writes": [write("POST /orders", key="X-Once")]}, {"headers": {"X-Once": "k"}}, 1),
        ({"writes": [write("POST /orders", key=False)]}, {"headers": {"Idempotency-Key": "k"}}, 2),
    ],
)
def test_only_the_declared_key_is_honoured(declared, sent, count):
    with serving(rest(URL, **declared)) as world:
        for _ in range(2):
            HTTP.post("/orders", **sent).raise_for_status()
        assert len(effects(world)) == count
        assert not any("assumed" in note for note in notes(world))


def verdict(writes, step, undo):
    @explore(systems=[rest(URL, writes=writes)], level="basic", families=["rejection"], faults=1)
    def test():
        made = step()
        try:
            send("POST", "/shipments")
        except httpx.HTTPError:
            undo(made)
            return "compensated"
        return "completed"

    return problems(explored(test))


def charge():
    return send("POST", "/charges", amount=900, order="o-7")["id"]


OFFSET = [write("POST /charges", undo="POST /offsets")]
BY_ORDER = [write("POST /charges", undo="POST /orders/{order}/reset", ref="order")]
IN_PARTS = [write("POST /charges", undo=["POST /charges/{id}/freeze", "DELETE /charges/{id}"])]


@pytest.mark.parametrize(
    ("writes", "undo", "is_correct"),
    [
        (OFFSET, lambda made: send("POST", "/offsets", charge=made), True),
        (OFFSET, lambda made: send("POST", "/offsets", charge=made, amount=900), True),
        (OFFSET, lambda made: send("POST", "/offsets", charge=made, amount=100), False),
        (OFFSET, lambda _: send("POST", "/offsets", charge="102"), False),
        (OFFSET, lambda _: send("POST", "/offsets", charge="102", amount=900), False),
        (BY_ORDER, lambda _: send("POST", "/orders/o-7/reset"), True),
        (BY_ORDER, lambda _: send("POST", "/orders/o-8/reset"), False),
        (
            IN_PARTS,
            lambda made: (send("POST", f"/charges/{made}/freeze"), send("DELETE", f"/charges/{made}")),
            True,
        ),
        (IN_PARTS, lambda made: send("DELETE", f"/charges/{made}"), False),
    ],
)
def test_a_declared_undo_takes_back_the_step_that_it_names(writes, undo, is_correct):
    assert (verdict(writes, charge, undo) == set()) is is_correct


@pytest.mark.parametrize(
    ("route", "undo"),
    [("POST /cars/{id}/pin", "POST /cars/{id}/free"), ("PUT /cars/{id}/pin", "DELETE /cars/{id}/pin")],
)
@pytest.mark.parametrize(("car", "is_correct"), [("101", True), ("102", False)])
def test_an_action_on_an_older_object_is_undone_on_that_object(route, undo, car, is_correct):
    found = verdict(
        [write(route, undo=undo)],
        lambda: send(*route.replace("{id}", "101").split()),
        lambda _: send(*undo.replace("{id}", car).split()),
    )
    assert (found == set()) is is_correct


@pytest.mark.parametrize(("level", "is_correct"), [("low", True), ("other", False)])
def test_a_write_that_is_its_own_undo_restores_a_value(level, is_correct):
    route = "POST /tickets/{id}/triage"

    @explore(
        systems=[rest(URL, writes=[write(route, undo=route)])],
        level="basic",
        families=["rejection"],
        faults=1,
    )
    def test(world):
        ticket = world.shop.add("tickets", level="low")["id"]
        send("POST", f"/tickets/{ticket}/triage", level="high")
        try:
            send("POST", "/shipments")
        except httpx.HTTPError:
            send("POST", f"/tickets/{ticket}/triage", level=level)
            return "compensated"
        return "completed"

    assert (problems(explored(test)) == set()) is is_correct


def test_a_step_that_another_replaces_needs_no_undo():
    writes = [
        write("POST /holds", undo="DELETE /holds/{id}"),
        write("POST /debits", undo="DELETE /debits/{id}", replaces="POST /holds"),
    ]
    with serving(rest(URL, writes=writes)) as world:
        debit = send("POST", "/debits", hold=send("POST", "/holds")["id"])["id"]
        send("DELETE", f"/debits/{debit}")
        assert undone(world) == [None, None, 1]
        assert all(row["_state"] for row in world.shop.objects.rows.values())


def test_a_declared_effect_makes_the_pivot():
    def step():
        made = charge()
        with suppress(httpx.HTTPError):
            send("POST", "/payouts")
        return made

    def undo(made):
        send("DELETE", f"/charges/{made}")

    assert "compensation-after-pivot" not in verdict([], step, undo)
    assert "compensation-after-pivot" in verdict([write("POST /payouts", effect="irreversible")], step, undo)


@pytest.mark.parametrize("writes", [[], [write("POST /orders")]], ids=["undeclared", "declared"])
def test_the_fix_of_a_duplicate_relies_on_a_declared_key(writes):
    @explore(
        systems=[rest(URL, key="X-Once", writes=writes)], level="basic", faults=1, families=["lost answer"]
    )
    def test():
        with suppress(httpx.TransportError):
            return send("POST", "/orders") and "completed"
        return send("POST", "/orders") and "completed"

    assert any("Send an idempotency key" in fix for fix in fixes_of(explored(test)))


def test_a_declared_write_that_no_request_matches_is_a_gap():
    @explore(systems=[rest(URL, writes=[write("POST /ordres")])], level="basic", faults=1)
    def test():
        send("POST", "/orders")

    assert any("post_ordres" in gap.text for gap in explored(test).notices if gap.is_gap)


@pytest.mark.parametrize(
    ("arguments", "value"),
    [
        ({"writes": write("POST /a")}, "lists"),
        ({"reads": "POST /a"}, "lists"),
        ({"writes": ["POST /a"]}, "write('POST /a')"),
        ({"writes": [write("charge")]}, "charge"),
        ({"writes": [write("POST /a")], "reads": ["POST /a"]}, "twice"),
        ({"writes": [write("POST /a", undo="DELETE /a/{id}", undo_on="https://b.test")]}, "undo_on="),
        ({"key": True}, "key=True"),
    ],
)
def test_a_wrong_declaration_is_refused(arguments, value):
    with raises_message(UsageError, value, "rest service 'shop'"):
        rest(URL, **arguments)
