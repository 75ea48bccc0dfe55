"""The source of the test files that `sagaproof init` writes.

Text from the user's project appears only in comments, so it cannot affect collection.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator, Sequence
from typing import Final

from sagaproof._scaffold.candidates import Candidate

_EXAMPLE: Final = '''"""An example from `sagaproof init`: a saga with a common bug, and a test that finds it.

The test is expected to fail with findings. The services are fakes that come with sagaproof.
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
_PLACEHOLDER: Final = '''"""A test skeleton from `sagaproof init`."""

import pytest


def test_placeholder():
    pytest.skip("complete the skeleton in this file, then delete this test")
'''
_INSTRUCTIONS: Final = """
# Each block below is a test skeleton. Uncomment it and resolve its TODOs.
# The URLs and routes are guesses from the source code.
"""
_RESERVED: Final = ("BILLING", "CRM", "explore", "httpx", "observed", "pytest", "respx_mock", "write")
_EXAMPLE_NAMES: Final = ("Billing", "Crm", "billing", "crm", "refund", "send", "test_refund")
_URL: Final = re.compile(r"(?:(https?://)(?:[^/]*@)?([^/?#]*)|\{(\w+)\})?([^?#]*)")
_UNDO_SUFFIX: Final = r"/\{\w*\}/(cancel|refund|release|reverse|undo|void)"


def example_file(sagas: Sequence[Candidate]) -> str:
    """Return a file with the runnable example and a commented skeleton for each saga."""
    return _EXAMPLE + _skeletons(sagas, {*_RESERVED, *_EXAMPLE_NAMES})


def skeleton_file(saga: Candidate) -> str:
    """Return a file with a skipped test and the commented skeleton for one saga."""
    return _PLACEHOLDER + _skeletons([saga], {*_RESERVED, "test_placeholder"})


def _skeletons(sagas: Sequence[Candidate], taken: set[str]) -> str:
    blocks = ["".join(f"# {line}".rstrip() + "\n" for line in _skeleton(saga, taken)) for saga in sagas]
    return "\n".join(["", _INSTRUCTIONS, *blocks]) if blocks else ""


def _skeleton(saga: Candidate, taken: set[str]) -> Iterator[str]:
    imported, dot, method = saga.qualname.partition(".")
    alias = unique_name(imported, taken)
    yield "from sagaproof import explore, observed, write"
    yield f"from {saga.module.name} import {imported}" + (f" as {alias}" if alias != imported else "")
    yield ""
    systems = []
    for (origin, setting), routes in _services(saga).items():
        label = re.sub(r"^https?://(api\.|www\.)?|(_base)?_?url$", "", (origin or setting).lower())
        label = match[0] if (match := re.match(r"[a-z]+", label)) else "service"
        systems.append(unique_name(f"{label}_api", taken))
        url = _literal(origin or f"https://{label}.test")
        todo = f"  # TODO: use the real base URL{f' ({setting})' if setting else ''}"
        yield f"{systems[-1]} = observed({url}, canned=True, writes=[" + (
            todo if not origin or "{" in origin else ""
        )
        yield from (f"    {line}" for line in _declarations(routes))
        yield "])"
    clients = {*saga.module.imports.values(), *(request.client for request in saga.writes)}
    fixture = "respx_mock" if "httpx" in clients else ""
    keyword = "async def" if isinstance(saga.node, ast.AsyncFunctionDef) else "def"
    yield ""
    yield f'@explore(saga={alias}{dot}{method}, systems=[{", ".join(systems)}], level="basic")'
    yield f"{keyword} {unique_name(f'test_{saga.node.name}', taken)}({fixture}):"
    yield f'    raise NotImplementedError("TODO: mock the HTTP calls, then call {alias}{dot}{method}(...)")'


def _services(saga: Candidate) -> dict[tuple[str, str], list[str]]:
    """Group routes by origin, or by the name of the setting that holds it. Credentials are dropped."""
    services: dict[tuple[str, str], list[str]] = {}
    for request in saga.writes:
        match = _URL.match(request.url)
        assert match is not None
        scheme, host, setting, path = match.groups(default="")
        route = f"{request.method} {path or ('/' if host else '')}"
        routes = services.setdefault((scheme + host, setting), [])
        if route not in routes:
            routes.append(route)
    return services or {("", ""): ["POST "]}


def _declarations(routes: Sequence[str]) -> Iterator[str]:
    undos = {route: undo for route in routes for undo in routes if _undoes(undo, route)}
    for route in routes:
        method, _, path = route.partition(" ")
        if route in undos:
            undo = re.sub(r"\{\w*\}(?=[^{]*$)", "{id}", undos[route])
            yield f"write({_literal(route)}, undo={_literal(undo)}),"
        elif not path.startswith("/"):
            yield f'write("{method} /..."),  # TODO: fill in the route'
        elif route not in undos.values():
            yield f"write({_literal(route)}),  # TODO: add undo= or irreversible=True"


def _undoes(undo: str, route: str) -> bool:
    """Whether `undo` deletes or cancels an item of the collection that `route` posts to."""
    collection = re.escape(route.rpartition("/")[2])
    pattern = rf"DELETE .*/{collection}/\{{\w*\}}|POST .*/{collection}{_UNDO_SUFFIX}"
    return route.startswith("POST /") and re.fullmatch(pattern, undo) is not None


def unique_name(name: str, taken: set[str]) -> str:
    """Return `name`, numbered if it is taken, and add it to `taken`."""
    unique, number = name, 1
    while unique in taken:
        number += 1
        unique = f"{name}_{number}"
    taken.add(unique)
    return unique


def _literal(text: str) -> str:
    """Return a one-line string literal, in double quotes where possible."""
    return repr(text) if '"' in text else f'"{repr(text)[1:-1]}"'
