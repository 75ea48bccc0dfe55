"""Find the planned fault for each call, write or event, and check that it can be injected there."""

from collections.abc import Hashable, Iterable
from math import inf

from sagaproof._inject.attempts import current_attempt
from sagaproof._inject.logical_calls import LogicalCall
from sagaproof._model.event import Called, Event, HandlerReturned, Redelivered, Restarted
from sagaproof._model.fault import ACTIVITY, CALLABLE, FORWARDED, REDIRECTS, Fault, applicable, can_forward
from sagaproof._model.fault_table import FAULTS, HELD
from sagaproof._model.operation import COMMIT, RELAYS, Operation
from sagaproof._model.plan import ALL, Injection, Plan
from sagaproof._model.point import Phase, Point
from sagaproof._model.redacted_names import respelled
from sagaproof.errors import UsageError

_EVENT = "event"
_STORE = "store"


def require_applicable(fault: Fault, point: Point, operation: Operation, *, over_http: bool = False) -> None:
    """Raise `UsageError` if a plan names a fault that cannot occur at this point."""
    if fault.learnt in REDIRECTS and not over_http:
        raise UsageError(
            f"{fault.name!r} cannot be injected at {point}, which is not an HTTP call",
            advice="Use 'lost' for a write that is applied although its caller gets an error.",
        )
    if fault.needs_http and not over_http:
        raise UsageError(
            f"{fault.name!r} cannot be injected at {point}, which is not an HTTP call",
            advice=f"Use '{fault.status}'.",
        )
    if fault.family == ACTIVITY and current_attempt.get() is None:
        raise UsageError(
            f"{fault.name!r} cannot be injected at {point}, which is not a call of a Temporal activity",
            advice="Use 'lost' for a write that is applied although its caller gets a timeout.",
        )
    if not can_forward(fault, operation):
        raise UsageError(
            f"{fault.name!r} cannot be injected at {point}, a call to an observed service",
            advice="It needs a fake that knows the API. Choose another fault, or write a System.",
        )
    vendor = operation.vendor
    if vendor is not None and fault.name not in vendor.faults and not fault.macro:
        fitting = (name for name, known in FAULTS.items() if applicable(known, operation, Phase.FORWARD))
        raise UsageError(
            f"{fault.name!r} cannot be injected at {point}, because {vendor.name} does not fail in that way",
            advice=f"Use one of these faults: {', '.join(fitting)}.",
        )
    phase = Phase.MODEL if operation.full in RELAYS else Phase.FORWARD
    # Commits and the points of a model have faults of their own, which apply nowhere else.
    is_special = operation.is_commit or fault.trait == COMMIT or Phase.MODEL in {phase, *fault.phases}
    if fault.is_choice or (is_special and not applicable(fault, operation, phase)):
        fitting = (name for name, known in FAULTS.items() if applicable(known, operation, phase))
        raise UsageError(
            f"{fault.name!r} cannot be injected at {point}",
            advice=f"Use one of these faults: {', '.join(fitting)}.",
        )
    if fault.family == _STORE:
        _require_store(fault, point, operation)
    if (fault.trait == _EVENT) == (_EVENT in operation.traits):
        return
    of_events = ", ".join(name for name, known in FAULTS.items() if known.trait == _EVENT)
    if fault.trait == _EVENT:
        raise UsageError(
            f"{point} is not an event, so {fault.name!r} cannot be injected there",
            advice=f"{of_events} apply to the events that a saga subscribes to, such as "
            f"{operation.system}.events.N.",
        )
    raise UsageError(
        f"{point} is an event that {operation.system} sends, so {fault.name!r} cannot be injected there",
        advice=f"Use one of these faults: {of_events}.",
    )


def _require_store(fault: Fault, point: Point, operation: Operation) -> None:
    """Raise `UsageError` for a storage fault at anything but a store that supports it."""
    if _STORE not in operation.traits:
        raise UsageError(
            f"{point} is not a write to the saga's own store, so {fault.name!r} cannot be injected there",
            advice="Name a write behind world.durable, such as journal.append.N.",
        )
    if fault.trait is not None and fault.trait not in operation.traits:
        raise UsageError(
            f"the store does not define how to inject {fault.name!r} into {operation.full}",
            where=f"plan {point}={fault.name}",
            advice=f"Pass world.durable(..., store=) a store from sagaproof.stores that sets {fault.trait}=.",
        )


class Injector:
    """The faults of one plan. `hits` counts the attempts that each has been injected into."""

    __slots__ = ("_armed", "_failed_commits", "_lasting", "_stores", "hits")

    def __init__(self, plan: Plan) -> None:
        self.hits: dict[Injection, int] = dict.fromkeys(plan, 0)
        self._armed: dict[Point, Injection] = {injection.point: injection for injection in plan}
        self._lasting: list[tuple[Injection, float]] = []
        self._stores: list[tuple[Injection, int]] = []
        self._failed_commits: list[tuple[Called, LogicalCall, object, int]] = []

    def add(self, injection: Injection) -> None:
        """Plan another fault, at a point that has not been passed yet."""
        self.hits[injection] = 0
        self._armed[injection.point] = injection

    def respell(self, operation: Operation) -> Plan:
        """Give an operation its real name if the plan has the one from a report, and return the plan."""
        for old in list(self.hits):
            point = old.point._replace(operation=respelled(old.point.operation, operation.name))
            if point != old.point:
                del self.hits[old], self._armed[old.point]
                self.add(old._replace(point=point))
        return Plan.of(*self.hits)

    def fault_at(self, point: Point, operation: Operation, logical: LogicalCall, now: float) -> Fault | None:
        """Return the fault of an attempt: an outage, one planned here, or one that covers retries."""
        if self._lasting:
            outage = self._reaching(operation, now)
            if outage is not None:
                self.hits[outage] += 1
                return FAULTS[outage.fault]
        injection = self._armed.get(point)
        if injection is not None and injection.fault != HELD:
            logical.injection, logical.left = injection, injection.times
            fault = FAULTS[injection.fault]
            if fault.macro:
                until = now + fault.lasts_s if fault.lasts_s is not None else inf
                self._lasting.append((injection, until))
        return self._hit(logical)

    def at_commit(self, called: Called, logical: LogicalCall, rows: object, log: list[Event]) -> Called:
        """Link a commit to the failed one that it repeats, and give it that one's fault if it lasts."""
        if called.fault is not None:
            self._failed_commits.append((called, logical, rows, len(log)))
            return called
        for failed, earlier, earlier_rows, position in reversed(self._failed_commits):
            if any(map(_ends_retries, log[position:])):
                break
            if (earlier.operation, earlier.saga) != (logical.operation, logical.saga):
                continue
            # A repeated transaction may draw new ids, and then only its tables and its line identify it.
            is_same = rows == earlier_rows or (called.args, called.site) == (failed.args, failed.site)
            if is_same and failed.phase is called.phase:
                fault = self._hit(earlier)
                return called._replace(
                    retried_commit=failed.call, fault=None if fault is None else fault.name
                )
        return called

    def _hit(self, logical: LogicalCall) -> Fault | None:
        """Use up one attempt of the fault of a call, if it has any left."""
        if logical.injection is None or logical.left == 0:
            return None
        if logical.left != ALL:
            logical.left -= 1
        self.hits[logical.injection] += 1
        return FAULTS[logical.injection.fault]

    def hits_again(self, point: Point) -> bool:
        """Use up another attempt of the fault at a point that is no call, and return whether it had one."""
        injection = self._armed[point]
        if injection.times != ALL and self.hits[injection] >= injection.times:
            return False
        self.hits[injection] += 1
        return True

    def end_lasting(self, logical: LogicalCall) -> None:
        """End the faults that would hit further attempts of a call."""
        logical.left = 0
        self._lasting = [
            (injection, until)
            for injection, until in self._lasting
            if not FAULTS[injection.fault].reaches(injection.point.operation, logical.operation)
        ]

    def _reaching(self, operation: Operation, now: float) -> Injection | None:
        """Return the outage that began at an earlier call and affects this one."""
        # An alert may be declared along with other functions or routes, but it has to outlast their outage.
        is_separate = operation.escalates and not operation.traits.isdisjoint((CALLABLE, FORWARDED))
        for injection, until in self._lasting:
            at = injection.point.operation
            if is_separate and at != operation.full:
                continue
            if now < until and FAULTS[injection.fault].reaches(at, operation.full):
                return injection
        return None

    def lasting(self, calls: Iterable[LogicalCall]) -> Hashable:
        """Describe the faults that are still in force: outages, and those with attempts left."""
        left = ((c.injection, c.left) for c in calls if c.injection is not None and c.left)
        return (tuple(self._lasting), tuple(left))

    def takes(self, point: Point, option: str) -> bool:
        """Return whether the plan takes the option of a choice."""
        injection = self._armed.get(point)
        if injection is None or injection.fault != option:
            return False
        self.hits[injection] += 1
        return True

    def fault_at_write(self, point: Point) -> Fault | None:
        """Return the fault for a durable write or an event.

        A fault that affects all writes to a store ends at the next restart, as if an operator had fixed it.
        """
        injection = self._armed.get(point) or next(
            (i for i, restart in self._stores if restart == point.restart and _reaches(i, point)), None
        )
        if injection is None:
            return None
        if FAULTS[injection.fault].macro and not self.hits[injection]:
            self._stores.append((injection, point.restart))
        self.hits[injection] += 1
        return FAULTS[injection.fault]


def _ends_retries(event: Event) -> bool:
    """Return whether the code has given up, so that the same work now comes from a new delivery."""
    return isinstance(event, Redelivered | Restarted) or (
        isinstance(event, HandlerReturned) and bool(event.error)
    )


def _reaches(injection: Injection, point: Point) -> bool:
    return FAULTS[injection.fault].reaches(injection.point.operation, point.operation)
