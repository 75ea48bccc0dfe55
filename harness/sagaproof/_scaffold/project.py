"""Decide which files `sagaproof init` writes into a project."""

from __future__ import annotations

import os
import sys
from collections.abc import Sequence
from dataclasses import dataclass, field
from importlib.machinery import PathFinder
from importlib.metadata import packages_distributions
from pathlib import Path
from typing import Final

from sagaproof._scaffold.candidates import Candidate, find_candidates
from sagaproof._scaffold.settings import add_pythonpath, add_sagaproof_table, read_config
from sagaproof._scaffold.sources import Module, Sources, read_sources
from sagaproof._scaffold.templates import example_file, skeleton_file
from sagaproof.errors import UsageError, suggest

_EXAMPLE_FILE: Final = "test_saga_example.py"
_MAX_LISTED: Final = 5
_MAX_NAME_LENGTH: Final = 50
_NEEDED_MODULES: Final = {*sys.stdlib_module_names, "httpx", "pytest", "respx", "sagaproof"}


@dataclass
class Scaffold:
    """The files to write, and what to tell the user about them."""

    test_file: Path
    has_tests: bool
    has_skeletons: bool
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
    sources = read_sources(project)
    candidates = find_candidates(sources.modules)
    sagas = [_select(saga, candidates)] if saga else [one for one in candidates if one.looks_like_saga]
    name = f"test_saga_{sagas[0].node.name[:_MAX_NAME_LENGTH]}.py" if saga else _EXAMPLE_FILE
    test_file = _test_directory(project, sources) / name
    scaffold = Scaffold(
        test_file,
        has_tests=any(not path.name.startswith("test_saga_") for path in sources.tests),
        has_skeletons=bool(sagas),
        found=_summary(sources, sagas),
    )
    if os.path.lexists(test_file) and not force:
        scaffold.kept.append(f"{test_file.relative_to(project).as_posix()} (--force replaces it)")
    else:
        scaffold.files[test_file] = skeleton_file(sagas[0]) if saga else example_file(sagas[:_MAX_LISTED])
    if settings == original:
        scaffold.kept.append("[tool.sagaproof] in pyproject.toml")
    else:
        scaffold.files[pyproject] = settings
    if sagas and _needs_pythonpath(sagas[0].module, project, test_file):
        scaffold.files |= add_pythonpath(project, settings, sagas[0].module.root)
    return scaffold


def _select(name: str, candidates: Sequence[Candidate]) -> Candidate:
    wanted = name.replace(":", ".")
    matches = [one for one in candidates if f".{one.name}".endswith(f".{wanted}")]
    if not matches:
        known = {one.name if "." in wanted else one.node.name for one in candidates}
        raise UsageError(f"there is no function {name!r}", advice=suggest(wanted, known))
    return min(matches, key=lambda one: (one.name != wanted, not one.looks_like_saga))


def _summary(sources: Sources, sagas: Sequence[Candidate]) -> list[str]:
    skipped = [f"{path.as_posix()!r} {reason}: skipped" for path, reason in sources.skipped.items()]
    lines = skipped[:_MAX_LISTED]
    if len(skipped) > _MAX_LISTED:
        lines.append(f"{len(skipped) - _MAX_LISTED} more files that were skipped")
    for saga in sagas[:_MAX_LISTED]:
        count = len(saga.writes)
        lines.append(f"{saga.name} (line {saga.node.lineno}): {count} HTTP write{'' if count == 1 else 's'}")
    if len(sagas) > _MAX_LISTED:
        lines.append(f"{len(sagas) - _MAX_LISTED} more; select one with --saga NAME")
    return lines if sagas else [*lines, "no function that makes several HTTP writes"]


def _test_directory(project: Path, sources: Sources) -> Path:
    """Return the existing test directory, else the project itself if it is flat, else `tests`."""
    for name in ("tests", "test"):
        if (project / name).is_dir():
            return project / name
    is_flat = all(module.root == "." and "." not in module.name for module in sources.modules)
    is_package = (project / "__init__.py").exists()
    return project if is_flat and not is_package and not _shadows_modules(project) else project / "tests"


def _shadows_modules(directory: Path) -> bool:
    """Whether putting `directory` on `sys.path` would hide a module that the example needs."""
    files = (directory / file for name in _NEEDED_MODULES for file in (f"{name}.py", f"{name}/__init__.py"))
    return any(os.path.lexists(file) for file in files)


def _needs_pythonpath(module: Module, project: Path, test_file: Path) -> bool:
    root = project / module.root
    if root == test_file.parent or _shadows_modules(root):
        return False
    package = module.name.partition(".")[0]
    search_path = [entry for entry in sys.path if entry and Path(entry).resolve() != project]
    return PathFinder.find_spec(package, search_path) is None and package not in packages_distributions()
