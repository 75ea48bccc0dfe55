"""Add `[tool.sagaproof]` and pytest's `pythonpath` to a project's settings, keeping existing lines."""

import configparser
import re
from pathlib import Path
from typing import Any, Final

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
    text = _append(text, "[tool.sagaproof]", "faults = 2 # maximum number of faults in one run")
    if not _is_toml(text):
        raise UsageError(
            f"nothing can be added to {path}: `tool` is not a regular table",
            advice="Write it with headers such as [tool.sagaproof].",
        )
    return text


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
    is_toml = path.suffix == ".toml"
    line = f'pythonpath = ["{root}"]' if is_toml else f"pythonpath = {root}"
    if section is None:
        changed = _append(text, f"[{header}]", line)
    elif "pythonpath" in section:
        return {}
    else:
        # An indented key would become a continuation of the new value in an INI file.
        pattern = rf"(?m)^[ \t]*\[{re.escape(header)}\][^\r\n]*(?=\s*?^([ \t]*)\S|)"
        changed = re.sub(pattern, lambda m: f"{m[0]}{_newline(text)}{m[1] or ''}{line}", text, count=1)
    return {path: changed} if changed != text and (not is_toml or _is_toml(changed)) else {}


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


def _is_toml(text: str) -> bool:
    try:
        parse_toml(text)
    except ValueError:
        return False
    return True
