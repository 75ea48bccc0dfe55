"""Read the content of a MIME message, without what differs between two attempts to send it."""

from email import message_from_bytes
from email.errors import HeaderParseError
from email.header import decode_header
from email.message import Message
from typing import Any


def fields_of_message(data: bytes) -> dict[str, Any]:
    """Return the `subject` and the text `body`, and the `html` and names of `attachments` if there are any.

    The Date, the Message-ID and the boundaries are left out. A server accepts a malformed message, so what
    cannot be parsed is the body.
    """
    try:
        message = message_from_bytes(data)
        fields: dict[str, Any] = {"subject": _subject(message), "body": ""}
        for part in message.walk():
            if part.is_multipart():
                continue
            name, kind = part.get_filename(), part.get_content_type()
            field = {"text/plain": "body", "text/html": "html"}.get(kind)
            if name is None and field is not None and not fields.get(field):
                text = _text(part.get_payload(decode=True), part.get_content_charset())
                fields[field] = text.replace("\r\n", "\n").removesuffix("\n")
            else:
                fields.setdefault("attachments", []).append(_text(name or kind, None))
    except HeaderParseError, ValueError, LookupError, TypeError, RecursionError:
        return {"subject": "", "body": _text(data, None)}
    return fields


def _subject(message: Message) -> str:
    parts = decode_header(message.get("subject", ""))
    return "".join("".join(_text(text, charset) for text, charset in parts).splitlines())


def _text(value: object, charset: str | None) -> str:
    if isinstance(value, str):
        return value.encode("utf-8", "replace").decode()
    data = value if isinstance(value, bytes) else b""
    try:
        return _text(data.decode(charset or "utf-8", "replace"), None)
    except LookupError, ValueError:
        return data.decode("utf-8", "replace")
