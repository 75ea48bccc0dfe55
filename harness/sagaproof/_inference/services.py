"""Guess the declarations of services from recorded runs."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Final

from sagaproof._inference.guesses import ServiceGuess, WriteGuess
from sagaproof._inference.recording import Call, Recording, Run
from sagaproof._inference.undos import NAMED_AS_UNDO, guess_missing_undo, guess_seen_undo, returned_values
from sagaproof._inference.write_watcher import is_plain_read, safe_route
from sagaproof._intercept.failures.evidence import OF_SUITE
from sagaproof._intercept.function_calls import evidence_for
from sagaproof._wire.messages import AWS
from sagaproof._wire.normalize import leaves, plain
from sagaproof._words import is_message

_MESSAGE: Final = re.compile(
    r"mail|sms|messages?\b|notif|repl(y|ies)|\bsend|\bses\b|publish|twilio", re.IGNORECASE
)
_ALERT: Final = re.compile(r"alert|slack|pager|opsgenie|incident|escalat|\bhooks?\b|webhook", re.IGNORECASE)
_KEY_NAME: Final = re.compile(
    r"idempoten|paypal-request-id|client(request)?token|deduplicationid", re.IGNORECASE
)
_ID_NAME: Final = re.compile(r"(?i:(^|[._])(id|uuid|key|slug|sid|name|ref|reference))$|[a-z]Id$")
_AWS_UPSERT: Final = re.compile(r"s3\.(Put|Copy)\w+|dynamodb\.PutItem|[\w-]+\.Delete\w+")


def guess_services(recording: Recording) -> dict[str, ServiceGuess]:
    """Return the declarations by address: of each service that is written to, or is read before a write."""
    calls = recording.fault_free.calls
    last_index = max(index for index, call in enumerate(calls) if call.is_write)
    services = {call.address: ServiceGuess() for call in calls[: last_index + 1]}
    for index, call in _not_plain_reads(recording.fault_free):
        service = services.setdefault(call.address, ServiceGuess())
        route = service.route_of(call) or service.adopt(_route(call, calls[:index]), call)
        if call.is_write:
            _guess_repeats(call, service, service.writes.setdefault(route, WriteGuess()))
        elif route not in service.reads:
            service.reads.append(route)
    _guess_from_faults(recording, services)
    _allow_usual_repeats(calls, services)
    last = services[calls[last_index].address].write_of(calls[last_index])
    for index, call in enumerate(calls):
        if call.is_write:
            guess_missing_undo(recording, index, services[call.address])
    for call in calls:
        write = services[call.address].write_of(call) if call.is_write else None
        if write is not None and not write.comment:
            _guess_pivot(call, write, is_last=write is last)
    _add_evidence(recording, services)
    return services


def _add_evidence(recording: Recording, services: dict[str, ServiceGuess]) -> None:
    """Declare how the mocked functions fail, so that a written test does not need the other tests."""
    for run in (recording.fault_free, *recording.faulted) if OF_SUITE else ():
        for call in run.calls:
            if call.address in services:
                services[call.address].errors |= evidence_for(call.request)


def _allow_usual_repeats(calls: Sequence[Call], services: dict[str, ServiceGuess]) -> None:
    """A write is safe to repeat if that happens without a fault, or if reads share its route (GraphQL)."""
    requests = [(call.request.target, call.request.query, plain(call.request.fields())) for call in calls]
    for call, request in zip(calls, requests, strict=True):
        write = services[call.address].write_of(call) if call.address in services else None
        if write is not None and (not call.is_write or requests.count(request) > 1):
            write.is_usually_repeated |= call.is_write and "idempotent" not in write.options
            write.options["idempotent"] = True
    for service in services.values():
        service.reads = [route for route in service.reads if route not in service.writes]


def _guess_from_faults(recording: Recording, services: dict[str, ServiceGuess]) -> None:
    """Declare the calls that were made only after a failure."""
    faulted = [
        (call, run.calls[:index]) for run in recording.faulted for index, call in _not_plain_reads(run)
    ]
    # Undos first: a call that one run cannot explain may have a clear meaning in another.
    for call, earlier in faulted:
        route = call.route
        service = services.setdefault(call.address, ServiceGuess())
        if call.is_write and (
            NAMED_AS_UNDO.search(route) or not (_ALERT.search(route) or _MESSAGE.search(route))
        ):
            guess_seen_undo(call, earlier, service)
    for call, earlier in faulted:
        service = services[call.address]
        if service.route_of(call) is None:
            _guess_other(call, earlier, service)
        known = service.write_of(call)
        # An alert may have been seen only while calls were made to fail, so that no mock was called.
        is_untried_alert = known is not None and "alert" in known.options and call.response is None
        service.canned |= is_untried_alert or (known is None and not call.is_mocked)


def _not_plain_reads(run: Run) -> Iterator[tuple[int, Call]]:
    """Yield the calls that need a declaration: writes, and reads that look like writes."""
    return ((index, call) for index, call in enumerate(run.calls) if not is_plain_read(call.request.target))


def _route(call: Call, earlier: Sequence[Call]) -> str:
    """Return the route of a call, with a parameter for each value that may differ in another test."""
    values = [value for other in earlier for name, value in returned_values(other) if _ID_NAME.search(name)]
    for other in earlier:
        values += [value for name, value in leaves(plain(other.request.fields())) if _ID_NAME.search(name)]
    return safe_route(call.request.target.method, call.path, (*values, *call.ids))


def _guess_repeats(call: Call, service: ServiceGuess, write: WriteGuess) -> None:
    """Guess what makes a write safe to repeat."""
    target = call.request.target
    if name := next(filter(_KEY_NAME.search, dict(call.request.headers)), None):
        service.key = name.title()
    if key := next(filter(_KEY_NAME.search, call.request.fields()), None):
        write.options["key"] = key
    if target.host == AWS:
        is_upsert = bool(_AWS_UPSERT.fullmatch(call.path))
    else:
        is_upsert = call.is_update and target.method not in {"PUT", "DELETE"}  # for those it is the default
    if is_upsert:
        write.options["idempotent"] = True


def has_key(call: Call) -> bool:
    """Whether a request seems to have an idempotency key."""
    return any(map(_KEY_NAME.search, (*dict(call.request.headers), *call.request.fields())))


def _guess_other(call: Call, earlier: Sequence[Call], service: ServiceGuess) -> None:
    """Declare a call that was made only after a failure and is the undo of no write."""
    route = service.adopt(_route(call, earlier), call)
    if service.route_of(call) is not None:
        return
    if not call.is_write:
        service.reads.append(route)
    elif NAMED_AS_UNDO.search(route) and call.is_mocked:
        service.writes[route] = WriteGuess({}, "if this compensates a write, make it that write's undo=")
    else:
        service.writes[route] = WriteGuess({"alert": True}, "called only after a failure, to escalate it")


def _guess_pivot(call: Call, write: WriteGuess, *, is_last: bool) -> None:
    if call.is_update:
        write.comment = 'an update, and no undo was seen; add undo= or effect="irreversible" if one applies'
    elif _MESSAGE.search(" ".join(call.endpoint)) or is_message(call.path):
        write.options["effect"] = "irreversible"
        write.comment = "a message cannot be undone"
    elif is_last:
        write.options["effect"] = "irreversible"
        write.comment = "the last write, and no undo was seen"
    else:
        write.comment = 'no undo was seen; add undo= or effect="irreversible" if one applies'
