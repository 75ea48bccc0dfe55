"""Guess the declarations of services, and `claim=`, from recorded runs."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from enum import Enum
from typing import Any, Final, NamedTuple

from sagaproof._model.claim import Claim
from sagaproof._plugin.write_watcher import is_secret, looks_like_read, safe_route
from sagaproof._scaffold.recorder import Call, Recording, Run
from sagaproof._wire.declarations import Route
from sagaproof._wire.messages import header
from sagaproof._wire.normalize import leaves, plain
from sagaproof._wire.suggestions import Undo, as_undo, quoted

__all__ = ["ServiceGuess", "WriteGuess", "guess_claim", "guess_services"]

_MESSAGE: Final = re.compile(
    r"mail|sms|messages?\b|notif|repl(y|ies)|\bsend|\bses\b|publish|twilio", re.IGNORECASE
)
_ALERT: Final = re.compile(r"alert|slack|pager|opsgenie|incident|escalat|\bhooks?\b|webhook", re.IGNORECASE)
_UNDO: Final = re.compile(
    r"delete|cancel|refund|release|rever[st]|undo|void|remove|rollback|restore|revoke|terminate",
    re.IGNORECASE,
)
_ID_FIELD: Final = re.compile(
    r"(?i:(^|[._])(id|uuid|ref|reference|key|name|number|sku|code|token|sid))($|\.)|[a-z](Id|ID|Arn|Url|Name)$"
)
_KEY_NAME: Final = re.compile(
    r"idempoten|paypal-request-id|client(request)?token|deduplicationid", re.IGNORECASE
)
_AWS_UPSERT: Final = re.compile(r"s3\.(Put|Copy)\w+|dynamodb\.PutItem|[\w-]+\.Delete\w+")
_STATUS_FIELDS: Final = ("status", "state", "outcome", "ok", "success", "succeeded", "result", "error")
_STATUS_WORD: Final = re.compile(r"[A-Za-z][A-Za-z_ -]{0,23}")


@dataclass
class WriteGuess:
    """The options of one `write(...)`, and the comment that explains them."""

    options: dict[str, str | bool] = field(default_factory=dict)
    comment: str = ""


@dataclass
class ServiceGuess:
    """The arguments of one `observed(...)`, with writes by route."""

    writes: dict[str, WriteGuess] = field(default_factory=dict)
    reads: list[str] = field(default_factory=list)
    key: str | None = None
    canned: bool = False

    def route_of(self, call: Call) -> str | None:
        """Return the declared write, undo or read that a call matches."""
        undos = [str(one.options["undo"]) for one in self.writes.values() if "undo" in one.options]
        routes = sorted([*self.writes, *undos, *self.reads], key=lambda route: route.count("{"))
        method = call.request.target.method
        return next((one for one in routes if Route.parse(one).match(method, call.path) is not None), None)


class _Link(NamedTuple):
    """A possible reading of a call as the undo of an earlier write; a higher `rank` is more likely."""

    rank: tuple[int, ...]
    route: str
    ref: str
    undo: Undo


def guess_services(recording: Recording) -> dict[str, ServiceGuess]:
    """Return the declarations by address, in the order of the first write."""
    services: dict[str, ServiceGuess] = {}
    last = None
    for index, call in _writes(recording.fault_free):
        service = services.setdefault(call.address, ServiceGuess())
        route = service.route_of(call) or _route(call, recording.fault_free.calls[:index])
        if not looks_like_read(call.request.target):
            last = service.writes.setdefault(route, WriteGuess())
            _guess_repeats(call, service, last)
        elif route not in service.reads:
            service.reads.append(route)
    # Undos first: a call that one run cannot explain may have a clear meaning in another.
    faulted = [(call, run.calls[:index]) for run in recording.faulted for index, call in _writes(run)]
    for call, earlier in faulted:
        _guess_undo(call, earlier, services.setdefault(call.address, ServiceGuess()))
    for call, earlier in faulted:
        service = services[call.address]
        if service.route_of(call) is None:
            _guess_other(call, earlier, service)
        known = service.writes.get(service.route_of(call) or "")
        # An alert may have been seen only while calls were made to fail, so that no mock was asked.
        is_untried_alert = known is not None and "alert" in known.options and call.response is None
        service.canned |= is_untried_alert or (known is None and not call.is_mocked)
    for address, service in services.items():
        for route, write in service.writes.items():
            _guess_pivot(f"{address} {route}", write, is_last=write is last)
    return services


def _writes(run: Run) -> Iterator[tuple[int, Call]]:
    return ((index, call) for index, call in enumerate(run.calls) if not call.request.target.is_read)


def _route(call: Call, earlier: Sequence[Call]) -> str:
    ids = (value for one in earlier for path, value in _returned(one) if re.search(r"(^|[._])id$", path))
    return safe_route(call.request.target.method, call.path, tuple(ids))


def _guess_repeats(call: Call, service: ServiceGuess, write: WriteGuess) -> None:
    """Guess what makes a write safe to repeat."""
    if name := next(filter(_KEY_NAME.search, dict(call.request.headers)), None):
        service.key = name.title()
    if key := next(filter(_KEY_NAME.search, call.request.fields()), None):
        write.options["key"] = key
    if _AWS_UPSERT.fullmatch(call.path):
        write.options["upsert"] = True


def _guess_undo(call: Call, earlier: Sequence[Call], service: ServiceGuess) -> None:
    text, declared = call.endpoint[1], service.route_of(call)
    if looks_like_read(call.request.target) or declared in service.writes:
        return
    if not _UNDO.search(text) and (_ALERT.search(text) or _MESSAGE.search(text)):
        return
    link = max(_links(call, earlier, service), key=lambda one: one.rank, default=None)
    if link is not None and "undo" not in (write := service.writes[link.route]).options:
        found = {"ref": link.ref, "undo": declared or link.undo.route, "by": link.undo.by}
        write.options = {**{name: value for name, value in found.items() if value}, **write.options}
        write.comment = "guess: this undo was called after a failure"


def _links(call: Call, earlier: Sequence[Call], service: ServiceGuess) -> Iterator[_Link]:
    """Yield the ways in which a call names an object of an earlier write."""
    is_named_as_undo = bool(_UNDO.search(call.endpoint[1])) or call.request.target.method in {"PUT", "PATCH"}
    for index, write in enumerate(earlier):
        route = service.route_of(write) if write.address == call.address else None
        if route not in service.writes:
            continue
        parameters = Route.parse(route).match(write.request.target.method, write.path) or {}
        sent = [*parameters.items(), *leaves(plain(write.request.fields()))]
        new = [(path, value) for path, value in _returned(write) if value not in dict(sent).values()]
        shared_words = len(_words(route) & _words(call.endpoint[1]))
        for path, value in [*new, *sent]:
            undo = as_undo(call.request, call.path, value.__eq__) if value else None
            if undo is None or is_secret(path):
                continue
            is_new = (path, value) in new
            is_id = path in {".", "Location"} or bool(_ID_FIELD.search(path))
            is_likely = (is_new and is_id) or (is_named_as_undo and (is_id or not undo.by))
            if is_likely:
                safe = safe_route(call.request.target.method, call.path, (value,))
                rank = (is_new and is_id, shared_words, is_id, not undo.by, index)
                yield _Link(rank, route, path, undo._replace(route=safe))


def _returned(call: Call) -> Iterator[tuple[str, str]]:
    """Yield the values in a response, each with the `ref=` that reads it."""
    if call.response is None:
        return
    for path, value in leaves(plain(call.response.decoded())):
        if not path.startswith("ResponseMetadata"):
            yield path or ".", value
    if location := header(call.response.headers, "location"):
        yield "Location", location.rstrip("/").rpartition("/")[2]


def _words(route: str) -> set[str]:
    path = re.sub(r"^[A-Z]+ |\{\w+\}", "", route)
    return {word.lower().removesuffix("s") for word in re.findall(r"[A-Za-z][a-z]{2,}", path)}


def _guess_other(call: Call, earlier: Sequence[Call], service: ServiceGuess) -> None:
    """Declare a call that was made only after a failure and is the undo of no write."""
    route = _route(call, earlier)
    if looks_like_read(call.request.target):
        service.reads.append(route)
    elif _UNDO.search(route) and call.is_mocked:
        service.writes[route] = WriteGuess(
            {}, "guess: if this compensates a write, make it that write's undo="
        )
    else:
        service.writes[route] = WriteGuess(
            {"alert": True}, "guess: called only after a failure, to escalate it"
        )


def _guess_pivot(text: str, write: WriteGuess, *, is_last: bool) -> None:
    if write.comment:
        return
    if _MESSAGE.search(text):
        write.options["irreversible"] = True
        write.comment = "guess: a message cannot be undone"
    elif is_last:
        write.options["irreversible"] = True
        write.comment = "guess: the last write, and no undo was seen"
    else:
        write.comment = "guess: no undo was seen; add undo= or irreversible=True if one applies"


def guess_claim(recording: Recording) -> str | None:
    """Return an expression in `result` that tells success from the failures that the saga returned."""
    if not recording.fault_free.returned:
        return None
    success = recording.fault_free.returned[0]
    others = [result for run in recording.faulted for result in run.returned]
    if recording.is_request:
        others = [response for response in others if response.status_code < 400]
        body = "result.json()" if callable(getattr(success, "json", None)) else "result.json"
        tests = [f"result.status_code < 400 and {t}" for t in _tests(body, _evaluate(body, success))]
    elif others and all(map(_is_claim, [success, *others])):
        return None
    else:
        tests = list(_tests("result", success))
    failures = {}
    for test in tests:
        verdicts = [_evaluate(test, result) for result in others]
        if _evaluate(test, success) is True and None not in verdicts and False in verdicts:
            failures[test] = verdicts.count(False)
    return max(failures, key=failures.__getitem__, default=None)


def _is_claim(result: Any) -> bool:
    status = result.get("status") if isinstance(result, Mapping) else getattr(result, "status", result)
    status = getattr(status, "value", status)
    return isinstance(status, str) and status in set(Claim)


def _tests(name: str, success: Any) -> Iterator[str]:
    """Yield expressions that may hold for a successful result only, the most readable first."""
    parts = [(name, success)]
    if isinstance(success, Mapping):
        parts += [(f"{name}.get({quoted(key)})", success.get(key)) for key in _STATUS_FIELDS]
    elif isinstance(success, tuple) and not hasattr(success, "_fields"):
        parts += [(f"{name}[{index}]", value) for index, value in enumerate(success[:2])]
    else:
        parts += [(f"{name}.{key}", _evaluate(f"result.{key}", success)) for key in _STATUS_FIELDS]
    for guard in ("", f"bool({name}) and "):
        for text, value in parts:
            if isinstance(value, Enum):
                yield f"{guard}{text}.name == {quoted(value.name)}"
            elif value is None or isinstance(value, bool):
                yield f"{guard}{text} is {value}"
            elif isinstance(value, str) and _STATUS_WORD.fullmatch(value) and not is_secret(value):
                yield f"{guard}{text} == {quoted(value)}"
    yield f"{name} is not None"
    yield f"bool({name})"
    yield f"type({name}).__name__ == {quoted(type(success).__name__)}"


def _evaluate(expression: str, result: object) -> Any:
    """Evaluate an expression that this module built; return None if it raises."""
    with suppress(Exception):
        return eval(expression, {"result": result})  # noqa: S307
    return None
