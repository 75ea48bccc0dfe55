"""`world.tool`: intercept calls of the user's functions, and record each success as an effect."""

import functools
import inspect
from collections import OrderedDict, deque
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, replace
from typing import Any, Literal, NamedTuple

from sagaproof._inject.gate import Gate
from sagaproof._inject.reply import Admission
from sagaproof._intercept.async_callables import is_async, require_not_awaitable
from sagaproof._intercept.boundary import guarded
from sagaproof._intercept.direct import ErrorFor, result_or_raise
from sagaproof._model.fault import CALLABLE, NEVER_FAILS, RAISES, Application, Observed
from sagaproof._model.operation import EffectClass, Operation
from sagaproof._model.stable_values import Shown, steady
from sagaproof._model.tool_calls import has_key
from sagaproof._signatures import signature_of
from sagaproof._world.delivery import Delivery
from sagaproof._world.operation import Declared
from sagaproof._world.references import reference_of
from sagaproof._world.system import System
from sagaproof._world.table import Table
from sagaproof.errors import UsageError, suggest


@dataclass(frozen=True, slots=True)
class ToolSpec:
    """The arguments of `world.tool`."""

    name: str
    cls: EffectClass
    undo: str | Callable[..., Any] | None = None
    ref: str | None = None
    amount: str | None = None
    escalates: bool = False
    idempotent: bool | None = None
    errors: ErrorFor | None = None
    sink: bool = False
    can_fail: bool = True
    key: str | Literal[False] | None = None


class Tools(System):
    """The system behind `world.tool`. It has a row for each successful call that is not undone."""

    name = "tools"
    key_length_max = None  # the wrapped callable decides

    effects = Table()
    _wraps_user_code = True

    def __init__(self) -> None:
        super().__init__()
        self._declared = {}
        self._functions: dict[str, Callable[..., Any]] = {}
        self._tool_specs: dict[str, ToolSpec] = {}
        self._wrapped_in: dict[str, int] = {}
        self.outcomes: deque[_Outcome] = deque()

    def reset(self) -> None:
        """Forget effects and callables. The test body wraps them again in each run."""
        super().reset()
        self._declared = {}
        self._functions.clear()
        self._tool_specs.clear()
        self._wrapped_in.clear()
        self.outcomes.clear()

    def wrap(self, fn: Callable[..., Any], gate: Callable[[], Gate], spec: ToolSpec) -> Callable[..., Any]:
        """Declare a callable as an operation and return its wrapper.

        A restarted process may wrap it again.
        """
        process = gate().actor.process.restarts
        if self._wrapped_in.get(spec.name) == process:
            raise UsageError(f"two tools are named {spec.name!r}", advice="Pass name= for one of them.")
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
            params=tuple(signature_of(fn).parameters),
        )
        if spec.key and spec.idempotent is False:
            raise UsageError(
                f"tool {spec.name!r} has key={spec.key!r}, but idempotent=False ignores the key",
                advice="Remove idempotent=False if the tool honours the key, or else remove key=.",
            )
        if spec.key and spec.key not in described.params:
            raise UsageError(
                f"tool {spec.name!r} has key={spec.key!r}, which is not one of its parameters",
                advice=f"Name one of ({', '.join(described.params)}), or pass key=False.",
            )
        self._tool_specs[spec.name] = spec
        self._wrapped_in[spec.name] = process
        self._declare(described, fn)
        self._link_undoes()
        wrapper = _Wrapper(self, spec, signature_of(fn), gate)
        return functools.wraps(fn)(wrapper.around_async(fn) if immediate else wrapper.around_sync())

    def _declare(self, described: Operation, fn: Callable[..., Any]) -> None:
        run = functools.partial(_run_tool, described, fn, signature_of(fn))
        self._functions[described.name] = fn
        self._declared[described.name] = Declared(
            described, run, "", 200, {}, frozenset(), takes_if_match=False
        )

    def _link_undoes(self) -> None:
        """Link each undo to the tools that it compensates, in whichever order they were wrapped."""
        for forward, spec in self._tool_specs.items():
            known = self._declared.get(self._name_of(spec.undo))
            if known is None or forward in known.operation.undoes:
                continue
            ref, params = known.operation.ref, known.operation.params
            if ref is None and (inherited := self._declared[forward].operation.ref):
                ref = params[0] if len(params) == 1 else inherited
            linked = replace(known.operation, ref=ref, undoes=(*known.operation.undoes, forward))
            self._declare(linked, self._functions[linked.name])

    def require_undos(self) -> None:
        """Raise `UsageError` if an `undo=` names no tool, since it would silently count as missing."""
        for forward, spec in self._tool_specs.items():
            if spec.undo is not None and self._name_of(spec.undo) not in self._declared:
                name = self._name_of(spec.undo) or repr(spec.undo)
                raise UsageError(
                    f"tool {forward!r} has undo={name!r}, which is not a tool",
                    advice=suggest(name, self._declared) or "Wrap it with world.tool too.",
                )

    def carries_key(self, name: str, args: Mapping[str, Any]) -> bool:
        """Return whether a call of the tool `name` has an idempotency key."""
        key = self._tool_specs[name].key
        if key is None:
            return has_key(args)
        return key is not False and bool(args.get(key))

    def undo_functions(self) -> list[Callable[..., Any]]:
        """Return the wrapped functions that are undos."""
        return [self._functions[name] for name, known in self._declared.items() if known.operation.undoes]

    def _name_of(self, undo: str | Callable[..., Any] | None) -> str:
        """Return the tool name of an undo that is given as a name, a wrapper or the wrapped callable."""
        if undo is None or isinstance(undo, str):
            return undo or ""
        same = (undo, getattr(undo, "__wrapped__", undo))
        named = (name for name, fn in self._functions.items() if fn in same)
        return next(named, str(getattr(undo, "__name__", "")))

    def _answer(self, known: Declared, delivery: Delivery) -> Any:
        return known.fn(self, delivery.args)


def _traits(spec: ToolSpec, immediate: bool) -> dict[str, bool]:  # noqa: FBT001  # one caller, beside it
    """Return the traits that decide which faults apply and how rows are kept."""
    converges = spec.cls <= EffectClass.REVERSIBLE if spec.idempotent is None else spec.idempotent
    return {
        "immediate": immediate,
        "idempotent": bool(spec.idempotent),
        "may-be-keyed": spec.idempotent is None,
        RAISES: spec.errors is not None,
        CALLABLE: True,
        "repeatable-undo": converges,
        "sink": spec.sink,
        NEVER_FAILS: not spec.can_fail,
    }


class _Outcome(NamedTuple):
    """The result of an async callable, which is awaited before its call is applied."""

    value: Any
    error: Exception | None = None

    def get(self) -> Any:
        """Return the value, or raise the error."""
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
    """Run a callable, or take the result of an async one, and add or remove its row."""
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
        "may-be-keyed" in described.traits and ref is not None and tools.carries_key(described.name, args)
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


class _Wrapper:
    """Passes the calls of one callable through the gate."""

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
        @guarded
        def wrapper(*args: Any, **kwargs: Any) -> Any:
            gate = self._gate()
            admission = gate.admit(self._tools, self._delivery(args, kwargs))
            reply = gate.reply(admission, gate.resolve(admission, user_code=True))
            require_not_awaitable(self._spec.name, reply.body)
            return result_or_raise(reply, self._spec.errors)

        return wrapper

    def around_async(self, fn: Callable[..., Awaitable[Any]]) -> Callable[..., Awaitable[Any]]:
        @guarded
        async def wrapper(*args: Any, **kwargs: Any) -> Any:
            gate = self._gate()
            await gate.step_async()
            admission = gate.admit(self._tools, self._delivery(args, kwargs), awaits=True)
            outcomes = [await _outcome(fn, args, kwargs) for _ in range(_deliveries(admission))]
            self._tools.outcomes.extend(outcomes)  # from here on nothing else can run in between
            try:
                reply = gate.resolve(admission, user_code=True)
            finally:
                self._tools.outcomes.clear()
            if reply.learnt is Observed.CANCELLED or reply.wait_s or admission.is_held:
                return result_or_raise(await gate.reply_async(admission, reply), self._spec.errors)
            return result_or_raise(gate.reply(admission, reply), self._spec.errors)

        return wrapper


async def _outcome(
    fn: Callable[..., Awaitable[Any]], args: tuple[Any, ...], kwargs: dict[str, Any]
) -> _Outcome:
    try:
        return _Outcome(await fn(*args, **kwargs))
    except Exception as error:  # noqa: BLE001  # it is raised where the call is applied
        return _Outcome(None, error)


def _deliveries(admission: Admission) -> int:
    """Return how often to await an async callable. A duplicate has the same arguments."""
    applied = Application.YES if admission.fault is None else admission.fault.applied
    counts = {Application.NO: 0, Application.LATE: 0, Application.TWICE: 2, Application.TWICE_CHANGED: 2}
    return counts.get(applied, 1)
