"""The source of the test files that `sagaproof init` writes.

Text from the user's project appears only in comments, so it cannot affect collection.
"""

from typing import Final

from sagaproof._scaffold.functions import Function

EXAMPLE: Final = '''"""An example from `sagaproof init`: a saga with a common bug, and a test that finds it.

The test is expected to fail with problems. The services are fakes that come with sagaproof.
"""

import httpx
from sagaproof import explore
from sagaproof_fakes import Billing, Crm

BILLING = "https://billing.test"
CRM = "https://crm.test"


def refund(customer, ticket):
    """Issue a credit, then add a note to the ticket. Reverse the credit if the note fails."""
    with httpx.Client(timeout=5) as http:
        credit = send(http, f"{BILLING}/credits", {"customer": customer, "amount": 250000})
        try:
            send(http, f"{CRM}/tickets/{ticket}/notes", {"text": "credited"})
        except httpx.HTTPError:
            send(http, f"{BILLING}/credits/{credit['id']}/reverse")
            return "compensated"
    return "completed"


def send(http, url, body=None):
    response = http.post(url, json=body)
    response.raise_for_status()
    return response.json()


billing, crm = Billing(), Crm()  # emptied before each run


@explore(systems=[billing, crm], hosts={"billing": BILLING, "crm": CRM}, level="basic")
def test_refund():
    billing.add_customer("cus_7")
    crm.add_ticket("9104")
    return refund("cus_7", "9104")
'''
_SKELETON: Final = '''"""A test skeleton from `sagaproof init`. Uncomment it and resolve its TODOs."""

import pytest


def test_placeholder():
    pytest.skip("complete the skeleton in this file, then delete this test")


# from sagaproof import explore, observed, write
# from {module} import {imported}
#
# @explore(saga={saga})  # TODO: run it, and paste the systems= that it prints
# {keyword} test_{name}():
#     raise NotImplementedError("TODO: mock the services as in any test, then call {saga}(...)")
'''


def skeleton_file(saga: Function) -> str:
    """Return a file with a skipped test and the commented skeleton for one saga."""
    imported, dot, method = saga.qualname.partition(".")
    alias = f"{imported}_2" if imported in {"explore", "observed", "pytest", "write"} else imported
    return _SKELETON.format(
        module=saga.module,
        imported=imported if alias == imported else f"{imported} as {alias}",
        saga=f"{alias}{dot}{method}",
        keyword="async def" if saga.is_async else "def",
        name=saga.name,
    )
