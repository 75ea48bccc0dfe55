"""The leak guard: while a world is active, no connection leaves it unnoticed.

It watches connections and name resolution of this process by an audit hook, and reads the destination of a
request that is sent to a proxy. What it does not see: code that opens sockets without CPython's socket module
(native clients, uvloop), and child processes.
"""

import errno
import socket
import ssl
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from fnmatch import fnmatchcase
from typing import Any, Final, NamedTuple, Self
from unittest import mock

from sagaproof._intercept.forwarding import refuse_remote
from sagaproof._intercept.socket_addresses import (
    WATCHED,
    Target,
    is_loopback,
    loopback_aliases,
    normal,
    proxied_target,
)
from sagaproof._sandbox.audit_hook import listen
from sagaproof._sandbox.call_sites import caller_site
from sagaproof._sandbox.finalizers import is_finalizing
from sagaproof._sandbox.patching import Around, patched_type
from sagaproof.errors import LeakError, UsageError


class Leak(NamedTuple):
    """An attempt to leave: host, port (None for a look-up of the name alone), the user's file:line."""

    host: str
    port: int | str | None
    site: str


_NOWHERE: Final[Mapping[str, str]] = frozendict()


class LeakGuard:
    """While entered, connecting to or resolving a host that is not loopback raises `LeakError`.

    `allow_hosts` are names, patterns (`*.acme.test`) or addresses that may be reached all the same; an
    allowed name must be resolved through `socket.getaddrinfo`, as clients written in Python do. `sites`
    tells, by host, the place of a connection that a thread of a library makes, where none of the user's
    code is at work (`Dispatcher.passed` is such a mapping). `faked` are the hosts that a system serves:
    a connection to one of them comes from a client that is not intercepted.

    `leaks` keeps each attempt, so that one whose error was swallowed is not lost. Entering a second guard
    raises `UsageError`.
    """

    def __init__(
        self,
        *,
        allow_hosts: Iterable[str] = (),
        sites: Mapping[str, str] = _NOWHERE,
        faked: Collection[str] = (),
    ) -> None:
        if isinstance(allow_hosts, str):
            raise UsageError(
                f"allow_hosts must be a list, not the string {allow_hosts!r}",
                advice=f"Write [{allow_hosts!r}].",
            )
        self.leaks: list[Leak] = []
        self._allowed = tuple(normal(host) for host in allow_hosts)
        self._reached: set[str] = set()
        self._sites = sites
        self._faked = faked
        self._own_names: frozenset[str] = frozenset()
        self._resolve = socket.getaddrinfo
        self._patch = mock.patch.object(socket, "getaddrinfo", self._resolve_and_remember)
        self._stack = ExitStack()

    def __enter__(self) -> Self:
        if _active:
            raise UsageError(
                "a second leak guard was entered while one is active",
                advice="A process can have only one active world. Exit the first, or use separate processes.",
            )
        own = normal(socket.gethostname())
        self._own_names = frozenset({own, own.partition(".")[0]})
        if self._allowed:
            self._resolve = vars(socket)["getaddrinfo"]  # which may be the patch of a test
            self._patch.start()
        loopback_aliases()  # before a test can patch `open`
        listen(WATCHED, _watch)
        sends: dict[str, Around] = {"send": _send, "sendall": _send}
        if hasattr(socket.SocketType, "sendmsg"):  # not on Windows
            sends["sendmsg"] = _send_buffers
        self._stack.enter_context(patched_type(socket.SocketType, sends))
        # A proxy may have TLS. Synchronous clients use the first class, and async ones the second.
        self._stack.enter_context(patched_type(ssl.SSLSocket, {"send": _send}))
        self._stack.enter_context(patched_type(ssl.SSLObject, {"write": _send}))
        _active.append(self)
        return self

    def __exit__(self, *exc: object) -> None:
        _active[:] = [guard for guard in _active if guard is not self]
        self._stack.close()
        if self._allowed:
            self._patch.stop()

    def watch(self, target: Target | None) -> None:
        """Judge a destination; raises `LeakError` if it is outside the world."""
        if target is not None and target.host not in self._own_names:
            refuse_remote(target.host)
        if target is None or self._stays(target.host):
            return
        leak = Leak(*target, caller_site() or self._sites.get(target.host, ""))
        if is_finalizing():  # it is blocked all the same, but no run is to blame
            raise OSError(errno.ENETUNREACH, f"sagaproof has blocked a connection to {leak.host}")
        if leak not in self.leaks:
            self.leaks.append(leak)
        raise _error(leak, self.advice(leak))

    def advice(self, leak: Leak) -> str:
        """What to do about it."""
        if leak.host in self._faked and leak.host not in self._sites:
            return (
                "A system serves that host, but this client is not intercepted. Use httpx, requests, "
                "urllib3, urllib, aiohttp or botocore, or declare the client object with observed(...)."
            )
        url = f"http://{leak.host}:{leak.port}".removesuffix(":80")
        if str(leak.port) in {"None", "443", "https"}:
            url = f"https://{leak.host}"
        return (
            f"To fake a REST service, add sagaproof.rest({url!r}) to systems. Or map the host to a system "
            f"with hosts=, or allow it with allow_hosts=[{leak.host!r}]."
        )

    def _stays(self, host: str) -> bool:
        return is_loopback(host) or host in self._own_names or host in self._reached or self._allows(host)

    def _allows(self, host: str) -> bool:
        return any(fnmatchcase(host, pattern) for pattern in self._allowed)

    def _resolve_and_remember(self, host: Any, *args: Any, **kwargs: Any) -> Any:
        """`socket.getaddrinfo`, whose results for an allowed host may be connected to."""
        found = self._resolve(host, *args, **kwargs)
        if self._allows(normal(host)):
            self._reached |= {normal(address[0]) for *_, address in found}
        return found


_active: Final[list[LeakGuard]] = []


@contextmanager
def unguarded() -> Iterator[None]:
    """Let this process connect to whom it likes: for a time in which no code of a saga runs in it."""
    guards, _active[:] = [*_active], []
    try:
        yield
    finally:
        _active[:] = guards


def _error(leak: Leak, advice: str) -> LeakError:
    shown = leak.host if leak.port is None else f"{leak.host}:{leak.port}"
    return LeakError(
        f"a connection to {shown} was blocked",
        where=leak.site or "from a thread that runs none of your code",
        advice=advice,
    )


def _watch(event: str, args: tuple[Any, ...]) -> None:
    if not _active:
        return
    target, is_lookup = WATCHED[event](args), event.startswith("socket.get")
    if is_lookup and target is not None and target.host in loopback_aliases():
        return  # the address that it gives is judged when a socket connects to it
    try:
        _active[-1].watch(target)
    except OSError as error:
        if is_lookup:  # this is how it fails on a machine that is offline
            raise socket.gaierror(socket.EAI_AGAIN, error.strerror) from None
        raise


def _send(original: Callable[..., Any], connection: object, data: Any, /, *args: Any, **kwargs: Any) -> Any:
    if _active:
        _judge_proxied(connection, data)
    return original(connection, data, *args, **kwargs)


def _send_buffers(original: Callable[..., Any], connection: object, buffers: Any, /, *args: Any) -> Any:
    buffers = list(buffers)  # asyncio passes an iterator
    if _active and buffers:
        _judge_proxied(connection, buffers[0])
    return original(connection, buffers, *args)


def _judge_proxied(connection: object, data: Any) -> None:
    """Judge a request to a proxy by its destination. A proxy on loopback would forward it anywhere."""
    try:
        _active[-1].watch(proxied_target(data))
    except OSError, LeakError:
        # httpx ignores a failure to send, and would then wait for the response.
        if isinstance(connection, socket.socket):
            with suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)
        raise
