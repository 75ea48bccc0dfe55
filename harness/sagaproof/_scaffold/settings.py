"""Add `[tool.sagaproof]` and pytest's `pythonpath` to a project's settings, keeping existing lines."""

import configparser
import re
from pathlib import Path
from typing import Any, Final

import tomlkit
from tomlkit.exceptions import TOMLKitError

from sagaproof._input import parse_toml, read_text
from sagaproof.errors import UsageError

# In the order in which pytest looks for them.
_PYTEST_SECTIONS: Final = (
    ("pytest.toml", "pytest"),
    (".pytest.toml", "pytest"),
    ("pytest.ini", "pytest"),
    (".pytest.ini", "pytest"),
    ("pyproject.toml", "tool.pytest.ini_options"),
    ("pyproject.toml", "tool.pytest"),
    ("tox.ini", "pytest"),
    ("setup.cfg", "tool:pytest"),
)


def read_config(path: Path) -> str:
    """Return the text of a configuration file with its line endings, or "" if it does not exist."""
    try:
        return read_text(path)
    except FileNotFoundError:
        return ""
    except (OSError, ValueError) as error:
        raise UsageError(f"{path} cannot be read: {error}", advice="It must be a UTF-8 file.") from error


def add_sagaproof_table(path: Path, text: str) -> str:
    """Return the text of pyproject.toml with a `[tool.sagaproof]` table, unchanged if it has one."""
    if _section(path, text, "tool.sagaproof") is not None:
        return text
    faults = tomlkit.item(2).comment("maximum number of faults in one run")
    return _with_toml_key(path, text, "tool.sagaproof", "faults", faults)


def add_pythonpath(project: Path, pyproject: str, root: str) -> dict[Path, str]:
    """Return the changed file, if any, that sets pytest's `pythonpath` to `root`.

    `pyproject` is the pending text of pyproject.toml. An existing `pythonpath` is left alone.
    """
    for name, header in _PYTEST_SECTIONS:
        path = project / name
        text = pyproject if name == "pyproject.toml" else read_config(path)
        section = _section(path, text, header)
        if section is not None or (header == "pytest" and name != "tox.ini" and path.is_file()):
            break
    else:
        path, header, text, section = project / "pyproject.toml", "tool.pytest.ini_options", pyproject, None
    if section is not None and "pythonpath" in section:
        return {}
    if path.suffix == ".toml":
        return {path: _with_toml_key(path, text, header, "pythonpath", [root])}
    line = f"pythonpath = {root}"
    if section is None:
        return {path: _append(text, f"[{header}]", line)}
    # An indented key would become a continuation of the new value.
    pattern = rf"(?m)^[ \t]*\[{re.escape(header)}\][^\r\n]*(?=\s*?^([ \t]*)\S|)"
    return {path: re.sub(pattern, lambda m: f"{m[0]}{_newline(text)}{m[1] or ''}{line}", text, count=1)}


def _with_toml_key(path: Path, text: str, header: str, key: str, value: object) -> str:
    """Set a key in a table. A new table goes last, where it parts no comment from the table below it."""
    whole = text if _section(path, text, header) is not None else _append(text, f"[{header}]")
    try:
        document = tomlkit.parse(whole.replace("\r\n", "\n"))
    except TOMLKitError as error:
        raise UsageError(
            f"nothing can be added to {path}: `tool` is not a regular table",
            advice="Write it with headers such as [tool.sagaproof].",
        ) from error
    table: Any = document
    for name in header.split("."):
        table = table[name]
    table[key] = value
    return document.as_string().replace("\n", _newline(text))


def _section(path: Path, text: str, header: str) -> dict[str, Any] | None:
    try:
        if path.suffix == ".toml":
            table: Any = parse_toml(text)
            for key in header.split("."):
                table = table.get(key) if isinstance(table, dict) else None
            return table if isinstance(table, dict) else None
        parser = configparser.RawConfigParser(strict=False)
        parser.read_string(text)
    except (ValueError, configparser.Error) as error:
        raise UsageError(f"{path} cannot be read: {error}", advice="Correct the file.") from error
    return dict(parser[header]) if parser.has_section(header) else None


def _append(text: str, *lines: str) -> str:
    newline = _newline(text)
    return newline.join([text.rstrip(), "", *lines, ""] if text.strip() else [*lines, ""])


def _newline(text: str) -> str:
    return "\r\n" if "\r\n" in text else "\n"
