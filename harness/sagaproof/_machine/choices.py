"""Draw the arguments of the built-in rules: tool calls, concurrent writes and faults.

Everything is drawn as plain data, so that the steps that Hypothesis prints can be run as they are. Each list
starts with its simplest element, towards which Hypothesis shrinks.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from copy import deepcopy
from itertools import cycle, islice
from typing import Any

from sagaproof._machine.drawing import Draw
from sagaproof._machine.live_run import LiveRun
from sagaproof._machine.run_script import Trials
from sagaproof._machine.vocabulary import UNKNOWN, Argument, ResultField, Signatures, Vocabulary
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.plan import ALL
from sagaproof._model.point import Phase
from sagaproof._model.script import Answer

__all__ = ["Call", "Choices"]

Call = tuple[str, Mapping[str, Any]]
"""A tool or an operation, and its arguments."""


class Choices:
    """Draws the calls, writes and weighted faults for the rules of one machine."""

    def __init__(self, vocabulary: Vocabulary, trials: Trials) -> None:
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

    def plausible_call(self, draw: Draw, run: LiveRun, *, irreversible: bool = False) -> Call:
        """Draw a tool, with the most plausible value of each required argument."""
        tools = self.vocabulary.tools
        names = self.vocabulary.irreversible if irreversible else tools
        done = {call.tool for call in run.draft.calls if call.call_id in run.progress.results}
        tool = draw.weighted({name: _weight(tools[name], run, is_new=name not in done) for name in names})
        return self.plausible_call_of(tool, run)

    def plausible_call_of(self, tool: str, run: LiveRun) -> Call:
        """Return a call of a tool, with the most plausible value of each required argument."""
        return tool, _plausible(self.vocabulary.tools[tool], run)

    def varied_call(self, draw: Draw, run: LiveRun) -> Call:
        """Draw a call with other values for up to two arguments."""
        return _varied(draw, self.vocabulary.tools, run)

    def concurrent_write(self, draw: Draw, run: LiveRun) -> Call:
        """Draw a write of another client."""
        return _varied(draw, self.vocabulary.writes, run)

    def with_references(self, call: Call, run: LiveRun) -> dict[str, Any]:
        """Return the arguments of a call, with an `Answer` for each id that an earlier call returned.

        Ids depend on the faults of a run, so the fault-free run has to look them up again. That run makes
        no retries, and its responses may lack other fields.
        """
        tool, args = call
        given = [value for one in run.draft.calls for value in one.args.values() if isinstance(value, str)]
        in_every_run = {one.call_id for one in run.draft.calls}
        returned = {
            value: Answer(call_id, name)
            for _, call_id, name, value in _result_fields(run)
            if call_id in in_every_run and (name == "id" or name.endswith("_id") or name in args)
        }
        signature, found = self.vocabulary.tools.get(tool, {}), dict(args)
        for name, value in args.items():
            known = signature[name].values if name in signature else ()
            if isinstance(value, str) and value in returned and value not in (*given, *known):
                found[name] = returned[value]
        return found


def _text(fault: str, times: int) -> str:
    return fault if times == 1 else f"{fault}/{'all' if times == ALL else times}"


def _weight(signature: Mapping[str, Argument], run: LiveRun, *, is_new: bool) -> int:
    """Prefer a tool that makes progress: it has not succeeded yet, and the ids that it needs exist."""
    guessed = (name for name, one in signature.items() if one.is_guess and not one.is_optional)
    if any(not _matching_results(name, run) for name in guessed):
        return 1
    return 9 if is_new else 3


def _plausible(signature: Mapping[str, Argument], run: LiveRun) -> dict[str, Any]:
    return {name: _values(name, one, run)[0] for name, one in signature.items() if not one.is_optional}


def _varied(draw: Draw, signatures: Signatures, run: LiveRun) -> Call:
    """With more than two arguments changed, hardly any call would succeed."""
    tool = draw.one_of(list(signatures))
    signature = signatures[tool]
    args = _plausible(signature, run)
    for _ in range(draw.one_of((0, 1, 1, 2)) if signature else 0):
        name = draw.one_of(list(signature))
        generator = signature[name].generator
        if generator is not None and draw.one_of((False, True)):
            args[name] = draw.value(generator)
        else:
            args[name] = draw.one_of(_values(name, signature[name], run))
    return tool, args


def _values(name: str, argument: Argument, run: LiveRun) -> list[Any]:
    """Return the candidates for an argument at this point of a run, the most plausible first."""
    values = [_resolved(one, run) for one in argument.values]
    if argument.is_listed:
        return values
    results = _matching_results(name, run)
    return [*results, *values] if argument.is_guess else [*values, *results]


def _matching_results(name: str, run: LiveRun) -> list[Any]:
    """Return the fields of earlier results that are named like an argument, the latest first.

    If there are none, an argument that is named like an id matches any id.
    """
    bare, fields = name.removesuffix("_id"), list(_result_fields(run))[::-1]
    results = [
        value
        for tool, _, field, value in fields
        if field in {name, f"{bare}_id"} or (field in {"id", ""} and (bare in tool or bare == "id"))
    ]
    return results or [value for _, _, field, value in fields if field == "id" and bare != name]


def _resolved(value: Any, run: LiveRun) -> Any:
    if not isinstance(value, ResultField):
        return deepcopy(value) if isinstance(value, dict | list) else value
    found = [one for tool, _, field, one in _result_fields(run) if (tool, field) == value]
    return found[-1] if found else UNKNOWN


def _result_fields(run: LiveRun) -> Iterator[tuple[str, str, str, Any]]:
    """Yield the tool, call id, name and value of each scalar in the results. A bare text has no name."""
    results = run.progress.results
    for call in run.draft.script.every_call() if results else ():
        result = results.get(call.call_id)
        fields = result if isinstance(result, Mapping) else {"": result} if isinstance(result, str) else {}
        for name, value in fields.items():
            if isinstance(name, str) and isinstance(value, str | int):
                yield call.tool, call.call_id, name, value
