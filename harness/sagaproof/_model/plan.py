"""A plan assigns faults to points. Its text form looks like `mail.send.1=503,billing.refund.1=503/all`.

Each injection is OPERATION.N[:ATTEMPT][@RESTART]=FAULT[/TIMES|/all]. N counts the logical calls of the
operation from 1, ATTEMPT the attempts of that call, and RESTART the restarts before it. No character needs
quoting in a shell. Spaces around the separators and the order of the injections do not matter.

A plan may also hold choices, such as `saga-1.step.3=switch` and `request.end.1=redelivered`.
"""

import re
from collections.abc import Collection, Iterator
from itertools import combinations
from typing import Final, NamedTuple

from sagaproof._model.fault_table import CHOICES, FAULTS, simplicity
from sagaproof._model.point import Point
from sagaproof.errors import PlanError, suggest

ALL: Final = -1
"""The duration of a fault that lasts until the caller gives up."""

_LENGTH_MAX: Final = 4000

_POINT = re.compile(
    r"(?P<operation>[\w-]+\.[\w-]+)\.(?P<n>\d+)(?:\s*:\s*(?P<attempt>\d+))?(?:\s*@\s*(?P<restart>\d+))?"
)
_FAULT = re.compile(r"(?P<fault>[\w-]+?)(?:\s*/\s*(?P<times>\d+|all))?")


class Injection(NamedTuple):
    """One fault at one point, for `times` consecutive attempts of that logical call, or for `ALL`."""

    point: Point
    fault: str
    times: int = 1

    def __str__(self) -> str:
        times = "" if self.times == 1 else "/all" if self.times == ALL else f"/{self.times}"
        return f"{self.point}={self.fault}{times}"

    @property
    def cost(self) -> tuple[int, int, int]:
        """A sort key that puts earlier attempts, simpler faults and shorter durations first."""
        return (self.point.attempt, simplicity(self.fault), 10**6 if self.times == ALL else self.times)


class Plan(tuple[Injection, ...]):
    """A sorted tuple of injections. `str` formats it, and `Plan.parse` parses it."""

    __slots__ = ()

    def __str__(self) -> str:
        return ",".join(map(str, self))

    def __repr__(self) -> str:
        return f"Plan({str(self)!r})"

    @classmethod
    def of(cls, *injections: Injection) -> Plan:
        """Return the plan of these injections."""
        return cls(sorted(injections))

    @property
    def faults(self) -> Plan:
        """This plan without its switches and redeliveries."""
        if CHOICES.isdisjoint([one.fault for one in self]):
            return self
        return Plan(one for one in self if one.fault not in CHOICES)

    @property
    def has_choices(self) -> bool:
        """Whether it has a switch or a redelivery."""
        return self.faults is not self

    def plus(self, injection: Injection) -> Plan:
        """Return this plan with another injection."""
        return Plan.of(*self, injection)

    def proper_subsets(self) -> Iterator[Plan]:
        """Return every proper subset of this plan, smallest first."""
        for size in range(len(self)):
            for part in combinations(self, size):
                yield Plan(part)

    @classmethod
    def parse(cls, text: str, operations: Collection[str] = ()) -> Plan:
        """Parse a plan. Raises `PlanError` with the column and the closest known name.

        `operations` are the qualified names that are allowed. If it is empty, any name is.
        """
        if len(text) > _LENGTH_MAX:
            raise PlanError(
                f"the plan is longer than the limit of {_LENGTH_MAX} characters",
                text=f"{text[:60]}...",
                column=1,
                advice="Use the plan that is printed with a problem.",
            )
        text = text.removeprefix("\ufeff")
        injections: dict[Point, Injection] = {}
        column = 1
        for part in text.split(",") if text.strip() else ():
            begins = column + len(part) - len(part.lstrip())
            injection = _injection(part.strip(), text, begins, operations)
            if injection.point in injections:
                raise PlanError(
                    f"point {injection.point} is given twice",
                    text=text,
                    column=begins,
                    advice="Give each point only one fault.",
                )
            injections[injection.point] = injection
            column += len(part) + 1
        return cls.of(*injections.values())


EMPTY: Final = Plan()


def _injection(part: str, text: str, column: int, operations: Collection[str]) -> Injection:
    place, equals, rest = part.partition("=")
    if not equals:
        raise PlanError(f"{part!r} has no '='", text=text, column=column, advice="Write POINT=FAULT.")
    point = _point(place.rstrip(), text, column, operations)
    rest = rest.lstrip()
    match = _FAULT.fullmatch(rest)
    at = column + len(part) - len(rest)
    if not match:
        raise PlanError(
            f"{rest!r} is not a fault", text=text, column=at, advice="Write FAULT, FAULT/3 or FAULT/all."
        )
    if match["fault"] not in FAULTS:
        raise PlanError(
            f"there is no fault {match['fault']!r}",
            text=text,
            column=at,
            advice=suggest(match["fault"], FAULTS),
        )
    times = ALL if match["times"] == "all" else int(match["times"] or 1)
    if times == 0:
        raise PlanError(
            "a fault cannot happen 0 times", text=text, column=at, advice="Remove it from the plan."
        )
    if times != 1 and not FAULTS[match["fault"]].can_last:
        raise PlanError(
            f"{match['fault']} has no duration",
            text=text,
            column=at,
            advice=f"Write {match['fault']}; this fault has a fixed duration.",
        )
    return Injection(point, match["fault"], times)


def _point(place: str, text: str, column: int, operations: Collection[str]) -> Point:
    match = _POINT.fullmatch(place)
    if not match:
        raise PlanError(
            f"{place!r} is not a point",
            text=text,
            column=column,
            advice="Write SYSTEM.OPERATION.N, as in mail.send.1 (with :2 for the second attempt).",
        )
    if operations and match["operation"] not in operations:
        raise PlanError(
            f"there is no operation {match['operation']!r}",
            text=text,
            column=column,
            advice=suggest(match["operation"], operations),
        )
    point = Point(match["operation"], int(match["n"]), int(match["attempt"] or 1), int(match["restart"] or 0))
    if point.n == 0 or point.attempt == 0:
        raise PlanError(f"{place!r} counts from 0", text=text, column=column, advice="Count from 1.")
    return point
