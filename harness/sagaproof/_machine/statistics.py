"""Count what the examples of a machine did, by rule, by tool and by kind of step."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from sagaproof._machine.run_script import ScriptRun
from sagaproof._machine.tool_effects import activity_in, without_closing_calls
from sagaproof._model.event import ToolRequested, ToolReturned
from sagaproof._model.history import History
from sagaproof._run.unmodelled import assumed_route
from sagaproof._search.candidates import classes_of


def _reason(error: str) -> str:
    """Return an error as one line. Frameworks put the arguments first and the cause last."""
    text = " ".join(error.split())
    return text if len(text) <= 300 else f"{text[:100]} ... {text[-195:]}"


@dataclass(slots=True)
class RuleCount:
    """How often a rule was drawn, and how its calls ended: ok, refused, or nothing certain."""

    drawn: int = 0
    ran: int = 0
    refused: int = 0
    failed: int = 0


@dataclass(slots=True)
class StepCount:
    """At one kind of step: the faults that were put in, and how many of those runs held or did not."""

    injected: int = 0
    held: int = 0
    violated: int = 0


@dataclass(slots=True)
class ToolCount:
    """The calls of a write tool, alone in their turn and before any fault, and those with an effect."""

    calls: int = 0
    effects: int = 0


@dataclass(slots=True)
class Tables:
    """Counted over all examples."""

    examples: int = 0
    calls: int = 0
    effects: int = 0
    rules: dict[str, RuleCount] = field(default_factory=dict)
    steps: dict[str, StepCount] = field(default_factory=dict)
    tools_ok: set[str] = field(default_factory=set)
    tools_with_call: set[str] = field(default_factory=set)
    tools_with_effect: set[str] = field(default_factory=set)
    write_tools: dict[str, ToolCount] = field(default_factory=dict)
    tool_errors: dict[str, str] = field(default_factory=dict)
    assumed_routes: dict[str, str] = field(default_factory=dict)
    """For each tool, the last request of a fault-free call, if a REST fake has made up its response."""
    why_not: dict[str, Counter[str]] = field(default_factory=dict)
    application_calls: Counter[str] = field(default_factory=Counter)

    def count_example(self, steps: Sequence[str]) -> None:
        """Count an example, and the rules that were drawn for it."""
        self.examples += 1
        for rule in steps:
            self.rules.setdefault(rule, RuleCount()).drawn += 1

    def count_trial(self, trial: ScriptRun, rules_of: Mapping[str, str]) -> None:
        """Count the calls and faults of a run. `rules_of` names the rule of each call id."""
        history = trial.history
        self.calls += len(history.calls)
        self.effects += len(history.effects)
        pending: dict[int, ToolRequested] = {}
        for event in history.events:
            if isinstance(event, ToolRequested):
                pending[event.step] = event
            elif isinstance(event, ToolReturned) and event.step in pending:
                if event.outcome == "ok":
                    self.tools_ok.add(pending[event.step].tool)
                elif not trial.plan:
                    self.tool_errors.setdefault(pending[event.step].tool, _reason(event.text))
                self._count_result(rules_of.get(pending[event.step].call_id, ""), pending[event.step], event)
                del pending[event.step]
        if len(pending) == 1 and not trial.plan and history.ending.errors:
            (request,), error = pending.values(), history.ending.errors[0]
            self.tool_errors.setdefault(request.tool, _reason(f"{error.type}: {error.text}"))
        self._faults(trial)
        self._effects(history)

    def _effects(self, history: History) -> None:
        first_fault = _first_fault_at(history)
        counted = []
        turns = list(_turns(history))
        for number, (requests, span, succeeded) in enumerate(turns, 1):
            if len(requests) > 1:  # the effects of parallel calls cannot be told apart
                continue
            events = history.events[span]
            if number == len(turns):
                events = without_closing_calls(
                    history.events, span, history.operations, self.application_calls
                )
            activity = activity_in(events, history.operations, history.tables, succeeded=succeeded)
            tool = requests[0].tool
            if activity.has_call:
                self._note_call(tool, "" if history.plan else assumed_route(events, history.operations))
            if activity.has_effect:
                self.tools_with_effect.add(tool)
            if span.stop <= first_fault and not requests[0].after_end:
                counted.append((tool, activity))
                if activity.tried_write:
                    self.write_tools.setdefault(tool, ToolCount())
        for tool, activity in counted:
            if tool in self.write_tools:
                self.write_tools[tool].calls += 1
                self.write_tools[tool].effects += activity.has_effect

    def _note_call(self, tool: str, route: str) -> None:
        self.tools_with_call.add(tool)
        if route:
            self.assumed_routes.setdefault(tool, route)

    def _count_result(self, rule: str, request: ToolRequested, result: ToolReturned) -> None:
        if not rule:
            return
        count = self.rules.setdefault(rule, RuleCount())
        if result.outcome == "ok":
            count.ran += 1
        elif result.outcome == "failed":
            count.refused += 1
        else:
            count.failed += 1
        if result.outcome != "ok":
            self.why_not.setdefault(rule, Counter())[f"{request.tool}: {_reason(result.text)}"] += 1

    def _faults(self, trial: ScriptRun) -> None:
        for where in classes_of(trial.history, trial.plan):
            step = self.steps.setdefault(str(where), StepCount())
            step.injected += 1
            if trial.violated:
                step.violated += 1
            else:
                step.held += 1

    def never(self) -> dict[str, str]:
        """Each rule whose calls never went through, with the most frequent reason."""
        return {
            name: (self.why_not[name].most_common(1)[0][0] if name in self.why_not else "was never run")
            for name, count in self.rules.items()
            if not count.ran and (count.refused or count.failed)
        }


def _first_fault_at(history: History) -> int:
    """Return the position of the first fault, or the length of the history."""
    points = {injection.point for injection in history.plan}
    events = enumerate(history.events if points else ())
    return next((at for at, event in events if getattr(event, "point", None) in points), len(history.events))


def _turns(history: History) -> Iterator[tuple[list[ToolRequested], slice, bool]]:
    """Yield the requests of each turn, the span of its events, and whether its last result was a success."""
    requests: list[ToolRequested] = []
    start = waiting = 0
    for at, event in enumerate(history.events):
        if isinstance(event, ToolRequested):
            if not waiting or event.step <= requests[-1].step:  # a new turn, perhaps after a crash
                requests, start, waiting = [], at, 0
            requests.append(event)
            waiting += 1
        elif isinstance(event, ToolReturned) and waiting:
            waiting -= 1
            if not waiting:
                yield requests, slice(start, at + 1), event.outcome == "ok"
    if waiting:  # the agent has let the exception of a tool end the run
        yield requests, slice(start, len(history.events)), False
