"""ordeal on the toy sagas: a state machine of which one rule handles the request, and its nemesis the rest.

It brings no fault that loses an answer. The one here is made with its `PatchFault`, as a user of it would.
"""

import functools
from collections.abc import Callable
from typing import Any, ClassVar

from hypothesis import HealthCheck, Phase, seed, settings
from hypothesis.stateful import run_state_machine_as_test
from ordeal import ChaosTest, rule
from ordeal.faults import Fault, PatchFault, io, network, timing
from tests.bench.peers import services
from tests.bench.peers.found import EXAMPLES, Complaint, main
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


def _machine(saga: type[Saga]) -> type[ChaosTest]:
    class Machine(ChaosTest):  # type: ignore[misc]  # it is not in the environment
        """One example: faults come and go, and the request is made, perhaps again."""

        faults: ClassVar[list[Fault]] = _faults()
        swarm: ClassVar[bool] = True

        def __init__(self) -> None:
            services.reset()
            super().__init__()

        @rule()  # type: ignore[untyped-decorator]  # as above
        def request(self) -> None:
            """Handle it, and look whether the world is as it says."""
            if services.wrong(drive(saga(services.Outside()).handle())):
                raise Complaint

        def teardown(self) -> None:
            """End all faults; two on one function leave one of them in its place."""
            super().teardown()
            services.restore()

    return Machine


def _search(bug: str, number: str) -> None:
    how = settings(
        max_examples=EXAMPLES,
        phases=[Phase.generate],
        database=None,
        deadline=None,
        suppress_health_check=[*HealthCheck],
        report_multiple_bugs=False,
    )
    run_state_machine_as_test(seed(int(number))(_machine(BUGS[bug].saga)), settings=how)


if __name__ == "__main__":
    main(_search)
