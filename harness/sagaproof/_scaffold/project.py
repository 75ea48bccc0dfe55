"""Decide which files `sagaproof init` writes into a project."""

import os
import sys
from dataclasses import dataclass, field
from importlib.machinery import PathFinder
from importlib.metadata import packages_distributions
from pathlib import Path
from typing import Final

from sagaproof._scaffold.functions import Function, find_functions, python_files
from sagaproof._scaffold.settings import add_pythonpath, add_sagaproof_table, read_config
from sagaproof._scaffold.templates import EXAMPLE, skeleton_file

_EXAMPLE_FILE: Final = "test_saga_example.py"
_MAX_NAME_LENGTH: Final = 50
_NEEDED_MODULES: Final = {*sys.stdlib_module_names, "httpx", "pytest", "respx", "sagaproof"}


@dataclass
class Scaffold:
    """The files to write, and what to tell the user about them."""

    test_file: Path
    found: list[str]
    files: dict[Path, str] = field(default_factory=dict)
    kept: list[str] = field(default_factory=list)


def scaffold_project(project: Path, *, saga: str = "", force: bool = False) -> Scaffold:
    """Work out the test file and settings for `project`, without writing anything.

    Raises `UsageError` if its settings cannot be read or extended, or it has no function named `saga`.
    """
    pyproject = project / "pyproject.toml"
    original = read_config(pyproject)
    settings = add_sagaproof_table(pyproject, original)
    sagas = find_functions(project, saga) if saga else []
    name = f"test_saga_{sagas[0].name[:_MAX_NAME_LENGTH]}.py" if saga else _EXAMPLE_FILE
    test_file = _test_directory(project) / name
    others = [f"{other} too; select it by this name" for other in sagas[1:]]
    scaffold = Scaffold(test_file, found=[*map(str, sagas[:1]), *others])
    if os.path.lexists(test_file) and not force:
        scaffold.kept.append(f"{test_file.relative_to(project).as_posix()} (--force replaces it)")
    else:
        scaffold.files[test_file] = skeleton_file(sagas[0]) if saga else EXAMPLE
    if settings == original:
        scaffold.kept.append("[tool.sagaproof] in pyproject.toml")
    else:
        scaffold.files[pyproject] = settings
    if sagas and _needs_pythonpath(sagas[0], project, test_file):
        scaffold.files |= add_pythonpath(project, settings, sagas[0].root)
    return scaffold


def _test_directory(project: Path) -> Path:
    """Return the existing test directory, else the project itself if it is flat, else `tests`."""
    for name in ("tests", "test"):
        if (project / name).is_dir():
            return project / name
    is_flat = all(len(path.parts) == 1 for path in python_files(project))
    is_package = (project / "__init__.py").exists()
    return project if is_flat and not is_package and not _shadows_modules(project) else project / "tests"


def _shadows_modules(directory: Path) -> bool:
    """Whether putting `directory` on `sys.path` would hide a module that the example needs."""
    files = (directory / file for name in _NEEDED_MODULES for file in (f"{name}.py", f"{name}/__init__.py"))
    return any(os.path.lexists(file) for file in files)


def _needs_pythonpath(saga: Function, project: Path, test_file: Path) -> bool:
    root = project / saga.root
    if root == test_file.parent or _shadows_modules(root):
        return False
    package = saga.module.partition(".")[0]
    search_path = [entry for entry in sys.path if entry and Path(entry).resolve() != project]
    return PathFinder.find_spec(package, search_path) is None and package not in packages_distributions()
