"""Call each tool without faults: after other steps, before one, and around a pivot.

These runs are the same for every seed, and their number is linear in the number of tools. They show the
points at which `grid.py` then injects faults.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from sagaproof._machine.arguments import UNKNOWN, ResultField, Signature
from sagaproof._machine.live_run import LiveRun
from sagaproof._machine.reactions import Reactions
from sagaproof._machine.session import Session
from sagaproof._model.history import History
from sagaproof._model.operation import EffectClass
from sagaproof._model.script import ToolCall

_STACK_MAX: Final = 8
_STACK_WITHOUT_ROLLBACK: Final = 1
"""Deeper stacks are slow, and pay off only once the agent has shown a rollback."""


class Sequences:
    """Makes the runs. Begin with `stacks`, from which the others learn the tools.

    If the model may give up, it does so at the end of the runs that are meant to be unwound.
    """

    def __init__(self, session: Session, reactions: Reactions) -> None:
        self._session = session
        self._gives_up, self._retries = reactions.gives_up, reactions.retries
        self._steps: list[str] = []
        """The reversible writes that have succeeded, and the reads that they need, in order."""
        self._pivots: list[str] = []
        self._has_deep_stacks = False
        vocabulary = session.vocabulary
        self._tools = [tool for tool in vocabulary.tools if tool not in vocabulary.routes.handoffs]

    def stacks(self) -> Iterator[History]:
        """Call each tool after the reversible writes that have succeeded, and give up.

        The stack of writes begins anew when the agent's turn limit or its handoffs leave no way to go on.
        """
        session = self._session
        self._steps, self._pivots, self._has_deep_stacks = [], [], session.has_rollback
        depth = _STACK_MAX if session.has_rollback else _STACK_WITHOUT_ROLLBACK
        stack: list[str] = []
        waiting = self._tools
        while waiting:
            has_grown, postponed = False, []
            for tool in waiting:
                below = stack[-depth:]
                run = _run_of(session, below)
                call = call_towards(session, run, tool)
                if call is None and below:
                    run, below = session.start_run(), []
                    call = call_towards(session, run, tool)
                has_succeeded = call is not None and run.is_running and not run.progress.failed
                is_needed = call is not None and _is_needed_later(session, run, call)
                history = _ended(session, run, gives_up=self._gives_up)
                yield history
                if _has_pivot(history) and tool not in self._pivots:
                    self._pivots.append(tool)
                if not has_succeeded or history.is_aborted or tool in self._pivots:
                    # A pivot belongs after all the others, and a call that failed may need their results.
                    postponed.append(tool)
                elif is_needed:
                    stack, has_grown = [*below, tool], True
                    self._steps.append(tool)
            waiting = postponed if has_grown else []

    def writes_between_steps(self) -> Iterator[History]:
        """Call each write tool with a step before it and one after it."""
        return self._between_steps([*self._steps, *self._pivots])

    def others_between_steps(self) -> Iterator[History]:
        """Do the same with the reads, and with the tools that have had no effect."""
        return self._between_steps([one for one in self._tools if one not in (*self._steps, *self._pivots)])

    def _between_steps(self, tools: Sequence[str]) -> Iterator[History]:
        for tool in tools if self._steps else ():
            yield self._run([self._neighbour(tool, -1), tool, self._neighbour(tool, 1)], gives_up=False)

    def unwound(self) -> Iterator[History]:
        """Give an agent with a rollback deep stacks to unwind, and each step just before a pivot."""
        if not self._has_deep_stacks:
            yield from self.stacks()
        for step in self._steps:
            # The first step of the stacks has no earlier one, whose compensation could follow its own.
            yield self._run([self._neighbour(step, -1), step], gives_up=self._gives_up)
            for pivot in self._pivots[:1]:
                yield self._run([step, pivot], gives_up=self._gives_up)

    def after_other_steps(self) -> Iterator[History]:
        """Call each tool after the other steps, any of which its error handling may forget or misorder.

        An agent with only one or two steps repeats them, since it takes two compensations to see an order.
        """
        turns_max = self._session.vocabulary.routes.turns_max or _STACK_MAX + 1
        for tool in self._tools if self._steps else ():
            others = len(self._steps) - (tool in self._steps)
            tools = [tool]
            for _ in range(min(max(others, 2), _STACK_MAX, turns_max - 1)):
                tools.insert(0, self._neighbour(tools[0], -1))
            yield self._run(tools, gives_up=self._gives_up)

    def after_pivots(self) -> Iterator[History]:
        """Call each tool after the first pivot, and a step and the first pivot after each other one."""
        for number, pivot in enumerate(self._pivots):
            for tool in self._tools if number == 0 else [*self._steps[-1:], self._pivots[0]]:
                earlier = [self._neighbour(tool, -1)] if self._steps else []
                yield self._run([*earlier, pivot, tool], gives_up=self._gives_up)

    def invalid_calls(self) -> Iterator[History]:
        """Call each tool with an unknown id, and again if that fails: after a step, and after a pivot.

        Such a call fails without a fault, so the level's faults are left for the retry, and for what an agent
        does after a pivot that it got wrong.
        """
        invalid: dict[str, Mapping[str, Any]] = {}
        for tool in self._tools:
            if args := _unknown_id(self._session.vocabulary.tools[tool]):
                history = self._run_with_invalid([tool], {tool: args})
                yield history
                if not history.smooth:
                    invalid[tool] = args
        for pivot in self._pivots[:1]:
            for tool in self._tools:
                if tool in invalid and tool != pivot:
                    yield self._run_with_invalid([pivot, tool], {tool: invalid[tool]})
                if pivot in invalid:
                    yield self._run_with_invalid([pivot, tool], {pivot: invalid[pivot]})
                if pivot in invalid and tool in invalid and tool != pivot:
                    yield self._run_with_invalid([pivot, tool], invalid)

    def _run_with_invalid(self, tools: Sequence[str], invalid: Mapping[str, Mapping[str, Any]]) -> History:
        """Call tools after a step, with the `invalid` arguments of each, and retry the last if it fails."""
        session = self._session
        run = _run_of(session, [self._neighbour(tools[-1], -1)] if self._steps else [])
        for tool in tools:
            call_towards(session, run, tool, invalid.get(tool))
        if self._retries and (failed := run.failed_call) is not None and run.can_call(failed.tool):
            run.retry(run.draft.new_call(failed.tool, failed.args, tolerant=True))
        return _ended(session, run, gives_up=self._gives_up)

    def repeated_values(self) -> Iterator[History]:
        """Let each tool that updates an object set a value, then another, and then the first one again.

        An agent that recognizes a repetition by its arguments skips the third call. Chance rarely makes it.
        """
        session = self._session
        for tool, arguments in session.updating_tools.items():
            for name in arguments:
                run = session.start_run()
                first = call_towards(session, run, tool)
                other = None if first is None else session.choices.with_other_value(first, name, run)
                if first is None or other is None:
                    session.abandon_run()
                    continue
                for args in (other, first.args):
                    if not run.progress.failed and run.can_call(tool) and run.reach(tool):
                        run.take_turn(run.draft.new_call(tool, dict(args)))
                yield _ended(session, run, gives_up=False)

    def _neighbour(self, tool: str, offset: int) -> str:
        """Return the step before or after a tool. The last one precedes the first, and every other tool."""
        steps = self._steps
        if tool not in steps:
            return steps[-1] if offset < 0 else steps[0]
        return steps[(steps.index(tool) + offset) % len(steps)]

    def _run(self, tools: Sequence[str], *, gives_up: bool) -> History:
        return _ended(self._session, _run_of(self._session, tools), gives_up=gives_up)


def _unknown_id(signature: Signature) -> dict[str, Any]:
    """Return the first required argument that may be an unknown id, with that value."""
    for name, argument in signature.items():
        if UNKNOWN in argument.values and not argument.is_optional:
            return {name: UNKNOWN}
    return {}


def _run_of(session: Session, tools: Sequence[str]) -> LiveRun:
    run = session.start_run()
    for tool in tools:
        call_towards(session, run, tool)
    return run


def _ended(session: Session, run: LiveRun, *, gives_up: bool) -> History:
    run.end(gives_up=gives_up or run.progress.failed)
    return session.end_run()


def call_towards(
    session: Session, run: LiveRun, tool: str, changed: Mapping[str, Any] | None = None
) -> ToolCall | None:
    """Call a tool after the handoffs and calls that it needs. Return None if it is out of reach.

    It gets its most plausible arguments, apart from the `changed` ones.
    """
    choices = session.choices
    for _ in range(_STACK_MAX):
        name, args = choices.next_call_towards(tool, run)
        if not (choices.is_ready(name, run) and run.can_call(name) and run.reach(name)):
            break
        if name == tool and changed:
            args = {**args, **changed}
        call = run.draft.new_call(name, choices.with_references((name, args), run))
        run.take_turn(call)
        if name == tool:
            return call
    return None


def had_effect(run: LiveRun, call: ToolCall | None) -> bool:
    """Return whether a tool call was made and changed something."""
    return call is not None and call.call_id in run.activity and run.activity[call.call_id].has_effect


def _is_needed_later(session: Session, run: LiveRun, call: ToolCall) -> bool:
    """Return whether a call belongs on the stack: it had an effect, or a script passes its result on."""
    if had_effect(run, call):
        return True
    arguments = (
        argument for signature in session.vocabulary.tools.values() for argument in signature.values()
    )
    first_values = (argument.values[0] for argument in arguments)
    return any(isinstance(value, ResultField) and value.tool == call.tool for value in first_values)


def _has_pivot(history: History) -> bool:
    """Return whether a run applied an irreversible step, whether or not its tool is declared as one."""
    return any(
        effect.cls is EffectClass.IRREVERSIBLE and not history.operations[effect.full].escalates
        for effect in history.effects
    )
