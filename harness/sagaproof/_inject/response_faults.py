"""Build the reply that a caller receives under a fault."""

from collections.abc import Mapping
from datetime import UTC, datetime
from email.utils import format_datetime
from typing import Any, Final

from sagaproof._inject.reply import Admission, Reply, service_reply
from sagaproof._model.fault import ERROR_PAGE, REDIRECTS, Fault, Observed
from sagaproof._model.field_paths import read_path, with_path, without_path
from sagaproof._model.operation import Operation
from sagaproof._world.delivery import Handled
from sagaproof._world.system import System
from sagaproof._world.world import World

_STATUS_OF: Final = {
    Observed.TORN: 200,
    Observed.GARBAGE: 200,
    Observed.EMPTY: 200,
    Observed.SOFT: 200,
    Observed.ACCEPTED: 202,
}
_LOOKS_SUCCESSFUL: Final = frozenset(
    {Observed.ANSWER, Observed.STALE, Observed.OTHER_REF, Observed.OTHER_AMOUNT}
)
_CHANGED: Final = _LOOKS_SUCCESSFUL | {Observed.BARE, Observed.RENAMED, Observed.NULLS}

ALTERED_RESPONSES: Final = _CHANGED | {Observed.SOFT, Observed.ACCEPTED}
"""The kinds of response that have a readable body."""


def faulty_reply(fault: Fault, admission: Admission, handled: Handled | None, world: World) -> Reply:
    """Return the reply under a fault. `handled` is the service's result, if the call reached it."""
    observed = fault.learnt
    if observed in _CHANGED:
        assert handled is not None
        if not handled.ok or observed is Observed.ANSWER or observed is Observed.STALE:
            return service_reply(admission, handled)
        body = _body(observed, handled.body, admission, world)
        reply = service_reply(admission, handled)._replace(
            learnt=observed, ok=observed in _LOOKS_SUCCESSFUL, body=body
        )
        return reply if reply.body != handled.body else service_reply(admission, handled)
    if observed in REDIRECTS:
        assert handled is not None
        reply = service_reply(admission, handled)  # a service does not redirect what it has refused
        return (
            reply._replace(learnt=observed, ok=False, status=fault.status, body=None) if reply.ok else reply
        )
    has_status = observed in {Observed.STATUS, Observed.ACCEPTED}
    status = fault.status_at(admission.operation) if has_status else _STATUS_OF.get(observed)
    torn = handled if observed is Observed.TORN else None
    body, wire = (error_of(fault, admission.operation), None) if torn is None else (torn.body, torn.wire)
    logical = admission.logical
    return Reply(
        logical.index, admission.point, logical.phase, observed, ok=False, status=status, body=body,
        retry_after=_retry_after(fault, world), wire=wire, is_error_page=fault.family == ERROR_PAGE,
    )  # fmt: skip


def error_of(fault: Fault, operation: Operation) -> dict[str, object] | None:
    """Return the body of an injected response."""
    if fault.learnt is Observed.ACCEPTED:
        return {"status": "accepted"}
    if fault.learnt is Observed.EMPTY or fault.learnt is Observed.CANCELLED:
        return None
    code = fault.code or f"injected_{fault.name}".replace("-", "_")
    return {"error": {"code": code, "message": fault.meaning_at(operation)}}


def _retry_after(fault: Fault, world: World) -> str | None:
    """Return the Retry-After header. A date is two seconds ahead of the clock (RFC 9110, 10.2.3)."""
    if fault.retry_after != "date":
        return fault.retry_after
    return format_datetime(datetime.fromtimestamp(world.clock.now() + 2.0, UTC), usegmt=True)


def _body(observed: Observed, body: Any, admission: Admission, world: World) -> Any:
    """Return the body as the fault changes it, or unchanged if it has no field that the fault affects."""
    if not isinstance(body, Mapping):
        return body
    operation = world.operations[admission.point.operation]
    match observed:
        case Observed.BARE:
            return without_path(body, operation.ref or "id")
        case Observed.NULLS:
            return dict.fromkeys(body)
        case Observed.RENAMED:
            return {f"{name}_v2": value for name, value in body.items()}
        case Observed.OTHER_REF:
            return _other_ref(body, operation, admission.system)
        case _:
            return _other_amount(body, operation)


def _other_ref(body: Mapping[str, Any], operation: Operation, system: System) -> Mapping[str, Any]:
    """Replace the reference with that of another row of the same table, if there is one."""
    name = operation.ref or "id"
    right = read_path(body, name)
    for table in system.tables:
        if right in table:
            wrong = next((key for key in table if key != right), None)
            return body if wrong is None else with_path(body, name, wrong)
    return body


def _other_amount(body: Mapping[str, Any], operation: Operation) -> Mapping[str, Any]:
    name = operation.amount or next((n for n, v in body.items() if v.__class__ is int and n != "version"), "")
    value = read_path(body, name)
    return with_path(body, name, value * 10) if isinstance(value, int) and value else body
