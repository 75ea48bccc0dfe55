"""Apply a call as its fault says: never, once, twice, partly or later."""

from collections.abc import Hashable
from typing import Any, Final, NamedTuple

from sagaproof._inject.refusals import is_refusal
from sagaproof._inject.reply import Admission
from sagaproof._inject.response_faults import error_of
from sagaproof._model.effect import Binding, Record
from sagaproof._model.event import ConcurrentWrite, Ended, Landed, Rejected
from sagaproof._model.fault import ERROR_PAGE, Application, Fault, Lands, Observed
from sagaproof._model.operation import Operation
from sagaproof._model.point import Phase
from sagaproof._world.delivery import Delivery, Handled
from sagaproof._world.system import System, stores_error
from sagaproof._world.world import World
from sagaproof.errors import SagaproofError


class LateError(NamedTuple):
    """An exception of the user's code in a late call. `is_deliberate`: its type says that it is a refusal."""

    call: int
    text: str
    is_deliberate: bool
    is_after_end: bool


class _Delayed(NamedTuple):
    lands: Lands | None
    system: System
    delivery: Delivery
    call: int
    undoes: Binding | None
    meanwhile: str | None = None


class Deliveries:
    """Delivers faulty calls, and holds delayed calls and concurrent writes until they are due."""

    __slots__ = ("_delayed", "_world", "errors")

    def __init__(self, world: World) -> None:
        self._world = world
        self._delayed: list[_Delayed] = []
        self.errors: list[LateError] = []

    def apply(self, fault: Fault, admission: Admission) -> Handled | None:
        """Deliver a call as the fault says. Return None if it has not reached the service."""
        stores_error = self._stores_error(fault, admission)
        handled = self._apply(fault, admission)
        if stores_error:
            self._store_error(fault, admission)
        return handled

    def _apply(self, fault: Fault, admission: Admission) -> Handled | None:
        if fault.applied is Application.NO:
            return None
        if fault.applied is Application.LATE:
            self._delay(fault, admission)
            return None
        handled = self._deliver(fault, admission)
        if fault.applied is Application.TWICE and (handled.ok or admission.logical.phase is not Phase.UNDO):
            self._duplicate(admission, admission.delivery, again=True)
        elif fault.applied is Application.TWICE_CHANGED and handled.ok:
            self._duplicate(admission, _changed(admission.delivery), again=True)
        if fault.meanwhile is not None and handled.ok:
            self._delay(fault, admission)
        return handled

    def _deliver(self, fault: Fault, admission: Admission) -> Handled:
        delivery = admission.delivery
        world, logical = self._world, admission.logical
        if fault.learnt is Observed.STALE:
            return world.read_stale(admission.system, delivery)
        if fault.applied is Application.PARTLY:
            operation = world.operations[admission.point.operation]
            if operation.batch is not None:
                # The response of an observed service lists the refused entries in its own format.
                half = len(operation.batch.entries(delivery.args)) // 2
                args = operation.batch.sliced(delivery.args, slice(half))
                smaller = delivery._replace(args=args, accepted=half)
                return world.deliver(admission.system, smaller, logical.index, logical.undoes)
            part = _first_half(delivery, operation)
            if part is None:
                return _nothing_done()
            return world.deliver_part(admission.system, delivery, part, logical.index, logical.undoes)
        if fault.applied is Application.OFF:
            delivery = _off_by_one(delivery, world.operations[admission.point.operation])
        return world.deliver(admission.system, delivery, logical.index, logical.undoes)

    def _stores_error(self, fault: Fault, admission: Admission) -> bool:
        """Return whether an injected error is stored under the call's idempotency key, which must be new."""
        if fault.family == ERROR_PAGE:
            return False  # the service has not seen the key
        key, system = admission.delivery.key, admission.system
        status = fault.status_at(admission.operation) if fault.learnt is Observed.STATUS else None
        if key is None or status is None or not (fault.stored or stores_error(system, status)):
            return False
        return system.keys.get(key, self._world.clock.now()) is None

    def _store_error(self, fault: Fault, admission: Admission) -> None:
        delivery, status = admission.delivery, fault.status_at(admission.operation) or 500
        key, body, now = str(delivery.key), error_of(fault, admission.operation), self._world.clock.now()
        admission.system.keys.done(key, delivery.operation, delivery.args, status, body, changes=(), now=now)

    def _delay(self, fault: Fault, admission: Admission) -> None:
        logical = admission.logical
        self._delayed.append(
            _Delayed(
                fault.lands,
                admission.system,
                admission.delivery,
                logical.index,
                logical.undoes,
                fault.meanwhile,
            )
        )

    def _duplicate(self, admission: Admission, delivery: Delivery, *, again: bool) -> None:
        logical = admission.logical
        self._deliver_unawaited(admission.system, delivery, logical.index, logical.undoes, again=again)

    def _deliver_unawaited(
        self,
        system: System,
        delivery: Delivery,
        call: int,
        undoes: Binding | None,
        *,
        late: bool = False,
        again: bool = False,
    ) -> Handled:
        """Deliver a call whose result nobody awaits.

        An exception of the user's code counts as a rejection.
        """
        try:
            return self._world.deliver(system, delivery, call, undoes, late=late, again=again)
        except SagaproofError:
            raise
        except Exception as error:  # noqa: BLE001  # it must not escape into an unrelated call
            code = type(error).__name__
            if late:
                is_after_end = any(isinstance(event, Ended) for event in self._world.log)
                self.errors.append(LateError(call, f"{code}: {error}", is_refusal(error), is_after_end))
            self._world.log.append(Rejected(self._world.clock.elapsed, call, 500, code, late))
            return Handled(500, None, code=code)

    # Delayed deliveries

    def deliver_delayed(self, lands: Lands | None) -> None:
        """Deliver what was delayed until this moment. None is the end of the run, and delivers everything."""
        due = [late for late in self._delayed if lands is None or late.lands is lands]
        if not due:
            return
        self._delayed = [late for late in self._delayed if late not in due]
        for late in due:
            if late.meanwhile is not None:
                self._write_concurrently(late, late.meanwhile)
                continue
            handled = self._deliver_unawaited(late.system, late.delivery, late.call, late.undoes, late=True)
            self._world.log.append(Landed(self._world.clock.elapsed, late.call, _outcome(handled)))

    def deliver_delayed_requests(self) -> None:
        """Deliver the delayed calls only. No request stays in flight until idempotency keys expire."""
        waiting = [late for late in self._delayed if late.meanwhile is not None]
        self._delayed = [late for late in self._delayed if late.meanwhile is None]
        self.deliver_delayed(None)
        self._delayed = waiting

    def _write_concurrently(self, late: _Delayed, kind: str) -> None:
        """Make another writer's change. It is not an effect of the saga."""
        world = self._world
        effect = world.standing.of_call(late.call)
        if effect is not None:
            world.log.append(ConcurrentWrite(world.clock.elapsed, late.call, kind))
            late.system.meanwhile(kind, effect)

    def pending(self) -> Hashable:
        """Describe the delayed deliveries."""
        return tuple(
            (e.lands, e.system.name, e.delivery.operation, e.delivery.key, e.meanwhile) for e in self._delayed
        )

    def __bool__(self) -> bool:
        return bool(self._delayed)


_NOTHING_DONE: Final = {"error": {"code": "nothing_done", "message": "no item was applied"}}


def _nothing_done() -> Handled:
    return Handled(500, _NOTHING_DONE, code="nothing_done")


def _first_half(delivery: Delivery, operation: Operation) -> tuple[Delivery, list[Any]] | None:
    """Return the delivery with half of its items, and the other items. None if there are too few."""
    items = delivery.args.get(operation.bulk or "")
    if not isinstance(items, list) or len(items) < 2:
        return None
    half = (len(items) + 1) // 2
    args = {**delivery.args, str(operation.bulk): items[:half]}
    return delivery._replace(args=args), items[half:]


def _off_by_one(delivery: Delivery, operation: Operation) -> Delivery:
    amount = delivery.args.get(operation.amount or "")
    if not isinstance(amount, int):
        return delivery
    return delivery._replace(args={**delivery.args, str(operation.amount): amount - 1})


def _changed(delivery: Delivery) -> Delivery:
    """Return the call with one string or number changed, as if the client had been updated in between."""
    args: dict[str, Any] = dict(delivery.args)
    for name in reversed(args):
        value: Record | Any = args[name]
        if value.__class__ is int:
            return delivery._replace(args={**args, name: value + 1})
        if isinstance(value, str) and " " in value:
            return delivery._replace(args={**args, name: f"{value} (again)"})
    return delivery


def _outcome(handled: Handled) -> str:
    if handled.changes:
        return "applied"
    if handled.code == "fenced":
        return "fenced"
    return "absorbed" if handled.ok else "refused"
