"""Derive the script that an agent effectively played, to find the fault-free run to compare with.

An agent that continues after a failure, or makes fallback calls, ends up with a different intent. Failed
calls that left no effect are removed from its script. Parallel calls may take effect in any order, so those
that update one object are put into the order that they had.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace
from functools import reduce
from itertools import chain, combinations, islice, permutations, product
from operator import countOf
from typing import Final, NamedTuple

from sagaproof._model.claim import Claim
from sagaproof._model.effect import Effect
from sagaproof._model.event import Applied, Called, Responded, Restarted, ToolRequested, ToolReturned
from sagaproof._model.history import Call, History
from sagaproof._model.plan import EMPTY, Plan
from sagaproof._model.point import Phase
from sagaproof._model.script import (
    AfterRestart,
    Answer,
    IfFailed,
    OtherWrite,
    Script,
    ToolCall,
    Turn,
    Wait,
    calls_of,
)
from sagaproof._model.tool_calls import closest_in_arguments, possible_makers
from sagaproof._run.agent import MissingField

_KINDS: Final = frozenset({ToolRequested, ToolReturned, Called, Applied, Responded})
_ORDERS_MAX: Final = 32


class _Kept(NamedTuple):
    """A call of the effective script, with the values that the agent sent.

    `steps` are its own number in the run and those of retries that confirmed it. `answers` are the arguments
    that came from earlier results, with the steps as numbers.
    """

    call: ToolCall
    steps: list[int]
    answers: dict[str, Answer]


class _Outcomes:
    """The results that the agent of one process received, in order."""

    def __init__(self, requested_undos: frozenset[int]) -> None:
        self._requested_undos = requested_undos
        self._requesters: dict[int, list[int]] = {}
        """The steps that sent a call which counts as theirs even if it is applied after they have returned.

        Those are requested undos, and all calls of an agent without a rollback: it can only tell its model
        that the outcome is unknown.
        """
        self._requests: dict[int, ToolRequested] = {}
        self._outcomes: dict[int, str] = {}
        self._effects: list[tuple[int, list[int]]] = []
        """The call of each effect, with the steps that may have made it."""
        self._undoes: dict[int, int] = {}
        """The call that each compensation is for."""
        self._confirmed: set[int] = set()
        self._attempts: dict[int, Called] = {}
        self._next = 1
        self.unconfirmed: list[_Kept] = []
        """The calls that had an effect, although their outcome was reported to the agent as unknown."""

    @classmethod
    def of(cls, history: History) -> _Outcomes:
        """Return the results of the last agent, unless it had no effect and got less far.

        That happens if it finds its saga finished, and is refused the calls that succeeded before.
        """
        gives_up = history.script.after_restart is AfterRestart.GIVE_UP
        processes = [cls(history.requested_undos)]
        for event in history.events:
            if isinstance(event, Restarted) and not event.at_rest and not gives_up:
                processes.append(cls(history.requested_undos))
            elif event.__class__ in _KINDS:
                processes[-1].note(event)
        return reduce(lambda known, later: later if later.overtakes(known) else known, processes)

    def overtakes(self, earlier: _Outcomes) -> bool:
        """Return whether this agent had any effect, or as many successes as an earlier one."""
        if self._effects:
            return True
        return countOf(self._outcomes.values(), "ok") >= countOf(earlier._outcomes.values(), "ok")

    def note(self, event: object) -> None:
        """Process the next event."""
        if isinstance(event, ToolRequested):
            self._requests[event.step] = event
        elif isinstance(event, ToolReturned):
            self._outcomes[event.step] = event.outcome
        elif isinstance(event, Called):
            self._attempts[event.call] = event
            if event.undoes is not None and event.undoes.call is not None:
                self._undoes[event.call] = event.undoes.call
            has_rollback = any(request.can_roll_back for request in self._requests.values())
            if event.call in self._requested_undos or (event.phase is Phase.FORWARD and not has_rollback):
                self._requesters[event.call] = self._at_work(event.call, event.key)
        elif isinstance(event, Applied):
            self._note_effect(event.effect)
        elif isinstance(event, Responded) and event.ok:
            self._confirmed.add(event.call)

    def _note_effect(self, effect: Effect) -> None:
        """Record the work of a step. What the step undoes before it returns is no longer part of that."""
        undone = None if effect.call in self._requested_undos else self._undoes.get(effect.call)
        at_work = self._at_work(effect.call, effect.key) if undone is not None else []
        own = next((one for one in self._effects if one == (undone, at_work)), None)
        if own is not None:
            self._effects.remove(own)
        elif steps := self._steps_behind(effect):
            self._effects.append((effect.call, steps))

    def _steps_behind(self, effect: Effect) -> list[int]:
        """Return the steps whose work an effect may be. A compensation is the work of none."""
        if effect.undoes is None and effect.call not in self._requesters:
            return self._at_work(effect.call, effect.key)
        return self._requesters.get(effect.call, [])

    def _at_work(self, call: int, key: str | None) -> list[int]:
        """Return the pending steps that may have made a call."""
        waiting = [request for step, request in self._requests.items() if step not in self._outcomes]
        attempt = self._attempts.get(call)
        makers = possible_makers(waiting, key, "" if attempt is None else attempt.tool)
        if attempt is not None:
            makers = closest_in_arguments(makers, attempt)
        return [request.step for request in makers]

    def _maker(self, call: int, steps: list[int]) -> int:
        """Choose among parallel steps: a call that succeeded most likely belongs to a step that did."""
        alike = (step for step in steps if (self._outcomes.get(step) == "ok") == (call in self._confirmed))
        return next(alike, steps[0])

    def step(self) -> tuple[ToolRequested | None, str]:
        """Return the next step as it was requested, or None, and its result."""
        number, self._next = self._next, self._next + 1
        return self._requests.get(number), self._outcomes.get(number, "unknown")

    def keep(self, scripted: ToolCall, request: ToolRequested) -> _Kept:
        """Return the call that stands for a step in the effective script."""
        step_of = {earlier.call_id: step for step, earlier in self._requests.items() if step < request.step}
        answers = {}
        for name, value in scripted.args.items():
            if isinstance(value, Answer):
                step = step_of.get(value.step, 0) if isinstance(value.step, str) else value.step
                answers[name] = Answer(step, value.field)
        call = ToolCall(request.tool, request.args, request.call_id, IfFailed.GO_ON)
        return _Kept(call, [request.step], answers)

    @property
    def did_anything(self) -> bool:
        """Return whether the previous step had an effect."""
        return any(self._maker(call, steps) == self._next - 1 for call, steps in self._effects)


def effective_script(history: History, *, keeps_answers: bool = True) -> Script:
    """Return the script without tolerated failures, and with the fallback calls in their place.

    Ids differ between runs, so an argument that came from a result stays an `Answer`. Without
    `keeps_answers`, it becomes the value that this run had.
    """
    outcomes = _Outcomes.of(history)
    turns: list[Turn] = []
    earlier: list[_Kept] = []

    def add_turn(kept: list[_Kept]) -> None:
        calls = [_with_answers(each, earlier) if keeps_answers else each.call for each in kept]
        turns.append(calls[0] if len(calls) == 1 else tuple(calls))
        earlier.extend(kept)

    for turn in history.script.calls:
        if isinstance(turn, Wait | OtherWrite):
            turns.append(turn)
            continue
        kept, instead, goes_on = _played(calls_of(turn), outcomes)
        if kept:
            add_turn(kept)
        for fallback in instead:
            add_turn([fallback])
        if not goes_on:
            break
    script = history.script
    given_up = len(turns) if script.give_up_after is not None else None
    return replace(script, calls=tuple(turns), give_up_after=given_up, afterwards=())


def _with_answers(kept: _Kept, earlier: list[_Kept]) -> ToolCall:
    """Return a call whose `Answer` arguments count the steps of the effective script."""
    args = dict(kept.call.args)
    for name, answer in kept.answers.items():
        for number, source in enumerate(earlier, start=1):
            if answer.step in source.steps:
                args[name] = Answer(number, answer.field)
    return kept.call._replace(args=args)


def _played(turn: tuple[ToolCall, ...], outcomes: _Outcomes) -> tuple[list[_Kept], list[_Kept], bool]:
    """Return a turn's effective calls, its fallback calls, and whether the agent continued."""
    requested = [(call, *outcomes.step(), outcomes.did_anything) for call in turn]
    kept: list[_Kept] = []
    instead: list[_Kept] = []
    goes_on = True
    for call, known, outcome, did in requested:
        if known is None:
            return kept, instead, False
        alternatives = call.if_failed if goes_on and isinstance(call.if_failed, tuple) else ()
        meant = outcomes.keep(call, known)
        if outcome == "ok":
            same = [one for one in outcomes.unconfirmed if one.call[:2] == meant.call[:2]]
            if same and not did:  # the saga took it for a retry, and confirmed the earlier call
                outcomes.unconfirmed.remove(same[0])
                same[0].steps.append(known.step)
            else:
                kept.append(meant)
            continue
        made = [(*_played((other,), outcomes),) for other in alternatives] if outcome else []
        if outcome == "unknown" and did and not any(more for more, _, _ in made):
            kept.append(meant)
            outcomes.unconfirmed.append(meant)
        goes_on = goes_on and call.tolerates  # the others of its turn were made all the same
        for more, most, went_on in made:
            if goes_on:
                instead += [*more, *most]
                goes_on = went_on
    return kept, instead, goes_on


class FaultFreeRuns:
    """Caches the fault-free runs of effective scripts."""

    def __init__(self) -> None:
        self._known: dict[str, History] = {}

    def beside(self, history: History, run: Callable[[Script, Plan], History]) -> History:
        """Return the history with the fault-free run to compare it with.

        An agent that made different calls after a restart has one only if it tolerated no failure before.
        """
        fault_free = history.twin
        if fault_free is None:
            return history
        if history.decided_otherwise:
            if _got_over_a_failure(history):
                history.twin = None
            return history
        played = effective_script(history)
        if _text(played) == _text(effective_script(fault_free)):
            return history
        try:
            history.twin = self._run_of(played, run)
        except MissingField:  # only the fault produced that field, such as the second item of a list
            history.twin = self._run_of(effective_script(history, keeps_answers=False), run)
        return history

    def in_the_same_order(self, history: History, run: Callable[[Script, Plan], History]) -> History:
        """Return the history with a fault-free run whose parallel updates took effect in the same order."""
        if history.twin is None or history.decided_otherwise or not history.asked_at:
            return history
        raced = _raced_objects(history)
        updates = _updates(history, raced)

        def agrees(fault_free: History) -> bool:
            usual = _updates(fault_free, raced)
            # A saga that did not complete has made only the first updates.
            return updates == (usual if history.claim is Claim.COMPLETED else usual[: len(updates)])

        if raced and not agrees(history.twin):
            for script in islice(_serial_orders(history.twin.script), _ORDERS_MAX):
                with suppress(MissingField):  # in this order, an `Answer` counts another step
                    fault_free = self._run_of(script, run, repr(script))
                    if agrees(fault_free):
                        history.twin = fault_free
                        break
        return history

    def _run_of(self, script: Script, run: Callable[[Script, Plan], History], key: str = "") -> History:
        text = key or _text(script)
        if text not in self._known:
            found = self._known[text] = run(script, EMPTY)
            found.twin = found
        return self._known[text]


def _object_of(call: Call) -> tuple[str, str]:
    return call.operation.system, str(call.first.args.get(call.operation.ref or ""))


def _raced_objects(history: History) -> set[tuple[str, str]]:
    """Return the objects that got an update before another one had its last result."""
    updates = [call for call in history.calls if call.operation.is_update and call.phase is Phase.FORWARD]
    return {
        _object_of(first)
        for first, second in combinations(updates, 2)
        if _object_of(first) == _object_of(second) and second.started < first.arrivals[-1].told_position
    }


def _updates(history: History, objects: set[tuple[str, str]]) -> list[object]:
    """Return the updates that changed these objects, in the order in which they did so."""
    return [
        (effect.full, effect.args)
        for effect in history.effects
        if effect.undoes is None
        and history.operations[effect.full].is_update
        and _object_of(history.calls[effect.call]) in objects
    ]


def _serial_orders(script: Script) -> Iterator[Script]:
    """Yield the script with its parallel calls one after the other, in each possible order."""
    choices = [permutations(calls_of(turn) or (turn,)) for turn in script.calls[: script.give_up_after]]
    for orders in product(*choices):
        turns = tuple(chain.from_iterable(orders))
        yield replace(script, calls=turns, give_up_after=None if script.give_up_after is None else len(turns))


def _got_over_a_failure(history: History) -> bool:
    """Return whether the agent of one process made another call after a failed one."""
    has_failed = False
    for event in history.events:
        if isinstance(event, Restarted):
            has_failed = False
        elif isinstance(event, ToolReturned):
            has_failed = has_failed or event.outcome != "ok"
        elif isinstance(event, ToolRequested) and has_failed:
            return True
    return False


def _text(script: Script) -> str:
    """Return a key for a script's turns and ending that ignores call ids."""
    turns = [[(c.tool, c.args) for c in calls_of(turn)] or turn for turn in script.calls]
    return repr((turns, script.give_up_after is None))
