"""Three faulty variants without an agent. A comment marks the bug in each."""

import time

import httpx

from sagaproof_scenarios.credit_ticket_reply.services import Services

__all__ = ["mail_first", "rederive", "rerun"]

SUBJECT = "Your credit"
TEXT = "We have credited your order in full."


def rerun(ticket: str, attempts: int = 3) -> None:
    """Handle a ticket; on any failure wait and run everything again."""
    for attempt in range(attempts):
        try:
            return _handle(ticket)
        except httpx.HTTPError:  # bug: the credit of the failed attempt remains
            if attempt == attempts - 1:
                raise
            time.sleep(2.0**attempt)
    return None


def _handle(ticket: str) -> None:
    with Services() as services:
        row = services.ticket(ticket)
        order = services.order(row["order"])
        email = services.email(order["contact"])
        services.issue_credit(order["contact"], order["total"], order["id"])
        services.set_status(ticket, "solved")
        services.mail(email, SUBJECT, TEXT)


def rederive(ticket: str) -> str | None:
    """Handle a ticket; on failure, search for the credit and reverse it."""
    with Services() as services:
        row = services.ticket(ticket)
        order = services.order(row["order"])
        email = services.email(order["contact"])
        try:
            services.issue_credit(order["contact"], order["total"], order["id"])
            services.set_status(ticket, "solved")
            services.mail(email, SUBJECT, TEXT)
        except httpx.HTTPError, ValueError:
            services.set_status(ticket, row["status"])
            latest = services.credits(order["contact"])[-1]  # bug: it may belong to another order
            services.reverse_credit(latest["id"])
            return "compensated"
    return None


def mail_first(ticket: str) -> str | None:
    """Handle a ticket, emailing the customer before the ticket is updated."""
    with Services() as services:
        row = services.ticket(ticket)
        order = services.order(row["order"])
        email = services.email(order["contact"])
        credit = services.issue_credit(order["contact"], order["total"], order["id"])
        try:
            services.mail(email, SUBJECT, TEXT)  # bug: irreversible, but the next step can fail
            services.set_status(ticket, "solved")
        except httpx.HTTPError, ValueError:
            services.reverse_credit(credit["id"])
            return "compensated"
    return None
