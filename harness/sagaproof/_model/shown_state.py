"""Work out whose changes the state of `state=` still shows when a run is over.

Each path is judged by itself. A number is a counter, in which every step has a share: what it added, less
what its compensations took back. Any other value belongs to its last writer.
"""

from collections.abc import Iterator, Mapping, Sequence
from enum import Enum, auto
from fractions import Fraction
from typing import Final, NamedTuple

from sagaproof._model.effect import Effect
from sagaproof._model.event import Applied, Called, Event, Shift, Shown, StateChanged
from sagaproof._model.fault import CALLABLE, FORWARDED
from sagaproof._model.history_index import Call
from sagaproof._model.operation import EffectClass, Operation
from sagaproof._model.point import Phase

_ROUNDING: Final = Fraction(1, 10**12)
"""The part of a float that may get lost when an amount is added and taken back."""


class LeftoverKind(Enum):
    """Why a path is not as it was."""

    STEP = auto()  # some or all of the change of a step is left
    TOO_MUCH = auto()  # the compensations of a step took back more than it had added
    STRAY_UNDO = auto()  # a compensation changed what its step had not
    NO_EFFECT = auto()  # a call that counts as a read, or as refused, changed it
    OWN_CODE = auto()  # the saga changed it between its calls


class Leftover(NamedTuple):
    """A path that is not as it was.

    Attributes:
        cause: Why.
        shift: The path, with the value that it would have without this leftover, and its final value.
        call: The call that changed it last. For the saga's own code, the last call by then.
        step: The id of the step's effect, if there is one.
    """

    cause: LeftoverKind
    shift: Shift
    call: int
    step: int | None = None


class ShownState(NamedTuple):
    """What the state says about a run. Effects are given by their ids.

    Attributes:
        touched: The steps that changed it.
        gone: The effects on mocks that changed it, and of which nothing is left.
        remaining: The steps of which something is left, each with its paths.
        strays: The other leftovers.
    """

    touched: frozenset[int] = frozenset()
    gone: frozenset[int] = frozenset()
    remaining: Mapping[int, tuple[Leftover, ...]] = {}
    strays: tuple[Leftover, ...] = ()


NOT_SHOWN: Final = ShownState()


class _Write(NamedTuple):
    """A change of one path. `step` is the step that made it or, if it `is_undo`, the one that it is for."""

    shift: Shift
    call: Call
    step: Effect | None = None
    is_undo: bool = False
    is_own_code: bool = False
    is_foreign: bool = False

    @property
    def is_step(self) -> bool:
        return self.step is not None and not self.is_undo

    @property
    def may_take_back(self) -> bool:
        """Whether it can be meant to reverse another write, although no request says so."""
        return not self.is_step or bool(self.call.operation.undoes)


class _PathVerdict(NamedTuple):
    """The leftovers of a path, and the steps whose changes are neither left nor clearly taken back."""

    leftovers: Sequence[Leftover] = ()
    undecided: frozenset[int] = frozenset()


def is_guessed(operation: Operation) -> bool:
    """Return whether the effects of an operation are inferred from its requests and responses."""
    return not operation.traits.isdisjoint((FORWARDED, CALLABLE))


def shown_state(events: Sequence[Event], calls: Sequence[Call], effects: Sequence[Effect]) -> ShownState:
    """Judge the changes of the state in the events of a run."""
    paths: dict[tuple[str, str], list[_Write]] = {}
    for write in _writes(events, calls, effects):
        paths.setdefault((write.shift.path, write.shift.item), []).append(write)
    touched: set[int] = set()
    unsettled: set[int | None] = set()
    remaining: dict[int, list[Leftover]] = {}
    strays = []
    for writes in paths.values():
        touched |= _steps_in(writes)
        verdict = _judge_counter(writes) if _is_counter(writes) else _judge_value(writes)
        unsettled |= verdict.undecided
        for leftover in verdict.leftovers:
            unsettled.add(leftover.step)
            if leftover.cause is LeftoverKind.STEP and leftover.step is not None:
                remaining.setdefault(leftover.step, []).append(leftover)
            else:
                strays.append(leftover)
    # A step that needs no undo may have carried the change of another one to a new path.
    carriers = {step for step in remaining if effects[step].cls < EffectClass.REVERSIBLE}
    for steps in map(_steps_in, paths.values() if carriers else ()):
        if not carriers.isdisjoint(steps):
            unsettled |= steps
    gone = {step for step in touched - unsettled if is_guessed(calls[effects[step].call].operation)}
    gone |= {effect.id for effect in effects if effect.undoes in gone}
    left = {step: tuple(leftovers) for step, leftovers in remaining.items()}
    return ShownState(frozenset(touched), frozenset(gone), left, tuple(strays))


def _writes(events: Sequence[Event], calls: Sequence[Call], effects: Sequence[Effect]) -> Iterator[_Write]:
    """Yield each change with its author. A run without a call has no saga to blame."""
    last_call = 0
    last_effect: dict[int, Effect] = {}
    for event in events if calls else ():
        if isinstance(event, Called):
            last_call = event.call
        elif isinstance(event, Applied):
            last_effect[event.effect.call] = event.effect
        elif isinstance(event, StateChanged):
            call = calls[last_call if event.call is None else event.call]
            # A commit is judged by its rows. The database carries it out before it is logged as applied.
            is_foreign = event.is_foreign or call.operation.is_commit
            if event.call is None or is_foreign:
                yield from (
                    _Write(one, call, is_own_code=True, is_foreign=is_foreign) for one in event.shifts
                )
                continue
            step, is_undo = _step_of(call, last_effect, effects)
            is_exempt = step is None and not is_undo and _needs_no_undo(call.operation)
            yield from (_Write(one, call, step, is_undo, is_foreign=is_exempt) for one in event.shifts)


def _step_of(
    call: Call, last_effect: Mapping[int, Effect], effects: Sequence[Effect]
) -> tuple[Effect | None, bool]:
    """Return the step behind a call, and whether the call compensates."""
    effect = last_effect.get(call.index) or next(iter(call.effects), None)
    if effect is not None and effect.undoes is not None:
        while effect.undoes is not None:
            effect = effects[effect.undoes]
        return effect, True
    if effect is not None:
        return effect, False
    target = None if call.undoes is None else call.undoes.call
    step = None if target is None else last_effect.get(target)
    is_undo = call.phase is Phase.UNDO or bool(call.operation.undoes)
    return (step if step is not None and step.undoes is None else None), is_undo


def _needs_no_undo(operation: Operation) -> bool:
    return operation.escalates or operation.cls is EffectClass.CONVERGENT


def _steps_in(writes: Sequence[_Write]) -> frozenset[int]:
    return frozenset(write.step.id for write in writes if write.step is not None and write.is_step)


def _stray(write: _Write, shift: Shift) -> Leftover:
    """Return the leftover of a write to a path that its step, if it has one, has not changed."""
    cause = LeftoverKind.NO_EFFECT
    if write.is_own_code:
        cause = LeftoverKind.OWN_CODE
    elif write.is_undo:
        cause = LeftoverKind.STRAY_UNDO
    return Leftover(cause, shift, write.call.index, None if write.step is None else write.step.id)


# Values


def _judge_value(writes: Sequence[_Write]) -> _PathVerdict:
    if writes[0].shift.before == writes[-1].shift.after:
        return _PathVerdict()
    steps = _steps_in(writes)
    if any(write.is_foreign for write in writes):
        return _PathVerdict(undecided=steps)
    layers: list[_Write] = []
    for write in writes:
        # A step that happens to set an earlier value does not take back the steps since then.
        candidates = layers if write.may_take_back else layers[:1]
        restored = [at for at, layer in enumerate(candidates) if layer.shift.before == write.shift.after]
        if restored:
            del layers[restored[-1] :]
        else:
            layers.append(write)
    if not layers:
        return _PathVerdict()
    last = layers[-1]
    if last.step is None or last.step.id not in steps:
        return _PathVerdict([_stray(last, last.shift)], _steps_in(layers))
    first = next(layer for layer in layers if layer.step is last.step)
    shift = last.shift._replace(before=first.shift.before)
    return _PathVerdict(
        [Leftover(LeftoverKind.STEP, shift, last.call.index, last.step.id)], _steps_in(layers)
    )


# Counters


class _Share:
    """What a step, or a write that belongs to none, has added to a counter."""

    __slots__ = ("amount", "first", "last")

    def __init__(self, write: _Write) -> None:
        self.first = self.last = write
        self.amount = _added(write.shift)


def _is_counter(writes: Sequence[_Write]) -> bool:
    """Return whether a path only has numbers. A missing one counts as 0, unless a write adds just a 0."""
    for write in writes:
        before, after = write.shift.before, write.shift.after
        if isinstance(before, str) or isinstance(after, str):
            return False
    return all(_added(write.shift) for write in writes if write.is_step)


def _added(shift: Shift) -> Fraction:
    return Fraction(shift.after or 0) - Fraction(shift.before or 0)


def _judge_counter(writes: Sequence[_Write]) -> _PathVerdict:
    floats = [abs(one) for write in writes for one in write.shift[2:] if isinstance(one, float)]
    noise = Fraction(max(floats, default=0)) * _ROUNDING
    own = [write for write in writes if not write.is_foreign]
    if abs(sum((_added(write.shift) for write in own), Fraction())) <= noise:
        return _PathVerdict()
    if len(own) < len(writes) and not all(_adds_up(write) for write in own):
        return _PathVerdict(undecided=_steps_in(own))
    shares: list[_Share] = []
    for write in own:
        _book(write, shares, noise)
    final = writes[-1].shift
    leftovers = [_leftover(share, final) for share in shares if abs(share.amount) > noise]
    return _PathVerdict(leftovers)


def _adds_up(write: _Write) -> bool:
    """Return whether a write has a share beside another writer. A fake keeps its own account of that."""
    return is_guessed(write.call.operation) and not write.call.operation.is_update


def _book(write: _Write, shares: list[_Share], noise: Fraction) -> None:
    """Add a write to the share to which it belongs, or as a new one."""
    share = _share_of(write, shares, noise)
    if share is None:
        shares.append(_Share(write))
    else:
        share.amount += _added(write.shift)
        share.last = write
    if not write.may_take_back:
        return
    # One write may take back several steps, as by restoring an old value.
    total = Fraction()
    for at in reversed(range(len(shares))):
        total += shares[at].amount
        if abs(total) <= noise:
            for settled in shares[at:]:
                settled.amount = Fraction()


def _share_of(write: _Write, shares: Sequence[_Share], noise: Fraction) -> _Share | None:
    steps = [share for share in reversed(shares) if share.first.is_step]
    for share in steps:
        if share.first.step is write.step:
            return share
    if write.may_take_back:
        for share in reversed(shares):
            if abs(share.amount + _added(write.shift)) <= noise:
                return share
    if write.is_undo:
        undone = [one for one in steps if one.first.call.operation.name in write.call.operation.undoes]
        return max(undone, key=lambda share: bool(share.amount), default=None)
    return None


def _leftover(share: _Share, final: Shift) -> Leftover:
    shift = final._replace(before=without(final.after, share.amount))
    first, last = share.first, share.last
    if final.after == last.shift.after and not shift.before and first.shift.before is None:
        shift = shift._replace(before=None)
    if first.step is None or not first.is_step:
        return _stray(last, shift)
    is_overshot = share.amount * _added(first.shift) < 0 and not last.call.operation.is_update
    return Leftover(
        LeftoverKind.TOO_MUCH if is_overshot else LeftoverKind.STEP, shift, last.call.index, first.step.id
    )


def without(value: Shown, amount: Fraction) -> Shown:
    """Return the value of a counter less an amount."""
    rest = Fraction(value or 0) - amount
    return int(rest) if rest.denominator == 1 else float(f"{float(rest):.12g}")
