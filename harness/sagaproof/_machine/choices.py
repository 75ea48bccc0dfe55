"""Draw the arguments of the built-in rules: tool calls, concurrent writes and faults.

Everything is drawn as plain data, so that the steps that Hypothesis prints can be run as they are. Each list
starts with its simplest element, towards which Hypothesis shrinks.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from copy import deepcopy
from itertools import cycle, islice
from typing import Any

from sagaproof._machine.arguments import UNKNOWN, Argument, ResultField, Signature
from sagaproof._machine.drawing import Draw
from sagaproof._machine.live_run import LiveRun, MadeCall
from sagaproof._machine.run_script import ScriptRuns
from sagaproof._machine.vocabulary import Vocabulary
from sagaproof._machine.working_calls import ready_arguments
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.plan import ALL
from sagaproof._model.point import Phase
from sagaproof._model.result_paths import scalars_of, value_at
from sagaproof._model.script import Answer, ToolCall
from sagaproof._words import is_id

Call = tuple[str, Mapping[str, Any]]
"""A tool or an operation, and its arguments."""


class Choices:
    """Draws the calls, writes and weighted faults for the rules of one machine."""

    def __init__(self, vocabulary: Vocabulary, trials: ScriptRuns) -> None:
        self.vocabulary = vocabulary
        # Half are the core faults, a quarter the plain ones, and the last quarter has every fault once.
        size = len(trials.kinds)
        weighted = [
            *islice(cycle(trials.core_kinds), 2 * size),
            *islice(cycle(trials.plain_kinds), size),
            *trials.kinds,
        ]
        self.faults = Counter(_text(*kind) for kind in weighted if not trials.kills(kind[0]))
        self.crashes = Counter(_text(*kind) for kind in weighted if trials.kills(kind[0]))
        self.compensation_faults = Counter(
            _text(*kind) for kind in weighted if Phase.UNDO in FAULTS[kind[0]].phases
        )

    def callable_tools(self, run: LiveRun, *, irreversible: bool = False) -> list[str]:
        """Return the tools that the model can reach at this point of a run."""
        names = self.vocabulary.irreversible if irreversible else self.vocabulary.tools
        return list(filter(run.can_call, names))

    def plausible_call(self, draw: Draw, run: LiveRun, *, irreversible: bool = False) -> Call:
        """Draw a tool with its most plausible arguments, or the call that has to come before it."""
        weights = self._weights(self.callable_tools(run, irreversible=irreversible), run)
        return self.next_call_towards(draw.weighted(weights), run)

    def next_call_towards(self, tool: str, run: LiveRun) -> Call:
        """Return the most plausible call of a tool, or of the one that it needs first."""
        if (needed := self._needed_first(tool, run)) is not None:
            return self.next_call_towards(needed, run)
        return tool, self._plausible(tool, run)

    def is_ready(self, tool: str, run: LiveRun) -> bool:
        """Return False if the calls of a tool that are known to work do not apply at this point of a run."""
        return tool not in self.vocabulary.working or self._ready_arguments(tool, run) is not None

    def varied_call(self, draw: Draw, run: LiveRun, tools: Iterable[str] | None = None) -> Call:
        """Draw a call with other values for up to two arguments, of one of `tools` if they are given."""
        names = self.callable_tools(run) if tools is None else list(tools)
        if not self.vocabulary.working:
            tool = draw.one_of(names)
            return tool, _varied(draw, self.vocabulary.tools[tool], self._plausible(tool, run), run)
        tool = draw.weighted(self._weights(names, run))
        if tools is None:
            tool = self.next_call_towards(tool, run)[0]
        return tool, _varied(draw, self.vocabulary.tools[tool], self._plausible(tool, run), run)

    def with_other_value(self, call: ToolCall, name: str, run: LiveRun) -> dict[str, Any] | None:
        """Return the arguments of a call with the next most plausible value for one, if there is any."""
        for value in _values(name, self.vocabulary.tools[call.tool][name], run):
            if value != call.args.get(name):
                return self.with_references((call.tool, {**call.args, name: value}), run)
        return None

    def ids_from(self, calls: Sequence[MadeCall], tool: str) -> dict[str, Any]:
        """Return the ids in the results of these calls that a tool can take, by argument."""
        ids = {}
        for name, argument in self.vocabulary.tools[tool].items():
            if is_id(name) and not argument.is_listed:
                results = _matching_results(name, calls, takes_any_id=argument.is_guess)
                if new := [one for one in results if argument.suits(one) and one not in argument.values]:
                    ids[name] = new[0]
        return ids

    def parallel_call(self, draw: Draw, run: LiveRun) -> Call:
        """Draw one of the calls of a turn. Those that work conflict most, so they are preferred."""
        if len(self.vocabulary.working) > 0 and draw.one_of((True, True, False)):
            return self.plausible_call(draw, run)
        return self.varied_call(draw, run)

    def concurrent_write(self, draw: Draw, run: LiveRun) -> Call:
        """Draw a write of another client."""
        operation = draw.one_of(list(self.vocabulary.writes))
        signature = self.vocabulary.writes[operation]
        return operation, _varied(draw, signature, _first_values(signature, run), run)

    def with_references(self, call: Call, run: LiveRun) -> dict[str, Any]:
        """Return the arguments of a call, with an `Answer` for each id that an earlier call returned.

        Ids depend on the faults of a run, so the fault-free run has to look them up again. That run makes
        no retries, and its responses may lack other fields.
        """
        tool, args = call
        calls = run.draft.calls
        given = [value for earlier in calls for value in earlier.args.values()]
        in_every_run = {earlier.call_id for earlier in calls}
        returned = {
            scalar.value: Answer(made.call_id, scalar.path)
            for made in run.made()
            if made.call_id in in_every_run
            for scalar in scalars_of(made.result)
            if is_id(scalar.name) or scalar.name in args
            # A read repeats what is there in every run, and its lists are too long to refer to by position.
            if made.has_effect or scalar.path == scalar.name
        }
        signature, found = self.vocabulary.tools.get(tool, {}), dict(args)
        for name, value in args.items():
            argument = signature.get(name, Argument(()))
            is_identifier = isinstance(value, str) or (type(value) is int and is_id(name))
            if is_identifier and value in returned and value not in (*given, *argument.values):
                found[name] = returned[value]
        return found

    def _ready_arguments(self, tool: str, run: LiveRun) -> dict[str, Any] | None:
        working = self.vocabulary.working
        return next(ready_arguments(tool, working, run.made()), None) if tool in working else None

    def _plausible(self, tool: str, run: LiveRun) -> dict[str, Any]:
        args = self._ready_arguments(tool, run)
        if args is None:
            args = _first_values(self.vocabulary.tools[tool], run)
        return args | self.ids_from(run.made(), tool) if tool in self.vocabulary.needs_new_ids else args

    def _needed_first(self, tool: str, run: LiveRun) -> str | None:
        """Return the tool that has to be called before this one can work, if it can be."""
        if self.is_ready(tool, run):
            return None
        after = self.vocabulary.working[tool].after
        if after not in self.vocabulary.tools or not run.can_call(after):
            return None
        return after if self.is_ready(after, run) or self._needed_first(after, run) else None

    def _weights(self, tools: Iterable[str], run: LiveRun) -> dict[str, float]:
        done = {call.tool for call in run.draft.calls if call.call_id in run.progress.results}
        return {tool: self._weight(tool, run, is_new=tool not in done) for tool in tools}

    def _weight(self, tool: str, run: LiveRun, *, is_new: bool) -> float:
        """Prefer a tool that makes progress: it has not succeeded yet, and what it needs exists."""
        vocabulary = self.vocabulary
        if tool in vocabulary.routes.handoffs:  # the rules make those that they need
            return 1
        working = vocabulary.working.get(tool)
        if working is None:
            signature = vocabulary.tools[tool]
            guessed = (name for name, value in signature.items() if value.is_guess and not value.is_optional)
            if any(not _matching_results(name, run.made()) for name in guessed):
                return 1
        elif not self.is_ready(tool, run):
            return 3 if self._needed_first(tool, run) else 0.1
        elif not working.writes:
            return 3 if is_new else 1
        elif working.after:  # the chance may not come again
            return 18 if is_new else 6
        return 9 if is_new else 3


def _text(fault: str, times: int) -> str:
    return fault if times == 1 else f"{fault}/{'all' if times == ALL else times}"


def _first_values(signature: Signature, run: LiveRun) -> dict[str, Any]:
    required = {name: argument for name, argument in signature.items() if not argument.is_optional}
    return {name: _values(name, argument, run)[0] for name, argument in required.items()}


def _varied(draw: Draw, signature: Signature, args: dict[str, Any], run: LiveRun) -> dict[str, Any]:
    """With more than two arguments changed, hardly any call would succeed."""
    for _ in range(draw.one_of((0, 1, 1, 2)) if signature else 0):
        name = draw.one_of(list(signature))
        generator = signature[name].generator
        if generator is not None and draw.one_of((False, True)):
            args[name] = draw.value(generator)
        else:
            args[name] = draw.one_of([*_values(name, signature[name], run), *signature[name].realistic])
    return args


def _values(name: str, argument: Argument, run: LiveRun) -> list[Any]:
    """Return the candidates for an argument at this point of a run, the most plausible first."""
    values = [_resolved(one, run) for one in argument.values]
    if argument.is_listed:
        return values
    results = [value for value in _matching_results(name, run.made()) if argument.suits(value)]
    return [*results, *values] if argument.is_guess else [*values, *results]


def _matching_results(name: str, calls: Iterable[MadeCall], *, takes_any_id: bool = True) -> list[Any]:
    """Return the fields of earlier results that are named like an argument, the latest first.

    If there are none, an argument that is named like an id matches any id.
    """
    bare, fields = name.removesuffix("_id"), list(_result_fields(calls))[::-1]
    results = [
        value
        for tool, field, value in fields
        if field in {name, f"{bare}_id"} or (field in {"id", ""} and (bare in tool or bare == "id"))
    ]
    return results or [value for _, field, value in fields if takes_any_id and field == "id" and bare != name]


def _resolved(value: Any, run: LiveRun) -> Any:
    if not isinstance(value, ResultField):
        return deepcopy(value) if isinstance(value, dict | list) else value
    for made in reversed(run.made()):
        if made.tool == value.tool:
            with suppress(LookupError):
                return value_at(made.result, value.field)
    return UNKNOWN


def _result_fields(calls: Iterable[MadeCall]) -> Iterator[tuple[str, str, Any]]:
    """Yield the tool, name and value of each scalar in the results. A bare text has no name."""
    for made in calls:
        for scalar in scalars_of(made.result):
            if not isinstance(scalar.value, float) and (scalar.name or " " not in str(scalar.value)):
                yield made.tool, scalar.name, scalar.value
