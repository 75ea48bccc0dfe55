"""The exceptions that sagaproof raises. Findings are values, not exceptions."""

from difflib import get_close_matches
from functools import partial
from typing import ClassVar

from sagaproof._printable import printable

__all__ = [
    "HostClash",
    "InternalError",
    "LeakError",
    "NotDeterministic",
    "NotInjected",
    "PlanError",
    "SagaproofError",
    "UsageError",
    "WorkerDied",
]


class SagaproofError(Exception):
    """The base class of sagaproof's exceptions. The message says what went wrong, where, and what to do.

    `run` is the script and plan of the run that it ended, if any.
    """

    slug: ClassVar[str] = "error"
    run: tuple[str, str] | None = None

    def __init__(self, what: str, *, where: str = "", advice: str = "") -> None:
        self.what = what
        self.where = where
        self.advice = advice
        super().__init__(what, where, advice)

    def under(self, script: str, plan: str, *, opaque: bool) -> None:
        """Record the run that this error ended. Only the first call has an effect."""
        if self.run is not None:
            return
        self.run = (script, plan)
        if plan not in self.where:
            named = () if opaque else (f"script {script}",)
            self.where = ", ".join(filter(None, (self.where, f"plan {plan}", *named)))

    def __str__(self) -> str:
        text = f"{self.what} ({self.where})" if self.where else self.what
        return printable(f"{text.removesuffix('.')}. {self.advice}" if self.advice else text)

    def __reduce__(self) -> tuple[object, ...]:
        return partial(type(self), where=self.where, advice=self.advice), (self.what,), {"run": self.run}


class UsageError(SagaproofError):
    """The caller's code or settings have to change."""

    slug = "usage"


class HostClash(UsageError):
    """Two systems are declared for the same host."""

    slug = "host-clash"


class PlanError(UsageError):
    """A plan cannot be parsed. `column` is the position of the error, counted from 1."""

    slug = "plan"

    def __init__(self, what: str, *, text: str, column: int, advice: str = "") -> None:
        self.text = text
        self.column = column
        super().__init__(what, where=f"column {column} of {text!r}", advice=advice)

    def __reduce__(self) -> tuple[object, ...]:
        return partial(PlanError, text=self.text, column=self.column, advice=self.advice), (self.what,)


class LeakError(UsageError):
    """The code under test tried to connect to a host that is not faked, allowed or loopback."""

    slug = "leak"


class NotDeterministic(UsageError):
    """The same plan produced two different histories."""

    slug = "not-deterministic"


class WorkerDied(SagaproofError):
    """Two workers died while making the same runs, so those runs have no result."""

    slug = "worker-died"


class InternalError(SagaproofError):
    """A bug in sagaproof. Please report it, with the plan."""

    slug = "internal"


class NotInjected(InternalError):
    """The run never reached the point of a planned fault, so it proves nothing."""

    slug = "not-injected"


def suggest(name: str, known: object) -> str:
    """Return advice that names the closest of the `known` names, or lists some of them."""
    names = sorted(str(k) for k in known) if hasattr(known, "__iter__") else []
    near = get_close_matches(name, names, n=1, cutoff=0.5)
    if near:
        return f"Did you mean {near[0]!r}?"
    if not names:
        return ""
    more = ", ..." if len(names) > 12 else ""
    return "Known: " + ", ".join(names[:12]) + more
