"""Read the files that users write or edit: text, JSON and TOML, within limits for size and nesting."""

import codecs
import json
import re
import tomllib
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, Final

_MIB: Final = 1024 * 1024
BYTES_MAX: Final = 16 * _MIB
REPORT_BYTES_MAX: Final = 256 * _MIB
DEPTH_MAX: Final = 100

_TOO_DEEP: Final = f"it is nested deeper than the limit of {DEPTH_MAX} levels"
# The mark of UTF-32-LE begins with that of UTF-16-LE.
_MARKS: Final = (
    ((codecs.BOM_UTF32_LE, codecs.BOM_UTF32_BE), "utf-32"),
    ((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE), "utf-16"),
)
# Closing quotes are optional, so that an unterminated string is scanned only once.
_JSON_TOKEN: Final = re.compile(r'"(?:[^"\\]++|\\.)*+"?|[\[\]{}]')
_TOML_TOKEN: Final = re.compile(
    r'"""(?:[^"\\]++|\\[\s\S]|"(?!""))*+"{0,5}'
    r"|'''(?:[^']++|'(?!''))*+'{0,5}"
    r'|"(?:[^"\\\n]++|\\.)*+"?'
    r"|'[^'\n]*+'?"
    r"|#[^\r\n]*+"
    r"|[\[\]{}.,=\n]"
)


def read_text(path: Path, bytes_max: int = BYTES_MAX) -> str:
    """Return the text of a file, with its line endings and without a byte order mark.

    The file is UTF-8 unless such a mark says otherwise. Raises `OSError`, or `ValueError` with the reason.
    """
    size = path.stat().st_size  # 0 for a pipe
    with path.open("rb") as file:
        data = b"" if size > bytes_max else file.read((size or bytes_max) + 1)
    if max(size, len(data)) > bytes_max:
        raise ValueError(f"it is larger than the limit of {bytes_max // _MIB} MiB")
    encoding = next((name for marks, name in _MARKS if data.startswith(marks)), "utf-8")
    try:
        return data.decode(encoding).removeprefix("\ufeff")
    except UnicodeDecodeError as error:
        line = data[: error.start].decode(encoding, "replace").count("\n") + 1
        raise ValueError(f"it is not valid {encoding.upper()} text (line {line}); save it as UTF-8") from None


def reason(error: Exception) -> str:
    """Say why a file could not be read, without repeating its path."""
    return error.strerror or str(error) if isinstance(error, OSError) else str(error)


def parse_json(text: str) -> Any:
    """Parse JSON. Raises `ValueError`, also if it is nested too deeply."""
    _require_few_brackets(_JSON_TOKEN.finditer(text))
    return json.loads(text.removeprefix("\ufeff"))


def parse_toml(text: str) -> dict[str, Any]:
    """Parse TOML. Raises `ValueError`, also if it is nested too deeply."""
    _require_few_brackets(toml_tokens(text))
    dots = 0
    for token in toml_tokens(text):  # tomllib needs quadratic time for a dotted key
        dots = 0 if token[0] in {",", "=", "\n"} else dots + (token[0] == ".")
        if dots >= DEPTH_MAX:
            raise ValueError(_TOO_DEEP)
    table = tomllib.loads(text)
    require_shallow(table)
    return table


def toml_tokens(text: str) -> Iterator[re.Match[str]]:
    """Yield the strings, comments, punctuation and line ends of a TOML text."""
    return _TOML_TOKEN.finditer(text)


def require_shallow(value: object) -> None:
    """Raise `ValueError` if lists and mappings are nested too deeply, or contain themselves."""
    pending = [(value, 1)]
    while pending:
        value, depth = pending.pop()
        if isinstance(value, Mapping | list | tuple):
            if depth > DEPTH_MAX:
                raise ValueError(_TOO_DEEP)
            pending += ((one, depth + 1) for one in (value.values() if isinstance(value, Mapping) else value))


def _require_few_brackets(tokens: Iterator[re.Match[str]]) -> None:
    depth = 0
    for token in tokens:
        if token[0] in {"[", "{"}:
            depth += 1
            if depth > DEPTH_MAX:
                raise ValueError(_TOO_DEEP)
        elif token[0] in {"]", "}"}:
            depth -= 1
