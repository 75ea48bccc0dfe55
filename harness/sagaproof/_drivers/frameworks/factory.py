"""The user's factory for an agent, and the loading of the framework that it needs."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import cache
from importlib import import_module
from typing import Any, Final

from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._signatures import signature_of
from sagaproof.errors import UsageError
from sagaproof.saga._versions import requires

type Output = Callable[[bool], str | Mapping[str, Any]]
"""Returns the final response of the model, given whether it completed its script."""

_PACKAGES: Final = {
    "langgraph": ("langchain_core", "langgraph"),
    "mcp": ("mcp",),
    "openai_agents": ("agents",),
    "pydantic_ai": ("pydantic_ai",),
}


@dataclass(frozen=True, slots=True)
class Factory:
    """A function that builds or runs an agent in a framework. Calling it calls the function."""

    framework: str
    function: Callable[..., Any]
    output: Output | None = None

    def __post_init__(self) -> None:
        given: object = self.function
        parameters = "[world]" if self.framework == "mcp" else "model[, world]"
        if not callable(given) or not (self._accepts(self._arity) or self._accepts(self._arity + 1)):
            raise UsageError(
                f"agents.{self.framework}() was given {given!r}, which cannot be called with ({parameters})",
                advice="Pass a function with these parameters. It is called again for each run.",
            )

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        """Call the function, so that the wrappers of `sagaproof.agents` also work as decorators."""
        return self.function(*args, **kwargs)

    def build(self, world: WorldHandle, *model: object) -> Any:
        """Call the function for one process, with the world if it takes one."""
        names = list(signature_of(self.function).parameters)
        takes_world = not self._accepts(self._arity) or names[self._arity : self._arity + 1] == ["world"]
        return self.function(*model, world) if takes_world else self.function(*model)

    @property
    def _arity(self) -> int:
        return 0 if self.framework == "mcp" else 1

    def _accepts(self, count: int) -> bool:
        try:
            signature_of(self.function).bind(*[None] * count)
        except TypeError:
            return False
        return True


@cache
def load(framework: str) -> Any:
    """Import this package's module for a framework. Raises `UsageError` if the framework is unusable."""
    try:
        with requires(f"agents.{framework}()", *_PACKAGES[framework]):
            return import_module(f"{__package__}.{framework}")
    except ImportError as error:
        raise UsageError(str(error)) from error
