"""faultbench on the toy sagas: runs in which each call fails by chance.

Its injector is put around the tools by itself. The MCP server that it belongs to adds no fault, only time.
"""

import contextlib
import functools
import io
from collections.abc import Mapping
from typing import Any, Final

from faultbench.faults import FaultProfile, Injector
from tests.bench.peers import services
from tests.bench.peers.found import EXAMPLES, Complaint, main
from tests.bench.peers.toy import BUGS, TOOLS, drive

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

    def __init__(self, injector: Injector) -> None:
        super().__init__()
        self._injector = injector

    async def call(self, tool: str, args: Mapping[str, Any]) -> Any:
        """Call a tool, which may fail."""
        return self._injector.call("toy", tool, functools.partial(getattr(services, tool), **args))


def _search(bug: str, seed: str) -> None:
    for number in range(1, EXAMPLES + 1):
        services.reset()
        outside = Outside(Injector(_PROFILE, seed=int(seed), run_index=number))
        with contextlib.redirect_stderr(io.StringIO()):  # it tells each fault there
            problem = services.wrong(drive(BUGS[bug].saga(outside).handle()))
        if problem:
            raise Complaint


if __name__ == "__main__":
    main(_search)
