"""The `world` object that a test receives. One instance serves all runs of a campaign."""

from __future__ import annotations  # or `inspect.signature` fails on the names for type checkers

import tempfile
import zlib
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, Literal

from sagaproof._inject.events import Handler
from sagaproof._inject.gate import Gate
from sagaproof._inject.storage_faults import NO_HOOKS, Store
from sagaproof._intercept.direct import Direct, ErrorFor
from sagaproof._intercept.durable import durable
from sagaproof._intercept.mounts.registry import Mounts
from sagaproof._intercept.tools import Tools, ToolSpec
from sagaproof._model.operation import EffectClass, EffectName, durable_write, effect_class
from sagaproof._model.plan import EMPTY
from sagaproof._world.clock import Clock
from sagaproof._world.delivery import Delivery
from sagaproof._world.system import System
from sagaproof._world.world import World
from sagaproof.errors import UsageError, suggest

if TYPE_CHECKING:
    import respx

_LOG_CASE: Final = ToolSpec(
    "log_case", EffectClass.CONVERGENT, escalates=True, idempotent=True, can_fail=False
)


class WorldHandle:
    """The world of the current run. Its systems are attributes, such as `world.billing`, and start empty.

    Calls over HTTP, through `world.direct` and to functions wrapped by `world.tool` are part of the run and
    get faults. The set-up methods of a system are not.
    """

    def __init__(self, systems: Mapping[str, System]) -> None:
        self._tools = Tools()
        self.state = World([*systems.values(), self._tools])
        self.gate = Gate(self.state)
        self.direct = Direct(self.state.systems, self._current)
        self._mounts = Mounts(self.state)
        self._makers: dict[str, Callable[[WorldHandle], Any]] = {}
        self._made: dict[str, Any] = {}
        self._folder: tempfile.TemporaryDirectory[str] | None = None

    def __getattr__(self, name: str) -> Any:
        systems = self.__dict__["state"].systems if "state" in self.__dict__ else {}
        if name in systems:
            return systems[name]
        msg = f"the world has no system {name!r}. {suggest(name, systems)}"
        raise AttributeError(msg)

    def __dir__(self) -> list[str]:
        return [*super().__dir__(), *self.state.systems]

    @property
    def clock(self) -> Clock:
        """The virtual clock of the run."""
        return self.state.clock

    @property
    def journal(self) -> Any:
        """A journal for `sagaproof.saga` that starts empty in each run and survives a simulated crash.

        It is the production journal, in memory. The process can crash at each write.
        """
        return self._provided("journal")

    def durable(
        self, write: Callable[..., Any], *, name: str = "journal.append", store: Store = NO_HOOKS
    ) -> Callable[..., Any]:
        """Wrap a function, sync or async, that writes to one of the saga's own stores.

        Its writes survive a simulated crash, the process can crash before or after each, and a dead process
        cannot write. A write can also fail with an `OSError`. Plans refer to it by `name`, which has the form
        STORE.FUNCTION.

        Pass a `sagaproof.stores.Store` as `store` to have records lost, torn or corrupted as well.
        """
        owner, dot, function = name.partition(".")
        if not dot or not owner.isidentifier() or not function.isidentifier():
            raise UsageError(f"name={name!r} is not a valid name for a write", advice="Write STORE.FUNCTION.")
        operation = durable_write(owner, function, store.hooks)
        self.state.declare([operation])
        return durable(write, operation, self._current, store)

    def on_event(self, handler: Handler, *types: str) -> None:
        """Call `handler` with the events that systems send: those of the given types, or all.

        A type may be a pattern such as `payment.*`. The handler receives a dict with `id`, `type` and `data`;
        in an asynchronous saga it may be a coroutine function. If it raises, the event is delivered again, up
        to three times. If it returns an outcome, that replaces the one that the saga reported.

        A handler belongs to the process that registered it, so `recover` has to register it again.
        """
        self.gate.actor.events.subscribe(handler, types)

    def together(self, *sagas: Any, preemptions: int | None = 1) -> Any:
        """Run sagas at the same time, under every schedule with at most this many `preemptions`.

        Each saga is a function without arguments, and runs in a thread of its own. In an async test, each is
        an async function or a coroutine, and the result of this call has to be awaited. A saga can be
        preempted before each intercepted call and each database statement. With None, there is no limit.

        Return a list with the result or the exception of each saga. What the test does before this call is
        set-up, and gets no faults.
        """
        if self.gate.hooks.together is None:
            raise UsageError(
                "world.together is not available outside a run",
                advice="Use it in a test decorated with @explore.",
            )
        return self.gate.hooks.together(sagas, preemptions)

    def mount(self, router: respx.Router, /, *fakes: System | str) -> None:
        """Give a respx router a named route for each operation of these fakes, or of all that speak HTTP.

        A route such as `router["billing.charge"]` records the requests of any HTTP client. The fake responds,
        unless the test overrides the route; when a list of side effects is used up, it responds again.

        In an ordinary test, a broken invariant of a mounted fake fails the test. Under `@explore`, mount in
        each run. An overridden call gets its faults but has no effect, and is reported as a gap.
        """
        self._mounts.add(router, fakes, has_faults=bool(self.gate.plan))

    def provide(self, name: str, make: Callable[[WorldHandle], Any]) -> None:
        """Register a factory for an object that is created on first use and lasts for one run."""
        self._makers[name] = make

    def _provided(self, name: str) -> Any:
        if name not in self._makers:
            raise UsageError(
                f"world.{name} is not available outside a run",
                advice="Use it in a test decorated with @explore.",
            )
        if name not in self._made:
            self._made[name] = self._makers[name](self)
        return self._made[name]

    @property
    def path(self) -> Path:
        """A temporary directory that starts empty in each run."""
        if self._folder is None:
            self._folder = tempfile.TemporaryDirectory(prefix="sagaproof-")
        return Path(self._folder.name)

    def files(self) -> tuple[tuple[str, int], ...]:
        """Return the relative path and checksum of each file in `path`."""
        if self._folder is None:
            return ()
        files = (path for path in self.path.rglob("*") if path.is_file())
        return tuple(
            sorted((str(path.relative_to(self.path)), zlib.crc32(path.read_bytes())) for path in files)
        )

    def tool(
        self,
        fn: Callable[..., Any],
        *,
        effect: EffectName | EffectClass | None = None,
        undo: str | Callable[..., Any] | None = None,
        ref: str | None = None,
        amount: str | None = None,
        alert: bool = False,
        key: str | Literal[False] | None = None,
        idempotent: bool | None = None,
        errors: ErrorFor | None = None,
        name: str | None = None,
    ) -> Callable[..., Any]:
        """Wrap a callable, sync or async, so that its calls get faults and each success counts as an effect.

        Args:
            fn: The callable.
            effect: Its effect class, as for `operation`.
            undo: The tool that compensates it, or that tool's name.
            ref: The argument or result field that identifies the object: a dotted path such as `data.id`, or
                any name if the callable returns just the id.
            amount: The argument or result field that holds an amount in minor units.
            alert: Whether a call notifies a person.
            key: The parameter that holds its idempotency key, or False if it has none. The default is any
                with a name such as `key` or `idempotency_key`. A repeated call that has a key and returns the
                same reference is not a second effect.
            idempotent: Whether repeating a call, or undoing what does not exist, changes nothing. By default
                that is assumed for undos that are at most "reversible". False cannot be combined with a
                named `key`.
            errors: Returns the exception that the callable's client would raise for a status such as 503.
                Without it, a status is raised as `ToolError`.
            name: Replaces the callable's name in plans.
        """
        called = name or str(getattr(fn, "__name__", ""))
        if not called.isidentifier():
            raise UsageError(f"{fn!r} has no usable name", advice="Pass name=, an identifier.")
        spec = ToolSpec(
            called,
            effect_class(effect, of=repr(called)),
            undo,
            ref,
            amount,
            alert,
            idempotent,
            errors,
            key=key,
        )
        wrapper = self._tools.wrap(fn, self._current, spec)
        self.state.declare(self._tools.operations().values())
        return wrapper

    def sink(self, fn: Callable[..., Any], *, name: str | None = None) -> Callable[..., Any]:
        """Wrap a function that receives logs, traces or metrics.

        It gets only the faults of the `telemetry` family: it raises, or blocks until its caller times out.
        These should not change how the saga ends.
        """
        called = name or str(getattr(fn, "__name__", ""))
        if not called.isidentifier():
            raise UsageError(f"{fn!r} has no usable name", advice="Pass name=, an identifier.")
        wrapper = self._tools.wrap(fn, self._current, ToolSpec(called, EffectClass.READ, sink=True))
        self.state.declare(self._tools.operations().values())
        return wrapper

    def require_undos(self) -> None:
        """Raise `UsageError` if the `undo=` of a tool names none of the wrapped tools."""
        self._tools.require_undos()

    def begin(self, gate: Gate) -> None:
        """Start a new run with empty systems and this gate."""
        self.state.reset()
        self.gate = gate
        self._made.clear()
        self._mounts.has_begun = True
        self.close()

    def close(self) -> None:
        """Remove the run's temporary directory and its mounts. The world remains usable."""
        self._mounts.clear()
        if self._folder is not None:
            self._folder.cleanup()
            self._folder = None

    def fresh_gate(self) -> Gate:
        """Return a gate without faults, for use outside a campaign."""
        return Gate(self.state, EMPTY)

    def _current(self) -> Gate:
        return self.gate


def escalate_by_log(world: WorldHandle, text: str) -> None:
    """Record an escalation that was written to the log, as a call that cannot fail."""
    tools: Tools = world._tools  # noqa: SLF001  # no method, because users have no need of it
    if _LOG_CASE.name not in tools.operations():
        tools.wrap(lambda case: None, world._current, _LOG_CASE)  # noqa: ARG005, SLF001
        world.state.declare(tools.operations().values())
    gate = world.gate
    admission = gate.admit(tools, Delivery(_LOG_CASE.name, {"case": text}))
    gate.reply(admission, gate.resolve(admission))


def mounts_of(world: WorldHandle) -> Mounts:
    """Return the fakes that `world.mount` has mounted."""
    return world._mounts  # noqa: SLF001


def folder_of(world: WorldHandle) -> Path | None:
    """Return `world.path` if the current run has asked for it."""
    return None if world._folder is None else world.path  # noqa: SLF001
