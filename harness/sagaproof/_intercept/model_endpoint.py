"""The model that an agent reaches over HTTP while it runs. Its requests are no calls to a system."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final, Protocol

from sagaproof._wire.messages import Request, Response, Target, Truncated


class ModelEndpoint(Protocol):
    """Responds in place of a model's vendor."""

    def takes(self, target: Target) -> bool:
        """Return whether a request may be for a model."""

    def handle(self, request: Request) -> Response | Truncated | None:
        """Return the response, or None if the request is for something else."""

    def refuse(self, request: Request, reason: str) -> Response:
        """Report a request that nothing responds to."""


_serving: Final[list[ModelEndpoint]] = []
"""A stack, because another process of the agent can run while one is paused."""


@contextmanager
def serving(endpoint: ModelEndpoint) -> Iterator[None]:
    """Let an endpoint take its requests inside."""
    _serving.append(endpoint)
    try:
        yield
    finally:
        _serving.remove(endpoint)


def model_at(target: Target) -> ModelEndpoint | None:
    """Return the endpoint that takes a request, if there is one."""
    return _serving[-1] if _serving and _serving[-1].takes(target) else None
