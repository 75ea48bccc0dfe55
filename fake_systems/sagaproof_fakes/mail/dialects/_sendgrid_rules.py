"""What SendGrid requires of a mail, according to its OpenAPI description and its error messages."""

import re
from collections.abc import Mapping
from typing import Any, Final

from sagaproof import Refusal
from sagaproof_fakes.mail._state import is_address

_PERSON: Final = ("email", "name")
_NARROW_BYPASSES: Final = (
    "bypass_bounce_management",
    "bypass_spam_management",
    "bypass_unsubscribe_management",
)
_SWITCHES: Final = ("sandbox_mode", "bypass_list_management", *_NARROW_BYPASSES)

FIELDS: Final[dict[str, tuple[str, ...]]] = {
    "from": _PERSON,
    "reply_to": _PERSON,
    "reply_to_list": _PERSON,
    "personalizations": (
        *("to", "cc", "bcc", "from", "subject"),
        *("headers", "substitutions", "dynamic_template_data", "custom_args"),
    ),
    **{f"personalizations.{field}": _PERSON for field in ("to", "cc", "bcc", "from")},
    "content": ("type", "value"),
    "attachments": ("content", "filename", "type", "disposition", "content_id"),
    "asm": ("group_id", "groups_to_display"),
    "mail_settings": ("bcc", "footer", "spam_check", *_SWITCHES),
    "mail_settings.bcc": ("enable", "email"),
    "mail_settings.footer": ("enable", "text", "html"),
    "mail_settings.spam_check": ("enable", "threshold", "post_to_url"),
    **{f"mail_settings.{switch}": ("enable",) for switch in _SWITCHES},
}
"""The fields inside the parameters."""

_RESERVED_HEADERS: Final = frozenset(
    {
        *("to", "cc", "bcc", "from", "reply-to", "subject", "received", "dkim-signature"),
        *("content-type", "content-transfer-encoding", "x-sg-id", "x-sg-eid"),
    }
)
_BASE64: Final = re.compile(r"[A-Za-z0-9+/\r\n]+={0,2}\s*")
_CONTENT_ORDER: Final = {"text/plain": 0, "text/html": 1}
_LIST_MAX: Final = 1000
_CATEGORIES_MAX: Final = 10
_CATEGORY_LENGTH_MAX: Final = 255


def check_mail(mail: Mapping[str, Any]) -> None:
    """Refuse (400) the body of a request that SendGrid rejects."""
    _address(mail["from"])
    personalizations = _objects(mail, "personalizations")
    _require(personalizations, "A mail needs a personalization.")
    for personal in personalizations:
        _check_personalization(personal, mail)
    _check_content(mail)
    _check_headers(mail)
    _check_options(mail)


def enabled(settings: Mapping[str, Any] | None, name: str) -> Mapping[str, Any]:
    """Return one of the `mail_settings`, or nothing if it is off."""
    setting = _object(settings or {}, name)
    return setting if setting.get("enable") else {}


def recipients_of(personal: Mapping[str, Any]) -> list[str]:
    """Return the addresses of a personalization."""
    return [_address(person) for field in ("to", "cc", "bcc") for person in _objects(personal, field)]


def _check_personalization(personal: Mapping[str, Any], mail: Mapping[str, Any]) -> None:
    template = mail["template_id"] or ""
    has_content = (personal.get("subject") or mail["subject"]) and mail["content"]
    _require(personal.get("to"), "A personalization needs to.")
    _require(template or has_content, "A mail needs a template, or a subject and content.")
    addresses = [address.lower() for address in recipients_of(personal)]
    _require(len(set(addresses)) == len(addresses), "Each address must be unique between to, cc and bcc.")
    if sender := _object(personal, "from"):
        _address(sender)
    if _object(personal, "substitutions"):
        _require(not template.startswith("d-"), "A dynamic template takes no substitutions.")
    _check_headers(personal)


def _check_content(mail: Mapping[str, Any]) -> None:
    parts = _objects(mail, "content")
    for part in parts:
        _require(
            _is_text(part.get("type")) and _is_text(part.get("value")), "Content needs a type and a value."
        )
    ranks = [_CONTENT_ORDER.get(part["type"], len(_CONTENT_ORDER)) for part in parts]
    _require(ranks == sorted(ranks), "The order of content is text/plain, text/html, then other types.")
    for file in _objects(mail, "attachments"):
        content = file.get("content")
        _require(_is_text(file.get("filename")), "An attachment needs a filename.")
        _require(
            isinstance(content, str) and _BASE64.fullmatch(content), "An attachment needs Base64 content."
        )
        disposition = str(file.get("disposition") or "attachment")
        _require(disposition in {"inline", "attachment"}, "A disposition is inline or attachment.")


def _check_headers(holder: Mapping[str, Any]) -> None:
    for name in _object(holder, "headers"):
        _require(name.lower() not in _RESERVED_HEADERS, f"The header {name} is reserved.")


def _check_options(mail: Mapping[str, Any]) -> None:
    reply_to, reply_to_list = _object(mail, "reply_to"), _objects(mail, "reply_to_list")
    _require(not (reply_to and reply_to_list), "A mail takes reply_to or reply_to_list.")
    for person in [reply_to] if reply_to else reply_to_list:
        _address(person)
    categories = mail["categories"] or []
    for category in categories:
        is_valid = isinstance(category, str) and len(category) <= _CATEGORY_LENGTH_MAX
        _require(is_valid, f"A category is a string of at most {_CATEGORY_LENGTH_MAX} characters.")
    _require(len(categories) <= _CATEGORIES_MAX, f"A mail has at most {_CATEGORIES_MAX} categories.")
    _require(len(set(categories)) == len(categories), "Each category must be unique.")
    if mail["asm"]:
        _require(type(mail["asm"].get("group_id")) is int, "asm needs an integer group_id.")
    if enabled(mail["mail_settings"], "bypass_list_management"):
        for name in _NARROW_BYPASSES:
            _require(not enabled(mail["mail_settings"], name), f"bypass_list_management excludes {name}.")


def _address(person: Mapping[str, Any]) -> str:
    _require(is_address(person.get("email")), f"{person.get('email')!r} is not an email address.")
    return str(person["email"])


def _object(holder: Mapping[str, Any], field: str) -> Mapping[str, Any]:
    value = holder.get(field) or {}
    _require(isinstance(value, Mapping), f"{field} is not an object.")
    return value


def _objects(holder: Mapping[str, Any], field: str) -> list[Mapping[str, Any]]:
    values = holder.get(field) or []
    is_list = isinstance(values, list) and all(isinstance(one, Mapping) for one in values)
    _require(is_list and len(values) <= _LIST_MAX, f"{field} is not a list of at most {_LIST_MAX} objects.")
    return values


def _is_text(value: object) -> bool:
    return isinstance(value, str) and bool(value)


def _require(condition: object, message: str) -> None:
    if not condition:
        raise Refusal(400, "invalid", message)
