"""The decorators with which a system declares its operations and invariants."""

import inspect
from annotationlib import Format, call_evaluate_function
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache
from math import inf
from typing import Any, TypeAliasType, Union, get_args, get_origin

from sagaproof._model.operation import EffectClass, EffectName, Operation, effect_class
from sagaproof._signatures import hints_of, signature_of
from sagaproof._world.validation import Types, check_sound
from sagaproof.errors import UsageError, suggest

_MARK = "__sagaproof_operation__"
_INVARIANT = "__sagaproof_invariant__"


class Refusal(Exception):
    """Raise this in an operation to reject the call with a status, code and message. Nothing is applied."""

    def __init__(self, status: int, code: str, message: str) -> None:
        self.status = status
        self.code = code
        self.message = message
        super().__init__(status, code, message)

    def __str__(self) -> str:
        return f"{self.status} {self.code}: {self.message}"


@dataclass(frozen=True, slots=True)
class _Mark:
    cls: EffectClass
    route: str
    status: int
    ref: str | None
    amount: str | None
    undos: tuple[str, ...]
    restores: tuple[str, str] | None
    escalates: bool
    keyed: bool | None
    traits: frozenset[str]
    bulk: str | None
    meanwhile: tuple[tuple[str, str], ...]


@dataclass(frozen=True, slots=True)
class Declared:
    """An operation with its function, HTTP route and parameters.

    `types` holds the Python types that each parameter's JSON value may have. An empty tuple allows any.
    """

    operation: Operation
    fn: Callable[..., Mapping[str, Any] | None]
    route: str
    status: int
    types: Types
    required: frozenset[str]
    takes_if_match: bool
    takes_more: bool = False
    """Whether it has `**fields`, and so accepts any field."""


def operation[**P, R](
    *,
    effect: EffectName | EffectClass | None = None,
    route: str = "",
    status: int = 200,
    ref: str | None = None,
    amount: str | None = None,
    undo: str | Sequence[str] | None = None,
    restores: tuple[str, str] | None = None,
    alert: bool = False,
    key: bool | None = None,
    traits: tuple[str, ...] = (),
    bulk: str | None = None,
    meanwhile: Mapping[str, str] | None = None,
) -> Callable[[Callable[P, R]], Callable[P, R]]:
    """Declare a method of a `System` as an operation that the code under test can call.

    Args:
        effect: "read", "convergent" (safe to repeat, never undone), "reversible" (the previous value can
            be restored), "compensable" (undone by a counter-entry) or "irreversible".
        route: `METHOD /path/{parameter}`. Other parameters come from the JSON body, or the query of a GET.
        status: The status code of a successful response.
        ref: The parameter or response field that identifies the object.
        amount: The parameter or response field that holds an amount in minor units.
        undo: The name of the operation that compensates this one, or several names if any one of them does.
            An undo finds the effect by its own `ref`. An operation that a subclass redeclares inherits it.
        restores: `(table, field)`. Writing the previous value of that field undoes a write.
        alert: Whether a call alerts a person.
        key: False if the operation ignores idempotency keys. By default every write honours them.
        traits: Properties that make further faults apply, such as "mail".
        bulk: The parameter that holds a list of items, of which only some may be applied.
        meanwhile: Concurrent writes that can follow a call. Maps "meddled" (the object is changed),
            "consumed" (it is used up, so the undo is refused) or "bounced" (it is sent back) to the name of a
            method that takes the call's `Effect`. A field in `restores` can always be "meddled" with.
    """
    if not isinstance(key, bool | None):
        raise UsageError(
            f"an @operation has key={key!r}",
            advice="A fake reads the Idempotency-Key header. Omit key=, or pass key=False to ignore it.",
        )
    mark = _Mark(
        effect_class(effect, of="an @operation"),
        route,
        status,
        ref,
        amount,
        () if undo is None else _undo_names(undo, of="an @operation has undo="),
        restores,
        alert,
        key,
        frozenset(traits),
        bulk,
        tuple((meanwhile or {}).items()),
    )

    def declare(fn: Callable[P, R]) -> Callable[P, R]:
        setattr(fn, _MARK, mark)
        return fn

    return declare


def _undo_names(undo: object, *, of: str) -> tuple[str, ...]:
    names = tuple(undo) if isinstance(undo, list | tuple) else (undo,)
    if not names or not all(isinstance(name, str) for name in names):
        raise UsageError(f"{of}{undo!r}", advice="Pass the name of an operation, or a list of alternatives.")
    return names


def invariant[**P, R](fn: Callable[P, R]) -> Callable[P, R]:
    """Declare a method of a `System` as an invariant, checked after each commit.

    The method returns None or "" if the invariant holds, and otherwise a message that names the broken row.
    """
    setattr(fn, _INVARIANT, True)
    return fn


def declared(
    owner: type, system: str, *, undoes_by_key: bool = True
) -> tuple[dict[str, Declared], tuple[str, ...]]:
    """Return the operations of a system class by name, and the names of its invariants.

    Where calls can be undone by key, an undo must need nothing but its reference.
    """
    marks: dict[str, _Mark] = {}
    invariants = []
    for name, member in inspect.getmembers(owner, inspect.isfunction):
        mark = getattr(member, _MARK, None)
        if isinstance(mark, _Mark):
            marks[name] = mark
        if getattr(member, _INVARIANT, False):
            invariants.append(name)
    undone = _undone_operations(owner, system, marks)
    operations = {
        name: _declare(owner, system, name, mark, undoes=tuple(undone[name])) for name, mark in marks.items()
    }
    for known in operations.values():
        required = known.required if undoes_by_key else frozenset()
        check_sound(known.operation, known.types, required, owner)
    return operations, tuple(invariants)


def _undone_operations(owner: type, system: str, names: Collection[str]) -> dict[str, list[str]]:
    """Return for each operation those that it compensates, in the order of their definition."""
    for name in vars(owner).get("extra_undos", {}):
        if name not in names:
            raise UsageError(
                f"extra_undos of {owner.__name__} names {name!r}, which is not an operation of {system}",
                advice=suggest(name, names),
            )
    undone: dict[str, list[str]] = {name: [] for name in names}
    members = dict.fromkeys(name for base in reversed(owner.__mro__) for name in vars(base))
    for name in filter(undone.__contains__, members):
        for undo in _undos_of(owner, name):
            if undo not in names:
                raise UsageError(
                    f"{system}.{name} has undo={undo!r}, which is not an operation of {system}",
                    advice=suggest(undo, names),
                )
            undone[undo].append(name)
    return undone


def _undos_of(owner: type, name: str) -> list[str]:
    """Return the latest `undo=` of an operation and its `extra_undos`, unless a subclass removed them."""
    declaring: dict[str, type] = {}
    for base in owner.__mro__:
        mark = getattr(vars(base).get(name), _MARK, None)
        if mark is not None and mark.undos:
            declaring = dict.fromkeys(mark.undos, base)
            break
    for base in owner.__mro__:
        extra = vars(base).get("extra_undos", {})
        if name in extra:
            undos = _undo_names(extra[name], of=f"extra_undos of {base.__name__} maps {name!r} to ")
            declaring |= dict.fromkeys(undos, base)
    return [
        undo
        for undo, base in declaring.items()
        if _is_operation(owner, undo) or not _is_operation(base, undo)
    ]


def _is_operation(owner: type, name: str) -> bool:
    return hasattr(getattr(owner, name, None), _MARK)


def route_of(member: object) -> str:
    """Return the route of a class's member, or "" if it has none."""
    mark = getattr(member, _MARK, None)
    return mark.route if isinstance(mark, _Mark) else ""


def undo_of(name: str, operations: Mapping[str, Declared]) -> Declared | None:
    """Return the operation that compensates `name`, if one is declared."""
    return next((d for d in operations.values() if name in d.operation.undoes), None)


def _declare(owner: type, system: str, name: str, mark: _Mark, *, undoes: tuple[str, ...]) -> Declared:
    fn = getattr(owner, name)
    params, hints = _signature(fn)
    more = [p for p in params if params[p].kind is inspect.Parameter.VAR_KEYWORD]
    names = [p for p in params if p not in {"self", "if_match", *more}]
    required = frozenset(p for p in names if params[p].default is inspect.Parameter.empty)
    keyed = mark.cls > EffectClass.READ if mark.keyed is None else mark.keyed
    described = Operation(
        system, name, mark.cls, mark.ref, mark.amount, undoes, mark.restores,
        mark.escalates, keyed, _traits(mark), tuple(names), mark.bulk, mark.meanwhile,
        getattr(owner, "key_lifetime_s", inf),
    )  # fmt: skip
    types = {p: _json_types(hints.get(p, Any)) for p in names}
    return Declared(described, fn, mark.route, mark.status, types, required, "if_match" in params, bool(more))


@lru_cache(maxsize=256)
def _signature(fn: Callable[..., Any]) -> tuple[Mapping[str, inspect.Parameter], Mapping[str, Any]]:
    """Return the parameters and type hints. Each subclass declares the operations that it inherits again."""
    return signature_of(fn).parameters, hints_of(fn)


def _traits(mark: _Mark) -> frozenset[str]:
    """Return the declared traits and those that follow from other arguments."""
    more = {kind for kind, _ in mark.meanwhile}
    if mark.restores is not None:
        more.add("meddled")
    if mark.bulk is not None:
        more.add("bulk")
    if mark.amount is not None:
        more.add("amount")
    return mark.traits | more


def _json_types(hint: Any) -> tuple[type, ...]:
    """Return the types that a JSON value for this annotation may have. An empty tuple allows any."""
    origin = get_origin(hint)
    if isinstance(alias := origin or hint, TypeAliasType):  # from `type Cents = int`
        return _json_types(call_evaluate_function(alias.evaluate_value, Format.FORWARDREF))
    if origin is Union:
        parts = [_json_types(part) for part in get_args(hint)]
        return () if () in parts else tuple(t for part in parts for t in part)
    kind = origin or hint
    if kind is None or kind is type(None):
        return (type(None),)
    if kind in {Mapping, dict}:
        return (dict,)
    return (kind,) if kind in {str, int, bool, list} else ()
