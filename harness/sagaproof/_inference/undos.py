"""Guess the compensation of a write: from a call after a failure, or from the shape of the API."""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple
from urllib.parse import unquote

from sagaproof._inference.guesses import ServiceGuess, WriteGuess
from sagaproof._inference.recording import REJECTION, Call, Recording
from sagaproof._inference.write_watcher import is_guessed_write, is_secret, safe_route
from sagaproof._intercept.mocks.origins import real_attribute
from sagaproof._wire.aws import aws_operation
from sagaproof._wire.declarations import Route
from sagaproof._wire.messages import AWS, header
from sagaproof._wire.normalize import leaves, plain
from sagaproof._wire.suggestions import Undo, as_undo
from sagaproof._words import ends_of, removals_of, verb_of, words_of

NAMED_AS_UNDO: Final = re.compile(
    r"delete|cancel|refund|release|rever[st]|undo|void|remove|rollback|restore|revoke|terminate|destroy|abort",
    re.IGNORECASE,
)
_ID_FIELD: Final = re.compile(
    r"(?i:(^|[._])(id|uuid|ref|reference|key|name|number|sku|code|token|sid))($|\.)|[a-z](Id|ID|Arn|Url|Name)$"
)
_COMPLETIONS: Final = frozenset({"confirm", "finalize", "pay"})
_ID_MIN: Final = 3
"""A shorter id may occur in a request by chance."""


class _Link(NamedTuple):
    """A possible reading of a call as the undo of an earlier write; a higher `rank` is more likely."""

    rank: tuple[int, ...]
    route: str
    ref: str | None
    undo: Undo


def returned_values(call: Call) -> Iterator[tuple[str, str]]:
    """Yield the values in a response, each with the `ref=` that reads it."""
    if call.response is None:
        return
    for path, value in leaves(plain(call.response.decoded())):
        if not path.startswith("ResponseMetadata") and not value.endswith(" object>"):
            yield path or ".", value
    if location := header(call.response.headers, "location"):
        yield "Location", location.rstrip("/").rpartition("/")[2]


# Seen after a failure ---------------------------------------------------------------------------------------


def guess_seen_undo(call: Call, earlier: Sequence[Call], service: ServiceGuess) -> None:
    """If a call that was made after a failure names the object of an earlier write, make it its undo."""
    declared = service.route_of(call)
    if declared in service.writes:
        return
    link = max(_links(call, earlier, service), key=lambda link: link.rank, default=None)
    if link is not None:
        service.adopt(link.undo.route, call)
    if link is not None and "undo" not in (write := service.writes[link.route]).options:
        found = {"ref": link.ref, "undo": declared or link.undo.route, "by": link.undo.by}
        write.options = {**{name: value for name, value in found.items() if value}, **write.options}
        write.comment = "this undo was called after a failure"


def _links(call: Call, earlier: Sequence[Call], service: ServiceGuess) -> Iterator[_Link]:
    """Yield the ways in which a call names an object of an earlier write."""
    method, own_route = call.request.target.method, call.route
    is_named_as_undo = bool(NAMED_AS_UNDO.search(own_route)) or method in {"PUT", "PATCH"}
    for index, write in enumerate(earlier):
        route = service.route_of(write) if write.address == call.address else None
        if route not in service.writes:
            continue
        shared_words = len(nouns_of(route) & nouns_of(own_route))
        if not method and own_route in {*removals_of(route), *ends_of(route)}:
            # The result of a Mock often has no id to follow, but the names say enough.
            yield _Link((False, shared_words, False, True, index), route, None, Undo(own_route, None, ""))
        sent = _sent_values(write, route)
        new = [(path, value) for path, value in returned_values(write) if value not in dict(sent).values()]
        for path, value in [*new, *sent]:
            undo = as_undo(call.request, call.path, value.__eq__) if value else None
            if undo is None or is_secret(path):
                continue
            is_new = (path, value) in new
            is_id = path in {".", "Location"} or bool(_ID_FIELD.search(path))
            if (is_new and is_id) or (is_named_as_undo and (is_id or not undo.by)):
                safe = safe_route(method, call.path, (value,))
                rank = (is_new and is_id, shared_words, is_id, not undo.by, index)
                yield _Link(rank, route, path, undo._replace(route=safe))


def reverses(call: Call, earlier: Mapping[int, Call], *, is_error_path: bool) -> list[int]:
    """Return the keys of the earlier writes of which nothing is left after a call.

    This takes more than `guess_seen_undo`, since a comment on an object has its id too.
    """
    is_removal = NAMED_AS_UNDO.search(call.route) is not None
    candidates = {key: write for key, write in earlier.items() if write.address == call.address}
    for key, write in reversed(candidates.items()):
        if write.route == call.route:
            if is_error_path and not is_removal and _overwrites(call, write):
                return [key]
            continue
        is_opposite = call.route in {*removals_of(write.route), *ends_of(write.route)}
        if not (is_removal or is_opposite) or NAMED_AS_UNDO.search(write.route):
            continue
        ids, targets = new_ids(write), _targets_of(call)
        is_same_kind = nouns_of(call.route) <= nouns_of(write.route)
        if ids & targets and (is_error_path or is_same_kind):
            # The updates of a new object go away with it.
            updates = (at for at, one in candidates.items() if one.is_update and ids & _targets_of(one))
            return list({key, *updates})
        # The caller has chosen the name of the object, or a Mock has returned no id.
        is_named_alike = targets <= {value for _, value in _sent_values(write, write.route)} | _targets_of(
            write
        )
        creates = not write.is_update or "put" in words_of(write.route)
        if is_named_alike and (is_opposite or (targets and is_same_kind and creates)):
            return [key]
    return []


def _overwrites(call: Call, write: Call) -> bool:
    """Whether an update gives the fields that another has set new values."""
    old, new = (list(leaves(plain(one.request.fields()))) for one in (write, call))
    # In the call of a method, the first argument names the object.
    is_same_object = call.path == write.path and (bool(call.request.target.method) or old[:1] == new[:1])
    return call.is_update and is_same_object and old != new and dict(old).keys() <= dict(new).keys()


def _targets_of(call: Call) -> set[str]:
    """Return the values that may name the object of a call. An id early in a path is that of its parent."""
    method = call.request.target.method
    segments = [unquote(segment) for segment in call.path.strip("/").split("/")]
    if method in {"DELETE", "PATCH", "PUT"} and not call.request.query:
        return set(segments[-1:])
    fields = {value for _, value in leaves(plain(call.request.fields())) if not value.endswith(" object>")}
    return {*segments[-2:], *fields} if method else fields


def new_ids(call: Call) -> set[str]:
    """Return the ids near the top of a response that the request did not have."""
    sent = {value for _, value in _sent_values(call, call.route)}
    values = ((ref, value) for ref, value in returned_values(call) if ref.count(".") <= 1)
    ids = {
        value
        for ref, value in values
        if ref == "Location" or _ID_FIELD.search(ref) or _is_bare_id(ref, value)
    }
    return ids - sent


def _is_bare_id(ref: str, value: str) -> bool:
    return ref == "." and " " not in value and any(map(str.isdigit, value))


def _sent_values(call: Call, route: str) -> list[tuple[str, str]]:
    parameters = Route.parse(route).match(call.request.target.method, call.path) or {}
    sent = [*parameters.items(), *leaves(plain(call.request.fields()))]
    return [(path, value) for path, value in sent if not value.endswith(" object>")]


def nouns_of(route: str) -> set[str]:
    """Return the words of a route that say what it is about, in the singular."""
    path = re.sub(r"^[A-Z]+ |\{\w+\}", "", route)
    return {word.removesuffix("s") for word in words_of(path) if len(word) > 2 and not verb_of(word)}


# Never called -----------------------------------------------------------------------------------------------


def guess_missing_undo(recording: Recording, index: int, service: ServiceGuess) -> None:
    """Give a write of the fault-free run the undo that its API offers, if a later write can still fail."""
    calls = recording.fault_free.calls
    call = calls[index]
    route, write = service.route_of(call) or "", service.write_of(call)
    later = [other for other in calls[index + 1 :] if other.is_write and other.endpoint != call.endpoint]
    if write is None or write.comment or all(is_guessed_write(other.request.target) for other in later):
        return
    own = [other for other in later if other.address == call.address]
    # What the saga itself reverses in the end, it should also reverse after a failure.
    closing = {*ends_of(route), *removals_of(route)}
    if undo := next((other.path for other in own if other.path in closing), None):
        _set_undo(write, {"undo": undo}, f"the saga calls {undo} itself when nothing fails")
        return
    if (
        "idempotent" in write.options
        or "key" in write.options
        or service.key
        or _is_looked_up(call, calls[:index])
    ):
        return  # another attempt finds what this one has left, and carries on
    if verb_of(call.path) == "create" and any(verb_of(other.path) in _COMPLETIONS for other in own):
        return  # a draft, such as an unpaid invoice, is a state that the service expects
    if call.request.target.method:
        _guess_deletion(call, route, own, write)
        if not write.is_undo_unseen:
            _guess_orphan(recording, index, route, write)
    elif undo := next((name for name in removals_of(route) if _offers(call, name)), None):
        _set_undo(write, {"undo": undo}, f"the client has {undo}")


def _set_undo(write: WriteGuess, options: dict[str, str], reason: str) -> None:
    write.options = {**options, **write.options}
    write.comment = f"no undo was seen after a failure, but {reason}"
    write.is_undo_unseen = True


def _is_looked_up(call: Call, earlier: Sequence[Call]) -> bool:
    """Whether the saga has asked the service for such an object before it creates one."""
    nouns = nouns_of(call.route)
    reads = (other for other in earlier if other.address == call.address and not other.is_write)
    return any(nouns <= nouns_of(read.route) for read in reads)


def _offers(call: Call, route: str) -> bool:
    """Whether the real client of a call has another operation."""
    if call.request.target.host == AWS:
        return bool(aws_operation(route).required) and not aws_operation(call.path).is_idempotent
    return callable(real_attribute(call.request.owner, route.rpartition(".")[2]))


def _guess_deletion(call: Call, route: str, later: Sequence[Call], write: WriteGuess) -> None:
    """Guess `DELETE /things/{id}` for `POST /things`.

    Many APIs have no such route, so this takes two signs: the saga addresses the new object below its
    collection, and the code that creates it has a counterpart that removes it.
    """
    counterpart = _counterpart(call) if call.request.target.method == "POST" else None
    if counterpart is None:
        return
    collection = call.path.rstrip("/") + "/"
    values = {value: path for path, value in [*_sent_values(call, route), *returned_values(call)]}
    for other in later:
        name = other.path.removeprefix(collection).partition("/")[0]
        if other.path.startswith(collection) and name in values:
            _set_undo(write, _deletion(route, values[name]), f"the code has {counterpart}")
            return


def _guess_orphan(recording: Recording, index: int, route: str, write: WriteGuess) -> None:
    """Guess `DELETE /things/{id}` if the saga stores the new id in another service, and raises if that fails.

    Nothing refers to the object then, and whoever tries again creates a second one.
    """
    call = recording.fault_free.calls[index]
    if call.request.target.method != "POST":
        return
    for run in recording.faulted:
        failed = run.failed_index
        if failed is None or run.fault != REJECTION or not run.raised:
            continue
        link = run.calls[failed]
        if failed < index or link.address == call.address or not link.is_write or link.is_notification:
            continue
        text = f"{link.path} {plain(link.request.fields())}"
        # A fake may give the object another id in each run.
        for ref, value in _new_ids(run.calls[index], route):
            if re.search(rf"(?<![\w-]){re.escape(value)}(?![\w-])", text):
                _set_undo(write, _deletion(route, ref), f"only {link.route} refers to the new object")
                return


def _new_ids(call: Call, route: str) -> Iterator[tuple[str, str]]:
    """Yield the ids at the top of a response that the request did not have."""
    sent = {value for _, value in _sent_values(call, route)}
    for ref, value in returned_values(call):
        if _ID_FIELD.search(ref) and "." not in ref and value not in sent and len(value) >= _ID_MIN:
            yield ref, value


def _deletion(route: str, ref: str) -> dict[str, str]:
    return {"ref": ref, "undo": f"DELETE {route.removeprefix('POST ').rstrip('/')}/{{object_id}}"}


def _counterpart(call: Call) -> str | None:
    """Return a function such as `Site.delete`, if `Site.create` has made a call."""
    for caller in call.callers:
        for name in removals_of(caller.code.co_qualname):
            found: object = sys.modules.get(caller.module)
            for part in name.split("."):
                found = real_attribute(found, part)
            if callable(found):
                return name
    return None
