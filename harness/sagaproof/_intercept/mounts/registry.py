"""The fakes that a test or a run has mounted."""

from collections.abc import Iterator, Sequence
from types import ModuleType
from typing import Final

lazy import respx

from sagaproof._model.event import InvariantFailed
from sagaproof._rest.fake import RestFake
from sagaproof._wire.hosts import Found
from sagaproof._wire.messages import Request
from sagaproof._wire.observed import ObservedSystem
from sagaproof._wire.vendor import VendorDialect
from sagaproof._world.default_operations import LOOKUP
from sagaproof._world.system import System, dialect_of
from sagaproof._world.world import World
from sagaproof.errors import UsageError, suggest
lazy from sagaproof._intercept.mounts.exchange import Exchange
lazy from sagaproof._intercept.mounts.routes import Mount

OVERRIDE_GAP: Final = "overridden routes"


class Mounts:
    """The mounts of one world. They end with the run, or earlier with their router."""

    def __init__(self, world: World) -> None:
        self.by_name: dict[str, Mount] = {}
        self.has_begun = False
        self._world = world

    def add(self, router: object, fakes: Sequence[object], *, has_faults: bool) -> None:
        """Mount fakes, or by default all that speak HTTP. Raises `UsageError` before it changes anything."""
        if not isinstance(router, respx.Router):
            shown = f"the module {router.__name__}" if isinstance(router, ModuleType) else f"{router!r:.80}"
            raise UsageError(
                f"world.mount was given {shown}, which is not a respx router",
                advice="Pass the fixture respx_mock, respx.mock, or the result of respx.mock(...) first, and "
                "then the fakes.",
            )
        if not self.has_begun:
            raise UsageError(
                "world.mount is not available outside a run",
                advice="Call it in the test, or in a function-scoped fixture that allow_fixtures= does not "
                "share.",
            )
        chosen = dict.fromkeys(map(self._fake, fakes)) or self._all_fakes()
        mounts = [Mount(router, fake, has_faults=has_faults) for fake in chosen]
        for mount in mounts:
            if self._installed(mount.fake.name) is not None:
                raise UsageError(
                    f"{mount.fake.name!r} is already mounted",
                    advice="Mount each fake once. Without names, world.mount(router) mounts all of them.",
                )
            mount.require_free_names()
        for mount in mounts:
            mount.install()
            self.by_name[mount.fake.name] = mount

    def _fake(self, given: object) -> System:
        systems = self._world.systems
        fake = systems.get(given) if isinstance(given, str) else given
        if not isinstance(fake, System) or systems.get(fake.name) is not fake:
            names = [name for name, system in systems.items() if _speaks_http(system)]
            raise UsageError(
                f"world.mount was given {given!r:.80}, which is not a fake of this world",
                advice="Pass world.NAME or its name. To add a fake, list it in systems, in [tool.sagaproof] "
                f"or @explore. {suggest(str(given), names)}".rstrip(),
            )
        if isinstance(fake, ObservedSystem):
            raise UsageError(
                f"{fake.name!r} is an observed service, and not a fake",
                advice="Do not mount it. Your own mock or routes respond to it.",
            )
        if not _speaks_http(fake):
            raise UsageError(
                f"{fake.name!r} has no HTTP API, so it cannot be mounted",
                advice=f"Assert on world.{fake.name} instead. A fake needs a dialect for HTTP, or operations "
                "with route=.",
            )
        return fake

    def _all_fakes(self) -> list[System]:
        fakes = list(filter(_speaks_http, self._world.systems.values()))
        if not fakes:
            raise UsageError(
                "this world has no fake with an HTTP API to mount",
                advice="List one in systems, in [tool.sagaproof] or @explore.",
            )
        return fakes

    def _installed(self, name: str) -> Mount | None:
        mount = self.by_name.get(name)
        return mount if mount is not None and mount.is_installed else None

    def exchange(self, found: object, request: Request) -> Exchange | None:
        """Return the exchange for a request, if the system that it has `found` is mounted."""
        if not isinstance(found, Found) or (mount := self._installed(found.system.name)) is None:
            return None
        return Exchange(mount, found, request)

    def overrides(self) -> Iterator[tuple[str, bool]]:
        """Yield for each overridden route the gap that it names no operation, and whether that is disproved.

        A REST fake accepts any name, so a misspelled one shows only in that no request ever declares it.
        """
        for mount in self.by_name.values():
            for name in mount.overridden():
                gap = (
                    f"the route {name} is overridden, but no request was that operation. Correct its name, "
                    "such as create_ticket for POST /tickets, or remove the override"
                )
                yield gap, name in self._world.operations

    def broken_invariants(self) -> Iterator[str]:
        """Describe each invariant of a mounted fake that a call has broken, or that is broken now."""
        for event in self._world.log:
            if isinstance(event, InvariantFailed) and event.system in self.by_name:
                yield f"{event.system}.{event.invariant}: {event.detail}"
        for system, mount in self.by_name.items():
            for name, detail in mount.fake.broken():
                yield f"{system}.{name}: {detail}"

    def clear(self) -> None:
        """End all mounts."""
        for mount in self.by_name.values():
            mount.uninstall()
        self.by_name.clear()


def _speaks_http(system: System) -> bool:
    dialect = dialect_of(system)
    if isinstance(dialect, VendorDialect):
        return not dialect.is_smtp
    routed = {name for name, known in system.declarations().items() if known.route}
    return isinstance(system, RestFake) or bool(routed - {LOOKUP})  # the built-in lookup always has a route
