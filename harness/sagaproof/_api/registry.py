"""Load the systems, scenarios and planted bugs that packages register as entry points."""

import sys
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import lru_cache
from importlib import import_module
from importlib.metadata import EntryPoint, entry_points
from pathlib import Path
from typing import Any

from sagaproof._intercept.databases.declaration import DatabaseSpec
from sagaproof._intercept.databases.system import Database
from sagaproof._rest.declaration import RestService
from sagaproof._rest.fake import RestFake
from sagaproof._search.scenario import Scenario
from sagaproof._wire.declarations import ObservedService
from sagaproof._wire.observed import ObservedSystem
from sagaproof._wire.undos_elsewhere import services_for_undos
from sagaproof._wire.vendor import DialectSpec, VendorDialect, set_dialect
from sagaproof._world.system import System
from sagaproof.errors import UsageError, suggest
lazy from sagaproof._rest.dialect import rest_system


@dataclass(frozen=True, slots=True)
class Planted:
    """A saga with a known bug, which `sagaproof selfcheck` must find, or a correct one as a control.

    Attributes:
        id: The unique identifier, such as "M22".
        bug: The class of the bug.
        story: A description of the mistake.
        scenario: The saga. None if the bug is `deferred`.
        expect: Slugs of which at least one must be reported: checks, harness errors such as
            `not-deterministic`, or `undo-never-run` for a compensation that was never tried. Empty for a
            control, of which every plan is run and none may have a finding.
        faults: The maximum number of faults per run.
        families: Use only these fault families.
        deferred: The reason why the bug cannot be expressed yet.
    """

    id: str
    bug: str
    story: str
    scenario: Scenario | None = None
    expect: tuple[str, ...] = ()
    faults: int = 1
    families: tuple[str, ...] = ()
    deferred: str = ""

    def __post_init__(self) -> None:
        if (self.scenario is None) != bool(self.deferred):
            raise UsageError(
                f"planted bug {self.id} needs a scenario, or a reason why it has none",
                advice="Give scenario= or deferred=, not both.",
            )

    @property
    def is_control(self) -> bool:
        """Whether this is a correct saga, on which no check may be violated."""
        return not self.expect and not self.deferred


SYSTEMS = "sagaproof.systems"
DIALECTS = "sagaproof.dialects"
SCENARIOS = "sagaproof.scenarios"
PLANTED = "sagaproof.planted"

_NATIVE = "native"

type SystemSpec = "str | type[System] | System | ObservedService | RestService | DatabaseSpec"
"""A registered name, a `module:Class`, a class, an instance, or a declared service or database."""


def systems(
    specs: Iterable[SystemSpec] | None = None,
    dialects: Mapping[str, DialectSpec] = frozendict(),
    default_dialects: Mapping[str, DialectSpec] = frozendict(),
) -> dict[str, System]:
    """Return a system for each spec, by name. The default is every registered system.

    A registered system that `dialects` names is added if the specs lack it. `default_dialects` adds none.

    Raises `UsageError` for an unregistered name, an entry point that cannot be loaded, or a duplicate name.
    """
    found: dict[str, System] = {}
    for spec in _entry_points(SYSTEMS) if specs is None else specs:
        system = _system(spec)
        if system.name in found:
            raise UsageError(
                f"two systems are named {system.name!r}",
                advice="Give one of them another name; observed(), rest() and database() take name=.",
            )
        found[system.name] = system
    found |= services_for_undos(found)
    given: object = dialects
    if not isinstance(given, Mapping):
        raise UsageError(
            f"dialects={given!r} is not a mapping", advice='Name the system: {"billing": "stripe"}.'
        )
    for name in (*dialects, *(default_dialects if specs is None else ())):
        if name not in found and name not in _entry_points(SYSTEMS):
            known = {*found, *_entry_points(SYSTEMS)}
            raise UsageError(f"dialects names {name!r}, which is not a system", advice=suggest(name, known))
        found[name] = found.get(name) or _system(name)
    for name, system in found.items():
        if isinstance(system, RestFake):
            if name in dialects:
                raise UsageError(
                    f"dialects names {name!r}, which is a rest() service",
                    advice="Pass another name= to rest().",
                )
            continue
        is_fake = not isinstance(system, ObservedSystem | Database)
        wanted = dialects.get(name, default_dialects.get(name, _NATIVE) if is_fake else _NATIVE)
        set_dialect(system, _dialect(wanted), is_expected=name in dialects)
    return found


def dialects() -> dict[str, type[VendorDialect[Any]]]:
    """Return the registered dialects by name."""
    return {name: kind for name in _entry_points(DIALECTS) if (kind := _dialect(name)) is not None}


def _dialect(spec: DialectSpec) -> type[VendorDialect[Any]] | None:
    if spec == _NATIVE:
        return None
    made: Any = spec
    if isinstance(spec, str) and ":" in spec:
        made = _from_module(spec, "dialect")
    elif isinstance(spec, str):
        points = _entry_points(DIALECTS)
        if spec not in points:
            raise UsageError(
                f"no dialect is registered as {spec!r}", advice=suggest(spec, [*points, _NATIVE])
            )
        made = _load(points[spec])
    if not (isinstance(made, type) and issubclass(made, VendorDialect)):
        raise UsageError(
            f"{made!r} is not a dialect",
            advice='Give one name, such as "stripe", or a subclass of sagaproof.dialects.Dialect.',
        )
    return made


def _system(spec: SystemSpec) -> System:
    if isinstance(spec, System):
        return spec
    made: Any = spec
    where = repr(spec)
    if isinstance(spec, str) and ":" in spec:
        made = _from_module(spec)
    elif isinstance(spec, str):
        points = _entry_points(SYSTEMS)
        if spec not in points:
            raise UsageError(f"no system is registered as {spec!r}", advice=suggest(spec, points))
        made, where = _load(points[spec]), f"entry point {points[spec].value!r}"
    system = made() if isinstance(made, type) and issubclass(made, System) else made
    if isinstance(made, ObservedService):
        system = ObservedSystem(made)
    elif isinstance(made, RestService):
        system = rest_system(made)
    elif isinstance(made, DatabaseSpec):
        system = Database(made)
    if not isinstance(system, System):
        raise UsageError(
            f"{where} is {made!r}, which is not a System",
            advice="Name a subclass of sagaproof.System, or use observed(), rest() or database().",
        )
    if isinstance(spec, str) and ":" not in spec and system.name != spec:
        raise UsageError(
            f"the system registered as {spec!r} has the name {system.name!r}",
            where=where,
            advice="Register it under its own name.",
        )
    return system


def _from_module(spec: str, what: str = "system") -> Any:
    module, _, name = spec.partition(":")
    try:
        return getattr(import_module(module), name)
    except (ImportError, AttributeError, ValueError) as error:
        raise UsageError(
            f"{what} {spec!r} cannot be loaded: {error}", advice="Write it as module:Class."
        ) from error


def scenarios() -> dict[str, Scenario]:
    """Return the registered scenarios by name. Raises `UsageError` if one is invalid."""
    return _registered(SCENARIOS, Scenario, "scenarios", "name")


def scenario(name: str) -> Scenario:
    """Return a registered scenario. Raises `UsageError` with a suggestion if there is none."""
    known = scenarios()
    if name not in known:
        raise UsageError(f"there is no scenario {name!r}", advice=suggest(name, known))
    return known[name]


def planted(names: Iterable[str] = ()) -> list[Planted]:
    """Return the planted bugs with these ids, or all, sorted by id. Raises `UsageError`."""
    known = _registered(PLANTED, Planted, "planted bugs", "id")
    for name in names:
        if name not in known:
            raise UsageError(f"there is no planted bug {name!r}", advice=suggest(name, known))
    return [known[name] for name in sorted(names or known)]


def _registered[Kind: (Planted, Scenario)](
    group: str, kind: type[Kind], noun: str, key: str
) -> dict[str, Kind]:
    """Return the values of a group of entry points, sorted by their attribute `key`."""
    found: dict[str, Kind] = {}
    for point in _entry_points(group).values():
        for one in _load_values(point, kind):
            if (name := getattr(one, key)) in found:
                raise UsageError(
                    f"two {noun} are named {name!r}",
                    where=f"entry point {point.value!r}",
                    advice=f"Give one of them another {key}.",
                )
            found[name] = one
    return dict(sorted(found.items()))


def _load_values[Registered: (Planted, Scenario)](
    point: EntryPoint, kind: type[Registered]
) -> list[Registered]:
    """Load an entry point that names a value, a list of values, or a function that returns either."""
    loaded = _load(point)
    if callable(loaded) and not isinstance(loaded, kind):
        loaded = loaded()
    found = [loaded] if isinstance(loaded, kind) else loaded
    if not isinstance(found, list | tuple) or not all(isinstance(one, kind) for one in found):
        raise UsageError(
            f"entry point {point.name} = {point.value!r} provides {loaded!r}",
            advice=f"Point it at a {kind.__name__}, a list of them, or a function that returns either.",
        )
    return list(found)


def _entry_points(group: str) -> dict[str, EntryPoint]:
    found: dict[str, EntryPoint] = {}
    for point in _installed(group):
        known = found.setdefault(point.name, point)
        if known.value != point.value:
            raise UsageError(
                f"{point.name!r} is registered twice in {group}: as {known.value} and as {point.value}",
                advice="Uninstall one of the two packages.",
            )
    return dict(sorted(found.items()))


def _installed(group: str) -> Iterable[EntryPoint]:
    """Return a group's entry points. A scan reads every package, so it is reused until `sys.path` changes."""
    return _scan(group, tuple((folder, _modified(folder)) for folder in sys.path))


@lru_cache(maxsize=8)
def _scan(group: str, _path: object) -> Iterable[EntryPoint]:
    return entry_points(group=group)


def _modified(folder: str) -> int | None:
    """Return the modification time of a folder, which changes when a package is installed into it."""
    try:
        return Path(folder).stat().st_mtime_ns
    except OSError:
        return None


def _load(point: EntryPoint) -> Any:
    try:
        return point.load()
    except Exception as error:  # importing third-party code may raise anything
        package = point.dist.name if point.dist is not None else "a package"
        raise UsageError(
            f"entry point {point.name} = {point.value!r} of {package} cannot be loaded: "
            f"{type(error).__name__}: {error}",
            advice=f"Fix or reinstall {package}.",
        ) from error
