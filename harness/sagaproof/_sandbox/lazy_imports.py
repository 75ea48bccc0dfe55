"""Resolve the `lazy import` statements of the user's modules before the first run.

Otherwise the first run that needs a name would import it, and differ from its own replay. The code that reads
the user's globals, as for the classes in an `except` clause, would also find a placeholder until then.
"""

import weakref
from contextlib import suppress
from types import LazyImportType, ModuleType
from typing import Final

from sagaproof._sandbox.call_sites import is_foreign
from sagaproof._sandbox.time_imports import held_by, is_module, modules_to_examine

_BUNDLED: Final = ("sagaproof_fakes", "sagaproof_scenarios")
"""In an editable install, these are outside site-packages too."""

_examined: Final[dict[str, weakref.ref[ModuleType]]] = {}
"""A module's imports are bound when it is loaded. Each campaign would look at thousands of modules again."""


def resolve_users_imports() -> None:
    """Resolve the lazy names in the user's loaded modules, and in those that this loads."""
    while new := {name: module for name, module in modules_to_examine().items() if _is_new(name, module)}:
        for name, module in new.items():
            _examined[name] = weakref.ref(module)
            names = held_by(module)
            file = names.get("__file__")
            if isinstance(file, str) and not is_foreign(file) and not name.startswith(_BUNDLED):
                lazy_names = [key for key, one in names.copy().items() if type(one) is LazyImportType]
                names.update({key: resolved(names[key]) for key in lazy_names})


def resolved(value: object) -> object:
    """Return what a value from a module's namespace stands for. An import that fails stays lazy."""
    if type(value) is LazyImportType:
        with suppress(Exception):  # it fails again where the user's code needs it, if anywhere
            return value.resolve()
    return value


def _is_new(name: str, module: object) -> bool:
    return (name not in _examined or _examined[name]() is not module) and is_module(module)
