"""Compile the declarations of a vendor's dialect into operations and routes."""

import functools
import keyword
import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any, Final, NamedTuple

from sagaproof._model.fault_table import FAULTS
from sagaproof._model.operation import Vendor
from sagaproof._signatures import signature_of
from sagaproof._wire.declarations import Route
from sagaproof._world.operation import Declared, declared, operation, route_of
from sagaproof._world.system import System, dialect_of
from sagaproof.errors import UsageError, suggest

_WORD_START: Final = re.compile(r"(?<=[a-z])(?=[A-Z])")

PROCESS_FAULTS: Final = frozenset(
    name
    for name, fault in FAULTS.items()
    if fault.family in {"activity", "cancel", "clock", "crash", "pause"}
)
"""The faults of the saga's own process, which do not depend on the vendor."""


def variant(
    method: Callable[..., Any], *, fixed: Mapping[str, Any] | None = None, **options: Any
) -> Callable[..., Any]:
    """Declare another operation that runs the same method. The options are those of `@operation`.

    Use it for a route whose effect depends on the request, and select the operation in `choose`. `fixed`
    are arguments of the method that no request can set.
    """

    @functools.wraps(method)
    def call(self: Any, **args: Any) -> Any:
        return getattr(self, method.__name__)(**args, **(fixed or {}))

    signature = signature_of(method)
    kept = [one for one in signature.parameters.values() if one.name not in (fixed or {})]
    call.__signature__ = signature.replace(parameters=kept)  # type: ignore[attr-defined]
    return operation(**options)(call)


class Api(NamedTuple):
    """The operations of a dialect by name, and its routes by HTTP method, the most specific first."""

    operations: dict[str, Declared]
    routes: dict[str, list[tuple[Route, Declared]]]
    methods: frozenset[str]


@functools.lru_cache(maxsize=64)
def api_of(kind: Any, system: str) -> Api:
    """Return the API that a dialect class declares for a system. Raises `UsageError`."""
    stored: dict[str, set[str]] = {}
    for base in kind.__mro__:
        for route, names in vars(base).get("stored", {}).items():
            stored.setdefault(route, set()).update(
                map(parameter_name, [names] if isinstance(names, str) else names)
            )
    found, invariants = declared(kind, system, undoes_by_key=False)
    if invariants:
        raise UsageError(
            f"{kind.__name__}.{invariants[0]} is an invariant of a dialect, and would never be checked",
            advice=f"Move it to a subclass of the fake {system}, and pass that in systems=.",
        )
    # A subclass may have redeclared an operation of its base, with other names in its route.
    all_routes = {route_of(member) for base in kind.__mro__ for member in vars(base).values()}
    for route in stored.keys() - {"*", *all_routes}:
        raise UsageError(
            f"stored of {kind.__name__} names {route!r}, which is not one of its routes",
            advice=suggest(route, {one.route for one in found.values()}),
        )
    for name in kind.faults - FAULTS.keys():
        raise UsageError(f"faults of {kind.__name__} names {name!r}", advice=suggest(name, FAULTS))
    operations = {name: _translated(kind, one, stored) for name, one in found.items()}

    def precedence(name: str) -> tuple[bool, int]:
        # A variant is reached through `choose`, from the operation whose method it runs.
        is_variant = found[name].fn.__name__ != name
        return is_variant, _depth(kind, name)

    by_route: dict[str, Declared] = {}
    latest_first = list(operations)[::-1]  # the sort is stable, so this order breaks ties
    for name in sorted(latest_first, key=precedence):
        if operations[name].route:
            by_route.setdefault(operations[name].route, operations[name])
    routes: dict[str, list[tuple[Route, Declared]]] = {}
    for parsed in sorted(map(Route.parse, by_route), key=lambda one: len(one.parameters)):
        routes.setdefault(parsed.method, []).append((parsed, by_route[str(parsed)]))
    return Api(operations, routes, frozenset(one.fn.__name__ for one in found.values()))


def _depth(kind: type, name: str) -> int:
    """Return how far up a class's bases an attribute is defined."""
    return next(depth for depth, base in enumerate(kind.__mro__) if name in vars(base))


def _translated(kind: Any, known: Declared, stored: Mapping[str, set[str]]) -> Declared:
    """Return a declaration whose function takes the fake, with the vendor's keys, faults and parameters."""
    described = known.operation
    faults, rejection, part_of = kind.failures(described.name)
    own, common = stored.get(known.route, set()), stored.get("*", set())
    unused = (common if known.takes_more else own | common) - known.types.keys()
    # An operation that a subclass has redeclared has a compensation of its own.
    is_redeclared = _depth(kind, described.name) < _depth(kind, "undo_parts")
    undo_parts = () if is_redeclared else kind.undo_parts.get(described.name, ())

    def method(dialect: Any, /, **args: Any) -> Any:
        return known.fn(dialect, **{name: value for name, value in args.items() if name not in unused})

    def run(fake: System, /, **args: Any) -> Any:
        dialect: Any = dialect_of(fake)
        return dialect.call(method, args)

    return replace(
        known,
        fn=run,
        types={**dict.fromkeys(own | common, ()), **known.types},
        takes_more=False,
        operation=replace(
            described,
            keyed=described.keyed and kind.key_header is not None,
            undo_parts=undo_parts,
            traits=described.traits - ({"meddled"} - dict(described.meanwhile).keys()),
            vendor=Vendor(kind.vendor, faults | PROCESS_FAULTS, rejection, part_of, known.route),
        ),
    )


@functools.lru_cache(maxsize=1024)
def parameter_name(name: str) -> str:
    """Return the name of a parameter in Python: `id_property` for `idProperty`, `from_` for `from`."""
    name = _WORD_START.sub("_", name).lower().replace("-", "_")
    return f"{name}_" if keyword.iskeyword(name) else name
