"""The base of the mail dialects, which all end in the same rows."""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, Final

from sagaproof import Refusal
from sagaproof.dialects import Dialect
from sagaproof_fakes.mail import Mail
from sagaproof_fakes.mail._state import is_address

if TYPE_CHECKING:
    from sagaproof.effects import Effect

SEND: Final[dict[str, Any]] = {
    "effect": "irreversible",
    "traits": ("mail",),
    "meanwhile": {"bounced": "_bounced"},
}
"""The options of `@operation` for sending a mail."""


class Sending(Dialect[Mail]):
    """A vendor that sends mail."""

    speaks_for = Mail

    def deliver(self, recipients: Sequence[Any], subject: str, body: str, **details: Any) -> str:
        """Store one message for each recipient, and return the id of the first. Empty details are dropped."""
        for address in recipients or [None]:
            if not self._is_recipient(address):
                raise Refusal(self.rejection, "invalid_recipient", f"{address!r} is not an email address")
        kept = {name: value for name, value in details.items() if value}
        rows = [self.fake._send(address, subject, body, None, **kept) for address in recipients]
        return str(rows[0]["id"])

    def _is_recipient(self, address: object) -> bool:
        return is_address(address)

    def _bounced(self, effect: Effect) -> None:
        self.fake._bounced(effect)
