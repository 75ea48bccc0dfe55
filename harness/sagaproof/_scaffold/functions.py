"""Find the function that `sagaproof init --saga` names, without importing the project."""

import ast
import keyword
import os
import warnings
from collections.abc import Iterator
from pathlib import Path
from typing import Final, NamedTuple

from sagaproof.errors import UsageError, suggest

_IGNORED: Final = {
    *("__pycache__", "build", "dist", "node_modules", "site-packages", "venv"),
    *("docs", "examples", "migrations", "test", "testing", "tests"),
}


class Function(NamedTuple):
    """A function or method. `root` is the directory that must be on `sys.path` to import its module."""

    root: str
    module: str
    qualname: str
    is_async: bool

    @property
    def name(self) -> str:
        """The name in its `def` statement."""
        return self.qualname.rpartition(".")[2]

    def __str__(self) -> str:
        return f"{self.module}.{self.qualname}"


def python_files(project: Path) -> Iterator[Path]:
    """Yield the importable files of the application, relative to `project`."""
    for directory, subdirs, names in os.walk(project):
        subdirs[:] = sorted(name for name in subdirs if _is_source_directory(Path(directory, name)))
        for name in sorted(names):
            path = Path(directory, name)
            is_module = path.suffix == ".py" and _is_importable(path.stem) and path.is_file()
            if is_module and not name.startswith("test_"):
                yield path.relative_to(project)


def find_functions(project: Path, name: str) -> list[Function]:
    """Return the functions whose dotted name ends with `name`, the shortest first. Raises `UsageError`."""
    wanted = name.replace(":", ".")
    functions: list[Function] = []
    unreadable = []
    for path in python_files(project):
        try:
            functions += _functions_in(project, path)
        except OSError, SyntaxError, ValueError, RecursionError, MemoryError:
            unreadable.append(path.as_posix())
    matches = [function for function in functions if f".{function}".endswith(f".{wanted}")]
    if not matches:
        advice = suggest(
            wanted, {str(function) if "." in wanted else function.name for function in functions}
        )
        if unreadable:
            advice += f" These files cannot be read as Python: {', '.join(unreadable)}."
        raise UsageError(f"there is no function {name!r}", advice=advice.strip())
    return sorted(matches, key=lambda function: len(str(function)))


def _is_importable(name: str) -> bool:
    return name.isidentifier() and not keyword.iskeyword(name)


def _is_source_directory(directory: Path) -> bool:
    is_virtualenv = os.path.lexists(directory / "pyvenv.cfg")
    return _is_importable(directory.name) and directory.name not in _IGNORED and not is_virtualenv


def _functions_in(project: Path, path: Path) -> Iterator[Function]:
    root = "src" if path.parts[0] == "src" else "."
    module = ".".join(path.relative_to(root).with_suffix("").parts).removesuffix(".__init__")
    with warnings.catch_warnings(action="ignore"):  # such as for an invalid escape in the user's code
        tree = ast.parse((project / path).read_bytes())
    scopes = {"": tree.body}
    scopes |= {f"{node.name}.": node.body for node in tree.body if isinstance(node, ast.ClassDef)}
    for prefix, body in scopes.items():
        for node in body:
            if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
                yield Function(root, module, prefix + node.name, isinstance(node, ast.AsyncFunctionDef))
