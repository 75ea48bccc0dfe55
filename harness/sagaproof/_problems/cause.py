"""A mistake at one place, with what its fix and its severity depend on."""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum, auto
from typing import NamedTuple

from sagaproof._checks.fate.record import Repeat
from sagaproof._checks.mistakes import Severity, severity_of
from sagaproof._model.operation import EffectClass, Operation


class Order(Enum):
    """Who puts calls in their order. A fix can change any order but the model's."""

    SAGA = auto()
    TOOL = auto()  # one tool call of an agent makes both the call and a later one that fails
    MODEL = auto()


class Conduct(NamedTuple):
    """The behaviour of the code in the run, so that the fix does not advise what it already does.

    Attributes:
        repeat: For a duplicate, who repeated the request.
        sent_key: Whether the call had an idempotency key.
        retried: Whether it had several attempts.
        reported: Whether the failure was reported as well as the level asks for.
        returned: Whether the saga logged the failure and returned, instead of reporting an outcome.
        crashed: Whether the process crashed.
        skipped: Whether the saga completed without the call.
        released_marker: Whether it released a marker while the outcome of the call was unknown.
        order: Who decides that the call comes before the failure.
        rejected: Whether the service rejected the call without a fault.
        by_lost_key: Whether a compensation named the key of its step, and the service found nothing.
        escalated: Whether it sent an alert.
        rollback_raised: Whether its own code raised before it could call a compensation.
    """

    repeat: Repeat | None = None
    sent_key: bool = False
    retried: bool = False
    reported: bool = False
    returned: bool = False
    crashed: bool = False
    skipped: bool = False
    released_marker: bool = False
    order: Order = Order.SAGA
    rejected: bool = False
    by_lost_key: bool = False
    escalated: bool = False
    rollback_raised: bool = False


class Cause(NamedTuple):
    """A mistake at one place.

    Attributes:
        mistake: A value of `Mistake`, or the slug of a custom check.
        operation: The operation whose call was mishandled, or "" if no call is to blame.
        site: The place in the user's code that made this call.
        step: The forward operation concerned. It differs from `operation` for a compensation.
        unless: Other mistakes that would produce the same history. If another run proves one of them at the
            same step, this run is only its symptom. For example, a saga that never compensates a step also
            fails to compensate it after a timeout.
        conduct: What the code did about the call.
        has_amount: Whether the request of the step has a sum of money, declared or not.
        known_severity: The severity, if a rule has seen more of the harm than the mistake says.
    """

    mistake: str
    operation: str = ""
    site: str = ""
    step: str = ""
    unless: tuple[str, ...] = ()
    conduct: Conduct = Conduct()
    has_amount: bool = False
    known_severity: Severity | None = None

    def severity(self, operations: Mapping[str, Operation]) -> Severity:
        """Return the severity, which is higher if the step moves money or is irreversible."""
        step = operations.get(self.step)
        is_costly = step is not None and (step.cls is EffectClass.IRREVERSIBLE or step.amount is not None)
        return self.known_severity or severity_of(self.mistake, is_costly=is_costly or self.has_amount)
