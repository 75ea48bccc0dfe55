"""Keep a test's patches of the standard library from the calls that sagaproof makes for itself.

After `patch("os.getcwd")`, the user's code and every library get the mock. sagaproof gets the real function,
also if it reaches it through other functions of the standard library, as with `Path.cwd()`. The choice is
made when the attribute is looked up, and again when a replacement is called, because a module refers to its
own functions and to `open` without an attribute.

Only functions and classes are shielded. Data such as `os.environ` and `sys.stdout` is shared with the test.
Code that saves an attribute in order to restore it must read it with `getattr` or `vars`.
"""

import builtins
import inspect
import sys
from collections.abc import Callable
from sys import _getframe, stdlib_module_names
from types import CodeType, FrameType, ModuleType
from typing import Any, Final

from sagaproof._sandbox.call_sites import is_foreign

# The functions below must not call a built-in that they are shielding.
__builtins__ = dict(vars(builtins))  # type: ignore[assignment]


_OURS: Final = ("sagaproof._", "sagaproof_fakes.", "sagaproof.saga.redaction")
"""The rest of `sagaproof.saga` is code under test."""

_RUNS_CALLBACKS: Final = "asyncio.events"
"""A callback of an event loop works for whoever has scheduled it, and not for who runs the loop."""

_for_user: Final[set[CodeType]] = set()


def acts_for_user[Function: Callable[..., Any]](function: Function) -> Function:
    """Mark a function of sagaproof that does the user's work, and so gets the user's patches."""
    _for_user.add(function.__code__)
    return function


def _is_own_use(frame: FrameType | None, name: str) -> bool:
    """Whether sagaproof, and not the user's code, is behind this frame's use of `name`.

    Our function must name what it calls. One that passes a call on, as in `original(*args)`, does not.
    """
    if frame is None or name not in frame.f_code.co_names:
        return False
    callee = None
    while frame is not None:
        module = str(frame.f_globals.get("__name__"))
        if module.startswith(_OURS):
            code = frame.f_code
            return code not in _for_user and (callee is None or _names(code, callee.f_code))
        if module == _RUNS_CALLBACKS or not _is_standard(frame.f_globals):
            return False
        callee, frame = frame, frame.f_back
    return False


def _names(caller: CodeType, callee: CodeType) -> bool:
    """Whether the source of a function says that it calls another one, or the class of that."""
    is_special = callee.co_name.startswith("__") and callee.co_name.endswith("__")
    if is_special and callee.co_name not in {"__call__", "__init__", "__new__"}:
        return True  # syntax calls it, as `with lock:` or `{path: text}` does
    if callee.co_flags & inspect.CO_GENERATOR:
        return True  # a `with` or a `for` resumes it
    return any(part in caller.co_names for part in callee.co_qualname.split("."))


def _is_standard(names: dict[str, Any]) -> bool:
    """Whether these are the globals of a standard module, and not of a project's own `email`, say."""
    package = str(names.get("__name__")).partition(".")[0]
    return package in stdlib_module_names and _is_installed(names.get("__file__"))


def _is_installed(file: str | None) -> bool:
    if file not in _installed_files:
        _installed_files[file] = False  # `is_foreign` may itself use a patched function
        _installed_files[file] = is_foreign(str(file))
    return _installed_files[file]


_installed_files: Final[dict[str | None, bool]] = {None: True}


class _Switch:
    """Stands in a namespace for a `replacement`, and gives sagaproof what is `real`.

    `previous` is what the patch has replaced, which may be the replacement of an outer patch.
    """

    __slots__ = ("name", "previous", "real", "replacement")

    def __init__(self, name: str, previous: object, real: object, replacement: object) -> None:
        for slot, value in zip(self.__slots__, (name, previous, real, replacement), strict=True):
            object.__setattr__(self, slot, value)

    def choice_for(self, frame: FrameType | None) -> Any:
        return self.real if _is_own_use(frame, self.name) else self.replacement

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        __tracebackhide__ = True
        return self.choice_for(_getframe().f_back)(*args, **kwargs)

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        return _bound(self.choice_for(_getframe().f_back), instance, owner)

    def __getattr__(self, name: str) -> Any:
        return getattr(self.replacement, name)

    def __setattr__(self, name: str, value: object) -> None:
        setattr(self.replacement, name, value)


_switches: Final[dict[tuple[int, str], list[_Switch]]] = {}
"""The patches of each attribute of a module, by the module's id, from the outermost to the innermost."""


class _PatchedModule(ModuleType):
    """The class of a standard module for as long as it has a patch."""

    def __getattribute__(self, name: str) -> Any:
        value = super().__getattribute__(name)
        if type(value) is _Switch:
            return value.choice_for(_getframe().f_back)
        for switch in _switches.get((id(self), name), ()):
            if switch.replacement is value:
                return switch.choice_for(_getframe().f_back)
        return value

    def __setattr__(self, name: str, value: object) -> None:
        switches, plain = _switches.get((id(self), name), []), without_switch(value)
        undone = [at for at, switch in enumerate(switches) if switch.previous is plain]
        if undone:
            del switches[undone[-1] :]
        if switches and switches[-1].replacement is plain:
            value = _stored(switches[-1])
        super().__setattr__(name, value)
        if not switches:
            _switches.pop((id(self), name), None)
            if all(module != id(self) for module, _ in list(_switches)):
                super().__setattr__("__class__", ModuleType)


def shield(holder: object, name: str, previous: object) -> None:
    """Keep the patch that has just replaced `previous` as `holder.name` from sagaproof's own calls."""
    if not _is_of_standard_library(holder) or name not in getattr(holder, "__dict__", ()):
        return
    replacement, real = vars(holder)[name], _real(holder, name, previous)
    is_code = callable(real) or isinstance(real, classmethod)
    is_new = replacement is not real and type(replacement) is not _Switch and not is_patched(holder, name)
    if not is_code or not is_new or hasattr(type(replacement), "__set__"):
        return
    switch = _Switch(name, without_switch(previous), real, replacement)
    if isinstance(holder, type):
        setattr(holder, name, switch)
        return
    if _is_mock(replacement):
        _switch_calls_of(type(replacement), name, real)
    vars(holder)[name] = _stored(switch)
    if is_plain_module(holder):
        _switches.setdefault((id(holder), name), []).append(switch)
        ModuleType.__setattr__(holder, "__class__", _PatchedModule)


def is_plain_module(value: object) -> bool:
    """Whether this is a module, patched or not, and no lazy one with a class of its own."""
    return type(value) in {ModuleType, _PatchedModule}


def is_patched(module: object, name: str) -> bool:
    """Whether this attribute of a standard module now is the patch of a test."""
    value = without_switch(vars(module).get(name))
    return any(switch.replacement is value for switch in _switches.get((id(module), name), ()))


def without_switch(value: object) -> Any:
    """Return what the test has patched in, given a value that was read directly from a namespace."""
    return value.replacement if type(value) is _Switch else value


def _real(holder: object, name: str, previous: object) -> object:
    """Return what lies below all patches."""
    if type(previous) is _Switch:
        return previous.real
    if not isinstance(holder, type) and previous is inspect.getattr_static(type(holder), name, None):
        return _bound(previous, holder, type(holder))  # a method, as in `os.environ.get`
    outer = _switches.get((id(holder), name), ())
    return next((switch.real for switch in outer if switch.replacement is previous), previous)


def _bound(member: object, instance: object, owner: type | None) -> Any:
    bind = getattr(type(member), "__get__", None)
    return member if bind is None else bind(member, instance, owner)


def _stored(switch: _Switch) -> object:
    """Return what a module holds. A mock or a class stays itself, for `open is mock` and `isinstance`."""
    is_kept = _is_mock(switch.replacement) or isinstance(switch.replacement, type)
    return switch.replacement if is_kept or not callable(switch.replacement) else switch


def _is_mock(value: object) -> bool:
    return hasattr(type(value), "mock_add_spec") and callable(value)


def _switch_calls_of(kind: Any, name: str, real: object) -> None:
    """Change the class of a Mock, which no other Mock has. One Mock may replace several functions."""
    if "sagaproof_reals" in vars(kind):
        kind.sagaproof_reals[name] = real
        return

    def call(mock: Any, /, *args: Any, **kwargs: Any) -> Any:
        __tracebackhide__ = True
        for known_name, function in kind.sagaproof_reals.items():
            if _is_own_use(_getframe().f_back, known_name):
                return function(*args, **kwargs)
        return super(kind, mock).__call__(*args, **kwargs)

    kind.sagaproof_reals, kind.__call__ = {name: real}, call


def _is_of_standard_library(holder: object) -> bool:
    """Whether this is a standard module, one of its classes, or one of its objects, such as `os.environ`."""
    if issubclass(type(holder), ModuleType):
        return _is_standard(vars(holder))
    kind = holder if issubclass(type(holder), type) else type(holder)
    names = getattr(sys.modules.get(kind.__module__), "__dict__", {})
    return _is_standard(names) and any(value is holder for value in list(names.values()))
