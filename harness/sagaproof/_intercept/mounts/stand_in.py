"""Stand in for a fake during one call that a route of the test has overridden.

The call still goes through the gate. So it keeps its address in plans and gets its faults, and the history
shows its response without an effect.
"""

from dataclasses import replace
from typing import Final

from sagaproof._inject.reply import Reply
from sagaproof._model.fault import Observed
from sagaproof._wire.arguments import InvalidRequest
from sagaproof._wire.dialect import Dialect, json_response
from sagaproof._wire.hosts import Found
from sagaproof._wire.messages import Failure, Request, Response
from sagaproof._world.delivery import Delivery, Handled
from sagaproof._world.system import System

_CODE: Final = "overridden"
"""The code of a rejection, and the `wire` by which a reply is known to come from the override."""

_OBSERVED: Final = {
    Failure.REFUSED: Observed.REFUSED,
    Failure.TIMEOUT: Observed.TIMEOUT,
    Failure.RESET: Observed.RESET,
}


def stand_in_for(fake: Found, outcome: Response | Failure) -> Found:
    """Return a system and a dialect that respond to any call with `outcome`, and change nothing."""
    return Found(_System(fake.system.name, outcome), _Dialect(fake.dialect, outcome), fake.path)


class _System(System):
    def __init__(self, name: str, outcome: Response | Failure) -> None:
        self.name = name  # type: ignore[misc]  # the history names the fake
        super().__init__()
        self._outcome = outcome

    def handle(self, delivery: Delivery) -> Handled:  # noqa: ARG002
        outcome = self._outcome
        if isinstance(outcome, Failure):
            return Handled(500, None, code=_CODE, wire=_CODE, failure=_OBSERVED[outcome])
        code = _CODE if outcome.status >= 400 else ""
        return Handled(outcome.status, outcome.decoded(), code=code, wire=_CODE)


class _Dialect:
    def __init__(self, of_fake: Dialect, outcome: Response | Failure) -> None:
        self._of_fake = of_fake
        self._outcome = outcome

    def decode(self, request: Request, path: str) -> Delivery | InvalidRequest | Response:
        return self._of_fake.decode(request, path)

    def encode(self, reply: Reply) -> Response:
        """Return the response of the override, or what a fault has made of it."""
        if reply.wire != _CODE:  # an injected error, which has the vendor's format
            return self._of_fake.encode(reply)
        outcome, status = self._outcome, reply.status or 200
        if isinstance(outcome, Response) and reply.body == outcome.decoded():
            return replace(outcome, status=status)
        return json_response(status, reply.body)
