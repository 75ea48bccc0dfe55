"""The arguments of `explore` for an ordinary test, and the guesses among them on which a problem rests."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final

from sagaproof._checks.mistakes import Mistake
from sagaproof._inference.outcomes import guess_claim, guess_handled
from sagaproof._inference.recorder import Call, Recording
from sagaproof._inference.services import guess_services
from sagaproof._model.claim import Claim
from sagaproof._report.schema import ProblemPart
from sagaproof._wire.declarations import name_for
from sagaproof._wire.endpoints import READ, endpoints_of

_ABOUT_PIVOTS: Final = frozenset(
    {
        Mistake.COMPENSATION_AFTER_PIVOT,
        Mistake.UNKNOWN_OUTCOME,
        Mistake.PIVOT_BEFORE_COMMIT,
        Mistake.WRITE_AFTER_FAILURE,
    }
)
_NOT_ABOUT_UNDOS: Final = frozenset({Mistake.IGNORED_FAILURE, Mistake.DUPLICATE_WRITE})


class Inference:
    """The declarations inferred from a recording. `services` and `names` are keyed by address."""

    def __init__(self, recording: Recording) -> None:
        self.saga = recording.saga
        self.services = guess_services(recording)
        self.names: dict[str, str] = {}
        for address in self.services:
            name = name_for(address)
            taken = [other for other in self.names.values() if other.startswith(name)]
            self.names[address] = f"{name}_{len(taken) + 1}" if name in taken else name
        self._declared = {
            address: service.declared(address, self.names[address])
            for address, service in self.services.items()
        }
        self._operations = {
            (address, str(endpoint.route)): endpoint.operation.full
            for address, service in self._declared.items()
            for endpoint in reversed(list(endpoints_of(service)))  # a write comes before its own undo
        }
        self.claim = guess_claim(recording)
        self.best_effort, self.exclude = guess_handled(recording, self.claim, self._operation_of)

    def _operation_of(self, call: Call) -> str:
        route = self.services[call.address].route_of(call) or ""
        return self._operations.get((call.address, route), f"{self.names[call.address]}.{READ}")

    def arguments(self) -> dict[str, Any]:
        """Return the arguments of `explore` that are no options of the campaign."""
        claim = None if self.claim is None else self.claim.function()
        return {"saga": self.saga.value, "systems": list(self._declared.values()), "claim": claim}

    def options(self) -> dict[str, Any]:
        """Return the options of the campaign."""
        return {"level": "basic", "best_effort": self.best_effort or None, "exclude": self.exclude or None}

    def accepted_failures(self) -> Iterator[str]:
        """Name the failures that cannot be problems, because the code seems to handle them on purpose."""
        for operation in self.best_effort:
            yield f"{operation} counts as best-effort, because the code notices its failure and carries on"
        for cell, reason in self.exclude.items():
            yield f"{cell} is not injected, because it is {reason}"

    def guesses_behind(self, problem: ProblemPart) -> Iterator[str]:
        """Yield what was not observed, and would make a problem a false alarm if it were wrong."""
        named = {location.operation for location in problem.locations}
        named.update(f"{problem.title} {problem.example.says}".replace(",", " ").split())
        for address, service in self.services.items():
            for route, write in service.writes.items():
                operation = self._operations[address, route]
                if operation not in named:
                    continue
                if write.is_undo_unseen and problem.id not in _NOT_ABOUT_UNDOS:
                    yield f"{write.options['undo']} should undo {route}: {write.comment}"
                if "irreversible" in write.options and problem.id in _ABOUT_PIVOTS:
                    yield f"{route} is irreversible: {write.comment}"
                if problem.id == Mistake.DUPLICATE_WRITE:
                    yield f"the real service applies {route} again if it is repeated"
        is_completed = problem.example.claim == Claim.COMPLETED
        if self.claim is not None and self.claim.argument and is_completed:
            yield f"{self.claim.expression} records a success, even if the saga raises afterwards"
        elif self.claim is not None and not is_completed:
            yield f"the saga has failed unless {self.claim.expression}"
