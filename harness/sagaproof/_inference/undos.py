"""Guess the compensation of a write: from the calls that follow it."""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple
from urllib.parse import unquote

from sagaproof._checks.fate.cost import names_money
from sagaproof._inference.guesses import ServiceGuess, WriteGuess
from sagaproof._inference.recording import RecordedRequest
from sagaproof._inference.write_watcher import is_secret, safe_route
from sagaproof._model.matching import without_numbers
from sagaproof._wire.declarations import Route
from sagaproof._wire.messages import header
from sagaproof._wire.normalize import is_opaque, leaves, plain
from sagaproof._wire.suggestions import Undo, as_undo
from sagaproof._words import (
    ends_of,
    head_words,
    is_closed_status,
    is_failed_status,
    is_message,
    is_undo,
    last_nouns,
    makes_final,
    may_hold_id,
    nouns_of,
    opposes,
    removals_of,
    words_of,
)


class _Link(NamedTuple):
    """A possible reading of a call as the undo of an earlier write; a higher `rank` is more likely."""

    rank: tuple[int, ...]
    route: str
    ref: str | None
    undo: Undo


def returned_values(call: RecordedRequest) -> Iterator[tuple[str, str]]:
    """Yield the values in a response, each with the `ref=` that reads it."""
    if call.response is None:
        return
    for path, value in leaves(plain(call.response.decoded())):
        if not path.startswith("ResponseMetadata") and not is_opaque(value):
            yield path or ".", value
    if location := header(call.response.headers, "location"):
        yield "Location", location.rstrip("/").rpartition("/")[2]


def guess_seen_undo(call: RecordedRequest, earlier: Sequence[RecordedRequest], service: ServiceGuess) -> None:
    """If a call that was made after a failure reverses an earlier write, make it its undo."""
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


def guess_restore(call: RecordedRequest, earlier: Sequence[RecordedRequest], service: ServiceGuess) -> None:
    """If an error path gives the fields of an earlier update other values, make that update its own undo."""
    write, values = service.write_of(call), list(leaves(call.data))
    if write is None or "undo" in write.options or is_undo(call.route):
        return
    if any(is_failed_status(value) for _, value in values):
        return  # it records the failure, which may happen at any time and in any order
    if any(one.endpoint == call.endpoint and one.response and _overwrites(call, one) for one in earlier):
        # In the call of a method, the first argument names the object.
        link = {} if call.request.target.method else dict.fromkeys(("ref", "by"), values[0][0])
        write.options = {**link, "undo": service.route_of(call), **write.options}
        write.comment = "this update was made again with other values after a failure"


def guess_replaced(call: RecordedRequest, earlier: Sequence[RecordedRequest], service: ServiceGuess) -> None:
    """If a capture has the undo of its authorization, declare that one call of that undo serves both."""
    write = service.write_of(call)
    if write is None or "undo" not in write.options:
        return
    for one in earlier:
        first = service.write_of(one) if _replaces(call, one) else None
        if first is not None and first is not write and first.options.get("undo") == write.options["undo"]:
            write.options["replaces"] = service.route_of(one)


def _removes_by_handle(call: RecordedRequest, write: RecordedRequest) -> bool:
    """Whether a call such as `worker.remove()` removes what a write has created, without naming it."""
    is_bare = (
        not call.request.target.method and not targets_of(call) and is_undo(call.route.rpartition(".")[2])
    )
    is_same_kind = _subject_of(write.route) in _nouns_of_object(call)
    is_on_result = call.address == write.address and call.route.startswith(f"{write.route}.")
    return is_bare and (is_on_result or (is_same_kind and any(removals_of(write.route))))


def _nouns_of_object(call: RecordedRequest) -> set[str]:
    """Return the words for what a method acts on: `card` in `shop.remove_card` and in `shop.card.remove`."""
    names = [call.address.rpartition(":")[2], *call.route.split(".")]
    return last_nouns(names)


def _subject_of(route: str) -> str:
    """Return the word for what a write makes: `charge` in `create_card_charge` or `/cards/7/charges`."""
    names = re.split(r"[./]", re.sub(r"^[A-Z]+ |\{\w+\}", "", route))
    words = [word for name in names for word in head_words(name)]
    return next((noun for word in reversed(words) for noun in nouns_of(word)), "")


def _has_stray_id(call: RecordedRequest, write: RecordedRequest, earlier: Sequence[RecordedRequest]) -> bool:
    """Whether a request would undo a creation, but for an id that no earlier call has taken or returned."""
    named = list((Route.parse(call.route).match(call.request.target.method, call.path) or {}).values())
    collection = nouns_of(write.route.rstrip("/").rpartition("/")[2])
    if any(_replaces(write, one) for one in earlier):
        collection = nouns_of(write.route)  # `POST /payments/7/capture` makes a payment of an authorization
    if not named or not is_undo(call.route) or not collection & nouns_of(call.route):
        return False
    own = dict(returned_values(write)).get("id")
    known = {value for one in earlier for _, value in (*returned_values(one), *sent_values(one, one.route))}
    return own is not None and named[-1] not in known and without_numbers(named[-1]) == without_numbers(own)


def _replaces(later: RecordedRequest, write: RecordedRequest) -> bool:
    """Whether a write takes the place of an earlier one, as a capture does for its authorization."""
    is_final = later.address == write.address and makes_final(later.path.rpartition("/")[2], write.route)
    return is_final and bool(new_ids(write) & targets_of(later))


def _links(
    call: RecordedRequest, earlier: Sequence[RecordedRequest], service: ServiceGuess
) -> Iterator[_Link]:
    """Yield the ways in which a call names the write that it reverses, or would reverse with the right id."""
    method, own_route = call.request.target.method, call.route
    is_named_as_undo = is_undo(own_route) or method in {"PUT", "PATCH"}
    reversed_at = _position_of_reversed(call, earlier)
    for index, write in enumerate(earlier):
        route = service.route_of(write) if write.address == call.address else None
        if route not in service.writes:
            continue
        shared_words = len(nouns_of(route) & nouns_of(own_route))
        if reversed_at is None and _has_stray_id(call, write, earlier):
            yield _Link((False, shared_words, False, False, index), route, "id", Undo(own_route, None, ""))
        if index != reversed_at:
            continue
        is_opposite = not method and opposes(route, own_route)
        if is_opposite or _removes_by_handle(call, write):
            # The result of a Mock often has no id to follow, but the names say enough.
            yield _Link((False, shared_words, False, True, index), route, None, Undo(own_route, None, ""))
        sent = sent_values(write, route)
        new = [(path, value) for path, value in returned_values(write) if value not in dict(sent).values()]
        for path, value in [*new, *sent]:
            undo = as_undo(call.request, call.path, value.__eq__) if value else None
            if undo is None or is_secret(path):
                continue
            is_new = (path, value) in new
            is_id = path in {".", "Location"} or may_hold_id(path)
            # An id deep inside a body is part of a report.
            is_its_object = is_new and is_id and (undo.by or "").count(".") <= 1
            if is_its_object or (is_named_as_undo and (is_id or not undo.by)):
                safe = safe_route(method, call.path, (value,))
                rank = (is_new and is_id, shared_words, is_id, not undo.by, index)
                yield _Link(rank, route, path, undo._replace(route=safe))


def _position_of_reversed(call: RecordedRequest, earlier: Sequence[RecordedRequest]) -> int | None:
    """Return the write that a call of an error path reverses, or else the failed one that it is meant for."""
    writes = {at: one for at, one in enumerate(earlier) if one.is_write}
    applied = {at: one for at, one in writes.items() if one.response is not None and not one.failure}
    failed_at = next((at for at, one in enumerate(earlier) if one.event and one.event.fault), len(earlier))
    undone = reversals({**applied, len(earlier): call}, lambda at: at >= failed_at).get(len(earlier))
    failed = {at: one for at, one in writes.items() if at not in applied}
    return next(iter(undone or _reverses(call, failed, is_error_path=True)), None)


def reversals(
    writes: Mapping[int, RecordedRequest], is_error_path: Callable[[int], bool]
) -> dict[int, list[int]]:
    """Return for each undo among the writes of a run the one that it reverses, and then its parts.

    The failure table, the rules and the guessed declarations all read this answer. It takes more than an id,
    since a comment on an object has that too.
    """
    undone: dict[int, list[int]] = {}
    standing: dict[int, RecordedRequest] = {}
    for key, call in writes.items():
        if found := _reverses(call, standing, is_error_path=is_error_path(key)):
            undone[key] = found
            standing = {at: write for at, write in standing.items() if at not in found}
        else:
            standing[key] = call
    return undone


def _reverses(
    call: RecordedRequest, earlier: Mapping[int, RecordedRequest], *, is_error_path: bool
) -> list[int]:
    """Return the keys of the earlier writes of which nothing is left after a call."""
    is_removal = is_undo(call.route)
    is_closing = is_error_path and _closes(call)
    candidates = {
        key: write
        for key, write in earlier.items()
        if write.address == call.address or _removes_by_handle(call, write)
    }
    targets, nouns = targets_of(call), nouns_of(call.route)
    # What a removal is called with is an id, whatever the response has called it: `{"data": {"hold": 7}}`.
    named = _named_by(call) if is_removal else set()
    ids_of = {key: new_ids(write) | (named & _new_values(write)) for key, write in candidates.items()}

    def likelihood(key: int) -> tuple[bool, bool, int]:
        # The creation of an object comes before its parts, which have its id too. Two kinds of object may
        # have the same id, as in `DELETE /users/1` after a user and a group have been created.
        has_id = bool(ids_of[key] & targets)
        return has_id, has_id and _subject_of(candidates[key].route) in nouns, key

    for key in sorted(candidates, key=likelihood, reverse=True):
        write, ids = candidates[key], ids_of[key]
        if write.route == call.route:
            if is_error_path and not is_removal and _overwrites(call, write):
                return [key]
            continue
        is_opposite = opposes(write.route, call.route)
        if not (is_removal or is_opposite or (is_closing and ids & targets)) or is_undo(write.route):
            continue
        is_same_kind = nouns <= nouns_of(write.route)
        if (ids & targets and (is_error_path or is_same_kind)) or _removes_by_handle(call, write):
            # A refund has the id of an authorization, and is the undo of its capture.
            final = [at for at, one in candidates.items() if at > key and _replaces(one, write)]
            parts = [at for at, one in candidates.items() if _belongs_to(one, ids)]
            return list(dict.fromkeys([*final[-1:], key, *parts]))
        # The caller has chosen the name of the object, or a Mock has returned no id.
        is_named_alike = targets <= {value for _, value in sent_values(write, write.route)} | targets_of(
            write
        )
        creates = not write.is_update or "put" in words_of(write.route)
        # `remove_card("c_1")` takes nothing from `create_card_charge("c_1")`.
        is_its_object = not nouns or _subject_of(write.route) in nouns or _belongs_to(write, targets)
        if is_named_alike and (is_opposite or (targets and is_same_kind and is_its_object and creates)):
            return [key]
    return []


def _named_by(call: RecordedRequest) -> set[str]:
    """Return the parameters in the path of a request, and those of its fields that may be its object."""
    fields = [(path, value) for path, value in leaves(call.data) if not is_opaque(value)]
    parameters = Route.parse(call.route).match(call.request.target.method, call.path) or {}
    return {*parameters.values(), *(value for path, value in fields if may_hold_id(path) or len(fields) == 1)}


def _new_values(call: RecordedRequest) -> set[str]:
    """Return the values of a response that its request did not have."""
    return {value for _, value in returned_values(call)} - {
        value for _, value in sent_values(call, call.route)
    }


def _closes(call: RecordedRequest) -> bool:
    """Whether an update gives its object up, like `PATCH /orders/7` with the status `cancelled`."""
    values = (value.lower() for _, value in leaves(call.data))
    return call.is_update and any(is_failed_status(value) or is_closed_status(value) for value in values)


def _belongs_to(write: RecordedRequest, ids: set[str]) -> bool:
    """Whether a write goes away with an object: it updates it, or adds something below its address."""
    if write.is_update and ids & targets_of(write):
        return True
    is_lasting = write.is_notification or names_money(write.fields) or is_message(write.path)
    return not is_lasting and not ids.isdisjoint(unquote(write.path).split("/"))


def _overwrites(call: RecordedRequest, write: RecordedRequest) -> bool:
    """Whether an update gives the fields that another has set new values."""
    old, new = (list(leaves(one.data)) for one in (write, call))
    # In the call of a method, the first argument names the object.
    is_same_object = call.path == write.path and (bool(call.request.target.method) or old[:1] == new[:1])
    return call.is_update and is_same_object and old != new and dict(old).keys() <= dict(new).keys()


def targets_of(call: RecordedRequest) -> set[str]:
    """Return the values that may name the object of a call. An id early in a path is that of its parent."""
    method = call.request.target.method
    segments = [unquote(segment) for segment in call.path.strip("/").split("/")]
    if method in {"DELETE", "PATCH", "PUT"} and not call.request.query:
        return set(segments[-1:])
    fields = {value for _, value in leaves(call.data) if not is_opaque(value)}
    return {*segments[-2:], *fields} if method else fields


def new_ids(call: RecordedRequest) -> set[str]:
    """Return the ids near the top of a response that the request did not have."""
    sent = {value for _, value in sent_values(call, call.route)}
    values = ((ref, value) for ref, value in returned_values(call) if ref.count(".") <= 1)
    ids = {value for ref, value in values if ref == "Location" or may_hold_id(ref) or _is_bare_id(ref, value)}
    return ids - sent


def _is_bare_id(ref: str, value: str) -> bool:
    return ref == "." and " " not in value and any(map(str.isdigit, value))


def sent_values(call: RecordedRequest, route: str) -> list[tuple[str, str]]:
    """Return the parameters and the fields of a request, each with its path."""
    parameters = Route.parse(route).match(call.request.target.method, call.path) or {}
    sent = [*parameters.items(), *leaves(call.data)]
    return [(path, value) for path, value in sent if not is_opaque(value)]


def guess_routine_undo(call: RecordedRequest, later: Sequence[RecordedRequest], write: WriteGuess) -> None:
    """A step that the saga reverses in the end should also be reversed after a failure."""
    closing = {*ends_of(call.route), *removals_of(call.route)}
    undo = next((one.path for one in later if one.address == call.address and one.path in closing), None)
    if undo is not None and not write.comment:
        write.options = {"undo": undo, **write.options}
        write.comment = (
            f"no undo was seen after a failure, but the saga calls {undo} itself when nothing fails"
        )
        write.is_undo_unseen = True
