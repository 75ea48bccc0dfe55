"""Resolve the `lazy import` statements of the user's modules before the first run.

Otherwise the first run that needs a name would import it, and differ from its own replay. The code that reads
the user's globals, as for the classes in an `except` clause, would also find a placeholder until then.
"""

import sys
from contextlib import suppress
from types import LazyImportType

from sagaproof._sandbox.call_sites import is_foreign
from sagaproof._sandbox.time_imports import held_by, is_module


def resolve_users_imports() -> None:
    """Resolve the lazy names in the user's loaded modules, and in those that this loads."""
    seen: set[str] = set()
    while new := [name for name in sys.modules.copy() if name not in seen]:
        seen.update(new)
        for module in filter(is_module, map(sys.modules.get, new)):
            names = held_by(module)
            if (
                isinstance(file := names.get("__file__"), str)
                and not is_foreign(file)
                and not _is_bundled(names)
            ):
                names.update({name: resolved(one) for name, one in names.copy().items() if _is_lazy(one)})


def resolved(value: object) -> object:
    """Return what a value from a module's namespace stands for. An import that fails stays lazy."""
    if type(value) is LazyImportType:
        with suppress(Exception):  # it fails again where the user's code needs it, if anywhere
            return value.resolve()
    return value


def _is_lazy(value: object) -> bool:
    return type(value) is LazyImportType


def _is_bundled(names: dict[str, object]) -> bool:
    """In an editable install, our fakes and scenarios are outside site-packages too."""
    return str(names.get("__name__")).startswith(("sagaproof_fakes", "sagaproof_scenarios"))
