"""Load the trusted certificates of a client only when it really uses TLS.

No intercepted request does, but most clients load them for each new session or connection, which takes longer
than the rest of a run. A file is loaded as usual the first time, so that a wrong one raises. After that, a
context loads it just before its first handshake, even if that comes after the last run.
"""

import os
import ssl
import threading
from collections import deque
from collections.abc import Callable
from contextlib import ExitStack, suppress
from functools import lru_cache, partial
from pathlib import Path
from tempfile import TemporaryDirectory
from types import ModuleType
from typing import Any, Final

from sagaproof._intercept.interceptors import PATCHES, is_active
from sagaproof._sandbox.patching import require

_NEED_CERTIFICATES: Final = ("_wrap_socket", "_wrap_bio", "get_ca_certs", "cert_store_stats")
"""The methods of a context that use its certificates. Each connection starts with one of the first two."""

_DEFERRED: Final = "sagaproof_deferred_loads"
_FILES_MAX: Final = 16

_valid_files: Final[deque[bytes]] = deque(maxlen=_FILES_MAX)
"""The contents of the latest files that have loaded without an error."""

_loading: Final = threading.RLock()
"""Keeps a second thread from a handshake while the first still loads."""


def install(library: ModuleType, _stack: ExitStack) -> None:
    """Defer the loads of the standard context, which truststore or gevent may have replaced by a subclass."""
    for kind in getattr(library.SSLContext, "__mro__", ()):
        if kind.__module__ == "ssl":
            for name in _NEED_CERTIFICATES:
                require(kind, name)
            PATCHES.wrap(kind, "load_verify_locations", _load_locations)
            PATCHES.wrap(kind, "set_default_verify_paths", _load_defaults)


def _load_locations(load: Callable[..., None], context: ssl.SSLContext, *args: Any, **kwargs: Any) -> None:
    given = {**dict(zip(("cafile", "capath", "cadata"), args, strict=False)), **kwargs}
    is_only_file = [name for name, value in given.items() if value is not None] == ["cafile"]
    content = _read(given["cafile"]) if is_only_file and _may_defer(context) else None
    if content is None or content not in _valid_files:
        load(context, *args, **kwargs)
        if content is not None:
            _valid_files.append(content)
        return

    def load_now() -> None:
        if _read(given["cafile"]) == content:
            load(context, *args, **kwargs)
        else:
            _load_copy(partial(load, context), content)

    _defer(context, load_now)


def _load_defaults(load: Callable[..., None], context: ssl.SSLContext) -> None:
    """Defer the store that the environment names. It never raises, so even its first load can wait."""
    paths = ssl.get_default_verify_paths()
    content = _read(paths.cafile) if _may_defer(context) else None
    if content is None:
        load(context)
        return

    def load_now() -> None:
        if ssl.get_default_verify_paths() == paths and _read(paths.cafile) == content:
            load(context)
            return
        with suppress(ssl.SSLError):
            _load_copy(context.load_verify_locations, content)
        if paths.capath:
            context.load_verify_locations(capath=paths.capath)

    _defer(context, load_now)


def _may_defer(context: ssl.SSLContext) -> bool:
    """A server can switch to another context during a handshake, without any call of that context."""
    return is_active() and context.protocol == ssl.PROTOCOL_TLS_CLIENT


def _read(path: Any) -> bytes | None:
    """Return the content of a regular file. A pipe could be read only once."""
    try:
        file = Path(os.fsdecode(path))
        return _shared(file.read_bytes()) if file.is_file() else None
    except OSError, TypeError, ValueError:
        return None


@lru_cache(maxsize=_FILES_MAX)
def _shared(content: bytes) -> bytes:
    """Return one object for equal contents, or each waiting context would keep a copy of the store."""
    return content


def _load_copy(load: Callable[[Path], None], content: bytes) -> None:
    """Load what a file held when it was named. It has changed since, or was temporary."""
    with TemporaryDirectory() as folder:
        copy = Path(folder, "trusted.pem")
        copy.write_bytes(content)
        load(copy)


def _defer(context: ssl.SSLContext, load: Callable[[], None]) -> None:
    """Put hooks on the context itself, which outlast the patches of its class."""
    if _DEFERRED not in vars(context):
        vars(context)[_DEFERRED] = []
        vars(context).update({name: partial(_load_and_call, context, name) for name in _NEED_CERTIFICATES})
    vars(context)[_DEFERRED].append(load)


def _load_and_call(context: ssl.SSLContext, name: str, *args: Any, **kwargs: Any) -> Any:
    with _loading:
        loads = vars(context)[_DEFERRED]
        while loads:
            loads.pop(0)()
    return getattr(type(context), name)(context, *args, **kwargs)
