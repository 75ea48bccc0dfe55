"""Enumerate the faults that can be added to a plan, from the history of its run."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import lru_cache, partial
from typing import NamedTuple, TypeGuard

from sagaproof._model.event import (
    Applied,
    AtPoint,
    Called,
    Choice,
    Ended,
    Finished,
    Responded,
    Together,
)
from sagaproof._model.fault import (
    ACTIVITY,
    CALLABLE,
    FORWARDED,
    RAISES,
    Application,
    Fault,
    Lands,
    Observed,
    applicable,
)
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import History
from sagaproof._model.notice import Notice
from sagaproof._model.operation import RELAYS, EffectClass, Operation
from sagaproof._model.overlap import holds_of
from sagaproof._model.plan import ALL, Injection, Plan
from sagaproof._model.point import Phase, Point, PointClass
from sagaproof._search.holds import during_hold, possible_holds
from sagaproof._search.other_paths import PLAIN_FAULTS, new_points, points_beyond_limit
from sagaproof._search.settings import DURATIONS, Settings
from sagaproof._world.world import World

_POINTS_AND_CHOICES = AtPoint | Choice
_IN_BODY = frozenset({Observed.SOFT, Observed.ACCEPTED})
_ROUNDS_MAX = 3
_LOOP_MIN = 50


class _Option(NamedTuple):
    fault: str
    times: int
    conditional: bool = False


class Candidates:
    """Generates the one-fault extensions of a plan, only at points after its last injection.

    This generates every reachable set of faults exactly once, including points that exist only because of
    earlier faults (Filibuster's dynamic discovery, without its duplicates).

    `restarts`: the saga can recover from a crash, so crashes are injected and a failed escalation can be
    retried later. `cancels`: the saga is asynchronous and can be cancelled. `has_activities`: a workflow
    engine makes its calls in activities.
    """

    def __init__(
        self,
        settings: Settings,
        *,
        restarts: bool = False,
        cancels: bool = False,
        has_activities: bool = False,
    ) -> None:
        self._settings = settings
        self._cancels = cancels
        self._has_activities = has_activities
        self._restarts = restarts
        self._kinds = _kinds_of(settings, cancels=cancels)
        self._durations = tuple(DURATIONS[name] for name in settings.durations)
        self.matched: set[str] = set()
        self._options: dict[tuple[str, Phase], tuple[_Option, ...]] = {}
        self.excluded: dict[tuple[str, str], str] = {}

    def of(self, history: History) -> tuple[Injection, ...]:
        """Return the injections that extend the history's plan, in trace order."""
        return tuple(
            Injection(called.point, option.fault, option.times)
            for called, options in self._options_by_point(history)
            for option in options
            if not option.conditional or self._applies(option, called)
        )

    def beyond_limit(self, history: History) -> tuple[Injection, ...]:
        """Return the injections that extend a plan although it has as many faults as `faults=` allows."""
        points = points_beyond_limit(history, self._settings)
        extensions = self.of(history) if points else ()
        return tuple(one for one in extensions if one.point in points and one.fault in PLAIN_FAULTS)

    def choices(self, history: History) -> tuple[Injection, ...]:
        """Return the holds, switches and redeliveries that extend the history's plan, in trace order.

        They are combined with at most one fault.
        """
        if len(history.plan.faults) > 1 or holds_of(history.plan):
            return ()
        holds = possible_holds(history, lambda: _after_plan(history), self._settings)
        return (*holds, *self._logged_choices(history))

    @staticmethod
    def _logged_choices(history: History) -> tuple[Injection, ...]:
        if Choice not in history.kinds:
            return ()
        bound = next((event.preemptions for event in history.of(Together)), None)
        may_preempt = (
            bound is None or sum(one.preempts and bool(one.fault) for one in history.of(Choice)) < bound
        )
        return tuple(
            Injection(one.point, one.option)
            for one in _after_plan(history)
            if isinstance(one, Choice) and (may_preempt or not one.preempts)
        )

    def in_progress(
        self, point: Point, called: Called | None, world: World, *, is_first: bool
    ) -> tuple[Phase, set[tuple[str, int]]]:
        """Return the phase of the point that a run has just reached, and each possible fault and duration.

        `called` is None if the point is no call. `is_first` says that the run has had no fault yet.
        """
        operation = world.operations[point.operation]
        phase = _phase_without_call(operation) if called is None else called.phase
        if self._settings.profile.is_lenient and not is_first:
            injected = (event.fault for event in world.log if isinstance(event, Called))
            if phase is not Phase.UNDO or any(map(_is_cancellation, injected)):
                return phase, set()
        options = tuple(one for one in self._at(operation, phase) if not FAULTS[one.fault].is_early)
        if called is not None:
            log = world.log
            keys = (event.effect.key for event in log if isinstance(event, Applied))
            options = _for_call(
                options,
                operation,
                lambda: called.key is not None and called.key in keys,
                # The response of this call is not known yet, so an earlier one has to show its form.
                lambda: any(_is_response(e) and e.point.operation == point.operation for e in log),
            )
            options = tuple(one for one in options if not one.conditional or self._applies(one, called))
        return phase, {(option.fault, option.times) for option in options}

    def count(self, history: History) -> int:
        """Count the extensions without building them."""
        return sum(
            len(options) - sum(not self._applies(option, called) for option in options if option.conditional)
            for called, options in self._options_by_point(history)
        )

    def _options_by_point(self, history: History) -> Iterator[tuple[AtPoint, tuple[_Option, ...]]]:
        if history.plan.faults and history.plan.has_choices:
            return
        points = during_hold(history, [one for one in _after_plan(history) if not isinstance(one, Choice)])
        if self._settings.profile.is_lenient and history.plan.faults:
            if any(_is_cancellation(injection.fault) for injection in history.plan.faults):
                return
            new = new_points(history, self._settings)
            points = [called for called in points if called.phase is Phase.UNDO or called.point in new]
        for called in self._first_rounds(points) if history.ending.how == "hung" else points:
            operation = history.operations[called.point.operation]
            options = self._at(operation, called.phase)
            if operation.traits or operation.vendor:
                repeats = partial(_repeats_applied_key, history, called)
                options = _for_call(options, operation, repeats, partial(_has_response, history, called))
            if called.phase is Phase.EVENT:
                options = tuple(one for one in options if _can_be_early(FAULTS[one.fault], history))
            yield called, self._for_several_sagas(options) if history.is_interleaved else options

    def _for_several_sagas(self, options: tuple[_Option, ...]) -> tuple[_Option, ...]:
        """Drop the faults that stop a whole process."""
        for name in ("crash-*", "cancel*", "store", "pause"):
            if ("*", name) in self.excluded or any(
                _stops_process(FAULTS[one.fault], name) for one in options
            ):
                self.excluded["*", name] = "the sagas of world.together share one process"
        return tuple(one for one in options if not _stops_process(FAULTS[one.fault]))

    def _first_rounds(self, points: list[AtPoint]) -> Iterator[AtPoint]:
        """Drop the later iterations of an endless loop, whose number depends only on the run limits."""
        calls = Counter(called.point.operation for called in points)
        rounds: Counter[str] = Counter()
        for called in points:
            rounds[called.point.operation] += 1
            if rounds[called.point.operation] <= _ROUNDS_MAX or calls[called.point.operation] < _LOOP_MIN:
                yield called
            else:
                self.excluded["*", f"faults after round {_ROUNDS_MAX} of an endless loop"] = (
                    "make the loop terminate first"
                )

    def _at(self, operation: Operation, phase: Phase) -> tuple[_Option, ...]:
        known = self._options.get((operation.full, phase))
        if known is None:
            self._exclude_storage_faults(operation, phase)
            known = self._options[operation.full, phase] = tuple(
                _Option(fault.name, times, self._depends_on_call(operation, fault))
                for fault in _as_vendor_has(self._kinds, operation)
                if applicable(fault, operation, phase)
                for times in self._times(fault)
                if self._is_enabled(operation, phase, fault, times)
            )
        return known

    def _exclude_storage_faults(self, operation: Operation, phase: Phase) -> None:
        """Record the storage faults that a store does not support."""
        if phase is not Phase.JOURNAL or not self._restarts:
            return
        missing = [f.name for f in self._kinds if f.harm is not None and not applicable(f, operation, phase)]
        if missing:
            reason = "the store does not support this fault: pass store= to world.durable"
            self.excluded[operation.full, ", ".join(missing)] = reason

    def _depends_on_call(self, operation: Operation, fault: Fault) -> bool:
        if fault.needs_key or fault.needs_http or fault.family == ACTIVITY:
            return True
        return any(c.covers(operation.full, fault.name) for c in self._settings.when)

    def _applies(self, option: _Option, called: AtPoint) -> bool:
        """Return whether a fault applies to this call; for example, losing a key requires a key."""
        if not isinstance(called, Called):
            return True
        if called.key is None and FAULTS[option.fault].needs_key:
            return False
        if not called.over_http and FAULTS[option.fault].needs_http:
            return False
        # If the activity itself is the call, `lost` is its timeout already.
        if FAULTS[option.fault].family == ACTIVITY and (not called.activity or called.is_keyed_by_activity):
            return False
        operation = called.point.operation
        for condition in self._settings.when:
            if condition.covers(operation, option.fault):
                if not condition.holds(called):
                    return False
                self.matched.add(condition.cell)
        return True

    def merge(self, matched: Iterable[str], excluded: Mapping[tuple[str, str], str]) -> None:
        """Merge a worker's matched conditions and exclusions."""
        self.matched.update(matched)
        for at, reason in excluded.items():
            self.excluded.setdefault(at, reason)

    def gaps(self) -> list[Notice]:
        """Return a gap for each condition that matched no call."""
        cells = (condition.cell for condition in self._settings.when)
        return [
            Notice("when", cell, f"when={cell!r} matched no call, so its faults were not injected")
            for cell in cells
            if cell not in self.matched
        ]

    def _times(self, fault: Fault) -> tuple[int, ...]:
        return self._durations if fault.spans else (1,)

    def _is_enabled(self, operation: Operation, phase: Phase, fault: Fault, times: int) -> bool:
        if not self._restarts and _needs_restart(fault):
            name = "crash-*" if fault.learnt is Observed.DEATH else fault.family
            self.excluded["*", name] = "no recovery function is given: pass recover="
            return False
        if fault.family == "cancel" and not self._cancels:
            self.excluded["*", "cancel*"] = "a synchronous saga cannot be cancelled"
            return False
        # A call at `undo_set_status` may count as a step while it succeeds, but is an undo once it fails.
        is_step = phase is Phase.FORWARD and not operation.alias_of
        if fault.family == "cancel" and self._settings.profile.is_lenient and not is_step:
            return False  # by the definition of the level, so it is no exclusion
        reason = "" if self._restarts else _blocks_escalation(phase, fault, times)
        if self._has_activities:  # its retries outlast an outage, but nothing sends a rejected alert again
            reason = _blocks_escalation(phase, fault, times=1)
        if phase is Phase.ESCALATE and self._settings.profile.is_lenient:
            reason = "alerts get faults only at level strict"
        if fault.name == "again" and not operation.keyed and self._settings.profile.is_lenient:
            reason = "without an idempotency key, only the service can prevent a second delivery"
        for exclusion in self._settings.exclude:
            if exclusion.covers(operation.full, fault.name):
                reason = exclusion.reason
        if reason:
            name = fault.name if times != ALL else f"{fault.name}/all"
            self.excluded[operation.full, name] = reason
        return not reason


def _kinds_of(settings: Settings, *, cancels: bool) -> tuple[Fault, ...]:
    """Return the faults to inject. Below strict there is one cancellation, whatever `families` says."""
    profile, kinds = settings.profile, settings.kinds()
    if not profile.is_lenient or profile.faults is None:
        return kinds
    # Only a test that asks for cancellations needs a note that its synchronous saga gets none.
    is_wanted = cancels or any(name.lstrip("+") == "cancel" for name in settings.families)
    return tuple(
        fault for fault in kinds if fault.family != "cancel" or (is_wanted and fault.name in profile.faults)
    )


def _phase_without_call(operation: Operation) -> Phase:
    if operation.full in RELAYS:
        return Phase.MODEL
    return Phase.EVENT if "event" in operation.traits else Phase.JOURNAL


def _is_cancellation(fault: str | None) -> bool:
    return fault is not None and FAULTS[fault].family == "cancel"


def _as_vendor_has(kinds: Iterable[Fault], operation: Operation) -> Iterable[Fault]:
    """Replace each fault that a vendor lacks with one that it represents, such as 429 with 429-bare."""
    if operation.vendor is None:
        return kinds
    own = [fault for name, fault in FAULTS.items() if name in operation.vendor.faults]
    alike = {one.representative: one for one in reversed(own)}
    return dict.fromkeys(fault if fault in own else alike.get(fault.name, fault) for fault in kinds)


def _repeats_applied_key(history: History, called: AtPoint) -> bool:
    """Return whether an earlier attempt was applied under this call's idempotency key."""
    if not isinstance(called, Called) or called.key is None:
        return False
    position = history.events.index(called)
    return any(e.key == called.key and history.applied_at[e.id] < position for e in history.effects)


def _for_call(
    options: tuple[_Option, ...],
    operation: Operation,
    repeats_applied_key: Callable[[], bool],
    returns_responses: Callable[[], bool],
) -> tuple[_Option, ...]:
    """Drop the faults of an operation that cannot occur at one of its calls."""
    if (FORWARDED in operation.traits or operation.vendor) and repeats_applied_key():
        # The service responds from its memory of the key, before it would validate anything.
        options = tuple(option for option in options if FAULTS[option.fault].family != "rejection")
    if CALLABLE in operation.traits and (RAISES in operation.traits or not returns_responses()):
        options = tuple(option for option in options if FAULTS[option.fault].learnt not in _IN_BODY)
    return options


def _has_response(history: History, called: AtPoint) -> bool:
    return any(
        response.point == called.point and _is_response(response) for response in history.of(Responded)
    )


def _is_response(event: object) -> TypeGuard[Responded]:
    """Return whether a wrapped function passed on an API response, whose body may hold an error or a 202."""
    return isinstance(event, Responded) and event.ok and isinstance(event.body, Mapping)


def _needs_restart(fault: Fault) -> bool:
    """Return whether a fault is only observable after a restart."""
    return fault.learnt is Observed.DEATH or fault.family == "store" or fault.pauses


def _stops_process(fault: Fault, name: str = "") -> bool:
    """Return whether a fault may end or pause the process, and belongs to the exclusion `name` if given."""
    return (_needs_restart(fault) or fault.family == "cancel") and name.rstrip("-*") in {"", fault.family}


def _can_be_early(fault: Fault, history: History) -> bool:
    """An early event changes the run before its own point, so it must come first in a plan."""
    if not fault.is_early:
        return True
    return not history.plan and (fault.lands is not Lands.BEFORE_COMMIT or bool(history.commits))


def _blocks_escalation(phase: Phase, fault: Fault, times: int) -> str:
    """Return whether a fault blocks escalation permanently, which no single process can handle."""
    if phase is not Phase.ESCALATE:
        return ""
    lasting = times == ALL or fault.macro
    refused = (
        fault.learnt is Observed.STATUS and fault.applied is Application.NO and (fault.status or 0) < 500
    )
    return (
        "if the escalation channel is permanently down, the saga cannot escalate"
        if lasting or refused
        else ""
    )


def _after_plan(history: History) -> list[AtPoint | Choice]:
    """Return the points without a fault between the last injection and the end of the saga or sagas."""
    last = -1
    found: list[AtPoint | Choice] = []
    armed = {injection.point for injection in history.plan}
    running = next((event.sagas for event in history.of(Together)), 1)
    for event in history.events:
        if isinstance(event, _POINTS_AND_CHOICES):
            if event.point in armed:
                last = len(found)
            found.append(event)
        elif event.__class__ is Ended or (event.__class__ is Finished and not (running := running - 1)):
            break
    return [called for called in found[last + 1 :] if called.fault is None]


def classes_of(history: History, plan: Plan) -> tuple[PointClass, ...]:
    """Return the point class of each injection of a plan in this history."""
    wanted = {injection.point for injection in plan}
    found = {}
    pivoted = False
    for event in history.events:
        if isinstance(event, AtPoint):
            operation = history.operations[event.point.operation]
            if event.point in wanted:
                found[event.point] = point_class(event, operation, after_pivot=pivoted)
            pivoted = pivoted or operation.cls is EffectClass.IRREVERSIBLE
    return tuple(found[injection.point] for injection in plan if injection.point in found)


def cells_of(history: History) -> tuple[tuple[PointClass, str], ...]:
    """Return the point class and name of each fault of a run."""
    classes = classes_of(history, history.plan.faults)
    return tuple(_cell(where, one.fault) for where, one in zip(classes, history.plan.faults, strict=True))


@lru_cache(maxsize=4096)
def _cell(where: PointClass, fault: str) -> tuple[PointClass, str]:
    """Intern a cell, since a campaign keeps the cells of all its runs."""
    return (where, fault)


def point_class(called: AtPoint, operation: Operation, *, after_pivot: bool) -> PointClass:
    """Return the class of a point: without its counters, but with its position relative to the pivot."""
    pivot = operation.cls is EffectClass.IRREVERSIBLE
    position = "pivot" if pivot else "after-pivot" if after_pivot else "before-pivot"
    attempt = "first" if called.point.attempt == 1 else "retry"
    return PointClass(called.point.operation, called.phase, attempt, position)
