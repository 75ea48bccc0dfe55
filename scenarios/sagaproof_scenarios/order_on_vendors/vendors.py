"""The calls to the three vendors, as an application makes them."""

import smtplib
from decimal import Decimal
from email.mime.text import MIMEText
from functools import cache
from typing import Any, Final

import httpx
import stripe

__all__ = ["charge", "read_order", "refund", "send_receipt", "set_stage", "stage_of"]

_OBJECTS: Final = "https://api.hubapi.com/crm/v3/objects"
_TIMEOUT_S: Final = 10


@cache
def _hubspot() -> httpx.Client:
    return httpx.Client(base_url=_OBJECTS, headers={"Authorization": "Bearer pat-test"}, timeout=_TIMEOUT_S)


@cache
def _stripe() -> stripe.StripeClient:
    stripe.enable_telemetry = False
    return stripe.StripeClient("sk_test_example", max_network_retries=0)


def _read(path: str, **params: str) -> Any:
    return _hubspot().get(path, params=params).raise_for_status().json()


def read_order(order: str) -> dict[str, Any]:
    """Read the amount of a deal in cents, and the address of its contact."""
    deal = _read(f"/deals/{order}", associations="contacts")
    contact = _read(f"/contacts/{deal['associations']['contacts']['results'][0]['id']}")
    return {
        "amount": int(Decimal(deal["properties"]["amount"]) * 100),
        "email": contact["properties"]["email"],
    }


def stage_of(order: str) -> str:
    """Read the stage of a deal."""
    return str(_read(f"/deals/{order}")["properties"]["dealstage"])


def set_stage(order: str, stage: str) -> None:
    """Move a deal to a stage."""
    _hubspot().patch(f"/deals/{order}", json={"properties": {"dealstage": stage}}).raise_for_status()


def charge(order: str, amount: int, *, key: str | None = None) -> dict[str, str]:
    """Charge the customer's card. Without a `key`, the SDK makes up a new one."""
    intent = _stripe().v1.payment_intents.create(
        {
            "amount": amount,
            "currency": "usd",
            "payment_method": "pm_card_visa",
            "confirm": True,
            "metadata": {"order": order},
        },
        {} if key is None else {"idempotency_key": key},
    )
    return {"id": intent.id}


def refund(payment: str, *, key: str | None = None) -> None:
    """Refund a payment in full."""
    _stripe().v1.refunds.create({"payment_intent": payment}, {} if key is None else {"idempotency_key": key})


def send_receipt(to: str, order: str) -> None:
    """Mail the receipt."""
    message = MIMEText(f"Order {order} is confirmed.")
    message["From"], message["To"], message["Subject"] = "shop@example.com", to, "Your receipt"
    with smtplib.SMTP("smtp.example.com", 587, local_hostname="shop", timeout=_TIMEOUT_S) as server:
        server.starttls()
        server.login("shop", "made-up")
        server.send_message(message)
