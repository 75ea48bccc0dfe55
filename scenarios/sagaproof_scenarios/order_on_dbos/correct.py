"""The correct saga as a DBOS workflow.

After a crash, DBOS replays the recorded results and exceptions of the steps, which rebuilds the same
compensation stack. Each step is pushed before it runs. It is undone by its key, which also fences a request
that has not arrived yet.
"""

from typing import Any

from dbos import DBOS

from sagaproof_scenarios.order_on_dbos.steps import FAILED, Step, do, fence, now, open_case, read, undo


@DBOS.workflow()
def confirm_on_dbos(order: str) -> str:
    """Confirm an order. Return "completed", "compensated", "escalated" or "refused"."""
    since = now()
    try:
        row = read("crm", f"/orders/{order}")
        contact = read("crm", f"/contacts/{row['contact']}")
    except FAILED:
        return "refused"
    mail = mail_step(order, contact["email"], since)
    stack: list[Step] = []
    try:
        for step in reversible_steps(order, row, since):
            stack.append(step)
            do(step)
    except FAILED as error:  # undo by key is safe whether or not the step was applied
        return _compensate(order, stack, f"{stack[-1].operation}: {error}")
    return _pivot(order, stack, mail)


def reversible_steps(order: str, row: dict[str, Any], since: float) -> list[Step]:
    """Return the reversible steps. Their keys are the same when the workflow is replayed."""
    status = {"status": "confirmed"}
    invoice = {"customer": row["contact"], "total": row["total"]}
    path = f"/orders/{order}/status"
    saga = DBOS.workflow_id
    return [
        Step("crm", "set_order_status", "PUT", path, status, f"{saga}-status", since),
        Step("billing", "create_invoice", "POST", "/invoices", invoice, f"{saga}-invoice", since),
    ]


def mail_step(order: str, email: str, since: float) -> Step:
    """Return the irreversible step."""
    body = {"to": email, "subject": "Confirmed", "body": f"Order {order} is confirmed."}
    return Step("mail", "send", "POST", "/messages", body, f"{DBOS.workflow_id}-mail", since)


def _pivot(order: str, stack: list[Step], mail: Step) -> str:
    """Send the mail. If the outcome is unknown, try to fence it: the response shows whether it was sent."""
    try:
        do(mail)
    except FAILED as error:  # refused, or out of attempts
        cause = f"send: {error}"
    else:
        return "completed"
    try:
        is_fenced = fence(mail)
    except FAILED as error:  # it is still unknown whether the mail was sent
        return _escalate(order, cause, [(mail, f"unknown: {error}")], stack)
    return _compensate(order, stack, cause) if is_fenced else "completed"


def _compensate(order: str, stack: list[Step], cause: str) -> str:
    """Undo the steps, newest first. Continue after a failed undo, and escalate at the end."""
    unresolved: list[tuple[Step, str]] = []
    for step in reversed(stack):
        try:
            undo(step)
        except FAILED as error:
            unresolved.append((step, f"undo-failed: {error}"))
    return _escalate(order, cause, unresolved, stack) if unresolved else "compensated"


def _escalate(order: str, cause: str, unresolved: list[tuple[Step, str]], stack: list[Step]) -> str:
    states = {step.key: state for step, state in unresolved}
    unstacked = [step for step, _ in unresolved if step not in stack]  # the mail is never on the stack
    steps = []
    for step in stack + unstacked:
        state = states.get(step.key, "done or undone")
        steps.append({"operation": step.operation, "key": step.key, "body": step.body, "state": state})
    package = {
        "order": order,
        "cause": cause,
        "steps": steps,
        "next": "resolve each step whose state is undo-failed or unknown",
    }
    open_case(f"Order {order} could not be settled", package, f"{DBOS.workflow_id}-case")
    return "escalated"
