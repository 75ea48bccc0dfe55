"""Find the object that a name such as `cloud` or `shop.billing.client` stands for, and the name of a mock."""

import inspect
import pkgutil
import sys
from collections.abc import Iterator, Mapping
from contextlib import suppress
from types import FrameType, SimpleNamespace
from typing import Any, Final, NamedTuple

from sagaproof._intercept.mocks.origins import ancestry
from sagaproof._sandbox.call_sites import frames_of, is_foreign, stacks
from sagaproof._sandbox.stdlib_patches import without_switch
from sagaproof._wire.normalize import is_mock

_MISSING: Final = sentinel("_MISSING")
_ATTRIBUTE_DEPTH: Final = 2


class Place(NamedTuple):
    """An object, and the `holder` that has it as an attribute."""

    holder: object
    value: object


class Variables(SimpleNamespace):
    """The variables of a test or of its module, as the holder of one of them."""


class TestScope:
    """The variables of a test function while it runs. Without a `body` there are none."""

    def __init__(self, body: Any = None) -> None:
        function = inspect.unwrap(getattr(body, "__func__", body)) if body is not None else None
        self._code = getattr(function, "__code__", None)
        self._globals: Mapping[str, object] = getattr(function, "__globals__", {})
        self._frame: FrameType | None = None
        self.coroutine: object = None
        """The coroutine of an async test. While it waits for a task, it is on no stack."""

    def find_frame(self) -> None:
        """Look for the running test. The saga may go on in a greenlet or a thread that does not show it."""
        if self._frame is None and self._code is not None:
            self._frame = next((frame for frame in self._frames() if frame.f_code is self._code), None)

    def forget_frame(self) -> None:
        """Let go of a test that has ended."""
        self._frame = self.coroutine = None

    def _frames(self) -> Iterator[FrameType]:
        yield from frames_of(inspect.currentframe())
        waiting = self.coroutine
        while (frame := getattr(waiting, "cr_frame", None)) is not None:
            yield frame
            waiting = getattr(waiting, "cr_await", None)
        for innermost in stacks().values():
            yield from frames_of(innermost)

    def variables(self) -> dict[str, object]:
        """Return the local variables of the test, which include its fixtures and `self`."""
        self.find_frame()
        return {} if self._frame is None else dict(self._frame.f_locals)

    def resolve(self, name: str, *, may_import: bool = False) -> Place | None:
        """Return what a name means now: a variable of the test, or a target of `mock.patch`."""
        steps = name.split(".")
        if (variable := _in_namespace(self.variables(), steps)) is not None:
            return variable
        if may_import and steps[0] not in self._globals:
            with suppress(ImportError, AttributeError, ValueError):
                pkgutil.resolve_name(name)
        modules = (
            _followed(None, sys.modules.get(".".join(steps[:length]), _MISSING), steps[length:])
            for length in range(len(steps), 0, -1)
        )
        return next(filter(None, modules), None) or _in_namespace(self._globals, steps)

    def objects(self) -> Iterator[tuple[str, object]]:
        """Yield the variables with their names, and then the attributes of the user's objects among them."""
        found = [(name, value) for name, value in self.variables().items() if name.isidentifier()]
        for _ in range(_ATTRIBUTE_DEPTH + 1):
            yield from found
            found = [
                (f"{name}.{attribute}", inner)
                for name, value in found
                if is_users_object(value)
                for attribute, inner in getattr(value, "__dict__", {}).items()
            ]
        yield from ((name, value) for name, value in self._globals.items() if is_mock(value))

    def handwritten_fakes(self) -> list[str]:
        """Return the names of the objects whose classes are defined in test code."""
        names: dict[int, str] = {}
        for name, value in self.objects():
            if name != "self" and is_users_object(value) and self._is_test_code(type(value).__module__):
                names.setdefault(id(value), name)
        return list(names.values())

    def _is_test_code(self, module: str) -> bool:
        is_for_tests = any(part.startswith(("test", "conftest")) for part in module.split("."))
        return is_for_tests or module == self._globals.get("__name__")

    def attribute_with(self, mock: object) -> str:
        """Return a name such as `manager._create` for a Mock that is an attribute of a variable."""
        return next((name for name, value in self.objects() if value is mock and "." in name), "")

    def names_of(self, mock: object) -> list[tuple[str, tuple[str, ...]]]:
        """Return the test's names for a Mock and its parents, nearest first, with the steps to the Mock."""
        names: dict[int, str] = {}
        for name, value in self.objects():
            names.setdefault(id(value), name)
        return [(names[id(parent)], steps) for parent, steps in ancestry(mock) if id(parent) in names]


def is_users_object(value: object) -> bool:
    """Whether a value is an instance of one of the user's classes, or a namespace that a test has filled."""
    if type(value) is SimpleNamespace:
        return True
    source = getattr(sys.modules.get(type(value).__module__), "__file__", None)
    return source is not None and not is_foreign(source) and not is_mock(value)


def _in_namespace(names: Mapping[str, object], steps: list[str]) -> Place | None:
    return _followed(Variables(**names), names[steps[0]], steps[1:]) if steps[0] in names else None


def _followed(holder: object, value: object, steps: list[str]) -> Place | None:
    for step in steps:
        if value is _MISSING:
            break
        holder, value = value, without_switch(getattr(value, step, _MISSING))
    return None if value is _MISSING else Place(holder, value)
