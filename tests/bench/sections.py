"""The sections of the benchmark, and the table of docs/results.md that each one fills.

A section is a module with two functions. `measure()` returns figures that JSON can store. Its defaults are
the sizes that docs/results.md states, so change both together. `rows(figures)` returns rows of the table.
"""

from importlib import import_module

TABLES = {
    "detection": ("levels", "strategies", "controls"),
    "overhead": ("floor", "rest-fake", "existing-tests", "machine", "start", "plugin", "runtime"),
    "growth": ("growth",),
    "peers": ("peers",),
    "kills": ("kills",),
}
SECTIONS = tuple(name for names in TABLES.values() for name in names)


def module_of(section):
    name = "peers.compare" if section == "peers" else section.replace("-", "_")
    return import_module(f"tests.bench.{name}")


def measure(section):
    return module_of(section).measure()
