"""Sagas of three steps on a machine whose power goes, and what has to hold whenever it does."""

from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import count
from typing import Any

from pydantic import BaseModel
from tests.saga.power.machine import Machine, PowerLoss

from sagaproof.saga import ABSENT, Case, Found, Record, Retry, Runtime, Status, Step, Tool

__all__ = ["ALL", "STEPS", "Tally", "kept", "lose", "lose_power", "runtime", "service_of", "work"]

STEPS = ("credit", "booking", "letter")


class What(BaseModel):
    """The arguments of all tools here."""

    what: str


@dataclass
class Service:
    """Somewhere else, with power of its own: each effect by its key, done once, taken back once, or fenced.

    `works` is asked before each message, for who is without power sends none.
    """

    works: Callable[[], None]
    effects: set[str] = field(default_factory=set)
    undone: set[str] = field(default_factory=set)
    fenced: set[str] = field(default_factory=set)
    cases: dict[str, Case] = field(default_factory=dict)

    def do(self, key: str) -> dict[str, str]:
        """Do it, if it is not done and not fenced."""
        self.works()
        assert key not in self.fenced
        self.effects.add(key)
        return {"id": key}

    def undo(self, step: Step, *, key: str) -> None:
        """Take back what came under the key of the step; the undo has one of its own."""
        self.works()
        assert key == step.undo_key
        self.undone.add(step.key)

    def lookup(self, step: Step) -> Any:
        """Say what came under a key."""
        self.works()
        return Found({"id": step.key}) if step.key in self.effects else ABSENT

    def fence(self, step: Step) -> Any:
        """Say it, and let nothing come any more."""
        found = self.lookup(step)
        if found is ABSENT:
            self.fenced.add(step.key)
        return None if found is ABSENT else found

    def open(self, case: Case, key: str) -> str:
        """Tell a person, once for a key."""
        self.works()
        self.cases.setdefault(key, case)
        return key

    def standing(self) -> list[str]:
        """The keys of what is done and not taken back."""
        return sorted(self.effects - self.undone)


def runtime(machine: Machine, service: Service) -> Runtime:
    """The runtime of one process."""

    def tool(name: str) -> Tool:
        def call(what: str, *, key: str) -> Any:
            assert what == name
            return service.do(key)

        return Tool(
            call, effect="compensable", name=name, schema=What, ref="id", retry=Retry(1, wait_s=0),
            undo=service.undo, lookup=service.lookup, fence=service.fence,
        )  # fmt: skip

    return Runtime(map(tool, STEPS), journal=machine.journal, desk=service, desk_retry=Retry(1, wait_s=0))


def work(machine: Machine, service: Service, *, gives_up: bool) -> Status:
    """Begin the saga or take it up, and bring it to its end, as an agent does that repeats its calls."""
    saga = runtime(machine, service).resume("4921")
    for name in STEPS:
        if saga.ending is None:
            saga.call(name, {"what": name}, call_id=name)
    return (saga.give_up("enough") if gives_up else saga.finish()).status


def service_of(machine: Machine) -> Service:
    """A service that hears nothing from a machine without power."""
    return Service(machine.refuse_if_down)


def lose_power(machine: Machine, service: Service, *, gives_up: bool) -> None:
    """Work until the power goes, somewhere; have it back."""
    machine.disk.until = machine.chance.randrange(1, 110)
    with suppress(PowerLoss):
        work(machine, service, gives_up=gives_up)
    machine.lose_power()


def kept(machine: Machine) -> list[tuple[str, int, Record]]:
    """What is in the journal."""
    records = machine.journal.read("4921")
    return [("4921", number, record) for number, record in enumerate(records, start=1)]


ALL = sorted(f"4921/{name}" for name in STEPS)
"""What stands after a saga that completed: the same, whoever made the calls, and no other key."""


@dataclass
class Tally:
    """How often the power went after which record, by its place and its kind, and what was not right then."""

    after: Counter[tuple[int, str]] = field(default_factory=Counter)
    findings: list[str] = field(default_factory=list)


def lose(times: int) -> Tally:
    """Switch machines off, so many times and up to two more: one to three times in each saga.

    Every other saga is given up. After each loss all has to be there that was said to be kept, and at most
    one record more, the one under way; in the end the saga has to end as if nothing had been.
    """
    tally = Tally()
    for seed in count():
        if tally.after.total() >= times:
            break
        with Machine(seed) as machine:
            tally.findings += [f"seed {seed}: {problem}" for problem in _through(machine, seed, tally.after)]
    return tally


def _through(machine: Machine, seed: int, after: Counter[tuple[int, str]]) -> Iterator[str]:
    """One saga through its losses to its end; what is wrong with it."""
    service, gives_up = service_of(machine), bool(seed % 2)
    for _ in range(machine.chance.randint(1, 3)):
        lose_power(machine, service, gives_up=gives_up)
        found = kept(machine)
        if found[: len(machine.acked)] != machine.acked or len(found) > len(machine.acked) + 1:
            yield f"{len(machine.acked)} records were kept, and {len(found)} are there"
        machine.acked = found
        after[len(found), found[-1][-1].kind if found else "nothing"] += 1
    status = work(machine, service, gives_up=gives_up)
    if status != ("compensated" if gives_up else "completed"):
        yield f"it ended {status}"
    if service.standing() != ([] if gives_up else ALL):
        yield f"what stands is {service.standing()}"
    if machine.journal.open_sagas() or service.cases:
        yield "it is still open, or a person was told"
