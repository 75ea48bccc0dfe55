"""What Resend requires of a mail, according to its API reference and its SDK."""

import re
from collections.abc import Mapping
from email.utils import parseaddr
from typing import Any, Final

from sagaproof import Refusal
from sagaproof_fakes.mail._state import is_address

FIELDS: Final[dict[str, tuple[str, ...]]] = {
    "attachments": ("content", "path", "filename", "content_type", "content_id", "inline_content_id"),
    "tags": ("name", "value"),
    "template": ("id", "variables"),
    "items": (
        "from",
        "to",
        "cc",
        "bcc",
        "reply_to",
        "subject",
        "text",
        "html",
        "template",
        "tags",
        "headers",
    ),
    "items.tags": ("name", "value"),
    "items.template": ("id", "variables"),
}
"""The fields inside the parameters. `items` are the mails of a batch."""

_TAG: Final = re.compile(r"[\w-]{0,256}", re.ASCII)


def addresses(field: object) -> list[str]:
    """Return the addresses of a field that has one or a list, without their names. Refuses an invalid one."""
    found = []
    for named in _listed(field):
        # Only the brackets are parsed, because a name may have a comma that is not quoted.
        address = parseaddr("".join(str(named).rpartition("<")[1:]))[1]
        if not is_address(address):
            raise Refusal(422, "invalid_recipient", f"{named!r} is not an email address")
        found.append(address)
    return found


def check_template(template: object, *, has_content: bool) -> None:
    """Refuse a template without an id, or beside content."""
    if template and (has_content or not isinstance(template, Mapping) or not template.get("id")):
        raise Refusal(422, "invalid", "A template needs an id, and excludes text and html.")


def check_tags(tags: object) -> None:
    """Refuse a tag without a name, or with other characters than ASCII letters, digits, `_` and `-`."""
    for tag in _listed(tags):
        if not isinstance(tag, Mapping) or not tag.get("name"):
            raise Refusal(422, "invalid", "A tag needs a name.")
        for text in (tag["name"], tag.get("value", "")):
            if not isinstance(text, str) or not _TAG.fullmatch(text):
                raise Refusal(422, "invalid", f"{text!r} is not valid in a tag.")


def check_attachments(attachments: object) -> None:
    """Refuse an attachment that has no source."""
    for file in _listed(attachments):
        if not isinstance(file, Mapping) or not (file.get("content") or file.get("path")):
            raise Refusal(422, "invalid_attachment", "An attachment needs content or a path.")


def _listed(value: object) -> list[Any]:
    if isinstance(value, list):
        return value
    return [value] if value else []
