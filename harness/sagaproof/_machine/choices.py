"""Discover the tools, argument values, faults and concurrent writes that a machine can choose from.

A run without calls collects them before anything is drawn, so that a draw always has the same meaning.
Argument values are the initial ids of the world, values from known scripts, one unknown id, and boundary
amounts.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import cycle, islice
from typing import Any, Final

from sagaproof._machine.references import by_call_id
from sagaproof._machine.run_script import Trials
from sagaproof._machine.script_draft import UNKNOWN, AnswerOf
from sagaproof._model.event import Wrote
from sagaproof._model.history import History
from sagaproof._model.operation import EffectClass
from sagaproof._model.plan import ALL
from sagaproof._model.script import Answer, Script, ToolCall, calls_of
from sagaproof._world.operation import Declared
from sagaproof.errors import UsageError

__all__ = ["Choices", "Vocabulary", "found_out"]


EDGES: Final = (1, 0, -1, 10**9)
"""Amounts at which sagas and services differ in what they take for right."""

_VALUES_MAX: Final = 8

Words = Mapping[str, Mapping[str, Sequence[Any]]]
"""For each tool, for each of its arguments: the values to choose from, the most sensible one first."""

_JSON: Final = {str: "string", int: "integer", bool: "boolean"}
Asked = tuple[str, Mapping[str, Any]]
_WAITS: Final = (1.0, 60.0, 3600.0, 6 * 3600.0)
_ALWAYS: Final[Mapping[str, Sequence[Any]]] = {
    "back": range(4),
    "nth": (0, 0, 0, 1, 1, 2, 3, 5),
    "anew": (True, True, False),
    "coin": (False, True),
    "seconds": _WAITS,
}
"""Choices that are the same in every machine."""


@dataclass(frozen=True, slots=True)
class Vocabulary:
    """`irreversible` are tools of class 5; `writes` is what others may do to the services.

    `raised` is what the saga raises although nothing was asked of it: then it does not start, or not end.
    """

    tools: Words
    irreversible: frozenset[str]
    writes: Words
    scripts: tuple[Script, ...] = ()
    raised: str = ""


@dataclass(slots=True)
class _World:
    """The rows that a run begins with: ids by table, and values by the name of their field."""

    ids: dict[str, list[Any]] = field(default_factory=dict)
    values: dict[str, list[Any]] = field(default_factory=dict)

    def note(self, wrote: Wrote) -> None:
        _add(self.ids, wrote.change.table, wrote.change.key)
        for name, value in (wrote.change.after or {}).items():
            if isinstance(value, str | int):
                _add(self.values, name, value)

    def fitting(self, name: str) -> Iterator[Any]:
        """The ids of tables that are called like an argument, then the values of fields that are."""
        bare = name.removesuffix("_id").rstrip("s")
        for table, ids in self.ids.items():
            if bare and table.rstrip("s").endswith(bare):
                yield from ids
        yield from self.values.get(name, ())

    @property
    def all_ids(self) -> list[Any]:
        return [one for ids in self.ids.values() for one in ids]


def found_out(
    trials: Trials,
    tools: Mapping[str, Mapping[str, Sequence[Any]]],
    irreversible: Iterable[str],
    scripts: Sequence[Script],
) -> Vocabulary:
    """What can be said. `tools` are values that the user names; for a tool with none, all are looked for.

    Raises `UsageError` if nothing says which tools there are.
    """
    history = trials.fault_free(Script("nothing"))
    world = _World()
    for event in history.of(Wrote):
        world.note(event)
    seen = _seen(scripts)
    said: dict[str, Mapping[str, Any]] = {one.name: _parameters(one) for one in _offered(trials)}
    named = {name: dict.fromkeys(args) for name, args in tools.items()}
    found: dict[str, dict[str, Sequence[Any]]] = {}
    for name in tools or {**seen, **said}:
        parameters = said.get(name) or named.get(name) or dict.fromkeys(seen.get(name, ()))
        found[name] = {
            arg: _values(arg, described, tools.get(name, {}).get(arg), seen.get(name, {}).get(arg, ()), world)
            for arg, described in parameters.items()
        }
    if not found:
        raise UsageError(
            "the agent has no declared tools",
            where=trials.subject.name,
            advice="Set tools = {name: {argument: [values]}}, or scripts= with some calls.",
        )
    once = {one.name for one in _offered(trials) if getattr(one, "cls", None) == EffectClass.IRREVERSIBLE}
    return Vocabulary(
        found,
        frozenset({*irreversible, *once} & found.keys()),
        _writes(history, trials, world),
        tuple(map(by_call_id, scripts)),
        next((f"{error.type}: {error.text}" for error in history.ending.errors), ""),
    )


def _offered(trials: Trials) -> Sequence[Any]:
    return [one for one in getattr(trials.subject.driver, "tools", ()) if hasattr(one, "name")]


def _parameters(tool: Any) -> Mapping[str, Any]:
    """The arguments of a tool, each with its JSON schema, if it says so."""
    described = getattr(tool, "json_schema", None)
    schema = described() if callable(described) else {}
    return dict(schema.get("properties", {}))


def _seen(scripts: Iterable[Script]) -> dict[str, dict[str, list[Any]]]:
    """The values that the calls of scripts have, by tool and argument."""
    seen: dict[str, dict[str, list[Any]]] = {}
    for script in scripts:
        calls = [call for turn in script.calls for call in calls_of(turn)]
        more = script.after_restart if isinstance(script.after_restart, tuple) else ()
        for call in (*calls, *more):
            known = seen.setdefault(call.tool, {})
            for name, value in call.args.items():
                _add(known, name, _symbolic(value, calls))
    return seen


def _symbolic(value: Any, calls: Sequence[ToolCall]) -> Any:
    """A reference to an answer by the tool that gave it."""
    if not isinstance(value, Answer):
        return value
    by_id = {call.call_id: call for call in calls}
    call = by_id.get(value.step) if isinstance(value.step, str) else calls[value.step - 1]
    return value if call is None else AnswerOf(call.tool, value.field)


def _values(
    name: str,
    described: Mapping[str, Any] | None,
    given: Sequence[Any] | None,
    seen: Sequence[Any],
    world: _World,
) -> Sequence[Any]:
    """What is worth a try for one argument; what the user gave is all, if it is given."""
    if given is not None:
        return tuple(given)
    kind = (described or {}).get("type")
    if described and "enum" in described:
        return tuple(described["enum"])
    if kind == "boolean":
        return (True, False)
    fitting = [value for value in world.fitting(name) if _is_of(kind, value)][:_VALUES_MAX]
    if kind in {"integer", "number"} or (kind is None and seen and isinstance(seen[0], int)):
        return _unique([*seen, *(fitting or [100]), *EDGES])
    if not fitting and not seen:
        fitting = world.all_ids[:_VALUES_MAX]
    return _unique([*seen, *fitting, UNKNOWN])


def _is_of(kind: Any, value: Any) -> bool:
    is_number = isinstance(value, int) and not isinstance(value, bool)
    if kind == "string":
        return isinstance(value, str)
    return is_number if kind in {"integer", "number"} else True


def _writes(history: History, trials: Trials, world: _World) -> Words:
    """What somebody else may do: each write of a service that has an undo or sets a state."""
    found: dict[str, dict[str, Sequence[Any]]] = {}
    for name, system in trials.subject.systems.items():
        for declared in system.declarations().values():
            operation = declared.operation
            if operation.escalates or operation.undoes or not _is_ordinary(operation.cls):
                continue
            values = {
                arg: _values(arg, {"type": _JSON.get(kinds[0])} if kinds else None, None, (), world)
                for arg, kinds in _types(declared).items()
            }
            if values and operation.full in history.operations:
                found[f"{name}.{operation.name}"] = values
    return found


def _is_ordinary(cls: EffectClass) -> bool:
    return cls in {EffectClass.CONVERGENT, EffectClass.REVERSIBLE}


def _types(declared: Declared) -> Mapping[str, tuple[type, ...]]:
    """The required parameters of an operation, with their types."""
    return {name: tuple(declared.types[name] or ()) for name in sorted(declared.required)}


def _add(to: dict[str, list[Any]], name: str, value: Any) -> None:
    known = to.setdefault(name, [])
    if value not in known and len(known) < _VALUES_MAX:
        known.append(value)


def _unique(values: Iterable[Any]) -> tuple[Any, ...]:
    found: list[Any] = []
    for value in values:
        if not any(value == known and type(value) is type(known) for known in found):
            found.append(value)
    return tuple(found)


@dataclass(frozen=True, slots=True)
class Choices:
    """Each as often in its list as it is to be chosen. Where there is nothing to choose, the list is empty.

    `turns` of a script that is known, if there is one. `tolerant` is said of several calls in one turn, where
    these come to the same every time.
    """

    turns: Sequence[int]
    usual: Sequence[Asked]
    call: Sequence[Asked]
    irreversible: Sequence[Asked]
    write: Sequence[Asked]
    fault: Sequence[tuple[str, int]]
    failure: Sequence[tuple[str, int] | None]
    crash: Sequence[tuple[str, int]]
    cancel: Sequence[tuple[str, int]]
    tolerant: Sequence[bool]

    def lists(self, names: Sequence[str]) -> tuple[Sequence[Any], ...]:
        """The lists of these choices, as rules name them."""
        return tuple(_ALWAYS[name] if name in _ALWAYS else getattr(self, name) for name in names)

    @classmethod
    def of(cls, vocabulary: Vocabulary, trials: Trials) -> Choices:
        """The choices that a vocabulary and the faults of a campaign leave."""
        kinds = trials.kinds
        final = {name: args for name, args in vocabulary.tools.items() if name in vocabulary.irreversible}
        return cls(
            range(1, 5) if vocabulary.scripts else (),
            [next(_calls(name, args)) for name, args in vocabulary.tools.items()],
            _asked(vocabulary.tools),
            _asked(final),
            _asked(vocabulary.writes),
            _faults(trials),
            _failures(trials),
            [kind for kind in kinds if trials.kills(kind[0])],
            [kind for kind in kinds if trials.cancels(kind[0])],
            (False, True) if trials.is_orderly else (),
        )


def _faults(trials: Trials) -> Sequence[tuple[str, int]]:
    """Half of them of the core, a quarter plain ones, and every fault in the last quarter."""
    size = len(trials.kinds)
    core, plain = cycle(trials.core_kinds), cycle(trials.plain_kinds)
    return [*islice(core, 2 * size), *islice(plain, size), *trials.kinds]


def _failures(trials: Trials) -> Sequence[tuple[str, int] | None]:
    """Nothing, or what makes a call fail whatever is tried: faults that last until it is given up."""
    lasting = [(fault, times) for fault, times in trials.core_kinds if times == ALL]
    return [None, *(lasting or trials.core_kinds)]


def _asked(words: Words) -> Sequence[Asked]:
    """Whole calls: each tool as likely, and half of its calls as sensible as can be."""
    calls = [list(_calls(name, args)) for name, args in words.items()]
    most = max(map(len, calls), default=0)
    return [found[n % len(found)] for n in range(most) for found in calls if found]


def _calls(name: str, args: Mapping[str, Sequence[Any]]) -> Iterator[Asked]:
    """With the first value of each argument, by turns with each other value of one or two neighbours.

    With several at random hardly any call would go through.
    """
    usual = {arg: values[0] for arg, values in args.items()}
    yield name, usual
    names = list(args)
    for i, arg in enumerate(names):
        for n, value in enumerate(args[arg][1:], start=1):
            yield name, {**usual, arg: value}
            yield name, usual
            follower = names[(i + 1) % len(names)]
            if follower != arg and len(args[follower]) > 1:
                others = args[follower]
                yield name, {**usual, arg: value, follower: others[1 + n % (len(others) - 1)]}
                yield name, usual
