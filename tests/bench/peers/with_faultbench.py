"""faultbench on the toy sagas: runs in which each call fails by chance.

Its injector is put around the tools by itself. The MCP server that it belongs to adds no fault, only time.
"""

from __future__ import annotations

import contextlib
import functools
import io
from collections.abc import Mapping
from typing import Any, Final

from faultbench.faults import FaultProfile, Injector
from tests.bench.peers import services
from tests.bench.peers.found import EXAMPLES, SEEDS, Complaint, Found, main
from tests.bench.peers.toy import BUGS, TOOLS, Saga, drive

_ERRORS: Final = {
    "timeout": 0.2,
    "http_500": 0.2,
    "http_429": 0.04,
    "empty_result": 0.03,
    "malformed_json": 0.03,
}
"""How often each strikes a call: so often that a call and its undo both fail for good at times."""

_PROFILE: Final = FaultProfile.from_dict(
    # The desk is spared: without that one there is nobody to tell.
    {f"toy.{tool}": {"errors": _ERRORS} for tool in TOOLS if tool != "open_case"}
)


class Outside(services.Outside):
    """The tools behind its injector as the saga sees them."""

    def __init__(self, injector: Injector, called: list[str]) -> None:
        super().__init__()
        self._injector, self._called = injector, called

    async def call(self, tool: str, args: Mapping[str, Any]) -> Any:
        """Call a tool, which may fail."""
        call = functools.partial(getattr(services, tool), **args)
        return self._injector.call("toy", tool, call, on_decision=functools.partial(self._note, tool))

    def _note(self, tool: str, fault: str | None, _latency_ms: float) -> None:
        if fault:
            self._called.append(f"{tool}: {fault}")


def _run(saga: type[Saga], seed: int, number: int) -> tuple[str, str]:
    """One run: what is wrong after it, and which faults struck."""
    services.reset()
    struck: list[str] = []
    outside = Outside(Injector(_PROFILE, seed=seed, run_index=number), struck)
    with contextlib.redirect_stderr(io.StringIO()):  # it tells each fault there
        problem = services.wrong(drive(saga(outside).handle()))
    return problem, ", ".join(struck)


def _found(bug: str) -> Found:
    found = Found()
    for seed in SEEDS:
        for number in range(1, EXAMPLES + 1):
            problem, struck = _run(BUGS[bug].saga, seed, number)
            if problem:
                found.add(number, number, struck)
                break
        else:
            found.add(EXAMPLES)
    return found


def _first(bug: str, seed: str) -> None:
    for number in range(1, EXAMPLES + 1):
        problem, _ = _run(BUGS[bug].saga, int(seed), number)
        if problem:
            raise Complaint(number)


if __name__ == "__main__":
    main(_found, _first)
