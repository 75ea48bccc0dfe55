"""Recognize payment and identity details, such as card numbers and PINs, by their name or their form.

Only reports hide them. A history keeps them, because they tell calls apart. The runtime shows them, because a
model may need a one-time code, and a person the IBAN of a transfer.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache
from typing import Any, Final
from urllib.parse import unquote

from sagaproof._words import words_of
from sagaproof.saga.redaction import REDACTED

# These patterns match the end of a name, or of the text before a value, in words with spaces between them.
_NUMBER: Final = "(number|num|no|nr)s?"
_DETAIL: Final = (
    "(iban|bban|ssn|itin|[et]in|nino|cpf|aadhaar|pan|pin|[th]?otp|passcode|passport|cvv|cvc|cvn|csc|dob"
    f"|birth ?date|date of birth|(tax|tax ?payer|vat|national) ?id)(s| ?2)?( ?({_NUMBER}|codes?|value))?"
    "|((credit|debit)?card|cc|(bank)?account|acct|routing|tax|vat|social ?security|national insurance"
    f"|identity|identification|licen[cs]e)s? ?{_NUMBER}"
    "|(one ?time|verification|security|mfa|2 ?fa|two factor|sms|login|recovery|backup|card|sort) ?codes?"
)
_NAME: Final = re.compile(rf"\b({_DETAIL})( confirmation)?$")
_ID_NAME: Final = re.compile(
    rf"\b(?<!card )(?<!cards )(id|ref|reference|key|sku|(order|invoice|ticket|tracking)( ?{_NUMBER})?)s?$"
)
_NAME_AND_VALUE: Final = re.compile(
    rf"\b(({_DETAIL})( is| was| of| args| new| old)*:.{{4,}}|(cv[cv] ?2?|security code)( is| args)?:\d{{3}}"
    r"|(pins|otps|ssns) \w+( is)?:\d{4,}|cards?( is| args|.* number)?:\d{12,19}"
    r"|(account|acct)( is| args)?:\d{8,17}"
    r"|(?<!error )(?<!postal )(?<!zip )(?<!product )code( is)?:\d{6})$"
)

_PREFIXED_ID: Final = re.compile(r"[a-z]+_\w+")
_GROUPS: Final = re.compile(r"(?<![\w-])(?<!\d\.)[A-Z]*+\d[A-Z\d]*+(( [A-Z]{4})?[ +-][A-Z]*+\d[A-Z\d]*+)*\b")
_FORM: Final = re.compile(
    r"(?<![\w-])(?<!\d\.)(?:(?P<iban>[A-Z]{2}\d\d(?:[A-Z\d]{11,30}|(?: [A-Z\d]{4}){2,7}(?: [A-Z\d]{1,3})?))"
    r"|(?P<card>(?:2[2-7]|[3-6]\d)\d\d(?:\d{10,12}|(?:[ +-]\d{4}){3}|[ +-]\d{6}[ +-]\d{4,5}))"
    r"|\d{3}-\d\d-\d{4})(?!-?\w)"
)
_GAP: Final = re.compile("[ +_/-]|%2[0F]")
_CONTEXT: Final = 60
_DEPTH_MAX: Final = 12
_DISTINCT_MIN: Final = 6
"""A shorter value is hidden only where it stands alone, since an id may contain it by chance."""


def names_a_detail(name: str) -> bool:
    """Whether a name or a path, such as `cardNumber` or `card[number]`, is that of a detail."""
    return _NAME.search(_in_words(name)) is not None


def is_detail(name: str, value: object) -> bool:
    """Whether a field holds a detail. `pin=True` and `tax_id="txi_1"` do not."""
    is_scalar = isinstance(value, str | int) and not isinstance(value, bool) and value != ""
    return is_scalar and names_a_detail(name) and not _PREFIXED_ID.fullmatch(str(value))


def names_an_id(name: str) -> bool:
    """Whether a name is that of an ordinary id, which may pass the checksum of a card by chance."""
    return _ID_NAME.search(_in_words(name)) is not None and not names_a_detail(name)


def details_in(text: str) -> set[str]:
    """Return the values in a text that follow the name of a detail, or have the form of one."""
    text, found = unquote(text), set()
    for value in _GROUPS.finditer(text):
        digits = re.sub("[ +-]", "", value[0])
        if len(digits) > 2 and _NAME_AND_VALUE.search(f"{_in_words(_before(value))}:{digits}"):
            found.add(value[0])
    for value in _FORM.finditer(text):
        if value["iban"]:
            compact = value[0].replace(" ", "")
            is_valid = int("".join(str(int(one, 36)) for one in compact[4:] + compact[:4])) % 97 == 1
        else:
            is_valid = not names_an_id(_before(value)) and (not value["card"] or _passes_luhn(value[0]))
        found.update([value[0]] if is_valid else ())
    return found


def named_values(value: Any, name: str = "", depth: int = _DEPTH_MAX) -> Iterator[tuple[str, Any]]:
    """Yield the keys and the leaves of nested data, each with the names that lead to it."""
    if depth and isinstance(value, Mapping):
        # `{"type": "passport", "number": ...}` names its value in another field.
        label = " ".join(one for key in ("name", "key", "type") if isinstance(one := value.get(key), str))
        for key, inner in value.items():
            path = f"{name} {label} {key}" if key in {"value", "number"} else f"{name} {key}"
            yield from named_values(inner, path, depth - 1)
            yield "", key
    elif depth and isinstance(value, list | tuple):
        for before, inner in zip([None, *value], value, strict=False):
            follows_name = isinstance(before, str) and names_a_detail(before)
            yield from named_values(inner, f"{before} is" if follows_name else name, depth - 1)
    else:
        yield name, value


def without_values(text: str, values: Iterable[str]) -> str:
    """Replace the values in a text, also in other groups, but not within longer numbers."""
    squeezed = _GAP.sub("", text).lower()
    for value in sorted((one for one in values if _squeezed(one) in squeezed), key=len, reverse=True):
        if len(_squeezed(value)) >= _DISTINCT_MIN:
            spaced = f"(?:{_GAP.pattern})?".join(map(re.escape, _squeezed(value)))
            pattern = rf"(?:(?<!\d)|(?<=%[23]\d))(?:{re.escape(value)}|{spaced})(?!\d)"
        else:
            pattern = rf"(?:(?<![\w-])|(?<=%[23]\w)|(?<=\\[nt])){re.escape(value)}(?!-?\w)"
        text = re.sub(pattern, REDACTED, text, flags=re.IGNORECASE)
    return text


@lru_cache(maxsize=4096)
def _squeezed(value: str) -> str:
    return _GAP.sub("", value).lower()


@lru_cache(maxsize=4096)
def _in_words(text: str) -> str:
    return " ".join(words_of(text))


def _before(value: re.Match[str]) -> str:
    return value.string[max(0, value.start() - _CONTEXT) : value.start()].rpartition("\n")[2]


def _passes_luhn(number: str) -> bool:
    digits = [int(one) for one in reversed(number) if one.isdigit()]
    return (sum(digits[::2]) + sum(sum(divmod(2 * digit, 10)) for digit in digits[1::2])) % 10 == 0
