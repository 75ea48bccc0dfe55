"""Mail as SendGrid's v3 API."""

from collections.abc import Mapping
from typing import Any, ClassVar, Final

from sagaproof import operation
from sagaproof_fakes._nested_fields import require_known
from sagaproof_fakes.mail.dialects._sendgrid_rules import FIELDS, check_mail, enabled, recipients_of
from sagaproof_fakes.mail.dialects._sending import SEND, Sending

__all__ = ["SendGrid"]

_ROUTE: Final = "POST /v3/mail/send"
_GZIP_MAGIC: Final = b"\x1f\x8b"


class SendGrid(Sending):
    """The send endpoint of SendGrid, which has no idempotency key."""

    vendor = "SendGrid"
    hosts = ("api.sendgrid.com", "api.eu.sendgrid.com")
    header_parameters = ("On-Behalf-Of",)
    wire_names: ClassVar = {_ROUTE: ("*",)}
    stored: ClassVar = {_ROUTE: ("custom_args", "ip_pool_name", "tracking_settings")}

    @operation(route=_ROUTE, status=202, **SEND)
    def send(
        self,
        *,
        personalizations: list[Any],
        from_: dict[str, Any],
        subject: str | None = None,
        content: list[Any] | None = None,
        template_id: str | None = None,
        attachments: list[Any] | None = None,
        mail_settings: dict[str, Any] | None = None,
        reply_to: dict[str, Any] | None = None,
        reply_to_list: list[Any] | None = None,
        headers: dict[str, Any] | None = None,
        categories: list[Any] | None = None,
        asm: dict[str, Any] | None = None,
    ) -> None:
        """Send one mail for each personalization. The response has no body."""
        mail = {
            "personalizations": personalizations,
            "from": from_,
            "subject": subject,
            "content": content,
            "template_id": template_id,
            "attachments": attachments,
            "mail_settings": mail_settings,
            "reply_to": reply_to,
            "reply_to_list": reply_to_list,
            "headers": headers,
            "categories": categories,
            "asm": asm,
        }
        require_known(self, FIELDS, mail)
        if enabled(mail_settings, "sandbox_mode"):
            raise self.not_modelled(
                "sandbox mode", "Turn it off in the test, where no mail leaves the process"
            )
        for setting in ("bcc", "spam_check"):  # the SDK has them, but the description of the API does not
            if enabled(mail_settings, setting):
                raise self.not_modelled(f"mail_settings.{setting}")
        check_mail(mail)
        names = [self._send_one(personal, mail) for personal in personalizations]
        self.fake.set_header("X-Message-Id", names[0])

    def error(self, status: int, code: str, message: str, name: str) -> Any:  # noqa: ARG002
        """Return a list of one error."""
        return {"errors": [{"message": message, "field": None, "help": None}]}

    def decode(self, request: Any, path: str) -> Any:
        """Stop at a compressed body, which would be rejected as malformed."""
        if request.body.startswith(_GZIP_MAGIC):
            raise self.not_modelled("Content-Encoding: gzip", "Turn compression off in the test")
        return super().decode(request, path)

    def _send_one(self, personal: Mapping[str, Any], mail: Mapping[str, Any]) -> str:
        substitutions = personal.get("substitutions") or {}
        texts = {part["type"]: _substituted(part["value"], substitutions) for part in mail["content"] or ()}
        footer = enabled(mail["mail_settings"], "footer")
        for kind, field in (("text/plain", "text"), ("text/html", "html")):
            if kind in texts and footer.get(field):
                texts[kind] += f"\n{footer[field]}"
        return self.deliver(
            recipients_of(personal),
            _substituted(str(personal.get("subject") or mail["subject"] or ""), substitutions),
            texts.get("text/plain", ""),
            sender=(personal.get("from") or mail["from"])["email"],
            html=texts.get("text/html"),
            template=mail["template_id"],
            variables=personal.get("dynamic_template_data") or substitutions,
            attachments=[file["filename"] for file in mail["attachments"] or ()],
        )


def _substituted(text: str, substitutions: Mapping[str, Any]) -> str:
    for tag, value in substitutions.items():
        text = text.replace(tag, str(value))
    return text
