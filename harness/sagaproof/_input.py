"""Read the files that users write or edit: text, JSON and TOML, within limits for size and nesting."""

import json
import tomllib
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final

_MIB: Final = 1024 * 1024
BYTES_MAX: Final = 16 * _MIB
REPORT_BYTES_MAX: Final = 256 * _MIB
DEPTH_MAX: Final = 100

_TOO_DEEP: Final = f"it is nested deeper than the limit of {DEPTH_MAX} levels"


def read_text(path: Path, bytes_max: int = BYTES_MAX) -> str:
    """Return the text of a UTF-8 file, with its line endings and without a byte order mark.

    Raises `OSError`, or `ValueError` with the reason.
    """
    size = path.stat().st_size  # 0 for a pipe
    with path.open("rb") as file:
        data = b"" if size > bytes_max else file.read((size or bytes_max) + 1)
    if max(size, len(data)) > bytes_max:
        raise ValueError(f"it is larger than the limit of {bytes_max // _MIB} MiB")
    try:
        return data.decode("utf-8-sig")
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        raise ValueError(f"it is not valid UTF-8 text (line {line}); save it as UTF-8") from None


def reason(error: Exception) -> str:
    """Say why a file could not be read, without repeating its path."""
    return error.strerror or str(error) if isinstance(error, OSError) else str(error)


def parse_json(text: str) -> Any:
    """Parse JSON. Raises `ValueError`, also if it is nested too deeply."""
    return _parsed(json.loads, text.removeprefix("\ufeff"))


def parse_toml(text: str) -> dict[str, Any]:
    """Parse TOML. Raises `ValueError`, also if it is nested too deeply."""
    return _parsed(tomllib.loads, text)


def _parsed[T](loads: Callable[[str], T], text: str) -> T:
    try:
        value = loads(text)
    except RecursionError:
        raise ValueError(_TOO_DEEP) from None
    require_shallow(value)
    return value


def require_shallow(value: object) -> None:
    """Raise `ValueError` if lists and mappings are nested too deeply, or contain themselves."""
    pending = [(value, 1)]
    while pending:
        value, depth = pending.pop()
        if isinstance(value, Mapping | list | tuple):
            if depth > DEPTH_MAX:
                raise ValueError(_TOO_DEEP)
            pending += ((one, depth + 1) for one in (value.values() if isinstance(value, Mapping) else value))
