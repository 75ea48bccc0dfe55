"""Connect each write that has `undo_on=` to the service that receives its undo."""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from sagaproof._wire.declarations import ObservedService, Route, Write
from sagaproof._wire.observed import ObservedSystem
from sagaproof._world.system import System
from sagaproof.errors import UsageError


def services_for_undos(systems: Mapping[str, System]) -> dict[str, ObservedSystem]:
    """Tell each service which of its routes undo the steps of others. Return those that `systems` lacks."""
    services = {name: one for name, one in systems.items() if isinstance(one, ObservedSystem)}
    added: dict[str, ObservedSystem] = {}
    for owner in list(services.values()):
        writes = []
        for write in owner.spec.writes:
            if write.undo_on is None:
                writes.append(write)
                continue
            server = next((one for one in services.values() if _is_same(one.spec, write.undo_on)), None)
            if server is None:
                server = ObservedSystem(replace(write.undo_on, lent=()))
                if server.name in systems or server.name in added:
                    raise _error(owner, write, f"another service than the one that is named {server.name!r}")
                services[server.name] = added[server.name] = server
            writes.append(_lend(server, owner, write))
        if any(write.undo_on for write in writes):
            owner.declare(replace(owner.spec, writes=tuple(writes)))
    return added


def _is_same(one: ObservedService, other: ObservedService) -> bool:
    if one.fixture is not None or other.fixture is not None:
        # `undo_on="network"` names the argument of the test that `fixture="network"` fills.
        return (one.fixture or _text_of(one)) == (other.fixture or _text_of(other))
    return one.target is other.target or (_text_of(one) is not None and _text_of(one) == _text_of(other))


def _text_of(spec: ObservedService) -> str | None:
    return spec.target if isinstance(spec.target, str) else None


def _lend(server: ObservedSystem, owner: ObservedSystem, write: Write) -> Write:
    """Give a server the undos of another service's write, and return that write as its owner declares it."""
    if server is owner:
        raise _error(owner, write, "its own service", "Remove undo_on=.")
    routes = list(_plain_undos(write))
    for route in routes:
        if route in server.spec.own_routes and (route, owner.name) not in server.spec.lent:
            advice = (
                "A call undoes the steps of one service only. If this write goes away with an object of the "
                'other, declare it with effect="convergent" and no undo.'
            )
            raise _error(owner, write, f"{server.name!r}, where {str(route)!r} is declared already", advice)
    lent = dict.fromkeys([*server.spec.lent, *((route, owner.name) for route in routes)])
    server.declare(replace(server.spec, lent=tuple(lent)))
    return replace(write, undos=tuple(route.through(server.name) for route in routes), undo_on=server.spec)


def _plain_undos(write: Write) -> Iterator[Route]:
    return (Route.parse(str(route)) for route in write.undos)


def _error(owner: ObservedSystem, write: Write, what: str, advice: str = "") -> UsageError:
    return UsageError(
        f"undo_on= of write({str(write.route)!r}) is {what}",
        where=f"observed service {owner.name!r}",
        advice=advice or "Pass the result of observed(), with another name=.",
    )
