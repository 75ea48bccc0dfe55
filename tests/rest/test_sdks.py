"""Vendors' unmodified SDKs use the REST fake, alone and behind a dialect."""

import github
import pytest
import stripe
from hubspot import HubSpot
from tests.rest.support import effects, serving

from sagaproof import rest

pytestmark = pytest.mark.integration


def test_stripe():
    client = stripe.StripeClient("sk_test_made_up", max_network_retries=0).v1
    with serving(rest("https://api.stripe.com")) as world:
        customer = client.customers.create({"email": "kim@acme.test"})
        invoice = client.invoices.create({"customer": customer.id})
        client.customers.update(customer.id, {"name": "Kim"})
        client.invoices.send_invoice(invoice.id)
        assert [one["name"] for one in client.customers.list({"email": "kim@acme.test"}).data] == ["Kim"]
        client.invoices.void_invoice(invoice.id)
        client.customers.delete(customer.id)
        with pytest.raises(stripe.InvalidRequestError):
            client.customers.retrieve(customer.id)
    assert effects(world) == [
        *("create_customer", "create_invoice", "update_customer"),
        *("send_invoice", "void_invoice", "delete_customer"),
    ]


def test_github():
    def respond(request, body):
        if request.method == "GET" and request.path.endswith("/issues"):
            return body["data"]
        path = request.path + (f"/{body['id']}" if request.method == "POST" else "")
        return {**body, "url": f"https://api.github.com{path}"}

    pace = {"seconds_between_requests": None, "seconds_between_writes": None}
    with serving(rest("https://api.github.com", respond=respond)) as world:
        repository = github.Github(auth=github.Auth.Token("made-up"), **pace).get_repo("acme/shop")
        issue = repository.create_issue("Refund failed")
        issue.create_comment("Retried")
        issue.edit(state="closed")
        assert [one.title for one in repository.get_issues(state="closed")] == ["Refund failed"]
    assert effects(world) == ["create_issue", "create_comment", "update_issue"]


def test_hubspot_behind_its_dialect():
    with serving(rest("https://api.hubapi.com"), crm="hubspot") as world:
        client = HubSpot(access_token="made-up")
        contact = client.crm.contacts.basic_api.create({"properties": {"email": "kim@acme.test"}})

        def post(path, **body):
            return client.api_request({"method": "POST", "path": path, "body": body}).status_code

        assert post(f"/marketing/v3/contacts/{contact.id}/subscribe", list="news") == 200
        assert post("/marketing/v3/contacts/999/subscribe", list="news") == 404
        assert post("/crm/v3/objects/quotes", properties={"title": "Spring"}) == 201
    made = [effect.full for effect in world.state.standing.effects]
    assert made[0].startswith("crm.")
    assert made[1:] == ["hubapi.subscribe_contact", "hubapi.create_quote"]
