"""Callables of the user's as tools: a tap around each, and their successes as effects of `tools`."""

from __future__ import annotations

import functools
import inspect
import re
from collections import OrderedDict, deque
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final, NamedTuple

from sagaproof._inject.cancelling import settle
from sagaproof._inject.gate import Gate
from sagaproof._inject.reply import Admission
from sagaproof._intercept.awaited import is_async, require_at_hand
from sagaproof._intercept.direct import ErrorFor, see
from sagaproof._model.fault import CALLABLE, RAISES, Applied, Learnt
from sagaproof._model.operation import EffectClass, Operation
from sagaproof._model.stable_values import Shown, steady
from sagaproof._world.delivery import Delivery
from sagaproof._world.operation import Declared
from sagaproof._world.references import reference_of
from sagaproof._world.system import System
from sagaproof._world.table import Table
from sagaproof.errors import UsageError, suggest

__all__ = ["ToolSpec", "Tools"]

_KEY_NAME: Final = re.compile(
    r"key|.*(idempoten|dedup).*|request[_-]?(id|key)|client[_-]?token", re.IGNORECASE
)


@dataclass(frozen=True, slots=True)
class ToolSpec:
    """What `world.tool` is told of a callable; see there for the fields."""

    name: str
    cls: EffectClass
    undo: str | Callable[..., Any] | None = None
    ref: str | None = None
    amount: str | None = None
    escalates: bool = False
    idempotent: bool | None = None
    errors: ErrorFor | None = None
    sink: bool = False


class Tools(System):
    """The system behind `world.tool`: a row for each success of a wrapped callable that is not undone."""

    name = "tools"
    key_length_max = None  # the wrapped callable decides

    effects = Table()
    _wraps_user_code = True

    def __init__(self) -> None:
        super().__init__()
        self._declared = {}
        self._functions: dict[str, Callable[..., Any]] = {}
        self._undos: dict[str, str | Callable[..., Any] | None] = {}
        self._wrapped_in: dict[str, int] = {}
        self.outcomes: deque[_Outcome] = deque()

    def reset(self) -> None:
        """Forget effects and callables: the body of each run wraps its own."""
        super().reset()
        self._declared = {}
        self._functions.clear()
        self._undos.clear()
        self._wrapped_in.clear()
        self.outcomes.clear()

    def wrap(self, fn: Callable[..., Any], gate: Callable[[], Gate], spec: ToolSpec) -> Callable[..., Any]:
        """The callable with the tap around it; it is an operation of this system from now on.

        A process that was started again may wrap its callables anew.
        """
        process = gate().process.restarts
        if self._wrapped_in.get(spec.name) == process:
            raise UsageError(f"two tools are called {spec.name!r}", advice="Pass name= for one of them.")
        immediate = is_async(fn)
        traits = {name for name, given in _traits(spec, immediate).items() if given}
        described = Operation(
            self.name,
            spec.name,
            spec.cls,
            spec.ref,
            spec.amount,
            escalates=spec.escalates,
            keyed=False,
            traits=frozenset(traits),
            params=tuple(inspect.signature(fn).parameters),
        )
        self._undos[spec.name] = spec.undo
        self._wrapped_in[spec.name] = process
        self._declare(described, fn)
        self._link_undoes()
        tap = _Tap(self, spec, inspect.signature(fn), gate)
        return functools.wraps(fn)(tap.around_async(fn) if immediate else tap.around_sync())

    def _declare(self, described: Operation, fn: Callable[..., Any]) -> None:
        run = functools.partial(_run_tool, described, fn, inspect.signature(fn))
        self._functions[described.name] = fn
        self._declared[described.name] = Declared(
            described, run, "", 200, {}, frozenset(), takes_if_match=False
        )

    def _link_undoes(self) -> None:
        """Tell each undo what it takes back, in whatever order the two were wrapped."""
        for forward, undo in self._undos.items():
            known = self._declared.get(self._name_of(undo))
            if known is None or forward in known.operation.undoes:
                continue
            ref, params = known.operation.ref, known.operation.params
            if ref is None and (inherited := self._declared[forward].operation.ref):
                ref = params[0] if len(params) == 1 else inherited
            linked = replace(known.operation, ref=ref, undoes=(*known.operation.undoes, forward))
            self._declare(linked, self._functions[linked.name])

    def require_undos(self) -> None:
        """Raise `UsageError` for a tool whose `undo=` is none of the tools: it would pass for one without."""
        for forward, undo in self._undos.items():
            if undo is not None and self._name_of(undo) not in self._declared:
                name = self._name_of(undo) or repr(undo)
                raise UsageError(
                    f"tool {forward!r} has undo={name!r}, which is no tool",
                    advice=suggest(name, self._declared) or "Wrap it with world.tool too.",
                )

    def undo_functions(self) -> list[Callable[..., Any]]:
        """The functions that were wrapped to take another one back."""
        return [self._functions[name] for name, known in self._declared.items() if known.operation.undoes]

    def _name_of(self, undo: str | Callable[..., Any] | None) -> str:
        """What an undo is called as a tool: it may be named, or be the tap or the callable within."""
        if undo is None or isinstance(undo, str):
            return undo or ""
        same = (undo, getattr(undo, "__wrapped__", undo))
        named = (name for name, fn in self._functions.items() if fn in same)
        return next(named, str(getattr(undo, "__name__", "")))

    def _answer(self, known: Declared, delivery: Delivery) -> Any:
        return known.fn(self, delivery.args)


def _traits(spec: ToolSpec, immediate: bool) -> dict[str, bool]:  # noqa: FBT001  # one caller, beside it
    """What the fault model and the rows have to know of a callable."""
    converges = spec.cls <= EffectClass.REVERSIBLE if spec.idempotent is None else spec.idempotent
    return {
        "immediate": immediate,
        "idempotent": bool(spec.idempotent),
        "may-be-keyed": spec.idempotent is None,
        RAISES: spec.errors is not None,
        CALLABLE: True,
        "repeatable-undo": converges,
        "sink": spec.sink,
    }


class _Outcome(NamedTuple):
    """What an async callable came to; it is run before its call is applied."""

    value: Any
    error: Exception | None = None

    def get(self) -> Any:
        """The value, or the error raised."""
        if self.error is not None:
            raise self.error
        return self.value


def _run_tool(
    described: Operation,
    fn: Callable[..., Any],
    signature: inspect.Signature,
    tools: Tools,
    args: Mapping[str, Any],
) -> Any:
    """Run the callable (an async one has been run already) and keep or drop its row."""
    if tools.outcomes:
        result = tools.outcomes.popleft().get()
    else:
        given = OrderedDict((n, v.given if isinstance(v, Shown) else v) for n, v in args.items())
        bound = inspect.BoundArguments(signature, given)
        result = fn(*bound.args, **bound.kwargs)
    if not described.writes:
        return result
    ref = reference_of(described, args, result)
    is_repeatable = "idempotent" in described.traits or (
        "may-be-keyed" in described.traits and ref is not None and _has_key(args)
    )
    row = {"tool": described.name, "ref": ref, "args": dict(args)}
    for key, known in list(tools.effects.rows.items()):
        if known["tool"] in described.undoes and str(known["ref"]) == str(ref):
            tools.effects.drop(key)
            return result
        if is_repeatable and known == row:
            return result
    if not (described.undoes and "repeatable-undo" in described.traits):
        tools.effects.put(tools.ids.next("effect"), row)
    return result


def _has_key(args: Mapping[str, Any]) -> bool:
    """Whether an argument, or a field of one, is named like an idempotency key and has a value."""
    return any(
        _has_key(value) if isinstance(value, Mapping) else bool(_KEY_NAME.fullmatch(str(name)) and value)
        for name, value in args.items()
    )


class _Tap:
    """The tap around one callable."""

    def __init__(
        self, tools: Tools, spec: ToolSpec, signature: inspect.Signature, gate: Callable[[], Gate]
    ) -> None:
        self._tools = tools
        self._spec = spec
        self._signature = signature
        self._gate = gate

    def _delivery(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Delivery:
        given = self._signature.bind(*args, **kwargs).arguments
        return Delivery(self._spec.name, {name: steady(value) for name, value in given.items()})

    def around_sync(self) -> Callable[..., Any]:
        def tap(*args: Any, **kwargs: Any) -> Any:
            door = self._gate()
            admission = door.admit(self._tools, self._delivery(args, kwargs))
            reply = door.settle(admission, door.resolve_user_code(admission))
            door.pause_after(admission)
            require_at_hand(self._spec.name, reply.body)
            return see(reply, self._spec.errors)

        return tap

    def around_async(self, fn: Callable[..., Awaitable[Any]]) -> Callable[..., Awaitable[Any]]:
        async def tap(*args: Any, **kwargs: Any) -> Any:
            door = self._gate()
            admission = door.admit(self._tools, self._delivery(args, kwargs), awaits=True)
            outcomes = [await _outcome(fn, args, kwargs) for _ in range(_deliveries(admission))]
            self._tools.outcomes.extend(outcomes)  # from here on nothing else can run in between
            try:
                reply = door.resolve_user_code(admission)
            finally:
                self._tools.outcomes.clear()
            if reply.learnt is Learnt.CANCELLED or reply.wait_s:
                return see(await settle(door, admission, reply), self._spec.errors)
            reply = door.settle(admission, reply)
            door.pause_after(admission)
            return see(reply, self._spec.errors)

        return tap


async def _outcome(
    fn: Callable[..., Awaitable[Any]], args: tuple[Any, ...], kwargs: dict[str, Any]
) -> _Outcome:
    try:
        return _Outcome(await fn(*args, **kwargs))
    except Exception as error:  # noqa: BLE001  # it is raised where the call is applied
        return _Outcome(None, error)


def _deliveries(admission: Admission) -> int:
    """How often an async callable is to be run beforehand; a second time, too, with the parameters it has."""
    applied = Applied.YES if admission.fault is None else admission.fault.applied
    counts = {Applied.NO: 0, Applied.LATE: 0, Applied.TWICE: 2, Applied.TWICE_CHANGED: 2}
    return counts.get(applied, 1)
