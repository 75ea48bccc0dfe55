"""Recognize the credentials in a URL that no name gives away: a token in the path, and a long `code`.

The runtime does not use these rules. They go by form, and a model may need the link to a document.
"""

import re
from typing import Final
from urllib.parse import unquote

from sagaproof.saga.redaction import REDACTED

_TOKEN_MIN: Final = 24
"""Most random ids without a prefix are shorter, such as those of Firestore, Airtable and Nano ID."""

_HOOK_TOKEN_MIN: Final = 20
_CODE_MIN: Final = 10
_RUN: Final = re.compile(r"[\w-]+", re.ASCII)
_OBJECT_ID: Final = re.compile(
    r"([a-z]+[_-]){1,3}[A-Za-z\d]+"  # with its kind in front, as in ch_3Nx or cs_test_a1B
    r"|([A-Za-z]+[_-])*[\dA-Fa-f]{8}(-[\dA-Fa-f]{4}){3}-[\dA-Fa-f]{12}"
    r"|[A-Z]{2}[\da-f]{32}"
    r"|\d+"
)
_WORD: Final = re.compile(r"[A-Z]?[a-z]{3,}")
_PATH: Final = re.compile(r"""(?:://[^\s/"'<>]*(?:<redacted>[^\s/"'<>]*)?|(?<![^\s"'=(]))(/[^\s?#"'<>]+)""")
_SOURCE_FILE: Final = re.compile(r"\.py\b")
_CODE: Final = re.compile(r"""(?<=[?&]code=)[^\s&#"'<>),\\]+""")


def path_tokens(path: str) -> list[str]:
    """Return the parts of a path that look like credentials, and not like ids or names."""
    tokens = []
    is_below_hook = False
    for segment in path.split("/"):
        runs = _RUN.findall(unquote(segment))
        tokens += [run for run in runs if _is_token(run, is_below_hook=is_below_hook)]
        is_below_hook |= segment.lower().endswith(("hook", "hooks"))
    return tokens


def _is_token(text: str, *, is_below_hook: bool) -> bool:
    if len(text) < (_HOOK_TOKEN_MIN if is_below_hook else _TOKEN_MIN) or _OBJECT_ID.fullmatch(text):
        return False
    has_digit = any(map(str.isdigit, text))
    has_both_cases = text not in {text.lower(), text.upper()}
    # A text in one case is usually a digest, a ULID or a slug. The address of a hook, however, is its secret.
    if not has_both_cases:
        return is_below_hook and has_digit
    # A long name, such as `batchUpdateByDataFilter` or `Annual-Report-2026-Final-Version`, is mostly words.
    parts = re.split("[_-]", text)
    has_mixed_part = any(re.search(r"\d[A-Za-z]+\d", part) for part in parts)
    letters_in_words = sum(map(len, _WORD.findall(text)))
    return has_mixed_part or letters_in_words < 0.7 * sum(map(str.isalpha, text))


def is_secret_code(value: str) -> bool:
    """Whether the parameter `code` grants access, as in OAuth. Coupons and countries are short capitals."""
    return len(value) >= _TOKEN_MIN or (len(value) >= _CODE_MIN and value != value.upper())


def url_credentials(text: str) -> set[str]:
    """Return the credentials in the URLs and absolute paths of a text."""
    found = set(filter(is_secret_code, _CODE.findall(text)))
    for path in _PATH.findall(text):
        if not _SOURCE_FILE.search(path):
            found.update(path_tokens(path))
    return found


def redact_urls(text: str) -> str:
    """Replace the credentials in the URLs and absolute paths of a text."""
    for credential in sorted(url_credentials(text), key=len, reverse=True):
        text = text.replace(credential, REDACTED)
    return text
