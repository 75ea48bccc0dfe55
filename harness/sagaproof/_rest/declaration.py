"""`rest(...)`: the declaration of a fake for a JSON REST service."""

import os
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

from sagaproof._wire.declarations import Address, ObservedService, Route, Write, check_service, name_for
from sagaproof.errors import UsageError


class RestRequest(NamedTuple):
    """A request as the hook sees it. `fields` has the parameters of its query and its body."""

    method: str
    path: str
    fields: Mapping[str, Any]


type Respond = Callable[[RestRequest, Any], Any]


@dataclass(frozen=True, slots=True)
class RestService:
    """The arguments of `rest`. `routes` has `writes=`, `reads=` and `key=`, as `observed` would keep them."""

    name: str
    addresses: tuple[Address, ...]
    openapi: Path | None
    respond: Respond | None
    routes: ObservedService


def rest(
    url: str,
    /,
    *more_urls: str,
    name: str | None = None,
    openapi: str | os.PathLike[str] | None = None,
    respond: Respond | None = None,
    writes: Iterable[Write] = (),
    reads: Iterable[str] = (),
    key: str | None = None,
) -> RestService:
    """Declare a stateful fake for a JSON REST service, for `systems=`.

    It creates, reads, lists, updates and deletes objects by convention, and records actions such as
    `POST /invoices/7/send`. If a dialect has the same address, the fake gets the routes that it lacks.

    Args:
        url: The address of the service, such as "https://api.shop.example".
        *more_urls: Its other addresses, such as the one for signing in.
        name: Its name in plans and reports. By default that is derived from the host.
        openapi: The path of an OpenAPI 3 document in JSON or YAML. It needs the extra `openapi`.
        respond: Shapes each successful response. It gets the request, with `method`, `path` and `fields`, and
            the body. It returns another body, a tuple of a status and a body, or None to change nothing.
        writes: The routes whose meaning you state, each made with `write`. They outrank the document.
        reads: The routes that change nothing although they look like writes, such as "POST /rates".
        key: The header or field in which the service accepts an idempotency key. No other is honoured then.
    """
    _validate((url, *more_urls), name, openapi, respond)
    addresses = tuple(map(Address.parse, (url, *more_urls)))
    routes = _routes(name or name_for(url), url, writes, reads, key)
    return RestService(
        routes.name, addresses, None if openapi is None else Path(openapi).resolve(), respond, routes
    )


def _routes(name: str, url: str, writes: object, reads: object, key: object) -> ObservedService:
    where = f"rest service {name!r}"
    if (
        not isinstance(writes, Iterable)
        or not isinstance(reads, Iterable)
        or str in {type(writes), type(reads)}
    ):
        raise UsageError(
            "writes= and reads= of rest() are lists", where=where, advice="Put the value in brackets."
        )
    if key is not None and not (isinstance(key, str) and key):
        advice = 'Pass the name of a header or a field, such as "Idempotency-Key".'
        raise UsageError(f"rest() was given key={key!r}", where=where, advice=advice)
    writes = tuple(writes)
    for one in writes:
        if not isinstance(one, Write):
            raise UsageError(f"writes= contains {one!r}", where=where, advice=f"Write write({one!r}).")
        if one.undo_on is not None:
            raise UsageError(
                f"write({str(one.route)!r}) has undo_on=, which rest() does not take",
                where=where,
                advice="Pass both addresses to one rest(), or declare both services with observed().",
            )
    parsed = tuple(map(Route.parse, reads))
    routes = ObservedService(name, url, None, writes, parsed, key, canned=False, app=None, errors=None)
    check_service(routes, where)
    return routes


def _validate(urls: Iterable[object], name: object, openapi: object, respond: object) -> None:
    for given in urls:
        if not isinstance(given, str) or not given.startswith(("http://", "https://")):
            raise UsageError(
                f"rest() was given {given!r}, which is no URL",
                advice='Pass the address of the service, such as "https://api.shop.example".',
            )
    if name is not None and not (isinstance(name, str) and name.isidentifier()):
        raise UsageError(f"rest() was given name={name!r}", advice="Pass an identifier, such as 'shop'.")
    if not isinstance(openapi, str | os.PathLike | None) or "://" in str(openapi):
        raise UsageError(
            f"rest() was given openapi={openapi!r:.80}, which is no path",
            advice="Save the document in a file, and pass its path. Nothing is downloaded.",
        )
    if respond is not None and not callable(respond):
        raise UsageError(
            f"rest() was given respond={respond!r}", advice="Pass a function of the request and the body."
        )
