"""List the candidate values of each argument of a tool, the most plausible first.

They come from the user, the known scripts, the values that exist in the world and the tool's schema, plus an
unknown id and boundary amounts.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from itertools import cycle, islice
from typing import Any, Final, NamedTuple

from hypothesis.strategies import SearchStrategy

from sagaproof._machine.known_values import VALUES_MAX, KnownValues, Label, unique
from sagaproof._machine.realistic_values import realistic_values
from sagaproof._machine.schemas import ArgumentSchema, CannotGenerate, schema_of
from sagaproof._model.script import Answer, Script, ToolCall, calls_of
from sagaproof._rest.objects import UNKNOWN_ID
from sagaproof._words import ends_period, is_free_text, is_id, is_recipient, nouns

UNKNOWN: Final = UNKNOWN_ID
"""An id that nothing has."""

EDGES: Final = (1, 0, -1, 10**9)
"""Amounts on whose validity sagas and services often disagree."""

_NUMBERS: Final = ("integer", "number")
_DATES: Final = ("2026-02-02", "2026-02-09")
"""Four and five weeks after the virtual clock starts."""

_DEPTH_MAX: Final = 3
_CHOICES: Final = re.compile(
    r"(?::|one of)\s*[\[(]?((?:['\"]?[\w.-]+['\"]?,\s*)+['\"]?[\w.-]+)(?![\w.-]* \w)"
)
"""A list of single words in an error, as in `Unknown operation: x. Valid: list, get, create`."""


class ResultField(NamedTuple):
    """A placeholder for a field of the latest result of a tool."""

    tool: str
    field: str


class Argument(NamedTuple):
    """The values of one argument.

    Attributes:
        values: The candidates, the most plausible first.
        generator: Generates further values from the schema.
        is_listed: The user or the schema has listed the values, so no others are used.
        is_guess: Nothing is known about the values, so a fitting result of an earlier call is preferred.
        is_optional: A plausible call omits it.
        type: Its JSON type, if that is known.
        realistic: Made-up names, addresses or texts, for calls with other arguments.
    """

    values: tuple[Any, ...]
    generator: SearchStrategy[Any] | None = None
    is_listed: bool = False
    is_guess: bool = False
    is_optional: bool = False
    type: Any = None
    realistic: tuple[str, ...] = ()

    def suits(self, value: Any) -> bool:
        """Return whether a value has the type of this argument."""
        return _has_type(value, self.type)


Signature = Mapping[str, Argument]


class Arguments:
    """Derives signatures from what the user has `listed`, from scripts, and from what is `known` so far."""

    def __init__(
        self, listed: Mapping[str, Mapping[str, Sequence[Any]]], scripts: Iterable[Script], known: KnownValues
    ) -> None:
        self.seen = _values_in(scripts)
        """The argument values of the scripts' calls, by tool and argument."""
        self._listed = listed
        self._known = known
        self._choices: dict[Label, tuple[str, ...]] = {}
        self._learned: dict[Label, Any] = {}
        self._generators: dict[Label, tuple[SearchStrategy[Any], Any]] = {}

    def are_given(self, tool: str, declared: Any) -> bool:
        """Return whether the user has shown how to call a tool: in a script, or by listing what it needs."""
        listed = self._listed.get(tool, {})
        return tool in self.seen or (
            bool(listed) and listed.keys() >= set(schema_of(declared).get("required", ()))
        )

    def learn_choices(self, tool: str, signature: Signature, error: str) -> bool:
        """Take the values that an error lists for an argument, as a model would. Return whether it does."""
        listed = _CHOICES.search(error)
        if listed is None:
            return False
        words = set(nouns(error[: listed.start()]))
        for name, argument in signature.items():
            is_open = not argument.is_listed and argument.type in ("string", None)
            if is_open and nouns(name) and words.issuperset(nouns(name)):
                self._choices[Label(name, tool)] = tuple(re.findall(r"[\w.-]*\w", listed[1]))
                return True
        return False

    def learn_values(self, tool: str, args: Mapping[str, Any]) -> None:
        """Make these the most plausible values, because a call got further with them."""
        self._learned.update({Label(name, tool): value for name, value in args.items()})

    def plausible(self, label: Label, schema: ArgumentSchema) -> list[Any]:
        """Return valid values for an argument, or for a field within one."""
        return self._valid(label, schema, 0)

    def signature(self, tool: str, declared: Any) -> Signature:
        """Return the arguments of a tool. Raises `CannotGenerate` if one has no values."""
        schema = schema_of(declared)
        listed, seen = self._listed.get(tool, {}), self.seen.get(tool, {})
        properties = schema.get("properties", {})
        arguments = {}
        for name in {**(properties or seen), **listed}:
            if name in listed:
                arguments[name] = Argument(tuple(listed[name]), is_listed=True)
                continue
            described = ArgumentSchema(properties.get(name), schema)
            is_optional = name in properties and name not in schema.get("required", ()) and name not in seen
            try:
                argument = self.argument(Label(name, tool), described, seen.get(name, ()))
            except CannotGenerate:
                if name not in seen:
                    raise
                arguments[name] = Argument(tuple(seen[name]), is_listed=True)
            else:
                arguments[name] = self._with_learned(
                    Label(name, tool), argument._replace(is_optional=is_optional)
                )
        return arguments

    def _with_learned(self, label: Label, argument: Argument) -> Argument:
        if label not in self._learned:
            return argument
        values = unique([self._learned[label], *argument.values])
        return argument._replace(
            values=values, is_optional=False, is_guess=is_id(label.name) and argument.is_guess
        )

    def argument(self, label: Label, schema: ArgumentSchema, seen: Sequence[Any] = ()) -> Argument:
        """Return the values of one argument. `seen` are those in scripts."""
        argument = self._candidates(label, schema, seen, 0)._replace(type=schema.type)
        if not argument.is_listed and all(isinstance(value, str) for value in argument.values):
            realistic = realistic_values(label.name, schema.format)
            fitting = (value for value in realistic if schema.is_plain or schema.accepts(value))
            argument = argument._replace(realistic=tuple(fitting))
        if schema.is_plain:
            return argument
        if label not in self._generators:
            self._generators[label] = schema.generator(label.owner, label.name)
        generator, example = self._generators[label]
        valid = [
            value for value in argument.values if isinstance(value, ResultField) or schema.accepts(value)
        ]
        edges = EDGES if schema.type in _NUMBERS else ()
        return argument._replace(values=unique([*valid, example, *edges]), generator=generator)

    def _candidates(self, label: Label, schema: ArgumentSchema, seen: Sequence[Any], depth: int) -> Argument:
        """Return values of the right type. They may still violate the constraints of the schema."""
        name, hints = label.name, [hint for hint in schema.hints() if _has_type(hint, schema.type)]
        if choices := schema.enum or self._choices.get(label):
            preferred = [hint for hint in schema.examples if hint in choices]
            return Argument(unique([*seen, *preferred, *choices]), is_listed=True)
        if schema.type == "boolean" or (
            schema.type is None and not seen and name.startswith(("is_", "has_"))
        ):
            return Argument(unique([*hints, True, False]), is_listed=True)
        if schema.type in ("array", "object"):
            built = self._structures(label, schema, depth) if depth < _DEPTH_MAX else []
            return Argument(unique([*seen, *hints, *built]))
        known = _of_type(self._known.matching(label), schema.type, converts=is_id(name))
        # The example of an id shows its form, but names nothing that exists.
        known = [*known, *hints] if is_id(name) or not schema.examples else [*hints, *known]
        if schema.type in _NUMBERS or (schema.type is None and seen and isinstance(seen[0], int)):
            if is_id(name) and not known and not seen:
                ids = _of_type(self._known.ids(), schema.type, converts=False)
                return Argument(unique([*ids, 100, *EDGES]), is_guess=True, type=schema.type)
            return Argument(unique([*seen, *(known or [100]), *EDGES]))
        return self._texts(name, schema, seen, known)

    def _texts(self, name: str, schema: ArgumentSchema, seen: Sequence[Any], known: list[Any]) -> Argument:
        if not seen:
            known = [*known[:1], *_dates(name, schema), *known[1:]]
        if not known and not seen:
            if is_recipient(name.rpartition("_")[2]) or schema.format == "email":
                known = _of_type(self._known.matching(Label("email", "")), "string", converts=False)
                known = known or ["kim@example.test"]
            elif is_free_text(name):
                known = [name]
            else:
                ids = _of_type(self._known.ids(), "string", converts=schema.type is None and is_id(name))
                return Argument(unique([*ids, UNKNOWN]), is_guess=True)
        return Argument(unique([*seen, *known, UNKNOWN]))

    def _structures(self, label: Label, schema: ArgumentSchema, depth: int) -> list[Any]:
        """Return lists of one item, or objects with their required fields, made of plausible values."""
        if schema.type == "array":
            return [[item] for item in self._valid(label, schema.items(), depth + 1)]
        owner = f"{label.owner} {label.name}"
        columns = {
            name: self._valid(Label(name, owner), field, depth + 1) for name, field in schema.fields().items()
        }
        if not schema.has_properties:
            return [{}, {"name": "Kim"}]  # an update needs some field, and most objects have this one
        if not columns or not all(columns.values()):
            return []
        rows = islice(zip(*map(cycle, columns.values()), strict=False), 3)
        return [dict(zip(columns, row, strict=True)) for row in rows]

    def _valid(self, label: Label, schema: ArgumentSchema, depth: int) -> list[Any]:
        return [value for value in self._candidates(label, schema, (), depth).values if schema.accepts(value)]


def _dates(name: str, schema: ArgumentSchema) -> list[str]:
    """Return dates in the future, if an argument takes any. The end of a period is after its start."""
    words = set(nouns(name))
    dates = _DATES[::-1] if ends_period(name) else _DATES
    if schema.format == "date-time" or (not schema.format and words & {"datetime", "timestamp"}):
        return [f"{date}T10:00:00Z" for date in dates]
    is_date = schema.format == "date" or "date" in words or "YYYY-MM-DD" in schema.description
    if is_date:
        return list(dates)
    if schema.format or ("time" not in words and "HH:MM" not in schema.description):
        return []
    # An argument such as `start_time` may take the time of day or the whole moment.
    return ["10:00" if dates == _DATES else "11:00", f"{dates[0]}T10:00:00Z"]


def _of_type(values: Iterable[Any], json_type: Any, *, converts: bool) -> list[Any]:
    """Return the first values of a type. With `converts`, numeric ids and texts are converted."""
    found: tuple[Any, ...] = ()
    for value in values:
        if _has_type(value, json_type):
            found = unique([*found, value])
        elif converts and json_type == "string" and type(value) is int:
            found = unique([*found, str(value)])
        elif converts and json_type in _NUMBERS and isinstance(value, str) and value.isdecimal():
            found = unique([*found, int(value)])
        if len(found) == VALUES_MAX:
            break
    return list(found)


def _has_type(value: Any, json_type: Any) -> bool:
    if json_type in _NUMBERS:
        return type(value) is int or (json_type == "number" and type(value) is float)
    kinds = {"string": str, "boolean": bool, "array": list, "object": dict}
    return not isinstance(json_type, str) or isinstance(value, kinds.get(json_type, object))


def _values_in(scripts: Iterable[Script]) -> dict[str, dict[str, list[Any]]]:
    seen: dict[str, dict[str, list[Any]]] = {}
    for script in scripts:
        calls = [call for turn in script.calls for call in calls_of(turn)]
        more = script.after_restart if isinstance(script.after_restart, tuple) else ()
        for call in (*calls, *more):
            of_tool = seen.setdefault(call.tool, {})
            for name, given in call.args.items():
                value = _result_field(given, calls) if isinstance(given, Answer) else given
                values = of_tool.setdefault(name, [])
                if value not in values and len(values) < VALUES_MAX:
                    values.append(value)
    return seen


def _result_field(answer: Answer, calls: Sequence[ToolCall]) -> Any:
    by_id = {call.call_id: call for call in calls}
    call = by_id.get(answer.step) if isinstance(answer.step, str) else calls[answer.step - 1]
    return UNKNOWN if call is None else ResultField(call.tool, answer.field)
