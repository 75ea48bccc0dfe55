"""Read the address in a socket's audit event or in a request to a proxy, and tell whether it is local."""

import re
import socket
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import cache
from ipaddress import IPv6Address, ip_address
from pathlib import Path
from typing import Any, Final, NamedTuple

type Args = tuple[Any, ...]

_TO_HTTP_PROXY: Final = re.compile(
    rb"(?:CONNECT |[A-Z]+ https?://(?:[^/@ ]*@)?)(?:\[([^] ]+)\]|([^/?: ]+))(?::(\d+))?\S* HTTP/1"
)
"""The request line of a tunnel, or one with an absolute URL (RFC 9112, 3.2)."""

_TO_SOCKS_PROXY: Final = re.compile(rb"\x05\x01\x00(?:\x01(.{4})|\x04(.{16})|\x03.([\w.-]+))(..)", re.DOTALL)
"""The request to connect to an IPv4 address, an IPv6 address or a name (RFC 1928, 4)."""


class Target(NamedTuple):
    """A host in lower case, and a port or service where the event names one."""

    host: str
    port: int | str | None


def normal(host: object) -> str:
    """A host as it is compared: text in lower case, without a final dot and without a scope (`%eth0`)."""
    text = host.decode("latin-1") if isinstance(host, bytes | bytearray) else str(host or "")
    return text.lower().rstrip(".").partition("%")[0]


def is_loopback(host: str) -> bool:
    """Whether a host is this machine: 127/8, ::1, localhost, or none (the wildcard of a listener)."""
    if host in {"", "localhost"} or host.endswith(".localhost"):  # RFC 6761, 6.3
        return True
    try:
        address = ip_address(host)
    except ValueError:
        return False
    if isinstance(address, IPv6Address) and address.ipv4_mapped is not None:
        address = address.ipv4_mapped
    return address.is_loopback or address.is_unspecified


@cache
def loopback_aliases(hosts_file: Path = Path("/etc/hosts")) -> frozenset[str]:
    """Return the names that a hosts file gives to this machine alone, as for a local `redis`."""
    local: set[str] = set()
    remote: set[str] = set()
    with suppress(OSError):
        for line in hosts_file.read_text(encoding="utf-8", errors="replace").splitlines():
            words = line.partition("#")[0].split()
            if words:
                (local if is_loopback(words[0]) else remote).update(map(normal, words[1:]))
    return frozenset(local - remote)


def proxied_target(data: object) -> Target | None:
    """Return the destination of a request to a proxy, if that is what these bytes are."""
    if not isinstance(data, bytes | bytearray) and not (isinstance(data, memoryview) and data.contiguous):
        return None
    if found := _TO_HTTP_PROXY.match(data):
        return Target(normal(found[1] or found[2]), int(found[3]) if found[3] else None)
    if found := _TO_SOCKS_PROXY.fullmatch(data):
        host = found[3] or ip_address(bytes(found[1] or found[2]))
        return Target(normal(host), int.from_bytes(found[4]))
    return None


def _of_address(args: Args) -> Target | None:
    """The target of an event about a socket and an address; None unless it is an internet one."""
    sock, address = args[0], args[1]
    if sock.family not in {socket.AF_INET, socket.AF_INET6} or not isinstance(address, tuple) or not address:
        return None
    return Target(normal(address[0]), address[1] if len(address) > 1 else None)


def _of_lookup(args: Args) -> Target:
    return Target(normal(args[0]), args[1] if len(args) > 1 else None)


def _of_reverse_lookup(args: Args) -> Target:
    return Target(normal(args[0][0]), None)


WATCHED: Final[Mapping[str, Callable[[Args], Target | None]]] = {
    "socket.connect": _of_address,
    "socket.sendto": _of_address,
    "socket.sendmsg": _of_address,
    "socket.getaddrinfo": _of_lookup,
    "socket.gethostbyname": _of_lookup,
    "socket.gethostbyaddr": _of_lookup,
    "socket.getnameinfo": _of_reverse_lookup,
}
"""How the arguments of each event are read (https://docs.python.org/3/library/audit_events.html)."""
