"""The source of the file that `sagaproof init --from-test` writes next to the original test."""

import builtins
import inspect
import keyword
import re
from collections.abc import Iterator
from fnmatch import fnmatch
from pathlib import Path
from typing import Any, Final

import pytest

from sagaproof._inference.guesses import ServiceGuess
from sagaproof._inference.inference import Inference
from sagaproof._scaffold.templates import unique_name
from sagaproof._wire.declarations import name_for
from sagaproof._wire.suggestions import quoted

_DOCSTRING: Final = '''"""Runs an existing test with faults injected. Written by `sagaproof init --from-test`.

The declarations come from recorded calls. Check each guess against the real service.
"""
'''
_MODULE_HOOKS: Final = frozenset(
    {
        *("pytestmark", "pytest_plugins", "pytest_generate_tests", "setUpModule", "tearDownModule"),
        *("setup_module", "teardown_module", "setup_function", "teardown_function"),
    }
)
_MAX_NAME_LENGTH: Final = 60


def path_for(item: pytest.Function, action: str = "") -> Path:
    """Return a path next to the test that pytest collects, such as `test_orders_saga_checkout.py`."""
    names = [*(node.name for node in _classes(item)), item.originalname]
    words = "_".join(re.sub(r"^[Tt]est_?", "", name) for name in names).lower()
    label, stem = re.sub(r"\W", "_", words)[:_MAX_NAME_LENGTH], re.sub(r"\W", "_", item.path.stem)
    if action:
        label += "_" + re.sub(r"\W+", "_", action.lower())[-_MAX_NAME_LENGTH:]
    options = [f"{stem}_saga_{label}.py", f"saga_{label}_{stem}.py", f"test_saga_{label}.py"]
    patterns = item.config.getini("python_files")
    collected = (name for name in options if any(fnmatch(name, pattern) for pattern in patterns))
    return item.path.with_name(next(collected, options[0]))


class ExploredFile:
    """Renders a module that applies `explore` to the original test and shares its fixtures and marks."""

    def __init__(self, item: pytest.Function, inference: Inference) -> None:
        self._item, self._inference, self._saga = item, inference, inference.saga
        self._shared = [
            n for n, value in vars(item.module).items() if n in _MODULE_HOOKS or _is_fixture(value)
        ]
        self._taken = {*self._shared, *keyword.kwlist, *vars(builtins), "pytest", "importlib", "pathlib"}
        self._taken |= {item.originalname, *(node.name for node in _classes(item))}
        self._names = {
            name: unique_name(name, self._taken)
            for name in ("database", "explore", "observed", "write", "original", "explored")
        }

    def source(self) -> str:
        """Return the text of the file."""
        saga, saga_imports = self._saga_expression()
        original = self._names["original"]
        tables = self._inference.tables
        needed = (*(() if tables is None else ("database",)), "explore", "observed", "write")
        api = ", ".join(_imported(name, self._names[name]) for name in needed)
        imports = [
            *(["import pytest"] if hasattr(self._item, "callspec") else []),
            f"from sagaproof import {api}",
        ]
        blocks = [[*imports, "", *saga_imports, *self._import_original()]]
        if self._shared:
            shared = (f"{name} = {original}.{name}" for name in self._shared)
            blocks.append(["# The fixtures and marks of the original module.", *shared])
        systems: list[str] = []
        for address, service in self._inference.services.items():
            name = self._inference.names[address]
            systems.append(unique_name(name.upper(), self._taken))
            blocks.append(list(self._service(systems[-1], address, name, service)))
        if tables is not None:
            systems.append(unique_name("DB", self._taken))
            declared = f"{self._names['database']}(business=[{', '.join(map(quoted, tables))}])"
            comment = "# guess: the rows of these tables must agree with the outcome; others may stay"
            blocks.append([comment, f"{systems[-1]} = {declared}"])
        blocks.append(list(self._decorator(saga, systems)))
        if hasattr(self._item, "callspec"):
            blocks.append(list(self._case_filter()))
        blocks.append(list(self._test()))
        return "\n".join([_DOCSTRING, *("\n".join(block) + "\n" for block in blocks)])

    def _import_original(self) -> Iterator[str]:
        item, name = self._item, self._names["original"]
        stem = item.path.stem
        is_name = stem.isidentifier() and not keyword.iskeyword(stem)
        if is_name and item.module.__package__:
            yield f"from . import {stem} as {name}"
        elif is_name and item.config.getoption("importmode") != "importlib":
            yield f"import {stem} as {name}"
        else:
            spec = unique_name("spec", self._taken)
            path = f"pathlib.Path(__file__).with_name({quoted(item.path.name)})"
            yield from ("import importlib.util", "import pathlib", f"import sys as {spec}_sys", "")
            yield f'{spec} = importlib.util.spec_from_file_location(f"{{__name__}}_original", {path})'
            yield f"{name} = {spec}_sys.modules[{spec}.name] = importlib.util.module_from_spec({spec})"
            yield f"{spec}.loader.exec_module({name})"

    def _saga_expression(self) -> tuple[str, list[str]]:
        """Return the value of `saga=`, and the import that it needs."""
        saga, collector = self._saga, self._item.getparent(pytest.Module)
        assert collector is not None
        if not saga.module:
            return quoted(saga.name), []
        if saga.module == self._item.module.__name__:
            return f"{self._names['original']}.{saga.name}", []
        first, dot, rest = saga.name.partition(".")
        is_collected = collector.funcnamefilter(first) or collector.classnamefilter(first)
        alias = unique_name(f"saga_{first}" if is_collected else first, self._taken)
        return f"{alias}{dot}{rest}", [f"from {saga.module} import {_imported(first, alias)}"]

    def _service(self, variable: str, address: str, name: str, service: ServiceGuess) -> Iterator[str]:
        yield f"{variable} = {self._names['observed']}("
        yield f"    {quoted(address)},"
        if name != name_for(address):
            yield f"    name={quoted(name)},"
        if service.key:
            yield f"    key={quoted(service.key)},  # guess: the real service honours this header"
        if service.canned:
            yield "    canned=True,  # guess: undos and alerts that the test does not mock succeed"
        if service.errors:
            yield "    errors={  # guess: these functions fail as they do in your other tests"
            for function, lines in service.errors.items():
                yield f"        {quoted(function)}: [{', '.join(map(quoted, lines))}],"
            yield "    },"
        if service.reads:
            yield f"    reads=[{', '.join(map(quoted, service.reads))}],  # guess: these change nothing"
        if not service.writes:
            yield ")  # only read, before a write"
            return
        yield "    writes=["
        for route, write in service.writes.items():
            options = (
                f", {key}={quoted(v) if isinstance(v, str) else v}"
                for key, v in write.written_options.items()
            )
            yield f"        # guess: {write.comment}"
            yield f"        {self._names['write']}({quoted(route)}{''.join(options)}),"
        yield "    ],"
        yield ")"

    def _decorator(self, saga: str, systems: list[str]) -> Iterator[str]:
        yield f"{self._names['explored']} = {self._names['explore']}("
        yield f"    saga={saga},"
        if self._saga.number > 1:
            yield f"    saga_call={self._saga.number},  # the test calls it several times"
        yield f"    systems=[{', '.join(systems)}],"
        yield '    level="basic",  # once it passes, raise this to "standard", then to "strict"'
        yield "    compare_runs=True,  # the rules of the audit"
        inference = self._inference
        if inference.families:
            families = ", ".join(map(quoted, inference.families))
            yield f"    families=[{families}],  # your code handles these in a way of their own"
        if inference.claim:
            yield f"    claim={inference.claim.source},  # guess: anything else reports a failure"
        yield from self._leftovers()
        yield ")"

    def _leftovers(self) -> Iterator[str]:
        if leftovers := self._inference.leftovers():
            yield "    # These failures leave writes behind. Uncomment a line to fail until that is fixed."
            yield "    no_leftovers={"
            for plan, writes in leftovers.items():
                yield f"        # {quoted(str(plan))}: [{', '.join(map(quoted, writes))}],"
            yield "    },"

    def _case_filter(self) -> Iterator[str]:
        yield ""
        yield "@pytest.fixture(autouse=True)"
        yield f"def {unique_name('only_recorded_case', self._taken)}(request):"
        yield '    """Delete this fixture to explore all parameters."""'
        yield f"    if request.node.callspec.id != {quoted(self._item.callspec.id)}:"
        yield '        pytest.skip("not the recorded case")'
        yield ""

    def _test(self) -> Iterator[str]:
        owner, indent, name = self._names["original"], "", self._item.originalname
        classes = _classes(self._item)
        for node in classes:
            owner = f"{owner}.{node.name}"
            yield f"{indent}class {node.name}({owner}):"
            indent += "    "
        test = f"{self._names['explored']}({owner}.{name})"
        is_static = classes and isinstance(inspect.getattr_static(classes[-1].obj, name), staticmethod)
        yield f"{indent}{name} = {f'staticmethod({test})' if is_static else test}"
        path = ""
        for node, kept in zip(classes, [*(inner.name for inner in classes[1:]), name], strict=False):
            path = f"{path}.{node.name}".lstrip(".")
            if prefixes := sorted({other[:4] for other in _tests_of(node) if other != kept}):
                yield from ("", "", "# The other tests of the class run in the original module.")
                yield f"for _name in dir({path}):"
                yield f"    if _name.startswith({tuple(prefixes)!r}) and _name != {quoted(kept)}:"
                yield f"        setattr({path}, _name, None)"


def _classes(item: pytest.Function) -> list[pytest.Class]:
    return [node for node in item.listchain() if isinstance(node, pytest.Class)]


def _tests_of(node: pytest.Class) -> Iterator[str]:
    for name in filter(str.isidentifier, dir(node.obj)):
        value = inspect.getattr_static(node.obj, name, None)
        if inspect.isclass(value):
            if node.classnamefilter(name):
                yield name
        elif not _is_fixture(value) and node.istestfunction(value, name):
            yield name


def _is_fixture(value: Any) -> bool:
    marks = ("_fixture_function_marker", "_pytestfixturefunction")  # since pytest 8.4, and before
    return any(inspect.getattr_static(value, mark, None) is not None for mark in marks)


def _imported(name: str, alias: str) -> str:
    return name if name == alias else f"{name} as {alias}"
