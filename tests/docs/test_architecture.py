"""ARCHITECTURE.md names only what exists, and lists the layers that `lint-imports` enforces."""

import re
import tomllib
from pathlib import Path

import pytest

REPO = Path(__file__).parents[2]
PAGE = (REPO / "ARCHITECTURE.md").read_text(encoding="utf-8")
ROOTS = ("harness", "fake_systems", "scenarios")
FILES = [
    path for root in (*ROOTS, "tests") for path in (REPO / root).rglob("*") if path.suffix in {".py", ".md"}
]

NOT_DEFINED_HERE = {"dev", "strict", "threading", "unittest.mock", "pyproject.toml"}
DEFINITION = re.compile(r"(?:def|class) (\w+)|^ *(\w+)(?::| =) ", re.MULTILINE)


def quoted(text):
    """Return the inline code, without the templates for a new name."""
    return {code for code in re.findall(r"`([^`\n]+)`", text) if not re.search("NAME|SLUG", code)}


def missing_paths(text):
    listing = "".join(f"/{path.relative_to(REPO).as_posix()}\n" for path in FILES)
    paths = {word for code in quoted(text) for word in code.split() if word.endswith(("/", ".py", ".md"))}
    return {path for path in paths if f"/{path}" not in listing}


@pytest.fixture(scope="module")
def defined():
    """The modules and definitions of the source, and of the tests that the page mentions."""
    names = set()
    for path in FILES:
        relative = path.relative_to(REPO)
        if path.suffix == ".py" and (relative.parts[0] in ROOTS or relative.as_posix() in PAGE):
            names.update(relative.with_suffix("").parts)
            names.update(map("".join, DEFINITION.findall(path.read_text(encoding="utf-8"))))
    return names


def missing_names(text, defined):
    missing = set()
    for code in quoted(text) - NOT_DEFINED_HERE:
        name = re.fullmatch(r"@?([\w.]+)(?<!\.py)(=|\(.*\))?", code)
        if name:
            missing |= set(name[1].split(".")) - defined
    return missing


def test_every_path_exists():
    assert missing_paths(PAGE) == set()


def test_every_name_is_defined(defined):
    assert missing_names(PAGE, defined) == set()


def test_stale_paths_and_names_are_found(defined):
    text = "`Gate.no_such_method` and `NoSuchClass` in `_run/gate.py`, `_gone/` and `_inject/gate.py`"
    assert missing_paths(text) == {"_run/gate.py", "_gone/"}
    assert missing_names(text, defined) == {"no_such_method", "NoSuchClass"}


def test_the_packages_are_the_enforced_layers():
    contracts = tomllib.loads((REPO / "pyproject.toml").read_text("utf-8"))["tool"]["importlinter"][
        "contracts"
    ]
    (layers,) = (contract["layers"] for contract in contracts if contract.get("containers") == ["sagaproof"])
    section = PAGE.partition("## Packages\n")[2].partition("\n## ")[0]
    first_cells = re.findall(r"^\| (`.*?) \|", section, re.MULTILINE)
    assert re.findall(r"\w+", " ".join(first_cells)) == layers
    packages = {path.parent.name for path in REPO.glob("harness/sagaproof/_*/__init__.py")}
    assert packages <= set(layers)
