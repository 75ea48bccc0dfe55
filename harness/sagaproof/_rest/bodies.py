"""The bodies of responses without a document. Clients look for their data in many places, so it is in all."""

from collections.abc import Sequence
from typing import Any, Final

from sagaproof._model.effect import Record
from sagaproof._rest.routes import Route

_LIST_KEYS: Final = ("data", "items", "records", "results", "value")
_TOKEN_LIFETIME_S: Final = 10**8
"""A client that outlives a run must not sign in again in some runs only."""


def object_body(route: Route, found: Record) -> dict[str, Any]:
    """Return an object, and the same under `data` and under the name of its collection."""
    class_name = route.collection.title().replace("_", "")
    own = {**found, "Id": found["id"]}
    return {"success": True, "data": own, route.collection: own, class_name: own, **own}


def list_body(route: Route, found: Sequence[Record]) -> dict[str, Any]:
    """Return the only page of a list."""
    counts = dict.fromkeys(("count", "total"), len(found))
    return {
        "success": True,
        "has_more": False,
        **counts,
        **dict.fromkeys((*_LIST_KEYS, route.segment), found),
    }


def content_of(body: Record) -> Record | list[Record]:
    """Return the object or the list in one of these bodies, without what surrounds it."""
    if "id" not in body and isinstance(body.get("items"), list):
        return list(body["items"])
    copies = (one for one in body.values() if isinstance(one, dict) and "id" in one)
    return next((one for one in copies if one["id"] == body.get("id")), body)


def with_content(page: Record, found: Sequence[Record]) -> dict[str, Any]:
    """Return the page of a list with other objects."""
    lists = {name: found for name, value in page.items() if isinstance(value, list)}
    return {**page, **lists, "count": len(found), "total": len(found)}


def token_body(origin: str) -> dict[str, Any]:
    """Return the response to a request for a token, as OAuth 2 has it."""
    tokens = dict.fromkeys(("access_token", "refresh_token", "token"), "made-up")
    return {**tokens, "token_type": "Bearer", "expires_in": _TOKEN_LIFETIME_S, "instance_url": origin}


def discovery_body(origin: str) -> dict[str, Any]:
    """Return the OpenID configuration of a provider that has all its endpoints at one address."""
    names = ("authorization", "token", "revocation", "userinfo")
    endpoints = {f"{name}_endpoint": f"{origin}/oauth/{name}" for name in names}
    return {"issuer": origin, "jwks_uri": f"{origin}/oauth/keys", **endpoints}
