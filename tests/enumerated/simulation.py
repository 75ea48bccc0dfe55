"""Run a saga against plain values under a plan of faults, and record its calls."""

from contextlib import suppress
from dataclasses import dataclass

from tests.enumerated.sagas import INITIAL_STATUS, OTHER, InDoubt, Refused, Saga

REFUSED, LOST = "refused", "lost"


@dataclass(frozen=True)
class Traits:
    """What the oracle must know about a kind of service.

    With `has_rows`, only a commit that changes rows can fail, and its response is never lost. The mail and
    the draft are then on another service. With `has_receipts`, each amount is an object with an id.
    """

    has_rows: bool = False
    has_receipts: bool = False


@dataclass
class Call:
    """`kind` is read, set, create, delete, move, send, finish, or foreign for another writer's update."""

    kind: str
    target: str
    value: object
    before: str | None
    place: int
    is_rollback: bool
    possible_faults: tuple
    fault: str | None
    is_reported: bool = False

    @property
    def is_applied(self):
        return self.fault != REFUSED


class Simulation:
    """A service for `Saga`. The plan maps the place of a call in the run to its fault."""

    def __init__(self, traits, plan):
        self.traits, self.plan = traits, plan
        self.status = INITIAL_STATUS
        self.calls = []
        self.has_failed = False

    def run(self, steps, style, gives_up):
        saga = Saga(self, style, self.report)
        with suppress(Refused, InDoubt):
            saga.run(steps)
        if gives_up and not self.has_failed:
            self.has_failed = True
            saga.give_up()
        if not self.has_failed:
            self.receive("finish", "saga")
        return self

    def report(self, _text):
        self.calls[-1].is_reported = True

    def get_status(self):
        self.receive("read", "ticket")
        return self.status

    def set_status(self, status):
        self.receive("set", "ticket", status)

    def create(self, kind, _text):
        ref = f"{kind}_{len(self.calls)}"
        self.receive("create", ref)
        return ref

    def delete(self, _kind, ref, **_extras):
        self.receive("delete", ref)

    def move(self, method, account, amount, receipt=None, **_extras):
        receipt = receipt or f"_{len(self.calls)}"
        target = account + receipt if self.traits.has_receipts else account
        self.receive("move", target, amount if method == "credit" else -amount)
        return receipt

    def send(self):
        self.receive("send", "mail")

    def write_as_another(self, step):
        if step.startswith(OTHER):
            self.receive("foreign", "ticket", step.removeprefix(OTHER))

    def receive(self, kind, target, value=None):
        place = len(self.calls)
        fault = self.plan.get(place)
        before = self.status if target == "ticket" else None
        possible = self.possible_faults(kind, target, value)
        self.calls.append(Call(kind, target, value, before, place, self.has_failed, possible, fault))
        if kind in {"set", "foreign"} and fault != REFUSED:
            self.status = value
        if fault:
            self.has_failed = True
            raise Refused if fault == REFUSED else InDoubt

    def possible_faults(self, kind, target, value):
        if kind in {"foreign", "finish"}:
            return ()
        if not self.traits.has_rows or target.startswith(("mail", "draft")):
            return (REFUSED, LOST)
        return () if kind == "read" or value == self.status else (REFUSED,)
