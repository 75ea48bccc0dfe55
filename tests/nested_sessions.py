"""Keep the libraries that a nested pytest session has imported, which pytester would unload.

A library must not be imported twice. For example, `celery.Task` keeps the class from the first import of
`celery.app.task`, so a task from a second import is no instance of it.
"""

import sys
from pathlib import Path

from _pytest.pytester import SysModulesSnapshot

INSTALLED_ROOTS = (sys.prefix, sys.base_prefix, Path(__file__).parents[1])

_restore_modules = SysModulesSnapshot.restore


def is_installed(name, modules):
    """Return whether a module belongs to Python, a library or this repository."""
    attributes = getattr(modules.get(name), "__dict__", {})  # bypasses the `__getattr__` of a lazy module
    package = name.rpartition(".")[0]
    location = attributes.get("__file__")
    if location is None and package:
        return is_installed(package, modules)  # for example `six.moves`
    if location is None:
        location = next(iter(attributes.get("__path__", ())), None)  # a namespace package, such as `google`
    if location is None:
        return name in sys.builtin_module_names
    return any(Path(location).is_relative_to(root) for root in INSTALLED_ROOTS)


def unload_only_the_project(snapshot):
    """Replace `SysModulesSnapshot.restore`."""
    modules = sys.modules.copy()
    _restore_modules(snapshot)
    for name, module in modules.items():
        if name not in sys.modules and is_installed(name, modules):
            sys.modules[name] = module
