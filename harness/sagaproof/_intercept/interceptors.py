"""Install an interceptor for each client library that the code under test imports."""

import copy
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import cache
from importlib import import_module
from types import ModuleType
from typing import TYPE_CHECKING, Any, Final, NamedTuple, Protocol

from sagaproof._intercept.boundary import guarded
from sagaproof._intercept.forwarding import is_exempt
from sagaproof._sandbox.finalizers import watching_finalizers
from sagaproof._sandbox.patching import Around, ImportWatcher, Patches
from sagaproof._versions import require_supported
from sagaproof._wire.messages import SMTP, Outcome, Request, Target
from sagaproof.errors import UsageError

if TYPE_CHECKING:
    from sagaproof._intercept.failures import Client

_INTERCEPTORS: Final = {
    "httpx": "httpx",
    "httpx2": "httpx",
    "urllib.request": "urllib",
    "urllib3": "urllib3",
    "requests": "requests",
    "requests_mock.mocker": "requests",
    "httplib2": "httplib2",
    "aiohttp": "aiohttp",
    "botocore.client": "botocore",
    "botocore.session": "aws_recorders",
    "vcr.cassette": "vcr",
    "smtplib": "smtplib",
    "aiosmtplib": "aiosmtplib",
    "django.core.mail.backends.locmem": "django_mail",
    "flask_mail": "flask_mail",
    "ssl": "certificates",
}
"""For each library, the module of `clients` whose `install(library, stack)` intercepts it."""

_CHECKED_ON_IMPORT: Final = ("aiohttp", "aiosmtplib", "botocore", "django", "freezegun", "psycopg", "urllib3")
"""The libraries whose old versions could bypass a patch, or break on one."""

_guarded: Final = cache(guarded)
"""`Patches` recognizes its own wrapper by the function, so each gets only one guard."""


class _GuardedPatches(Patches):
    def wrap(self, owner: Any, name: str, around: Around) -> None:
        super().wrap(owner, name, _guarded(around))


PATCHES: Final = _GuardedPatches()

RUN_STATE: Final[dict[str, Any]] = {}
"""The state that interceptors keep during one run, by the name of their module."""


class Result(NamedTuple):
    """The outcome of a request, and the number of its call if it is one in the history."""

    outcome: Outcome
    call: int | None = None


class Handler(Protocol):
    """Decides what happens to intercepted requests."""

    def wants(
        self, target: Target, endpoint: str = "", *, is_own_app: bool = False, is_mock: bool = False
    ) -> bool:
        """Whether to handle a request. `endpoint` is the host that an AWS operation is sent to.

        `is_own_app` says that a test client sends it to the application under test, in this process.
        `is_mock` says that it is a call to a mock that replaces the client.
        """

    def failing(self, target: Target, client: Client) -> Client:
        """Return the client whose errors a mock raises for a fault, given the one that it stands for."""

    def clock_hook(self) -> Callable[[], None] | None:
        """Return what gives the calling thread the time of the test, if that is virtual."""

    def handle(self, request: Request) -> Result:
        """Handle the request of a synchronous client."""

    async def handle_async(self, request: Request) -> Result:
        """Handle the request of an asynchronous client."""


_active: Final[list[Handler]] = []
_smtp_servers: Final[list[Handler]] = []


@contextmanager
def intercepting(handler: Handler, *, smtp: bool = False, mocks: tuple[object, ...] = ()) -> Iterator[None]:
    """Offer the requests of all supported clients to `handler`, including clients that already exist.

    Each mail message is offered as a whole; with `smtp`, the stages of an SMTP session are offered first.
    `mocks` are the targets of the observed mocks, such as `mock:stripe`.
    """
    if _active:
        raise UsageError(
            "requests are already being intercepted",
            advice="A process can have only one active world. Exit the first, or use separate processes.",
        )
    with ExitStack() as stack:

        def install(library: ModuleType) -> None:
            import_module(f"{__package__}.clients.{_INTERCEPTORS[library.__name__]}").install(library, stack)

        stack.enter_context(ImportWatcher(_CHECKED_ON_IMPORT, _check_version))
        stack.enter_context(watching_finalizers())
        stack.callback(PATCHES.restore)
        stack.enter_context(ImportWatcher(list(_INTERCEPTORS), install))
        stack.callback(RUN_STATE.clear)
        stack.enter_context(import_module(f"{__package__}.mocks.calls").intercepting_mocks(mocks))
        _active.append(handler)
        stack.callback(_active.clear)
        _smtp_servers.extend([handler] if smtp else [])
        stack.callback(_smtp_servers.clear)
        yield


@guarded
def _check_version(library: ModuleType) -> None:
    require_supported(library.__name__)


def is_active() -> bool:
    """Whether requests are being intercepted."""
    return bool(_active)


def handler_for(
    target: Target, endpoint: str = "", *, is_own_app: bool = False, is_mock: bool = False
) -> Handler | None:
    """Return the handler of a request, or None if the client is to send it as usual."""
    handlers = _smtp_servers if target.scheme == SMTP else _active
    if (
        handlers
        and not is_exempt()
        and handlers[0].wants(target, endpoint, is_own_app=is_own_app, is_mock=is_mock)
    ):
        return handlers[0]
    return None


def sharing_clock(transport: Any) -> Any:
    """Return a transport of Starlette's test client whose application has the time of the test.

    The application runs in another thread, and may compare its time with that of a signature or a token.
    """
    adopt = _active[0].clock_hook() if _active and hasattr(transport, "portal_factory") else None
    if adopt is None:
        return transport

    async def app(*args: Any) -> None:
        adopt()
        await transport.app(*args)

    sharing = copy.copy(transport)  # the original may be in use by another saga
    sharing.app = app
    return sharing
