"""Patch the methods of client libraries, and hook functions however their callers refer to them."""

import ctypes
import gc
import inspect
import operator
import sys
from annotationlib import Format, get_annotations
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import cache, wraps
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from importlib.util import find_spec
from types import CodeType, FunctionType, ModuleType
from typing import Any, Final

from sagaproof._signatures import signature_of
from sagaproof.errors import InternalError

type Around = Callable[..., Any]
"""Is called in place of a function, with the original function followed by its arguments."""

_MARK: Final = "sagaproof_patch"
_PLACEHOLDER: Final = "the hook"


def require(owner: object, name: str, *parameters: str) -> Any:
    """Return a private attribute of a library. Raises `InternalError` if it or a parameter has moved."""
    found = getattr(owner, name, None)
    missing = found is None or (parameters and not signature_of(found).parameters.keys() >= {*parameters})
    if missing:
        module = owner.__name__ if isinstance(owner, ModuleType) else owner.__module__
        library = module.partition(".")[0].lstrip("_")
        version = getattr(sys.modules.get(library), "__version__", "")
        release = f"{library} {version}" if version else f"this version of {library}"
        raise InternalError(
            f"{release} is not supported: {getattr(owner, '__name__', module)}.{name} has changed",
            advice=f"Use another version of {library}, and please report this.",
        )
    return found


class Patches:
    """Wrappers around methods that mock libraries also patch.

    A mock may be entered before or after a wrapper, and may put a saved wrapper back at any time. A wrapper
    must therefore do nothing when no interception is active.
    """

    def __init__(self) -> None:
        self._patched: dict[tuple[object, str], None] = {}

    def wrap(self, owner: Any, name: str, around: Around) -> None:
        """Put `around` on top of a method, unless it is on top already."""
        if hasattr(type(owner), "mock_add_spec"):
            return  # the test has replaced the whole class, and the calls of a Mock are intercepted anyway
        original = require(owner, name)
        if inspect.isclass(owner) and hasattr(type(original), "mock_add_spec"):
            return  # a wrapper would be bound, and pass the instance on to a Mock that expects none
        self._patched[owner, name] = None
        if getattr(original, _MARK, (None, None))[:2] == (original, around):
            return

        def call(*args: Any, **kwargs: Any) -> Any:
            return around(original, *args, **kwargs)

        async def call_async(*args: Any, **kwargs: Any) -> Any:
            return await around(original, *args, **kwargs)

        wrapper = wraps(original)(call_async if inspect.iscoroutinefunction(around) else call)
        setattr(wrapper, _MARK, (wrapper, around, vars(owner).get(name)))
        setattr(owner, name, wrapper)

    def restore(self) -> None:
        """Remove the wrappers that are on top."""
        for owner, name in self._patched:
            current = vars(owner).get(name)
            wrapper, _, original = getattr(current, _MARK, (None, None, None))
            if current is None or wrapper is not current:
                continue
            if original is None:
                delattr(owner, name)
            else:
                setattr(owner, name, original)
        self._patched.clear()


@contextmanager
def patched_type(owner: type, methods: Mapping[str, Around]) -> Iterator[None]:
    """Wrap methods of a class that is written in C, for all instances, including those that exist already.

    Such a class rejects `setattr`, so its dictionary is changed directly. That does not affect operators and
    iteration, but it does affect `with`. An inner use replaces the wrappers of an outer one until it ends.
    """
    namespace = gc.get_referents(vars(owner))[0]
    for name in methods:
        if (owner, name) not in _native_methods:
            _native_methods[owner, name] = _NativeMethod(namespace[name])
    wrapped = {name: _native_methods[owner, name] for name in methods}
    outer = {name: (method.around, namespace[name]) for name, method in wrapped.items()}
    try:
        for name, method in wrapped.items():
            method.around, namespace[name] = methods[name], method.wrapper
        ctypes.pythonapi.PyType_Modified(ctypes.py_object(owner))
        yield
    finally:
        for name, method in wrapped.items():
            method.around, namespace[name] = outer[name]
        ctypes.pythonapi.PyType_Modified(ctypes.py_object(owner))


def native_method(owner: type, name: str) -> Any:
    """Return a method of a class that is written in C, without the wrapper of `patched_type`."""
    known = _native_methods.get((owner, name))
    return vars(owner)[name] if known is None else known.original


class _NativeMethod:
    def __init__(self, original: Callable[..., Any]) -> None:
        def wrapper(*args: Any, **kwargs: Any) -> Any:
            around = self.around
            return original(*args, **kwargs) if around is None else around(original, *args, **kwargs)

        self.original, self.wrapper = original, wrapper
        self.around: Around | None = None


_native_methods: Final[dict[tuple[type, str], _NativeMethod]] = {}
"""Never emptied: CPython caches methods without a reference, and a stop may interrupt `patched_type`."""


def unpatched(method: Any) -> Any:
    """Return what lies below the wrappers of `Patches`."""
    while hasattr(method, _MARK) and getattr(method, _MARK)[0] is method:
        method = method.__wrapped__
    return method


class ImportWatcher(MetaPathFinder):
    """Calls `on_import` for each of `modules` that is loaded now or later. It imports none of them."""

    def __init__(self, modules: Sequence[str], on_import: Callable[[ModuleType], None]) -> None:
        self._waiting = set(modules)
        self._modules = modules
        self._on_import = on_import

    def __enter__(self) -> None:
        self._waiting = {name for name in self._modules if sys.modules.get(name) is None}
        for name in self._modules:
            if name not in self._waiting:
                self._on_import(sys.modules[name])
        sys.meta_path.insert(0, self)

    def __exit__(self, *exc: object) -> None:
        if self in sys.meta_path:
            sys.meta_path.remove(self)

    def find_spec(self, fullname: str, path: object = None, target: object = None) -> ModuleSpec | None:  # noqa: ARG002
        """Find a watched module as usual, with a loader that reports it."""
        if fullname not in self._waiting:
            return None
        self._waiting.remove(fullname)
        try:
            spec = find_spec(fullname)
        finally:
            self._waiting.add(fullname)
        if spec is not None and spec.loader is not None:
            spec.loader = _ReportingLoader(spec.loader, self._report)
        return spec

    def _report(self, module: ModuleType) -> None:
        if self in sys.meta_path:
            self._on_import(module)


class _ReportingLoader(Loader):
    def __init__(self, loader: Loader, report: Callable[[ModuleType], None]) -> None:
        self._loader: Any = loader
        self._report = report

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loader, name)

    def exec_module(self, module: ModuleType) -> None:
        assert module.__spec__ is not None
        module.__loader__ = module.__spec__.loader = self._loader
        self._loader.exec_module(module)
        self._report(module)


@contextmanager
def hooked(function: FunctionType, around: Around) -> Iterator[None]:
    """Route every call of a function through `around`, which is async if the function is.

    The code of the function object is replaced, so the hook also sees calls through names that were imported
    earlier, bound methods and routing tables.
    """
    code = function.__code__
    original = FunctionType(code, function.__globals__, None, function.__defaults__, function.__closure__)
    original.__kwdefaults__ = function.__kwdefaults__
    original.__annotations__ = get_annotations(function, format=Format.FORWARDREF)
    vars(original).update(vars(function))

    def hook(*args: Any, **kwargs: Any) -> Any:
        return around(original, *args, **kwargs)

    template = _template(len(code.co_freevars), is_async=bool(code.co_flags & inspect.CO_COROUTINE))
    constants = tuple(hook if constant == _PLACEHOLDER else constant for constant in template.co_consts)
    function.__code__ = template.replace(co_consts=constants, co_name=code.co_name)
    vars(function).setdefault("__wrapped__", original)  # keeps the signature
    try:
        yield
    finally:
        function.__code__ = code
        # The garbage collector does not look into code objects. If `around` kept a traceback through the
        # hook, that cycle would never be freed. A coroutine that starts only now calls the original.
        around = operator.call
        if vars(function).get("__wrapped__") is original:
            del vars(function)["__wrapped__"]


@cache
def _template(cells: int, *, is_async: bool) -> CodeType:
    """Compile a function that calls a constant. A function's code must have as many cells as its closure."""
    names = "".join(f"cell_{index}, " for index in range(cells))
    source = (
        f"def outer({names}):\n"
        f"    {'async ' if is_async else ''}def hook(*args, **kwargs):\n"
        f"        if False: ({names})\n"
        f"        call = {_PLACEHOLDER!r}\n"
        f"        return {'await ' if is_async else ''}call(*args, **kwargs)\n"
    )
    code = compile(source, "<sagaproof>", "exec")
    for _ in range(2):
        code = next(constant for constant in code.co_consts if isinstance(constant, CodeType))
    return code
