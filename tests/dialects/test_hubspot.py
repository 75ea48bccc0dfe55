"""The HubSpot dialect, driven by HubSpot's SDK. Each response is compared with the SDK's models."""

import json
import re
from datetime import datetime

import pytest
from hubspot.crm import deals
from hubspot.crm.associations.v4 import models as association_models
from hubspot.crm.deals import models
from tests.dialects.support import CRM, hubspot, responses, speaking, uncalled
from tests.messages import raises_message

from sagaproof._model.event import InvariantFailed
from sagaproof.errors import UsageError

NEW = {
    "contacts": {"email": "ada@example.com", "firstname": "Mary Ann"},
    "deals": {"dealname": "Tea", "amount": "12.5", "dealstage": "1234567"},
    "tickets": {"subject": "Late", "hs_pipeline_stage": "1"},
    "notes": {"hs_note_body": "Called", "hs_timestamp": "1767603600000"},
}
MODELS = {
    "create": "SimplePublicObject",
    "update": "SimplePublicObject",
    "upsert": "BatchResponseSimplePublicUpsertObject",
    "associate": "BatchResponsePublicDefaultAssociation",
    "get": "SimplePublicObjectWithAssociations",
    "list": "CollectionResponseSimplePublicObjectWithAssociationsForwardPaging",
    "search": "CollectionResponseWithTotalSimplePublicObjectForwardPaging",
}
STRICT = deals.Configuration()
STRICT.client_side_validation = True


def as_model(value, kind):
    """Build a model of the SDK, without its conversions and with its validation."""
    if inner := re.fullmatch(r"list\[(.*)\]", kind):
        return [as_model(one, inner[1]) for one in value]
    if inner := re.fullmatch(r"dict\[str, (.*)\]", kind):
        return {name: None if one is None else as_model(one, inner[1]) for name, one in value.items()}
    if kind == "datetime":
        return datetime.fromisoformat(value)
    if (model := getattr(models, kind, None) or getattr(association_models, kind, None)) is None:
        assert type(value).__name__ == kind
        return value
    names = {sent: name for name, sent in model.attribute_map.items()}
    fields = {names[sent]: as_model(one, model.openapi_types[names[sent]]) for sent, one in value.items()}
    return model(**fields, local_vars_configuration=STRICT)


@pytest.fixture
def world():
    with speaking(crm="hubspot") as world:
        yield world
    for name, body in responses(world):
        if body is not None:
            as_model(body, MODELS[name.removeprefix("crm.").partition("_")[0]])
    assert [event for event in world.state.log if isinstance(event, InvariantFailed)] == []


def create(kind, properties, *associations):
    links = [
        {"to": {"id": to}, "types": [{"associationCategory": "HUBSPOT_DEFINED", "associationTypeId": number}]}
        for to, number in associations
    ]
    return hubspot(kind).create({"properties": properties, "associations": links})


def search(kind, *filters, **more):
    request = {"filterGroups": [{"filters": list(filters)}] if filters else [], **more}
    return [one.id for one in hubspot(kind, "search_api").do_search(request).results]


def error_of(call, *args):
    with pytest.raises(Exception, match="HTTP response body") as raised:
        call(*args)
    body = json.loads(raised.value.body)
    assert body.pop("status") == "error"  # HubSpot sends it, although its model lacks it
    return raised.value.status, as_model(body, "Error")


def test_every_operation_is_driven_by_the_sdk():
    assert uncalled(globals(), crm="hubspot") == set()


def test_the_life_of_each_type_of_object(world):
    for kind, properties in NEW.items():
        api, made = hubspot(kind), create(kind, properties)
        assert made.id.isdecimal()
        assert properties.items() <= made.properties.items()

        api.update(made.id, {"properties": {"status": 7}})
        assert api.get_by_id(made.id, properties=["status", "unset"]).properties.items() >= {
            ("status", "7"),
            ("unset", None),
        }
        assert "status" not in api.get_by_id(made.id).properties
        world.clock.advance(5)
        assert [one.id for one in api.get_page().results] == search(kind) == [made.id]

        api.archive(made.id)
        api.archive(made.id)
        status, error = error_of(api.get_by_id, made.id)
        assert (status, error.category) == (404, "OBJECT_NOT_FOUND")
        assert api.get_by_id(made.id, archived=True).archived


def test_set_up_rows_are_objects(world):
    world.crm.add_contact("301", name="Ada Lovelace", email="ada@example.com")
    world.crm.add_order("4921", total="25.00", contact="301")
    world.crm.add_ticket("9104", order="4921")

    deal = hubspot("deals").get_by_id("4921", associations=["contacts", "tickets"])
    hubspot("deals").update("4921", {"properties": {"dealstage": "closedwon", "amount": "30"}})
    hubspot("tickets").update("9104", {"properties": {"hs_pipeline_stage": "4"}})

    assert (deal.properties["amount"], deal.properties["dealstage"]) == ("25.00", "appointmentscheduled")
    assert {kind: one.results[0].id for kind, one in deal.associations.items()} == {
        "contacts": "301",
        "tickets": "9104",
    }
    assert (
        hubspot("contacts").get_by_id("ADA@example.com", id_property="email").properties["lastname"]
        == "Lovelace"
    )
    assert (world.crm.orders["4921"]["status"], world.crm.orders["4921"]["total"]) == ("confirmed", 3000)
    assert world.crm.tickets["9104"]["status"] == "solved"


@pytest.mark.parametrize(
    "change", [{"dealstage": "77"}, {"amount": ""}, {"amount": "-0.001"}, {"id": "x", "version": "y"}]
)
def test_writing_the_previous_properties_back_restores_the_row(world, change):
    row = world.crm.add_order("4921", total="25.00")
    previous = hubspot("deals").get_by_id("4921", properties=list(change)).properties

    changed = hubspot("deals").update("4921", {"properties": change}).properties
    hubspot("deals").update("4921", {"properties": {name: previous[name] or "" for name in change}})

    assert {name: changed[name] or "" for name in change} == change
    kept = {name: value for name, value in world.crm.orders["4921"].items() if value is not None}
    assert kept == {**row, "version": 3, "updated_at": kept["updated_at"]}


def test_associations_are_made_with_the_object(world):
    contact = create("contacts", NEW["contacts"]).id
    ticket = create("tickets", NEW["tickets"], (contact, 16)).id
    note = create("notes", NEW["notes"], (ticket, 228), (contact, 202)).id

    assert (
        hubspot("contacts").get_by_id(contact, associations=["notes"]).associations["notes"].results[0].id
        == note
    )
    assert (world.crm.notes[note]["ticket"], world.crm.tickets[ticket]["contact"]) == (ticket, contact)
    assert error_of(create, "notes", NEW["notes"], ("1", 228))[0] == 400


def test_only_emails_and_declared_properties_are_unique(world):
    world.crm.make_unique("order_id")
    contact, deal = create("contacts", NEW["contacts"]), create("deals", {"order_id": "7"})

    status, error = error_of(create, "contacts", NEW["contacts"])
    assert (status, error.message) == (409, f"Contact already exists. Existing ID: {contact.id}")
    assert error_of(create, "deals", {"order_id": "7"})[0] == 400
    assert hubspot("deals").get_by_id("7", id_property="order_id").id == deal.id
    assert create("deals", NEW["deals"]).id != create("deals", NEW["deals"]).id
    hubspot("contacts").archive(contact.id)
    assert create("contacts", NEW["contacts"]).id != contact.id


def test_an_upsert_creates_once(world):
    world.crm.make_unique("order_id")

    for kind, properties in NEW.items():
        batch = {"inputs": [{"id": "7", "idProperty": "order_id", "properties": properties}]}
        first, again = (hubspot(kind, "batch_api").upsert(batch).results[0] for _ in range(2))

        assert (first.new, again.new, again.id) == (True, False, first.id)


def test_associations_are_added_and_searched(world):
    contact = world.crm.add_contact()["id"]
    deal, _ = (create("deals", {}).id for _ in range(2))

    CRM.associations.v4.basic_api.create_default("deal", deal, "0-1", contact)

    world.clock.advance(5)
    assert contact.isdecimal()
    assert search("deals", {"propertyName": "associations.contact", "operator": "EQ", "value": contact}) == [
        deal
    ]
    assert error_of(create, "deals", {}, (contact, 16))[0] == 400


def test_required_properties(world):
    assert [error_of(create, kind, {})[1].category for kind in ("tickets", "notes")] == [
        "VALIDATION_ERROR"
    ] * 2
    assert error_of(create, "deals", {"amount": "much"})[0] == 400
    assert not world.crm.orders


def test_search_lags_behind_writes_but_not_behind_the_set_up(world):
    world.crm.add_order("4921", total="25.00")
    is_won = {"propertyName": "dealstage", "operator": "EQ", "value": "closedwon"}
    made = create("deals", {"dealstage": "closedwon"}).id
    hubspot("deals").update("4921", {"properties": {"dealstage": "closedwon"}})

    assert (search("deals"), search("deals", is_won)) == (["4921"], [])
    world.clock.advance(5)
    assert search("deals", is_won) == ["4921", made]


@pytest.mark.parametrize(
    ("test", "found"),
    [
        ({"operator": "GT", "value": "9"}, ["2", "3"]),
        ({"operator": "NEQ", "value": "10"}, ["1", "3"]),
        ({"operator": "IN", "values": ["9", "100"]}, ["1", "3"]),
        ({"operator": "BETWEEN", "value": "10", "highValue": "99"}, ["2"]),
        ({"operator": "NOT_HAS_PROPERTY"}, []),
    ],
)
def test_search_filters(world, test, found):
    for number, total in enumerate(("9.00", "10.00", "100.00"), 1):
        world.crm.add_order(str(number), total=total)

    assert search("deals", {"propertyName": "amount", **test}) == found
    assert search("deals", sorts=["-amount"], limit=2) == ["3", "2"]


def test_pages(world):
    names = [world.crm.add_contact(str(number))["id"] for number in range(3)]

    first = hubspot("contacts").get_page(limit=2)
    second = hubspot("contacts").get_page(limit=2, after=first.paging.next.after)

    assert [one.id for one in (*first.results, *second.results)] == names
    assert second.paging is None


@pytest.mark.parametrize(("allowed", "too_many"), [([1] * 5, [1] * 6), ([6], [7]), ([6, 6, 6], [6, 6, 6, 1])])
@pytest.mark.usefixtures("world")
def test_the_limits_of_a_search(allowed, too_many):
    def with_groups(sizes):
        one = {"propertyName": "email", "operator": "HAS_PROPERTY"}
        return search("contacts", filterGroups=[{"filters": [one] * size} for size in sizes])

    assert with_groups(allowed) == []
    assert error_of(with_groups, too_many)[0] == 400


@pytest.mark.parametrize("operator", ["EQUALS", "IN", "BETWEEN"])
@pytest.mark.usefixtures("world")
def test_an_invalid_filter_is_rejected_even_without_objects(operator):
    assert error_of(search, "deals", {"propertyName": "amount", "operator": operator, "value": "1"})[0] == 400


@pytest.mark.parametrize(("value", "found"), [("ada", ["7"]), ("Ada", [])])
def test_in_finds_a_string_only_in_lower_case(world, value, found):
    world.crm.add_contact("7", name="Ada Lovelace")

    assert search("contacts", {"propertyName": "firstname", "operator": "IN", "values": [value]}) == found


@pytest.mark.parametrize("categories", [["USER_DEFINED"], ["HUBSPOT_DEFINED", "USER_DEFINED"]])
def test_a_label_is_not_taken_for_the_default_association(categories):
    types = [{"associationCategory": one, "associationTypeId": 3} for one in categories]

    with raises_message(UsageError, "HubSpot", "labels"), speaking(crm="hubspot"):
        hubspot("deals").create({"properties": {}, "associations": [{"to": {"id": "7"}, "types": types}]})
