"""Suggest declarations for requests that have none."""

import json
import os
import re
from collections.abc import Callable, Iterable
from typing import Final, NamedTuple
from urllib.parse import unquote

from sagaproof._wire.declarations import Address, Route
from sagaproof._wire.messages import Request, Target
from sagaproof._wire.normalize import leaves, plain
from sagaproof._wire.observed import ObservedSystem
from sagaproof._wire.url_credentials import path_tokens
from sagaproof.errors import UsageError

_VERSION: Final = re.compile(r"v\d+([a-z]+\d*|\.\d+)?|\d+\.\d+|\d{4}-\d\d(-\d\d)?|oauth2|s3|ec2")
_VERSIONED: Final = re.compile(r"v\d\d?((alpha|beta)\d?)?|[A-Za-z][a-z]+([A-Z][a-z]+)*V\d|oauth2|s3|ec2")
_NUMBERED: Final = re.compile(r"[a-z]{2,12}\d{1,2}|[a-z]?\d{1,2}[a-z]{1,8}")
_DOMAIN: Final = re.compile(r"([a-z-]+\.)+(com|net|org|io|dev|example|test)")


class Undo(NamedTuple):
    """A request that names an earlier object: its route, the field with the reference, and that reference."""

    route: str
    by: str | None
    ref: str

    def __str__(self) -> str:
        return f"undo={quoted(self.route)}" + (f", by={quoted(self.by)}" if self.by else "")


def quoted(text: str) -> str:
    """Return a Python string literal."""
    return json.dumps(text, ensure_ascii=not text.isprintable())


def address_for(target: Target, *, is_loopback: bool) -> tuple[str, str]:
    """Return the first argument of `observed` for a request, and the path prefix that it covers.

    The port of a loopback server changes between runs, so an environment variable that holds it is preferred.
    """
    if not is_loopback:
        return target.origin, ""
    for variable, value in os.environ.items():
        if "://" in value and f":{target.port}" in value and variable.isidentifier():
            try:
                address = Address.parse(value)
            except UsageError:
                continue
            if address.relative(target.host, target.port, target.path) is not None:
                return f"${variable}", address.prefix
    return target.origin.removesuffix(f":{target.port}"), ""


def route_for(method: str, path: str, ids: Iterable[str] = ()) -> str:
    """Turn a path into a route: segments in `ids`, and those that look like ids, become parameters."""
    if not method:
        return path
    known = set(ids)
    for token in path_tokens(path):
        known.update(segment for segment in unquote(path).split("/") if token in segment)
    segments: list[str] = []
    for segment in path.split("/"):
        if segment and (
            looks_like_id(segment, segments) or _DOMAIN.fullmatch(segment) or unquote(segment) in known
        ):
            previous = segments[-1] if segments else ""
            name = f"{previous.removesuffix('s')}_id" if previous.isidentifier() else "id"
            while f"{{{name}}}" in segments:
                name += "_2"
            segments.append(f"{{{name}}}")
        else:
            segments.append(segment)
    return f"{method} {'/'.join(segments) or '/'}"


def looks_like_id(segment: str, before: list[str]) -> bool:
    """Return whether a segment of a path, which follows those `before` it, is probably an id."""
    if _VERSION.fullmatch(segment):
        return False
    # An id follows the name of its collection, so `/2fa` and `/api/ship2` have none.
    is_first = all(other in {"", "api"} or _VERSION.fullmatch(other) for other in before)
    words = re.split(r"[-_.:]", segment)
    words = [
        word
        for word in words
        if not _VERSIONED.fullmatch(word) and not (is_first and _NUMBERED.fullmatch(word))
    ]
    return any(re.search(r"[\d@%{}]", word) for word in words)


def as_undo(request: Request, path: str, is_reference: Callable[[str], object]) -> Undo | None:
    """Describe a request as the undo of an earlier write, if its path or a field holds a known reference."""
    method = request.target.method
    segments = [unquote(segment) for segment in path.split("/")] if method else []
    for segment in reversed(segments):
        if segment and is_reference(segment):
            route = route_for(method, path, [segment])
            parameters = Route.parse(route).match(method, path) or {}
            name = next((name for name, value in parameters.items() if value == segment), None)
            return Undo(route, None if [name] == list(parameters)[-1:] else name, segment)
    for field, value in leaves(plain(request.fields())):
        if is_reference(value):
            return Undo(route_for(method, path), field, value)
    return None


def advice_for_service(address: str, route: str) -> str:
    """Return the declaration to add for a write to a service that is not observed."""
    return f"add to systems=: observed({quoted(address)}, writes=[write({quoted(route)})])"


def advice_for_write(request: Request, path: str, system: ObservedSystem, *, after_fault: bool) -> str:
    """Return the declaration to add for a write to an observed service."""
    undo = as_undo(request, path, system.created_by) if after_fault else None
    write = None if undo is None else system.created_by(undo.ref)
    if write is not None and not write.undos:
        return f"if it is the compensation, add {undo} to write({quoted(str(write.route))})"
    route = quoted(route_for(request.target.method, path))
    advice = f"add write({route}) to the writes of {system.name!r}, or reads=[{route}] if it changes nothing"
    return f"{advice}; if it is a compensation, add undo={route} to its write" if after_fault else advice
