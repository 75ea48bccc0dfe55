"""Mail as Resend's API."""

from collections.abc import Mapping
from typing import Any, ClassVar, Final

from sagaproof import Refusal, operation
from sagaproof_fakes._nested_fields import require_known
from sagaproof_fakes.mail.dialects._resend_rules import (
    FIELDS,
    addresses,
    check_attachments,
    check_tags,
    check_template,
)
from sagaproof_fakes.mail.dialects._sending import SEND, Sending

__all__ = ["Resend"]

_TO_MAX: Final = 50
_BATCH_MAX: Final = 100
_ERRORS: Final = {
    "key_reused": (409, "invalid_idempotent_request"),
    "key_in_use": (409, "concurrent_idempotent_requests"),
    "invalid_key": (400, "invalid_idempotency_key"),
    "invalid_attachment": (422, "invalid_attachment"),
    "missing_field": (422, "missing_required_field"),
}
_NAMES: Final = {
    401: "missing_api_key",
    403: "invalid_api_key",
    429: "rate_limit_exceeded",
    500: "application_error",
}


class Resend(Sending):
    """The send endpoints of Resend, which honour an idempotency key."""

    vendor = "Resend"
    hosts = ("api.resend.com",)
    faults = Sending.faults - {"429-bare"} | {"429"}
    rejection = 422
    key_header = "Idempotency-Key"
    key_length_max = 256
    header_parameters = ("X-Batch-Validation",)
    wire_names: ClassVar = {"POST /emails": ("*",)}  # the body of a batch is a list
    stored: ClassVar = {"POST /emails": ("headers",)}

    @operation(route="POST /emails", ref="id", **SEND)
    def send(
        self,
        *,
        from_: str | None = None,
        to: str | list[str] | None = None,
        subject: str | None = None,
        text: str | None = None,
        html: str | None = None,
        cc: str | list[str] | None = None,
        bcc: str | list[str] | None = None,
        template: dict[str, Any] | None = None,
        attachments: list[Any] | None = None,
        reply_to: str | list[str] | None = None,
        tags: list[Any] | None = None,
    ) -> dict[str, Any]:
        """Send a mail."""
        require_known(self, FIELDS, {"template": template, "attachments": attachments, "tags": tags})
        if not to or not (template or (from_ and subject and (text or html))):
            raise Refusal(
                422, "missing_field", "A mail needs to, and a template or from, subject and content."
            )
        check_template(template, has_content=bool(text or html))
        recipients = addresses(to)
        if len(recipients) > _TO_MAX:
            raise Refusal(422, "invalid", f"A mail has at most {_TO_MAX} addresses in to.")
        addresses(reply_to)
        check_tags(tags)
        check_attachments(attachments)
        name = self.deliver(
            [*recipients, *addresses(cc), *addresses(bcc)],
            subject or "",
            text or "",
            sender=addresses(from_)[0] if from_ else None,
            html=html,
            template=template,
            attachments=[file.get("filename") for file in attachments or ()],
        )
        return {"id": name}

    @operation(route="POST /emails/batch", **SEND)
    def send_many(self, *, items: list[Any], x_batch_validation: str = "strict") -> dict[str, Any]:
        """Send up to 100 mails: all or none, or with permissive validation the valid ones."""
        require_known(self, FIELDS, {"items": items})
        if x_batch_validation not in {"strict", "permissive"}:
            raise self.not_modelled(f"the batch validation {x_batch_validation!r}")
        is_strict = x_batch_validation == "strict"
        if not 0 < len(items) <= _BATCH_MAX or not all(isinstance(one, Mapping) for one in items):
            raise Refusal(422, "invalid", f"A batch is a list of 1 to {_BATCH_MAX} mails.")
        sent, errors = [], []
        for index, mail in enumerate(items):
            fields = {name: value for name, value in mail.items() if value is not None and name != "headers"}
            sender = fields.pop("from", None)
            try:
                sent.append(self.send(from_=sender, **fields))
            except Refusal as refusal:
                if is_strict:
                    raise
                errors.append({"index": index, "message": refusal.message})
        return {"data": sent} if is_strict else {"data": sent, "errors": errors}

    def status(self, status: int, code: str) -> int:
        """Return Resend's status for the errors that all fakes share."""
        return _ERRORS.get(code, (status, ""))[0]

    def error(self, status: int, code: str, message: str, name: str) -> Any:  # noqa: ARG002
        """Return an error with its name."""
        usual = _NAMES.get(status, "internal_server_error" if status > 500 else "validation_error")
        return {"statusCode": status, "name": _ERRORS.get(code, (0, usual))[1], "message": message}
