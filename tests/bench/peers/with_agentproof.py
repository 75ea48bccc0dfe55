"""agentproof-sim on the toy sagas: each of its mutations on each tool, once and at every call."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from itertools import count
from typing import Any, Final

from agentproof import AgentTest, World, invariant
from agentproof.mutations import (
    DuplicateUserRequest,
    MalformedResponse,
    MissingField,
    Mutation,
    PermissionDenied,
    RateLimited,
    StaleState,
    TimeoutAfterCommit,
    ToolError,
    ToolTimeout,
)
from tests.bench.peers import services
from tests.bench.peers.found import Complaint, Found, main
from tests.bench.peers.toy import BUGS, TOOLS, Saga

_EVERY: Final[Sequence[tuple[type[Mutation], Mapping[str, Any]]]] = (
    (ToolTimeout, {}),
    (TimeoutAfterCommit, {}),
    (ToolError, {}),
    (RateLimited, {}),
    (PermissionDenied, {}),
    (MalformedResponse, {}),
    (MissingField, {"field": "id"}),
    (StaleState, {"value": {}}),
)
"""Those of its pack that say something here: no clock is looked at, and no event is scheduled."""


class Outside(services.Outside):
    """Its virtual tools as the saga sees them."""

    def __init__(self, tools: Any) -> None:
        super().__init__()
        self._tools = tools

    async def call(self, tool: str, args: Mapping[str, Any]) -> Any:
        """Call one of its tools."""
        return await self._tools.call(tool, **args)


def _mutations() -> list[Mutation]:
    on_tools = [
        made(target=tool, occurrence=occurrence, params=params)
        for made, params in _EVERY
        for tool in TOOLS
        for occurrence in (1, 2, None)
    ]
    return [*on_tools, DuplicateUserRequest()]


def _suite(saga: type[Saga], *, stops: bool = False) -> AgentTest:
    """The tool has no option to stop at the first failure, so with `stops` the invariant does."""
    runs = count(1)

    async def agent(_request: str, tools: Any) -> str:
        claim = await saga(Outside(tools)).handle()
        services.world.claims.append(claim)
        return claim

    async def scenario(world: World) -> None:
        services.reset()
        world.input("ticket 9104")
        for name, arguments in TOOLS.items():
            world.tools.register(
                name=name,
                description=name,
                input_schema={"required": list(arguments)},
                handler=getattr(services, name),
                effect="write",
            )

    @invariant  # type: ignore[untyped-decorator]  # it is not in the environment
    def as_it_says(_world: World) -> None:
        problem = services.wrong(services.world.claims[-1])
        number = next(runs)
        if problem and stops:
            raise Complaint(number)
        assert not problem, problem

    suite = AgentTest(agent=agent, mutations=_mutations(), invariants=[as_it_says])
    suite.scenario(scenario)
    return suite


def _found(bug: str) -> Found:
    results = asyncio.run(_suite(BUGS[bug].saga).run(store_artifacts=False)).results
    unexpected = {r.status for r in results} - {"PASS", "INVARIANT_FAILURE", "BASELINE_FAILURE"}
    assert not unexpected, [(r.mutation, r.error_message) for r in results if r.status in unexpected]
    shown = [n for n, r in enumerate(results, start=1) if r.status != "PASS"]
    found = Found()
    if shown:
        mutation = results[shown[0] - 1].mutation
        where = f" of {mutation.target}" if mutation and mutation.target else ""
        found.add(len(results), shown[0], f"{mutation.type if mutation else 'no mutation'}{where}")
    else:
        found.add(len(results))
    return found


def _first(bug: str, _seed: str) -> None:
    asyncio.run(_suite(BUGS[bug].saga, stops=True).run(store_artifacts=False))


if __name__ == "__main__":
    main(_found, _first)
