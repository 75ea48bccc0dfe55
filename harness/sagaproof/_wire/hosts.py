"""Map a host, port and path prefix to a system and its dialect."""

from collections.abc import Iterable, Mapping
from fnmatch import fnmatchcase
from functools import lru_cache
from typing import Any, Final, NamedTuple
from urllib.parse import urlsplit

from sagaproof._wire.arguments import InvalidRequest
from sagaproof._wire.dialect import Dialect
from sagaproof._wire.messages import SMTP, Target
from sagaproof._wire.routes import NativeDialect
from sagaproof._wire.vendor import VendorDialect
from sagaproof._world.system import System, dialect_of
from sagaproof.errors import HostClash, UsageError, suggest

_USUAL_PORTS: Final = {80, 443}
_PATHS_MAX: Final = 4096


class Found(NamedTuple):
    """The system that a request reaches, its dialect, and the path below its prefix."""

    system: System
    dialect: Dialect
    path: str


class _Place(NamedTuple):
    """Where a system is found. `port` None is any port; `prefix` is empty or begins with a slash."""

    port: int | None
    prefix: str
    system: System
    dialect: Dialect


class Hosts:
    """The places of all systems: their own `hosts`, or those that `overrides` gives for their names.

    A host is written with or without scheme, port and path prefix: `billing.acme.test`,
    `https://acme.test/billing`, `localhost:8001`. The longest prefix that fits wins. Raises `HostClash`
    if two systems have the same place, `UsageError` for a host that cannot be read or a system that is
    not there.

    The hosts of a vendor's dialect are globs, and over HTTP they match only the usual ports.
    """

    def __init__(
        self, systems: Mapping[str, System], overrides: Mapping[str, Iterable[str]] | None = None
    ) -> None:
        overrides = dict(overrides or {})
        for name in overrides:
            if name not in systems:
                raise UsageError(
                    f"hosts are given for {name!r}, which is not a system", advice=suggest(name, systems)
                )
        self._places: dict[str, list[_Place]] = {}
        self._smtp_places: dict[str, list[_Place]] = {}
        self._vendors: list[tuple[System, VendorDialect[Any]]] = []
        for name, system in systems.items():
            given = overrides.get(name, system.hosts)
            written = (given,) if isinstance(given, str) else tuple(given)
            vendor = dialect_of(system)
            if isinstance(vendor, VendorDialect) and name not in overrides:
                self._vendors.append((system, vendor))
            elif written:
                dialect = vendor if isinstance(vendor, VendorDialect) else NativeDialect(system)
                self._add(system, dialect, written)
        for places in (*self._places.values(), *self._smtp_places.values()):
            places.sort(key=lambda place: (-len(place.prefix), place.port is None))
        self.find = lru_cache(maxsize=_PATHS_MAX)(self._find)
        """What a request for a target reaches; None if its host is none of ours."""

    @property
    def names(self) -> frozenset[str]:
        """The hosts at which a system responds, on any port and path."""
        usual = {host for system, _ in self._vendors for host in system.hosts} - {
            "localhost"
        }  # not every port
        return frozenset((*self._places, *self._smtp_places, *usual))

    @property
    def has_smtp(self) -> bool:
        """Whether a system speaks SMTP."""
        return bool(self._smtp_places) or any(vendor.is_smtp for _, vendor in self._vendors)

    def _find(self, target: Target) -> Found | InvalidRequest | None:
        _, scheme, host, port, path = target
        places = self._smtp_places if scheme == SMTP else self._places
        here = [place for place in places.get(host, ()) if place.port in {None, port}]
        for place in here:
            rest = path.removeprefix(place.prefix)
            if scheme == SMTP or (path.startswith(place.prefix) and rest[:1] in {"/", ""}):
                return Found(place.system, place.dialect, rest or "/")
        for system, vendor in self._vendors:
            fits = vendor.is_smtp if scheme == SMTP else not vendor.is_smtp and port in _USUAL_PORTS
            if fits and any(fnmatchcase(host, pattern) for pattern in system.hosts):
                return Found(system, vendor, path)
        if not here:
            return None
        if isinstance(here[0].dialect, VendorDialect):  # which never responds with a 404 of ours
            return Found(here[0].system, here[0].dialect, f"//{host}{path}")
        known = ", ".join(place.prefix for place in here)
        return InvalidRequest.of(
            404, "no_such_route", f"{host} has nothing at {path}; its prefixes are {known}"
        )

    def _add(self, system: System, dialect: Dialect, written: Iterable[str]) -> None:
        is_smtp = isinstance(dialect, VendorDialect) and dialect.is_smtp
        for text in written:
            host, port, prefix = _read(text, system.name)
            if "://" in text and text.lower().startswith(("smtp://", "smtps://")) != is_smtp:
                raise UsageError(
                    f"host {text!r} does not fit {system.name}, which speaks {'SMTP' if is_smtp else 'HTTP'}",
                    advice='An address such as "smtp://mail.acme.test:587" goes with the dialect "smtp".',
                )
            places = (self._smtp_places if is_smtp else self._places).setdefault(host, [])
            taken = next((p for p in places if (p.port, p.prefix) == (port, prefix)), None)
            if taken is None:
                places.append(_Place(port, prefix, system, dialect))
            elif taken.system is not system:
                raise HostClash(
                    f"{text!r} belongs to both {taken.system.name!r} and {system.name!r}",
                    advice="Give one of them another host, port or path prefix (host/prefix).",
                )


def _read(text: str, system: str) -> tuple[str, int | None, str]:
    try:
        parts = urlsplit(text if "://" in text else f"//{text}")
        host, port = parts.hostname, parts.port
    except ValueError:
        host, port, parts = None, None, urlsplit("")
    if not host or parts.query or parts.fragment or "@" in parts.netloc or any(c in host for c in "*{} "):
        raise UsageError(
            f"host {text!r} of {system} is not valid",
            advice='Write a host with or without scheme, port and prefix, such as "https://acme.test/billing".',
        )
    return host, None if port in _USUAL_PORTS else port, parts.path.rstrip("/")
