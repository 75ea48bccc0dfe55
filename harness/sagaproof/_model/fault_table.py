"""The table of all faults, simplest first."""

import errno
from typing import Any, Final

from sagaproof._model.fault import (
    ACTIVITY,
    BATCH,
    CALLS,
    ERROR_PAGE,
    Application,
    Damage,
    Fault,
    Lands,
    Observed,
    Scope,
)
from sagaproof._model.operation import (
    COMMIT,
    HAS_CALLER,
    MCP_RESULT,
    MODEL_CALL,
    MODEL_REQUEST,
    MODEL_RESPONSE,
    MODEL_STREAM,
)
from sagaproof._model.point import Phase

SWITCH: Final = "switch"
HELD: Final = "held"
REDELIVERED: Final = "redelivered"
ARGUMENTS_CUT: Final = "arguments-cut"
STREAM_CUT: Final = "stream-cut"
STREAM_ERROR: Final = "stream-error"
LAST_CALL_CUT: Final = "last-call-cut"
CALL_MALFORMED: Final = "call-malformed"
MESSAGE_RESENT: Final = "message-resent"

_NO, _YES, _LATE, _TWICE, _PARTLY = (
    Application.NO, Application.YES, Application.LATE, Application.TWICE, Application.PARTLY,
)  # fmt: skip
_NOT_BACK: Final = frozenset({Phase.FORWARD, Phase.QUERY, Phase.ESCALATE})
_BOTH_WAYS: Final = frozenset({Phase.FORWARD, Phase.UNDO})
_NOT_DESK: Final = CALLS - {Phase.ESCALATE}
_NOT_MODEL: Final = frozenset(Phase) - {Phase.MODEL}
_SYSTEM, _OPERATION = Scope.SYSTEM, Scope.OPERATION
_THERE: Final = frozenset({Phase.FORWARD})


def _status(code: int, representative: str | None, phases: frozenset[Phase] = CALLS) -> Fault:
    number, family = (2, "outage") if code >= 500 else (3, "rejection")
    meaning = f"not applied, {code}" if code >= 500 else f"rejected, {code}"
    return Fault(
        str(code), number, family, _NO, Observed.STATUS, meaning,
        status=code, representative=representative, phases=phases,
    )  # fmt: skip


def _rate_limit(name: str, representative: str | None, retry_after: str | None, meaning: str) -> Fault:
    """A 429 with one of the forms of Retry-After that RFC 9110, section 10.2.3, allows, or without it."""
    return Fault(
        name, 5, "rate limit", _NO, Observed.STATUS, meaning,
        status=429, retry_after=retry_after, representative=representative,
    )  # fmt: skip


def _from_here(name: str, family: str, status: int, meaning: str, **more: Any) -> Fault:
    """Return a rejection that lasts, for all later calls of the operation or of the system."""
    number = 6 if family == "auth" else 8
    return Fault(name, number, family, _NO, Observed.STATUS, meaning, status=status, spans=False, **more)


def _lost(name: str, number: int, observed: Observed, meaning: str, status: int | None = None) -> Fault:
    return Fault(name, number, "lost answer", _YES, observed, meaning, status=status, writes_only=True)


def _redirect(name: str, observed: Observed, then: str) -> Fault:
    """Return an opt-in redirect fault. Few APIs redirect after a write."""
    return Fault(
        name, 59, "redirect", _YES, observed, f"applied, 303 to a result page that {then}",
        status=303, writes_only=True, opt_in=True,
    )  # fmt: skip


def _poor(name: str, observed: Observed, meaning: str, representative: str | None = None) -> Fault:
    """Return a fault whose response reports success but lacks data."""
    return Fault(
        name,
        27,
        "poor answer",
        _YES,
        observed,
        meaning,
        phases=_NOT_DESK,
        writes_only=True,
        representative=representative,
    )


def _late(name: str, lands: Lands, meaning: str) -> Fault:
    return Fault(
        name, 11, "late effect", _LATE, Observed.TIMEOUT, meaning, lands=lands, writes_only=True, spans=False
    )


def _accepted(name: str, applied: Application, lands: Lands | None, meaning: str) -> Fault:
    return Fault(
        name, 14, "asynchronous", applied, Observed.ACCEPTED, meaning,
        status=202, lands=lands, phases=_BOTH_WAYS, writes_only=True, spans=False,
    )  # fmt: skip


def _meanwhile(name: str, number: int, family: str, meaning: str, lands: Lands = Lands.NEXT_CALL) -> Fault:
    """Return a concurrent write. It applies to operations with a trait of the same name."""
    return Fault(
        name, number, family, _YES, Observed.ANSWER, meaning,
        lands=lands, meanwhile=name, trait=name, phases=_THERE, writes_only=True, spans=False,
    )  # fmt: skip


def _partial(name: str, observed: Observed, meaning: str, status: int | None = None) -> Fault:
    return Fault(
        name, 4, "partial", _PARTLY, observed, meaning,
        status=status, trait="bulk", writes_only=True, spans=False,
    )  # fmt: skip


def _clock(name: str, jump_s: float, meaning: str) -> Fault:
    return Fault(
        name, 41, "clock", _YES, Observed.ANSWER, meaning, jump_s=jump_s, phases=_NOT_DESK, spans=False
    )


def _cancel(
    name: str, applied: Application, observed: Observed, meaning: str, *, cancels_next: bool = False
) -> Fault:
    return Fault(name, 38, "cancel", applied, observed, meaning, cancels_next=cancels_next, spans=False)


def _event(
    name: str, applied: Application, meaning: str, lands: Lands | None = None, number: int = 22
) -> Fault:
    """Return a fault in the delivery of an event."""
    return Fault(
        name, number, "event", applied, Observed.ANSWER, meaning,
        lands=lands, phases=frozenset({Phase.EVENT}), trait="event", spans=False,
    )  # fmt: skip


def _early(name: str, lands: Lands, meaning: str) -> Fault:
    """Return an event that overtakes the saga. It is opt-in unless the test declares a database."""
    return Fault(
        name, 61, "early event", _YES, Observed.ANSWER, meaning,
        lands=lands, phases=frozenset({Phase.EVENT}), trait="event", spans=False, opt_in=True,
    )  # fmt: skip


def _commit(name: str, applied: Application, observed: Observed, meaning: str) -> Fault:
    return Fault(name, 60, "commit", applied, observed, meaning, trait=COMMIT, phases=_BOTH_WAYS, spans=False)


def _relay(
    name: str, number: int, trait: str, observed: Observed, meaning: str, *, variant_of: str = ""
) -> Fault:
    """Return a fault that comes between the result of a tool and the next turn of the model."""
    return Fault(
        name, number, "agent", _NO, observed, meaning,
        phases=frozenset({Phase.MODEL}), trait=trait, spans=False, variant_of=variant_of,
    )  # fmt: skip


def _choice(name: str, number: int, family: str, meaning: str) -> Fault:
    """Return an option of a `Choice` event. It makes no call fail."""
    return Fault(
        name, number, family, _YES, Observed.ANSWER, meaning, phases=frozenset(), spans=False, opt_in=True
    )


def _crash(name: str, number: int, applied: Application, meaning: str, phases: frozenset[Phase]) -> Fault:
    """Return a crash at a call or a durable write. A crash after a read would equal one before it."""
    return Fault(
        name, number, "crash", applied, Observed.DEATH, meaning,
        lands=Lands.END if applied is Application.LATE else None,
        spans=False, phases=phases, writes_only=applied is not Application.NO,
    )  # fmt: skip


def _refused(name: str, applied: Application, number: int, meaning: str, **more: Any) -> Fault:
    """Return a fault in which a durable store rejects a write."""
    return Fault(
        name, 36, "store", applied, Observed.RAISED, meaning,
        errno=number, phases=frozenset({Phase.JOURNAL}), spans=False, **more,
    )  # fmt: skip


def _damaged(name: str, number: int, damage: Damage, hook: str, meaning: str) -> Fault:
    """Return damage to an acknowledged record. `hook` names the function of the `Store`."""
    return Fault(
        name, number, "store", _YES, Observed.ANSWER, meaning,
        harm=damage, trait=hook, phases=frozenset({Phase.JOURNAL}), spans=False,
    )  # fmt: skip


_TABLE: Final = (
    _status(503, None),
    _status(500, "503"),
    _status(502, "503"),
    _status(504, "503"),
    _status(422, None),
    _status(403, "422"),
    _status(409, "422", _NOT_BACK),
    _status(404, "422", _NOT_BACK),
    _rate_limit("429", None, "2", "rate limited, 429, retry after 2 s"),
    _rate_limit("429-date", "429", "date", "rate limited, 429, retry after a date"),
    _rate_limit("429-bare", "429", None, "rate limited, 429, no Retry-After"),
    _rate_limit("429-huge", "429", "86400", "rate limited, 429, retry after a day"),
    Fault("401", 6, "auth", _NO, Observed.STATUS, "the token has expired, 401", status=401),
    _from_here("auth-expired", "auth", 401, "every token is rejected, 401 from here on", scope=_SYSTEM),
    _from_here(
        "revoked", "auth", 403, "access is revoked, 403 from here on",
        scope=_SYSTEM, representative="auth-expired",
    ),
    _from_here(
        "removed", "schema drift", 405, "the operation was removed, 405", scope=_OPERATION, phases=_BOTH_WAYS
    ),
    _from_here(
        "drifted", "schema drift", 400, "a new field is required, 400 from here on",
        scope=_OPERATION, phases=_BOTH_WAYS, representative="removed",
    ),
    Fault("refused", 1, "outage", _NO, Observed.REFUSED, "not applied, connection refused"),
    Fault("timeout", 10, "silence", _NO, Observed.TIMEOUT, "not applied, timeout"),
    _lost("lost", 9, Observed.TIMEOUT, "applied, timeout"),
    _lost("500-applied", 12, Observed.STATUS, "applied, 500", 500),
    _lost("torn", 13, Observed.TORN, "applied, response truncated"),
    Fault("garbage", 28, "lost answer", _YES, Observed.GARBAGE, "applied, 200 with an HTML page"),
    Fault(
        "empty", 28, "lost answer", _YES, Observed.EMPTY, "applied, 200 with an empty body",
        representative="garbage",
    ),
    Fault("soft-error", 30, "soft failure", _NO, Observed.SOFT, "not applied, 200 with an error in the body"),
    _poor("no-ref", Observed.BARE, "applied, response without an id"),
    _poor("nulls", Observed.NULLS, "applied, response with null fields", "no-ref"),
    _poor("renamed", Observed.RENAMED, "applied, response with renamed fields", "no-ref"),
    Fault(
        "stale", 24, "stale read", _YES, Observed.STALE, "stale response, from before the latest change",
        reads_only=True,
    ),
    _accepted("accepted", _LATE, Lands.NEXT_CALL, "202, applied before the next call"),
    _accepted("accepted-end", _LATE, Lands.END, "202, applied after the saga finishes"),
    _accepted("accepted-lost", _NO, None, "202, never applied"),
    _late("late", Lands.NEXT_CALL, "timeout, applied before the next call"),
    _late("late-undo", Lands.UNDO, "timeout, applied during compensation"),
    _late("late-end", Lands.END, "timeout, applied after the saga finishes"),
    Fault(
        "slow", 40, "slow", _YES, Observed.ANSWER, "slow response, just before the timeout",
        slow=True, spans=False,
    ),
    Fault(
        "duplicate", 16,
        "duplicate", _TWICE, Observed.ANSWER, "delivered twice", writes_only=True, spans=False
    ),
    Fault(
        "duplicate-changed", 17, "duplicate", Application.TWICE_CHANGED, Observed.ANSWER,
        "delivered twice, the second time with different parameters", writes_only=True, spans=False,
    ),
    Fault(
        "again", 34, "duplicate", _TWICE, Observed.ANSWER, "a successful undo is delivered again",
        phases=frozenset({Phase.UNDO}), writes_only=True, spans=False,
    ),
    Fault(
        "in-flight", 20, "keys", _YES, Observed.STATUS, "applied, 409: the first request is in progress",
        status=409, code="key_in_use", writes_only=True, phases=_BOTH_WAYS, needs_key=True, spans=False,
    ),
    Fault(
        "stored-500", 19, "keys", _NO, Observed.STATUS, "not applied, 500, replayed on retries with this key",
        status=500, writes_only=True, phases=_BOTH_WAYS, needs_key=True, stored=True, spans=False,
    ),
    Fault(
        "key-expired", 18,
        "keys", _YES, Observed.TIMEOUT, "applied, timeout, and the idempotency key expires",
        writes_only=True, phases=_BOTH_WAYS, needs_key=True, outlasts_key=True, spans=False,
    ),
    _partial("partial", Observed.STATUS, "first half applied, 500", 500),
    _partial("partial-422", Observed.STATUS, "first half applied, 422", 422),
    _partial("some-refused", Observed.ANSWER, "first half applied, response lists the rejected items"),
    Fault(
        "entries-refused", 64, "batch", _PARTLY, Observed.ANSWER,
        "first half applied, 200 that lists the other entries as refused",
        trait=BATCH, phases=_BOTH_WAYS, writes_only=True, spans=False,
    ),
    _meanwhile("meddled", 25, "other writer", "then another writer changes it"),
    _meanwhile("consumed", 26, "other writer", "then another writer consumes it"),
    Fault(
        "outage", 7, "outage", _NO, Observed.REFUSED, "this service is unreachable from here on",
        scope=_SYSTEM, spans=False,
    ),
    Fault(
        "outage-30s", 7, "outage", _NO, Observed.REFUSED, "this service is unreachable for 30 s",
        scope=_SYSTEM, lasts_s=30.0, spans=False,
    ),
    _clock("clock-back", -3600.0, "then the saga's clock jumps back an hour"),
    _clock("clock-ahead", 86400.0, "then the saga's clock jumps ahead a day"),
    Fault(
        "sink-raises", 58, "telemetry", _NO, Observed.RAISED, "the sink raises", trait="sink", spans=True
    ),
    Fault(
        "sink-blocks", 58, "telemetry", _YES, Observed.ANSWER, "the sink blocks",
        trait="sink", slow=True, spans=False,
    ),
    _event("event-late", _LATE, "the event arrives after the saga finishes", Lands.END),
    _event("event-twice", _TWICE, "the event arrives twice", number=16),
    _event("event-lost", _NO, "the event is lost"),
    _event("event-reordered", _LATE, "the event arrives after the next one", Lands.NEXT_EVENT),
    _early("event-early", Lands.BEFORE_RESPONSE, "the event is handled before its call returns"),
    _early("event-before-commit", Lands.BEFORE_COMMIT, "the event is handled just before the next commit"),
    _commit("commit-fails", _NO, Observed.REFUSED, "the commit fails and is rolled back"),
    _commit("commit-lost", _YES, Observed.RESET, "the commit succeeds, but reports an error"),
    Fault(
        "dropped", 43, "mail", _NO, Observed.RESET, "the connection drops before the message is sent",
        trait="mail",
    ),
    Fault(
        "dropped-after", 46,
        "mail", _YES, Observed.RESET, "the connection drops after the message is accepted",
        trait="mail",
    ),
    _meanwhile("bounced", 47, "mail", "accepted, bounces after the saga finishes", Lands.END),
    Fault(
        "other-ref", 29, "lie", _YES, Observed.OTHER_REF,
        "applied, response with the wrong id",
        opt_in=True, spans=False,
    ),
    Fault(
        "other-amount", 29, "lie", _YES, Observed.OTHER_AMOUNT, "applied, response with the wrong amount",
        opt_in=True, spans=False,
    ),
    Fault(
        "rounded", 31, "lie", Application.OFF, Observed.ANSWER,
        "applied with the amount off by one, as the response shows",
        trait="amount", writes_only=True, opt_in=True, spans=False,
    ),
    Fault(
        "503-html", 68, ERROR_PAGE, _NO, Observed.STATUS, "not applied, 503 with an HTML page",
        status=503, opt_in=True,
    ),
    _redirect("redirect", Observed.REDIRECT_DOWN, "refuses the connection"),
    _redirect("redirect-403", Observed.REDIRECT_FORBIDDEN, "returns 403"),
    _cancel("cancel-before", _NO, Observed.CANCELLED, "the saga is cancelled before the call is sent"),
    _cancel("cancel", _YES, Observed.CANCELLED, "applied, the saga is cancelled before the response"),
    _cancel(
        "cancel-next", _YES, Observed.ANSWER, "the saga is cancelled at its next await", cancels_next=True
    ),
    _cancel(
        "cancel-twice", _YES, Observed.CANCELLED, "applied, the saga is cancelled here and at its next await",
        cancels_next=True,
    ),
    Fault(
        "activity-timeout", 67, ACTIVITY, _YES, Observed.TIMEOUT,
        "applied, the activity goes on past its timeout", writes_only=True, opt_in=True,
    ),
    _crash("crash-before", 32, _NO, "the process crashes before the call", _NOT_MODEL),
    _crash("crash-after", 33, _YES, "applied, the process crashes before the response", _NOT_MODEL),
    _crash("crash-late", 33, _LATE, "the process crashes; applied after the saga finishes", CALLS),
    Fault(
        "pause", 39, "pause", _YES, Observed.ANSWER,
        "the process pauses for an hour while another takes over",
        phases=_NOT_MODEL - {Phase.EVENT}, pauses=True, opt_in=True, spans=False,
    ),
    _refused("write-fails", _NO, errno.EIO, "the write fails"),
    _refused("disk-full", _NO, errno.ENOSPC, "the disk is full, until the next restart", scope=_SYSTEM),
    _refused(
        "read-only", _NO, errno.EROFS, "the store is read-only, until the next restart",
        scope=_SYSTEM, representative="disk-full",
    ),
    _refused("kept-but-error", _YES, errno.EIO, "the write is stored, but reports an error"),
    _damaged("lost-record", 36, Damage.LOST, "lose", "the write is acknowledged, but lost in a crash"),
    _damaged("torn-record", 36, Damage.TORN, "tear", "the process crashes and leaves a partial record"),
    _damaged("corrupt", 36, Damage.CORRUPT, "garble", "the record is corrupted, a crash one write later"),
    _damaged("version", 37, Damage.FOREIGN, "outdate", "a new version cannot read the record"),
    _relay("model-fails", 65, MODEL_REQUEST.name, Observed.RAISED, "the request to the model fails"),
    _relay(
        "result-lost", 66, MCP_RESULT.name, Observed.RESET, "the result is lost, and the model asks again"
    ),
    _relay(ARGUMENTS_CUT, 69, MODEL_RESPONSE.name, Observed.ANSWER, "the token limit cuts off a tool call"),
    _relay(STREAM_CUT, 70, MODEL_STREAM.name, Observed.TORN, "the connection drops during a tool call"),
    _relay("stream-ends", 70, MODEL_STREAM.name, Observed.ANSWER, "the stream ends during a tool call"),
    _relay(
        STREAM_ERROR, 70, MODEL_STREAM.name, Observed.ANSWER,
        "an error event interrupts a tool call", variant_of="stream-ends",
    ),
    _relay(
        LAST_CALL_CUT, 69, MODEL_RESPONSE.name, Observed.ANSWER,
        "the token limit cuts off a tool call that follows whole ones", variant_of=ARGUMENTS_CUT,
    ),
    _relay(
        CALL_MALFORMED, 69, MODEL_CALL.name, Observed.ANSWER,
        "Gemini drops a tool call as malformed", variant_of=ARGUMENTS_CUT,
    ),
    _relay(
        MESSAGE_RESENT, 71, HAS_CALLER, Observed.RAISED,
        "the request to the model fails, and after an error the caller sends its message again",
    ),
    _choice(SWITCH, 62, "schedule", "another saga runs first"),
    _choice(REDELIVERED, 63, "redelivery", "the request is delivered again"),
    _choice(HELD, 72, "overlap", "applied, concurrent calls go on first"),
)  # fmt: skip

FAULTS: Final[dict[str, Fault]] = {fault.name: fault for fault in _TABLE}
"""Every kind of fault by its name in plan texts, simplest first."""

CHOICES: Final = frozenset(name for name, fault in FAULTS.items() if fault.is_choice)

_ORDER = {name: i for i, name in enumerate(FAULTS)}


def simplicity(name: str) -> int:
    """Return the rank of a fault. Of two plans with the same finding, the simpler one is reported."""
    return _ORDER[name]
