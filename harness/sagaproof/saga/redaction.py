"""Remove credentials from text and from nested data. The runtime and the harness share these rules.

Every function takes `names`: further field names to treat as credentials. They match in any spelling
(`card_pin`, `cardPin`, `Card-Pin`) and as the end of a longer name (`new_card_pin`).
"""

import json
import re
from collections.abc import Collection, Iterator, Mapping
from functools import lru_cache
from typing import Any, Final
from urllib.parse import quote, quote_plus

__all__ = ["REDACTED", "is_secret", "redact_data", "redact_text", "secrets_in"]

REDACTED: Final = "<redacted>"

# Names are matched in snake case. A token is a credential only if it is unqualified or of a known kind:
# `page_token`, `card_token` and `hold_token` identify something, and a person may need them.
_SECRET_NAME: Final = re.compile(
    r"passw(or)?d|passphrase|secret(?!ar)|authorization|credential"
    r"|(api|access|private|signing|encryption|subscription|license|account)_?key"
    r"|(^|_)(pwd|cookies?|jwt|bearer|cvc|cvv)$|^(auth|basic_auth|pass)$"
    r"|(^|(access|refresh|auth|api|bearer|session|security|private|csrf|xsrf)_?"
    r"|(^|_)(id|bot|app|user|admin|service|server|personal|reset|vault|github|gitlab|slack|hf)_)token$"
)
_DESCRIBES_A_SECRET: Final = re.compile(
    r"_(ids?|names?|arn|count|type|length|status|amount|at|error|exception)$"
)
_SECRET_IN_A_QUERY: Final = re.compile(r"^(key|sig)$|(signature|token)$")
_CURSOR: Final = re.compile(r"(page|next|continuation|pagination|sync|idempotency)_?token$")
_PAYMENT_TOKEN: Final = re.compile(r"(b?tok|pm|src|card)_\w+")
_WORD_BOUNDARY: Final = re.compile(r"(?<=[a-z0-9])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])|[\W_]+")

_USERINFO: Final = re.compile(
    r"""(?<=://)(?:[^\s/?#"<>]*|[^\s/:@"<>\[]*+:(?!\d+[/?#])[^\s@"<>]{1,256}+)(?=@)"""
)
_BEARER: Final = re.compile(r"(?i)\b(bearer +)([\w.~+/=-]*[\w=])")
_KNOWN_FORMAT: Final = re.compile(
    r"(?<![\w-])(?:(?:[sr]k_(?:live|test)_|whsec_|gh[opsur]_|github_pat_|xox[abprs]-|sk-(?:ant|proj)-)[\w-]{8,}"
    r"|eyJ[\w-]++\.[\w-]++\.[\w-]*)"
)
_FIELD: Final = re.compile(
    r"""(?<![\w-])(?P<name>[\w-]++)"""
    r"""(?:(?:\]|%5D)?(?P<equals>=)(?!=)|\ =\ |(?P<quoted>\\{0,3}["'])\ ?(?:[:=]>?|(?P<pair>,))\ *"""
    r"""|(?P<colon>:)(?!//)\ *)""",
    re.VERBOSE,
)
_QUOTE: Final = re.compile(r"""[bu]?(\\{0,3}["'])""")
_BRACKET: Final = re.compile(r"\w*[(\[{]")
_BRACKET_OR_STRING: Final = re.compile(r"""[(\[{]|[)\]}]|"(?:\\.|[^"\\])*+"|'(?:\\.|[^'\\])*+'""")
_IN_A_QUERY: Final = re.compile(r"""[^\s&#"'<>]*[^\s&#"'<>),\\]""")
_BARE: Final = re.compile(r"""(?i)(?:(?:bearer|basic|token|digest) +)?[^\s&"'<>]*[^\s&"'<>)\]},;\\]""")
_IN_JSON: Final = re.compile(r"[^\s,\]}<]+")
_HEADER: Final = re.compile(r"""(?:(?!\\[rn])[^\r\n"'<])+""")
_HEADER_NAME: Final = re.compile(r"(?i)x-|api-key")
_PROSE: Final = re.compile(r"[A-Za-z][a-z]*\.?|[A-Za-z]+:")
_NO_VALUE: Final = frozenset({"None", "null", "True", "true", "False", "false"})
_VALUE_MIN: Final = 6
"""A shorter credential is not searched for in free text, where it would match unrelated words."""


def is_secret(name: str, names: Collection[str] = ()) -> bool:
    """Return whether a field, header or parameter of this name holds a credential."""
    snake = _snake(name)
    if any(snake == own or snake.endswith(f"_{own}") for own in map(_snake, names)):
        return True
    return _SECRET_NAME.search(snake) is not None and _DESCRIBES_A_SECRET.search(snake) is None


def redact_text(text: str, names: Collection[str] = (), values: Collection[str] = ()) -> str:
    """Replace URL userinfo, bearer tokens, keys of well-known formats and the values of secret fields.

    Fields are recognised in query strings, headers, `name=value`, JSON and reprs. `values` are known
    credentials (see `secrets_in`), which are replaced wherever they occur.
    """
    for value in sorted(values, key=len, reverse=True):
        if len(value) >= _VALUE_MIN and value not in REDACTED:
            for spelling in _spellings(value):
                text = text.replace(spelling, REDACTED)
    text = _USERINFO.sub(REDACTED, text)
    parts, done = [], 0
    for start, end in _secret_spans(text, names):
        parts += [text[done:start], REDACTED]
        done = end
    text = _KNOWN_FORMAT.sub(REDACTED, "".join(parts) + text[done:])
    return _BEARER.sub(lambda found: found[0] if _PROSE.fullmatch(found[2]) else found[1] + REDACTED, text)


def redact_data(value: Any, names: Collection[str] = (), values: Collection[str] = ()) -> Any:
    """Return a copy of nested mappings and lists with secret fields replaced and all text redacted."""
    if isinstance(value, str):
        return redact_text(value, names, values)
    if isinstance(value, Mapping):
        return {
            name: REDACTED if _holds_secret(name, inner, names) else redact_data(inner, names, values)
            for name, inner in value.items()
        }
    if isinstance(value, list | tuple):
        items = [
            [item[0], REDACTED] if _is_secret_pair(item, names) else redact_data(item, names, values)
            for item in value
        ]
        return items if isinstance(value, list) else tuple(items)
    return value


def secrets_in(value: Any, names: Collection[str] = ()) -> set[str]:
    """Collect the text in the secret fields of nested data, to pass as `values`."""
    found: set[str] = set()
    pending = [(value, False)]
    seen: set[tuple[int, bool]] = set()
    while pending:
        item, secret = pending.pop()
        if (id(item), secret) in seen:
            continue
        seen.add((id(item), secret))
        if isinstance(item, Mapping):
            pending += [(inner, _holds_secret(name, inner, names)) for name, inner in item.items()]
        elif isinstance(item, list | tuple):
            pending += [(inner, secret) for inner in item]
        elif secret and isinstance(item, str):
            found.add(item)
    return found


@lru_cache(maxsize=4096)
def _snake(name: str) -> str:
    return _WORD_BOUNDARY.sub("_", name).strip("_").lower()


def _holds_secret(name: object, value: object, names: Collection[str]) -> bool:
    if not isinstance(name, str) or value is None or isinstance(value, bool) or not is_secret(name, names):
        return False
    # A card token is useless without the account's key, and a person needs it to repeat the charge.
    is_card = name == "token" and isinstance(value, str) and _PAYMENT_TOKEN.fullmatch(value) is not None
    return not is_card or name in names


def _is_secret_pair(item: object, names: Collection[str]) -> bool:
    """Return whether a list item is a `(name, value)` pair with a credential, as in a list of headers."""
    return isinstance(item, list | tuple) and len(item) == 2 and _holds_secret(item[0], item[1], names)


def _spellings(value: str) -> list[str]:
    raw = value.encode("utf-8", "replace")
    return [value, json.dumps(value)[1:-1], repr(value)[1:-1], quote(raw, safe=""), quote_plus(raw)]


def _secret_spans(text: str, names: Collection[str]) -> Iterator[tuple[int, int]]:
    position = 0
    while field := _FIELD.search(text, position):
        position = field.end()
        name = field["name"].removeprefix("5B")  # `user%5Bpassword%5D=`
        before = text[max(0, field.start() - 3) : field.start()]
        in_query = field["equals"] is not None and before.endswith(("?", "&"))
        by_query = in_query and _SECRET_IN_A_QUERY.search(_snake(name)) and not _CURSOR.search(_snake(name))
        if not (by_query or is_secret(name, names)) or (field["pair"] and "(" not in before):
            continue
        start, end = _value_span(text, field, in_query=in_query)
        value = text[start:end]
        is_done = REDACTED.startswith(value.partition("...")[0])  # also if it was shortened since
        if not is_done and value not in _NO_VALUE and (by_query or _holds_secret(name, value, names)):
            yield start, end
            position = end


def _value_span(text: str, field: re.Match[str], *, in_query: bool) -> tuple[int, int]:
    """Find the value that follows a field name; the span is empty if what follows is prose."""
    start = field.end()
    if not in_query and (opening := _QUOTE.match(text, start)):
        return opening.end(), _closing_quote(text, opening.end(), opening[1])
    if not in_query and _BRACKET.match(text, start):
        return start, _closing_bracket(text, start)
    if field["colon"] and field["name"].lower() in {"cookie", "set-cookie"}:
        pattern = _HEADER
    else:
        pattern = _IN_A_QUERY if in_query else _IN_JSON if field["quoted"] else _BARE
    found = pattern.match(text, start)
    # "password: Field required" is a sentence, "X-Api-Key: abc" a header.
    if found is None or (
        field["colon"] and not _HEADER_NAME.match(field["name"]) and _PROSE.fullmatch(found[0])
    ):
        return start, start
    return found.span()


def _closing_quote(text: str, start: int, mark: str) -> int:
    closing_or_escape = re.compile(rf"(?P<closing>{re.escape(mark)})|\\.", re.DOTALL)
    for found in closing_or_escape.finditer(text, start):
        if found["closing"]:
            return found.start()
    return len(text)


def _closing_bracket(text: str, start: int) -> int:
    depth = 0
    for found in _BRACKET_OR_STRING.finditer(text, start):
        depth += (found[0] in "([{") - (found[0] in ")]}")
        if depth == 0:
            return found.end()
    return len(text)
