"""Mail as an SMTP server."""

import re
from typing import Any, Final

from sagaproof import Refusal, operation
from sagaproof_fakes.mail._state import is_address
from sagaproof_fakes.mail.dialects._sending import SEND, Sending

__all__ = ["Smtp"]

_SPECIAL_RECIPIENT: Final = re.compile(r'postmaster|"(?:[^"\\]|\\.)*"@[^\s@]+', re.IGNORECASE)
"""The postmaster needs no domain, and a quoted local part may have spaces (RFC 5321, 4.5.1 and 4.1.2)."""

_COMMON: Final = frozenset({"503", "422", "timeout", "slow"})
_FAULTS: Final = {
    "connect": _COMMON | {"refused", "outage", "outage-30s"},
    "add_recipient": _COMMON | {"dropped"},
    "send": _COMMON | {"lost", "late", "late-undo", "late-end", "dropped", "dropped-after", "bounced"},
}
_REPLIES: Final = {
    "connect": ((421, "4.3.2 Service not available"), (554, "5.7.1 No SMTP service here")),
    "add_recipient": ((450, "4.2.0 Mailbox unavailable, try again later"), (550, "5.1.1 No such user")),
    "send": ((451, "4.3.0 Local error, try again later"), (554, "5.6.0 Message rejected")),
}
"""For each stage, its transient and its permanent failure."""


class Smtp(Sending):
    """An SMTP server at every host. It accepts STARTTLS and any login."""

    vendor = "SMTP"
    hosts = ("*",)
    is_smtp = True
    rejection = 422

    @operation(effect="read", route="CONNECT")
    def connect(self) -> dict[str, Any]:
        """Greet the client."""
        return {"code": 220, "text": "ESMTP ready"}

    @operation(effect="read", route="RCPT", traits=("mail",))
    def add_recipient(self, *, to: str) -> dict[str, Any]:
        """Accept a recipient."""
        if not self._is_recipient(to):
            raise Refusal(422, "invalid_recipient", f"{to!r} is not an email address")
        return {"code": 250, "text": "2.1.5 OK"}

    @operation(route="DATA", bulk="to", **SEND)
    def send(
        self,
        *,
        to: list[str],
        subject: str,
        body: str,
        sender: str,
        html: str | None = None,
        attachments: list[str] | None = None,
    ) -> dict[str, Any]:
        """Accept a message for its recipients."""
        name = self.deliver(to, subject, body, sender=sender, html=html, attachments=attachments)
        return {"code": 250, "text": f"2.0.0 OK: queued as {name}"}

    @classmethod
    def failures(cls, name: str) -> tuple[frozenset[str], int, str]:
        """Give each stage its own faults."""
        return _FAULTS.get(name, cls.faults), cls.rejection, "" if name == "send" else "send"

    def error(self, status: int, code: str, message: str, name: str) -> Any:  # noqa: ARG002
        """Reply with 4yz for an outage and with 5yz for a rejection (RFC 5321, 4.2.1)."""
        transient, permanent = _REPLIES[name]
        return dict(zip(("code", "text"), transient if status >= 500 else permanent, strict=True))

    def _is_recipient(self, address: object) -> bool:
        return is_address(address) or _SPECIAL_RECIPIENT.fullmatch(str(address)) is not None
