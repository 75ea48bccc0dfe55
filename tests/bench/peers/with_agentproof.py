"""agentproof-sim on the toy sagas: each of its mutations on each tool, once and at every call."""

import asyncio
from collections.abc import Mapping, Sequence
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
from tests.bench.peers.found import Complaint, main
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


def _suite(saga: type[Saga]) -> AgentTest:
    """The tool has no option to stop at the first failure, so the invariant does."""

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
        if services.wrong(services.world.claims[-1]):
            raise Complaint

    suite = AgentTest(agent=agent, mutations=_mutations(), invariants=[as_it_says])
    suite.scenario(scenario)
    return suite


def _search(bug: str, _seed: str) -> None:
    results = asyncio.run(_suite(BUGS[bug].saga).run(store_artifacts=False)).results
    unexpected = [(result.mutation, result.error_message) for result in results if result.status != "PASS"]
    assert not unexpected, unexpected


if __name__ == "__main__":
    main(_search)
