"""Call each tool without faults: after other steps, before one, and around a pivot.

These runs are the same for every seed, and their number is linear in the number of tools. They show the
points at which `grid.py` then injects faults.
"""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import takewhile
from typing import Any, Final

from sagaproof._machine.arguments import UNKNOWN, ResultField, Signature
from sagaproof._machine.live_run import LiveRun, MadeCall
from sagaproof._machine.run_script import ScriptRuns
from sagaproof._machine.session import Session
from sagaproof._model.event import Called, ToolRequested
from sagaproof._model.history import History
from sagaproof._model.operation import EffectClass
from sagaproof._model.script import Script, ToolCall
from sagaproof._run.agent import MissingField
from sagaproof._words import is_id

_STACK_MAX: Final = 8
_SCRIPT_MAX: Final = 16
_LONG_SCRIPT: Final = 12
_SUPPLIERS_MAX: Final = 2
_STACK_WITHOUT_ROLLBACK: Final = 1
"""Deeper stacks are slow, and pay off only once the agent has shown a rollback."""


class Sequences:
    """Makes the runs. Begin with `stacks`, from which the others learn the tools.

    If the model may give up, it does so at the end of the runs that are meant to be unwound.
    """

    def __init__(self, session: Session) -> None:
        vocabulary = session.vocabulary
        self._session = session
        self._steps: list[str] = []
        """The reversible writes that have succeeded, and the reads that they need, in order."""
        self._pivots: list[str] = []
        self._suppliers: dict[str, list[str]] = {}
        """For each tool, the steps whose result has an id that it may take."""
        self._has_deep_stacks = False
        self._tools = [tool for tool in vocabulary.tools if tool not in vocabulary.routes.handoffs]

    @property
    def _gives_up(self) -> bool:
        """An agent that sends its calls only at the end would never show them if the model gave up."""
        return self._session.reactions.gives_up and not self._session.vocabulary.deferred

    def single_writes(self) -> Iterator[History]:
        """Call each tool that has an effect, after only the calls that it needs, and finish."""
        session = self._session
        for tool in self._tools:
            run = session.start_run()
            call = call_towards(session, run, tool)
            if run.progress.failed or not (had_effect(run, call) or tool in session.vocabulary.deferred):
                session.abandon_run()
            elif not (history := _ended(session, run, gives_up=False)).is_aborted:
                yield history

    def stacks(self) -> Iterator[History]:
        """Call each tool after the reversible writes that have succeeded, and give up.

        The stack of writes begins anew when the agent's turn limit or its handoffs leave no way to go on.
        """
        session = self._session
        self._steps, self._pivots, self._suppliers = [], [], {}
        self._has_deep_stacks = session.has_rollback
        depth = _STACK_MAX if session.has_rollback else _STACK_WITHOUT_ROLLBACK
        stack: list[str] = []
        waiting = self._tools
        while waiting:
            has_grown, postponed = False, []
            for tool in waiting:
                run, call, below = self._call_after(stack[-depth:], tool)
                has_succeeded = _has_succeeded(run, call)
                is_needed = call is not None and _is_needed_later(session, run, call)
                if has_succeeded and had_effect(run, call):
                    self._note_supplier(run.made()[-1])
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

    def _call_after(self, steps: list[str], tool: str) -> tuple[LiveRun, ToolCall | None, list[str]]:
        """Call a tool after some steps, or alone if it fails there. Return the steps that it came after.

        A service may accept any account for `add_member`, until `create_account` has made one. So a call that
        is refused gets the ids that the steps have returned, and keeps them if that helps.
        """
        session, needs_new_ids = self._session, self._session.vocabulary.needs_new_ids
        run = _run_of(session, steps)
        has_ids = tool not in needs_new_ids and bool(session.choices.ids_from(run.made(), tool))
        call = call_towards(session, run, tool)
        if has_ids and not _has_succeeded(run, call):
            needs_new_ids.add(tool)
            run = _run_of(session, steps)
            call = call_towards(session, run, tool)
            if not _has_succeeded(run, call):
                needs_new_ids.remove(tool)
        if not steps or _has_succeeded(run, call):
            return run, call, steps
        alone = session.start_run()
        return alone, call_towards(session, alone, tool), []

    def _note_supplier(self, made: MadeCall) -> None:
        for tool in self._tools:
            suppliers = self._suppliers.setdefault(tool, [])
            has_room = tool != made.tool and made.tool not in suppliers and len(suppliers) < _SUPPLIERS_MAX
            if has_room and self._session.choices.ids_from([made], tool):
                suppliers.append(made.tool)

    @property
    def _steps_to_order(self) -> list[str]:
        """A single step is called twice, since it takes two to see an order."""
        return self._steps * 2 if len(self._steps) == 1 else self._steps

    def scripted(self) -> Iterator[History]:
        """Play the user's scripts, to the end."""
        vocabulary = self._session.vocabulary
        for script in vocabulary.scripts:
            if all(call.tool in vocabulary.tools for call in script.every_call()):
                with suppress(MissingField):  # it may need a fault, or the set-up of another test
                    yield self._session.runs.fault_free(Script("found", script.calls))

    def all_steps(self) -> Iterator[History]:
        """Call all steps in one script, and then in the opposite order. Each is once before another."""
        steps, size = self._steps_to_order, max(2, self._turns(_SCRIPT_MAX))
        for tools in (steps, steps[::-1]) if len(self._steps) > 1 else (steps,):
            for start in range(0, len(tools) - 1, size - 1):
                yield self._run_of_working(tools[start : start + size])
        # If a failure has to start the rollback, the last step of each has not been undone.
        for step in dict.fromkeys(steps[:1] + steps[-1:]) if not self._session.reactions.gives_up else ():
            tools = [self._neighbour(step, -1), step]
            yield self._before_failure(_run_of(self._session, tools), *tools)

    def mixed_steps(self) -> Iterator[History]:
        """Call every other step, then the rest, and then some again with other values.

        That parts the tools of one service, which a rollback may group. Ten steps show a sort by text.
        """
        session, mixed = self._session, self._steps[::2] + self._steps[1::2]
        size = max(2, self._turns(_SCRIPT_MAX) - 1)
        for start in range(0, len(mixed) - 1, size):
            run = _run_of(session, tools := mixed[start : start + size])
            for call in [*run.draft.calls] if session.reactions.varies_arguments else ():
                names = sorted(session.vocabulary.tools[call.tool], key=is_id)
                others = filter(None, (session.choices.with_other_value(call, name, run) for name in names))
                args = next(others, None)
                if args is not None and call.tool in tools and run.turns < min(size, _LONG_SCRIPT):
                    _call_again(run, call.tool, args)
            yield self._before_failure(run, *tools)

    def repeated_steps(self) -> Iterator[History]:
        """Call steps, and then the earlier ones again. A repetition must not move a step in the rollback."""
        session, size = self._session, max(2, (self._turns(_SCRIPT_MAX) + 1) // 2)
        for start in range(0, len(self._steps) - 1, size - 1) if session.reactions.repeats else ():
            tools = self._steps[start : start + size]
            run = _run_of(session, tools)
            for call in reversed(run.draft.calls[:-1]):
                if call.tool in tools:
                    _call_again(run, call.tool, call.args)
            yield self._before_failure(run, *tools)

    def around_pivots(self) -> Iterator[History]:
        """Call each pivot before the last step, and then after it."""
        if not self._steps:
            return
        *earlier, last = self._steps_to_order
        for pivot in self._pivots:
            yield self._run([*earlier, pivot, last][-self._turns(_STACK_MAX + 1) :], gives_up=False)
            yield self._run_of_working([*self._steps, pivot][-self._turns(_STACK_MAX + 1) :])

    def dependent_steps(self) -> Iterator[History]:
        """Call a tool with the id that a step has returned, as `book_seat` after `book_flight`."""
        session = self._session
        for tool, suppliers in self._suppliers.items():
            for supplier in suppliers if tool in self._steps else ():
                run = _run_of(session, [supplier])
                ids = session.choices.ids_from(run.made()[-1:], tool)
                call_towards(session, run, tool, ids)
                yield self._before_failure(run, supplier, tool)

    def twice(self) -> Iterator[History]:
        """Call each write tool again, with another value for one argument after the other.

        An update then gets its first value again. An agent that knows a repetition by its arguments skips it.
        """
        session = self._session
        for tool in (*self._steps, *self._pivots) if session.reactions.varies_arguments else ():
            for name in session.vocabulary.tools[tool]:
                run = session.start_run()
                first = call_towards(session, run, tool)
                other = None if first is None else session.choices.with_other_value(first, name, run)
                if first is None or other is None:
                    session.abandon_run()
                    continue
                is_update = session.reactions.repeats and name in _new_values(first, session.trials)
                for args in (other, first.args)[: 1 + is_update]:
                    _call_again(run, tool, args)
                yield self._before_failure(run, tool)

    def after_the_end(self) -> Iterator[History]:
        """Call a dispatcher although it has given up: with the step that it has undone, and with another."""
        session = self._session
        if not (session.reactions.calls_after_end and session.reactions.gives_up) or session.plays_model:
            return
        for tool in dict.fromkeys(self._steps[:2]):
            run = _run_of(session, self._steps[:1])
            name, args = session.choices.next_call_towards(tool, run)
            call = run.draft.new_call(name, session.choices.with_references((name, args), run))
            run.end(gives_up=True)
            run.call_after_end(call)
            yield session.end_run()

    def _before_failure(self, run: LiveRun, *tools: str) -> History:
        """Finish a run. If only a failure starts a rollback, first add another step, which can then fail."""
        session = self._session
        if session.has_rollback and not session.reactions.gives_up and not run.progress.failed:
            others = [tool for tool in (*self._steps, *self._pivots) if tool not in tools]
            call_towards(session, run, (others or tools)[0])
        return _ended(session, run, gives_up=False)

    def _turns(self, wanted: int) -> int:
        return min(wanted, self._session.vocabulary.routes.turns_max or wanted)

    def _run_of_working(self, tools: Sequence[str]) -> History:
        """Call tools and finish. Leave out any that is refused at its place, which may end the task."""
        run = self._session.start_run()
        for number, tool in enumerate(tools):
            call_towards(self._session, run, tool)
            if len(tools) > 2 and number < len(tools) - 1 and (run.progress.failed or not run.is_running):
                return self._run_of_working([*tools[:number], *tools[number + 1 :]])
        return _ended(self._session, run, gives_up=False)

    def between_steps(self) -> Iterator[History]:
        """Call each tool with a step before it and one after it."""
        for tool in self._tools if self._steps else ():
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
        for tool in self._tools if self._steps else ():
            others = len(self._steps) - (tool in self._steps)
            tools = [tool]
            for _ in range(min(max(others, 2), self._turns(_STACK_MAX + 1) - 1)):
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
        if (
            session.reactions.retries
            and (failed := run.failed_call) is not None
            and run.can_call(failed.tool)
        ):
            run.retry(run.draft.new_call(failed.tool, failed.args, tolerant=True))
        return _ended(session, run, gives_up=self._gives_up)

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


def _new_values(call: ToolCall, trials: ScriptRuns) -> list[str]:
    """If the call that a run has just made updates an object, return its arguments that do not name that."""
    state = trials.runner.world.state
    events = takewhile(lambda event: not isinstance(event, ToolRequested), reversed(state.log))
    sent = ((one, state.operations[one.point.operation]) for one in events if isinstance(one, Called))
    objects = {str(one.args.get(operation.ref or "")) for one, operation in sent if operation.is_update}
    return [name for name, value in call.args.items() if objects and str(value) not in objects]


def _call_again(run: LiveRun, tool: str, args: Mapping[str, Any]) -> None:
    """Call a tool with these very arguments, unless the last call has failed or the tool is out of reach."""
    if not run.progress.failed and run.can_call(tool) and run.reach(tool):
        run.take_turn(run.draft.new_call(tool, args))


def _run_of(session: Session, tools: Sequence[str]) -> LiveRun:
    run = session.start_run()
    for tool in tools:
        call_towards(session, run, tool)
    return run


def _ended(session: Session, run: LiveRun, *, gives_up: bool) -> History:
    run.end(gives_up=gives_up or run.progress.failed)
    return session.runs.keep(session.end_run())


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


def _has_succeeded(run: LiveRun, call: ToolCall | None) -> bool:
    return call is not None and run.is_running and not run.progress.failed


def had_effect(run: LiveRun, call: ToolCall | None) -> bool:
    """Return whether a tool call was made and changed something."""
    return call is not None and call.call_id in run.activity and run.activity[call.call_id].has_effect


def _is_needed_later(session: Session, run: LiveRun, call: ToolCall) -> bool:
    """Return whether a call belongs on the stack: it had an effect, or a script passes its result on."""
    if had_effect(run, call) or call.tool in session.vocabulary.deferred:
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
