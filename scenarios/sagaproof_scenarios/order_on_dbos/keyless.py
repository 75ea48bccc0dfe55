"""A faulty saga without idempotency keys, which compensates by the ids that its calls returned.

DBOS reruns a step whose result was not recorded before a crash. Without a key, the service treats the second
request as a new one.
"""

from dbos import DBOS

from sagaproof_scenarios.order_on_dbos.attempt import attempt, is_retryable
from sagaproof_scenarios.order_on_dbos.steps import FAILED, read


@DBOS.step()
def put_status(order: str, status: str) -> None:
    """Set the status of the order."""
    attempt("PUT", f"https://crm.test/orders/{order}/status", {"status": status})


@DBOS.step()
def draft(customer: str, total: int) -> str:
    """Draft the invoice and return its number."""
    return str(attempt("POST", "https://billing.test/invoices", {"customer": customer, "total": total})["id"])


@DBOS.step(retries_allowed=True, max_attempts=6, should_retry=is_retryable)
def delete(invoice: str) -> None:
    """Delete the draft."""
    attempt("DELETE", f"https://billing.test/invoices/{invoice}")


@DBOS.workflow()
def confirm_without_keys(order: str) -> str:
    """Draft the invoice and confirm the order. Delete the draft if the confirmation fails."""
    try:
        row = read("crm", f"/orders/{order}")
        invoice = draft(row["contact"], row["total"])
    except FAILED:  # the service is down: nothing was done
        return "refused"
    try:
        put_status(order, "confirmed")
    except FAILED:
        delete(invoice)
        return "compensated"
    return "completed"
