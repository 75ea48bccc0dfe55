"""The user's function that runs an agent."""

from dataclasses import dataclass
from typing import Any

from sagaproof._drivers.frameworks.factory import Factory
from sagaproof._drivers.frameworks.messages import PROMPT
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._signatures import signature_of
from sagaproof.errors import UsageError


@dataclass(frozen=True, slots=True)
class Entry(Factory):
    """The function that runs an agent. It takes the prompt or nothing, and may have a parameter `world`."""

    def __post_init__(self) -> None:
        given: object = self.function
        try:
            arguments = self._arguments(None)
            signature_of(self.function).bind(*arguments[0], **arguments[1])
        except TypeError, ValueError:
            raise UsageError(
                f"agents.model_api() was given {given!r}, which cannot be called with only a prompt",
                advice="Pass the function that runs your agent for one message. Supply its other arguments "
                'in a function of your own, such as lambda prompt: handle("user-1", prompt).',
            ) from None

    def build(self, world: WorldHandle, *_model: object) -> Any:
        """Call the function."""
        args, kwargs = self._arguments(world)
        return self.function(*args, **kwargs)

    def _arguments(self, world: WorldHandle | None) -> tuple[list[str], dict[str, Any]]:
        names = signature_of(self.function).parameters.keys()
        return [PROMPT] if names - {"world"} else [], {"world": world} if "world" in names else {}
