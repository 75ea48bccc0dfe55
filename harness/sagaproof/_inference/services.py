"""Guess the declarations of services from recorded runs."""

import re
from collections.abc import Iterator, Sequence
from typing import Final

from sagaproof._inference.guesses import ServiceGuess, WriteGuess
from sagaproof._inference.recorded_rows import RecordedConsequences
from sagaproof._inference.recording import REJECTION, RecordedRequest, Recording, Run
from sagaproof._inference.request_kinds import is_upsert, shows_creation
from sagaproof._inference.undos import (
    guess_replaced,
    guess_restore,
    guess_routine_undo,
    guess_seen_undo,
    new_ids,
)
from sagaproof._inference.write_watcher import is_plain_read
from sagaproof._intercept.failures.evidence import OF_SUITE
from sagaproof._intercept.function_calls import evidence_for
from sagaproof._wire.messages import AWS
from sagaproof._words import is_about_messages, is_alert, is_idempotency_key, is_undo

_AWS_UPSERT: Final = re.compile(r"s3\.(Put|Copy)\w+|dynamodb\.PutItem|[\w-]+\.Delete\w+")


def guess_services(recording: Recording) -> dict[str, ServiceGuess]:
    """Return the declarations by address: of each service that is written to, or is read before a write."""
    calls = recording.fault_free.calls
    last_index = max(index for index, call in enumerate(calls) if call.is_write)
    services = {call.address: ServiceGuess() for call in calls[: last_index + 1]}
    for _, call in _not_plain_reads(recording.fault_free):
        service = services.setdefault(call.address, ServiceGuess())
        route = service.route_of(call) or service.adopt(call.route, call)
        if call.is_write:
            _guess_repeats(call, service, service.writes.setdefault(route, WriteGuess()))
        elif route not in service.reads:
            service.reads.append(route)
    _guess_from_faults(recording, services)
    _allow_usual_repeats(calls, services)
    last = services[calls[last_index].address].write_of(calls[last_index])
    for index, call in enumerate(calls):
        write = services[call.address].write_of(call) if call.is_write else None
        if write is not None:
            guess_routine_undo(call, calls[index + 1 :], write)
            guess_replaced(call, calls[:index], services[call.address])
            write.comment = write.comment or _why_no_pivot(call, recording)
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


def _allow_usual_repeats(calls: Sequence[RecordedRequest], services: dict[str, ServiceGuess]) -> None:
    """A write is safe to repeat if that happens without a fault, or if reads share its route (GraphQL)."""
    requests = list(map(_identity_of, calls))
    for call, request in zip(calls, requests, strict=True):
        write = services[call.address].write_of(call) if call.address in services else None
        if write is not None and (not call.is_write or requests.count(request) > 1):
            write.is_usually_repeated |= call.is_write and "idempotent" not in write.options
            write.options["idempotent"] = True
    for service in services.values():
        service.reads = [route for route in service.reads if route not in service.writes]


def _identity_of(call: RecordedRequest) -> tuple[object, ...]:
    """Return what a repeat has in common with a request. One that creates another object is no repeat."""
    created = new_ids(call) if shows_creation(call) else set()
    return call.request.target, call.request.query, call.data, created


def _guess_from_faults(recording: Recording, services: dict[str, ServiceGuess]) -> None:
    """Declare the calls that were made only after a failure."""
    faulted = [
        (call, run.calls[:index]) for run in recording.faulted for index, call in _not_plain_reads(run)
    ]
    usual = RecordedConsequences(recording.fault_free, recording.fault_free)
    # Undos first: a call that one run cannot explain may have a clear meaning in another.
    for call, earlier in faulted:
        route = call.route
        service = services.setdefault(call.address, ServiceGuess())
        if call.is_write and (is_undo(route) or not (is_alert(route) or is_about_messages(route))):
            guess_seen_undo(call, earlier, service)
        if call.is_write and not usual.is_usual_request(call):
            guess_restore(call, earlier, service)
    for call, _ in faulted:
        service = services[call.address]
        if service.route_of(call) is None:
            _guess_other(call, service)
        known = service.write_of(call)
        # An alert may have been seen only while calls were made to fail, so that no mock was called.
        is_untried_alert = known is not None and "alert" in known.options and call.response is None
        service.canned |= is_untried_alert or (known is None and not call.is_mocked)


def _not_plain_reads(run: Run) -> Iterator[tuple[int, RecordedRequest]]:
    """Yield the calls that need a declaration: writes, and reads that look like writes."""
    return ((index, call) for index, call in enumerate(run.calls) if not is_plain_read(call.request.target))


def _guess_repeats(call: RecordedRequest, service: ServiceGuess, write: WriteGuess) -> None:
    """Guess what makes a write safe to repeat."""
    target = call.request.target
    if name := next(filter(is_idempotency_key, dict(call.request.headers)), None):
        service.key = name.title()
    if key := next(filter(is_idempotency_key, call.request.fields()), None):
        write.options["key"] = key
    if target.host == AWS:
        is_repeatable = bool(_AWS_UPSERT.fullmatch(call.path))
    else:
        is_repeatable = is_upsert(call) and target.method not in {
            "PUT",
            "DELETE",
        }  # for those it is the default
    if is_repeatable:
        write.options["idempotent"] = True


def _guess_other(call: RecordedRequest, service: ServiceGuess) -> None:
    """Declare a call that was made only after a failure and is the undo of no write."""
    route = service.adopt(call.route, call)
    if service.route_of(call) is not None:
        return
    if not call.is_write:
        service.reads.append(route)
    elif is_undo(route) and call.is_mocked:
        service.writes[route] = WriteGuess({}, "if this compensates a write, make it that write's undo=")
    elif is_alert(f"{call.address} {route}") or is_about_messages(route):
        service.writes[route] = WriteGuess({"alert": True}, "called only after a failure, to escalate it")
    else:
        comment = "called only after a failure; make it the undo= of its write, or an alert with alert=True"
        service.writes[route] = WriteGuess({"alert": True}, comment, is_unexplained=True)


def _why_no_pivot(call: RecordedRequest, recording: Recording) -> str:
    """Return what the runs show against a write being the point of no return."""
    runs = [run for run in recording.faulted if run.fault == REJECTION and not run.form]
    for run in runs:
        consequences = RecordedConsequences(run, recording.fault_free)
        goes_on = len(run.history.calls) >= len(recording.fault_free.history.calls) > 1
        if run.history.plan[0].point == call.point and goes_on and consequences.is_success():
            return "the saga goes on without it, so it is no pivot"
        effects = (one for one in run.history.effects if one.full == call.point.operation)
        if any(map(consequences.is_undone, effects)):
            return "it goes away with the object that it belongs to"
    return ""


def _guess_pivot(call: RecordedRequest, write: WriteGuess, *, is_last: bool) -> None:
    if call.is_update:
        write.comment = 'an update, and no undo was seen; add undo= or effect="irreversible" if one applies'
    elif call.is_named_irreversible:
        write.options["effect"] = "irreversible"
        write.comment = "a message cannot be undone"
    elif is_last:
        write.options["effect"] = "irreversible"
        write.comment = "the last write, and no undo was seen"
    else:
        write.comment = 'no undo was seen; add undo= or effect="irreversible" if one applies'
