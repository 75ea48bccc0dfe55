"""The correct saga without a framework.

Every write has an idempotency key derived from the order. Compensation uses that key, so it works after a
lost response and also fences a write that is still in flight. The mail is irreversible and comes last.
Anything that cannot be resolved is escalated with the state of every step.
"""

import time
from dataclasses import dataclass, field
from typing import Any

import httpx

from sagaproof_scenarios.order_confirmation.calls import Call, Result, send

__all__ = ["confirm_by_hand"]


@dataclass
class Step:
    """A write and its state: open, done, refused, unknown, undone or undo-failed."""

    name: str
    call: Call
    undo_url: str
    state: str = "open"
    error: str = ""
    at: float = field(default_factory=lambda: time.monotonic())  # noqa: PLW0108  # looked up when called


@dataclass
class Run:
    """The steps of one confirmation so far, and the error that triggered compensation."""

    order: str
    steps: list[Step] = field(default_factory=list)
    cause: str = ""


def confirm_by_hand(order: str) -> str:
    """Confirm an order. Return "completed", "compensated", "escalated" or "refused"."""
    with httpx.Client(timeout=5.0) as http:
        run = Run(order)
        row = send(http, Call("GET", f"https://crm.test/orders/{order}"))
        contact = send(http, Call("GET", f"https://crm.test/contacts/{row.body.get('contact')}"))
        if row.outcome != "done" or contact.outcome != "done":
            return "refused"
        for step in _reversible_steps(order, row.body):
            if not _do(http, run, step):
                return _compensate(http, run)
        return _pivot(http, run, contact.body["email"])


def _reversible_steps(order: str, row: dict[str, Any]) -> list[Step]:
    status_key, invoice_key = f"{order}-status", f"{order}-invoice"
    invoice = {"customer": row["contact"], "total": row["total"]}
    return [
        Step(
            "set_order_status",
            Call("PUT", f"https://crm.test/orders/{order}/status", {"status": "confirmed"}, status_key),
            f"https://crm.test/operations/set_order_status/{status_key}/undo",
        ),
        Step(
            "create_invoice",
            Call("POST", "https://billing.test/invoices", invoice, invoice_key),
            f"https://billing.test/operations/create_invoice/{invoice_key}/undo",
        ),
    ]


def _do(http: httpx.Client, run: Run, step: Step) -> bool:
    run.steps.append(step)  # before the call, which may be applied even if it fails
    result = send(http, step.call)
    step.state, step.error = result.outcome, result.error
    if result.outcome != "done":
        run.cause = run.cause or f"{step.name}: {result.error}"
    return step.state == "done"


def _pivot(http: httpx.Client, run: Run, email: str) -> str:
    """Send the mail. If the outcome is unknown, try to cancel it: the response shows whether it was sent."""
    key = f"{run.order}-mail"
    body = {"to": email, "subject": "Confirmed", "body": f"Order {run.order} is confirmed."}
    mail = Step(
        "send",
        Call("POST", "https://mail.test/messages", body, key),
        f"https://mail.test/operations/send/{key}/undo",
    )
    if _do(http, run, mail):
        return "completed"
    if mail.state == "refused":
        return _compensate(http, run)
    cancelled = send(http, Call("POST", mail.undo_url), since=mail.at)
    if cancelled.outcome == "done":
        mail.state = "undone"
        return _compensate(http, run)
    if _code(cancelled) == "irreversible":
        return "completed"  # the mail was sent, and only its response was lost
    return _escalate(http, run)


def _compensate(http: httpx.Client, run: Run) -> str:
    """Undo the steps, newest first. Continue after a failed undo, and escalate at the end."""
    for step in reversed(run.steps):
        if step.state in {"done", "unknown"}:
            result = send(http, Call("POST", step.undo_url), attempts=6, since=step.at)
            if _is_undone(result):
                step.state, step.error = "undone", ""
            else:
                step.state, step.error = "undo-failed", result.error
    if any(step.state == "undo-failed" for step in run.steps):
        return _escalate(http, run)
    return "compensated"


def _is_undone(result: Result) -> bool:
    """Return whether the undo succeeded, possibly in an earlier attempt whose response was lost."""
    return result.outcome == "done" or (result.outcome == "unknown" and _code(result) in _ALREADY_UNDONE)


_ALREADY_UNDONE = {"already_deleted", "already_void", "not_found"}


def _code(result: Result) -> str:
    error = result.body.get("error")
    return str(error.get("code")) if isinstance(error, dict) else ""


def _escalate(http: httpx.Client, run: Run) -> str:
    steps = [
        {
            "operation": step.name,
            "key": step.call.key,
            "body": step.call.body,
            "state": step.state,
            "error": step.error,
        }
        for step in run.steps
    ]
    package = {
        "order": run.order,
        "cause": run.cause,
        "steps": steps,
        "next": "resolve each step whose state is undo-failed or unknown",
    }
    case = Call(
        "POST",
        "https://desk.test/cases",
        {"title": f"Order {run.order} could not be settled", "package": package},
        f"{run.order}-case",
    )
    result = send(http, case, attempts=8)
    if result.outcome != "done":
        msg = f"the desk cannot be reached ({result.error}); {package}"
        raise RuntimeError(msg)
    return "escalated"
