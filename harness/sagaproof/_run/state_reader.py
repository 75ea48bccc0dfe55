"""Read the state that a test shows with `state=` around each call, and log what has changed."""

import dis
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Final

from sagaproof._intercept.forwarding import unintercepted
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.event import Applied, StateChanged, Wrote
from sagaproof._model.state_snapshots import Incomparable, shifts, snapshot
from sagaproof._run.named_arguments import Fixtures, named_arguments, required_names
from sagaproof._sandbox.call_sites import defined_at
from sagaproof.errors import UsageError

_UNREAD: Final[object] = sentinel("_UNREAD")
_BOOKKEEPING: Final = frozenset({"RESUME", "COPY_FREE_VARS", "NOP", "RETURN_VALUE"})
_LOADS: Final = ("LOAD_FAST", "LOAD_GLOBAL", "LOAD_DEREF", "LOAD_ATTR")


class StateFunction:
    """The function of `state=`. `root` is the name with which the paths of its result start."""

    def __init__(
        self, function: Callable[..., object], fixtures: Fixtures, *, has_real_crashes: bool
    ) -> None:
        self.function = function
        self.fixtures = fixtures
        self.names = required_names(function)
        if has_real_crashes and self.names != ("world",):
            raise UsageError(
                'crash="real" works only with a state= that takes just the world',
                where=defined_at(function),
                advice='Any other state would die with the process. Use crash="simulated".',
            )
        code = getattr(function, "__code__", None)
        steps = [one for one in dis.get_instructions(code) if one.opname not in _BOOKKEEPING] if code else []
        is_attribute = bool(steps) and all(one.opname.startswith(_LOADS) for one in steps)
        self.root = str(steps[-1].argval) if is_attribute else "state"
        self.lists_its_parts = bool(steps) and steps[-1].opname == "BUILD_LIST"
        """Whether it returns a list such as `[shop.stock, shop.orders]`, in which positions matter."""


def watch_state(state: StateFunction | None, world: WorldHandle, *, is_set_up: bool) -> Callable[[], None]:
    """Watch the state in a run, and return what reads it for the last time.

    Unless the test `is_set_up` already, it may prepare the state until it makes its first call.
    """
    if state is None:
        return lambda: None
    reader = world.state.watch = _StateReader(state, world)
    if is_set_up:
        reader.read()
    return reader.read_at_rest


class _StateReader:
    """Watches the state in one run. Its first reading is the state to which a failed saga has to return.

    Errors go to `World.error`, because the code under test must not take them for failures of a service.
    """

    def __init__(self, state: StateFunction, world: WorldHandle) -> None:
        self._state = state
        self._world = world.state
        self._arguments = named_arguments(state.names, {"world": world}, state.fixtures, of="state=")
        self._last = _UNREAD
        self._logged = 0
        """The length of the log at the last reading."""
        self._under_way: list[tuple[int, bool]] = []
        """The calls that services are working on, each with whether the network has repeated it."""
        self._reading_thread: int | None = None
        self._error: UsageError | None = None

    def forget(self) -> None:
        """Start anew at the end of a set-up, before which the state may not even have been readable."""
        if self._world.error is self._error:
            self._world.error = None
        self._last, self._error = _UNREAD, None

    @contextmanager
    def around(self, call: int, *, is_copy: bool) -> Iterator[None]:
        """Enclose the work of a service on a call. It `is_copy` if no client could have prevented it."""
        self.read()
        self._under_way.append((call, is_copy))
        try:
            yield
        except Exception:
            self.read()  # a mock may change something before it raises
            raise
        else:
            self.read(call)
        finally:
            self._under_way.remove((call, is_copy))

    def read_at_rest(self) -> None:
        """Log what has changed since the last call, and stop watching."""
        self._world.watch = None
        if self._last is not _UNREAD:
            self.read()

    def read(self, call: int | None = None) -> None:
        """Log what has changed since the last reading, as the work of `call` or of one that is under way."""
        if self._error is not None:
            return
        try:
            current = self._snapshot()
        except UsageError as error:
            self._error = error
            self._world.error = self._world.error or error
            return
        log = self._world.log
        changes = () if self._last is _UNREAD else shifts(self._state.root, self._last, current)
        if changes:
            if call is None and self._under_way:
                call = self._under_way[-1][0]
            logged = set(map(type, log[self._logged :]))
            # A copy that has an effect of its own is judged by that.
            is_unseen_copy = (call, True) in self._under_way and Applied not in logged
            is_foreign = Wrote in logged if call is None else is_unseen_copy
            log.append(StateChanged(self._world.clock.elapsed, call, changes, is_foreign))
        self._last, self._logged = current, len(log)

    def refuse_call(self, operation: str) -> None:
        """Raise if the state function itself is making a call that is part of the run."""
        if self._reading_thread == threading.get_ident():
            raise self._usage_error(
                f"state= calls {operation}, which would get faults",
                "Read the attributes of your fixtures, or the tables of world.<system>.",
            )

    def _snapshot(self) -> object:
        self._reading_thread = threading.get_ident()
        try:
            with unintercepted():
                value: Any = self._state.function(**self._arguments)
                return snapshot(tuple(value) if self._state.lists_its_parts else value)
        except Incomparable as error:
            raise self._usage_error(
                f"state= returned a value that cannot be compared: {self._state.root}{error.path} is "
                f"{error.what}",
                "Return its data instead: dicts, lists, sets, dataclasses, pydantic models, numbers or text.",
            ) from None
        except UsageError:
            raise
        except Exception as error:
            raise self._usage_error(
                f"state= raised {type(error).__name__}: {error}",
                "It is called before and after each call, so allow for entries that do not exist yet.",
            ) from error
        finally:
            self._reading_thread = None

    def _usage_error(self, what: str, advice: str) -> UsageError:
        return UsageError(what, where=defined_at(self._state.function), advice=advice)
