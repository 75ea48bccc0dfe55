"""ordeal on the toy sagas: a state machine of which one rule handles the request, and its nemesis the rest.

It brings no fault that loses an answer. The one here is made with its `PatchFault`, as a user of it would.
"""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any, ClassVar

from hypothesis import HealthCheck, Phase, seed, settings
from hypothesis.stateful import run_state_machine_as_test
from ordeal import ChaosTest, always, rule
from ordeal.faults import Fault, PatchFault, io, network, timing
from tests.bench.peers import services
from tests.bench.peers.found import EXAMPLES, SEEDS, Complaint, Found, main
from tests.bench.peers.toy import BUGS, TOOLS, Saga, drive


def _lost(target: str) -> PatchFault:
    """The call is made and its answer lost."""

    def around(original: Callable[..., Any]) -> Callable[..., Any]:
        @functools.wraps(original)
        def lost(**args: Any) -> Any:
            original(**args)
            raise TimeoutError(target)

        return lost

    return PatchFault(target, around, name=f"lost({target})")


def _faults() -> list[Fault]:
    """Each kind at each tool but the desk: without that one there is nobody to tell."""
    targets = [f"tests.bench.peers.services.{tool}" for tool in TOOLS if tool != "open_case"]
    return [
        fault
        for target in targets
        for fault in (
            timing.timeout(target),
            network.http_error(target, status_code=503),
            timing.intermittent_crash(target, every_n=2),
            io.return_empty(target),
            _lost(target),
        )
    ]


def _machine(saga: type[Saga], shown: list[tuple[int, str]], *, stops: bool = False) -> type[ChaosTest]:
    class Machine(ChaosTest):  # type: ignore[misc]  # it is not in the environment
        """One example: faults come and go, and the request is made, perhaps again."""

        faults: ClassVar[list[Fault]] = _faults()
        swarm: ClassVar[bool] = True
        runs: ClassVar[int] = 0

        def __init__(self) -> None:
            services.reset()
            Machine.runs += 1
            super().__init__()

        @rule()  # type: ignore[untyped-decorator]  # as above
        def request(self) -> None:
            """Handle it, and look whether the world is as it says."""
            problem = services.wrong(drive(saga(services.Outside()).handle()))
            if problem and stops:
                raise Complaint(Machine.runs)
            if problem and not shown:
                active = [fault.name for fault in self._faults if fault.active]
                shown.append((Machine.runs, ", ".join(active) or "asked twice"))
            always(not problem, "the world is as the saga says")

        def teardown(self) -> None:
            """End all faults; two on one function leave one of them in its place."""
            super().teardown()
            services.restore()

    return Machine


def _search(machine: type[ChaosTest], number: int) -> None:
    how = settings(
        max_examples=EXAMPLES,
        phases=[Phase.generate],
        database=None,
        deadline=None,
        suppress_health_check=[*HealthCheck],
        report_multiple_bugs=False,
    )
    run_state_machine_as_test(seed(number)(machine), settings=how)


def _found(bug: str) -> Found:
    found = Found()
    for number in SEEDS:
        shown: list[tuple[int, str]] = []
        machine = _machine(BUGS[bug].saga, shown)
        try:
            _search(machine, number)
        except AssertionError:
            found.add(machine.runs, *shown[0])
        else:
            found.add(machine.runs)
    return found


def _first(bug: str, number: str) -> None:
    _search(_machine(BUGS[bug].saga, [], stops=True), int(number))


if __name__ == "__main__":
    main(_found, _first)
