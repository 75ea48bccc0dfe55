"""Find and parse the Python files of a project without importing them."""

from __future__ import annotations

import ast
import keyword
import os
import warnings
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

_MAX_MODULES: Final = 2000
_MAX_BYTES: Final = 1_000_000
_IGNORED_DIRS: Final = {"__pycache__", "build", "dist", "node_modules", "site-packages", "venv"}
_SUPPORT_DIRS: Final = {"docs", "examples", "migrations", "test", "testing", "tests"}
_SUPPORT_FILES: Final = {"__main__.py", "conftest.py", "manage.py", "noxfile.py", "setup.py"}


@dataclass(frozen=True, eq=False)
class Module:
    """A parsed module. `root` is the directory that must be on `sys.path` to import it."""

    name: str
    root: str
    tree: ast.Module
    imports: dict[str, str]


@dataclass
class Sources:
    """A project's application modules, its test files, and the reason for each skipped file."""

    modules: list[Module] = field(default_factory=list)
    tests: list[Path] = field(default_factory=list)
    skipped: dict[Path, str] = field(default_factory=dict)


def read_sources(project: Path) -> Sources:
    """Read the Python files under `project`. Paths in the result are relative to it."""
    sources = Sources()
    for directory, subdirs, names in os.walk(project):
        subdirs[:] = sorted(name for name in subdirs if not _is_ignored(Path(directory, name)))
        for name in sorted(name for name in names if name.endswith(".py")):
            path = Path(directory, name).relative_to(project)
            if name.startswith("test_") or name.endswith("_test.py") or name == "tests.py":
                sources.tests.append(path)
            elif name not in _SUPPORT_FILES and _SUPPORT_DIRS.isdisjoint(path.parts):
                try:
                    _add_module(sources, project, path)
                except (OSError, SyntaxError, ValueError, RecursionError, MemoryError):
                    sources.skipped[path] = "cannot be read as Python"
    return sources


def _is_ignored(directory: Path) -> bool:
    is_virtualenv = os.path.lexists(directory / "pyvenv.cfg")
    return is_virtualenv or directory.name.startswith(".") or directory.name in _IGNORED_DIRS


def _add_module(sources: Sources, project: Path, path: Path) -> None:
    parts = path.with_suffix("").parts
    root, parts = ("src", parts[1:]) if parts[0] == "src" and len(parts) > 1 else (".", parts)
    name = ".".join(parts[:-1] if parts[-1] == "__init__" else parts)
    file = project / path
    if not name or not file.is_file():
        return
    if not all(part.isidentifier() and not keyword.iskeyword(part) for part in parts):
        sources.skipped[path] = "is not an importable name"
    elif file.stat().st_size > _MAX_BYTES:
        sources.skipped[path] = "is larger than 1 MB"
    elif len(sources.modules) >= _MAX_MODULES:
        sources.skipped[path] = f"is over the limit of {_MAX_MODULES} modules"
    else:
        with warnings.catch_warnings(action="ignore"):
            tree = ast.parse(file.read_bytes())
        sources.modules.append(Module(name, root, tree, _imports(tree, parts)))


def _imports(tree: ast.Module, parts: tuple[str, ...]) -> dict[str, str]:
    """Map each imported name to its absolute dotted name."""
    imports = {}
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            for alias in node.names:
                top = alias.name.partition(".")[0]
                imports[alias.asname or top] = alias.name if alias.asname else top
        elif isinstance(node, ast.ImportFrom):
            package = [*parts[: -node.level], *filter(None, [node.module])]
            imports |= {alias.asname or alias.name: ".".join([*package, alias.name]) for alias in node.names}
    return imports
