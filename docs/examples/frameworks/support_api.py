"""The support agent's task, and its calls to the CRM, billing and mail. Every failure raises."""

from typing import Literal

import httpx

INSTRUCTIONS = "Credit the customer, solve the ticket, and reply last. If you cannot, give up."
TASK = "Ticket 9104: order 4921 never arrived."

Status = Literal["open", "pending", "solved"]

HTTP = httpx.Client(timeout=5)


def send(method, url, body=None, key=None):
    response = HTTP.request(method, url, json=body, headers={"Idempotency-Key": key} if key else {})
    response.raise_for_status()
    answer = response.json()
    if response.status_code == httpx.codes.ACCEPTED or "error" in answer:
        raise httpx.HTTPError(f"{url} did not confirm the call: {answer}")
    return answer


def read_order(order):
    row = send("GET", f"https://crm.test/orders/{order}")
    contact = send("GET", f"https://crm.test/contacts/{row['contact']}")
    return {"order": order, "customer": contact["id"], "email": contact["email"], "total": row["total"]}


def issue_credit(customer, amount, key=None):
    return send("POST", "https://billing.test/credits", {"customer": customer, "amount": amount}, key)


def set_status(ticket, status, key=None):
    return send("PUT", f"https://crm.test/tickets/{ticket}/status", {"status": status}, key)


def reply(to, text, key=None):
    return send("POST", "https://mail.test/messages", {"to": to, "subject": "Your ticket", "body": text}, key)
