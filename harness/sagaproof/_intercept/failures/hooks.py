"""Do with an error response what its client is set up to do: call hooks, or raise by itself."""

import inspect
from collections.abc import Iterator, Mapping
from typing import Any

from sagaproof._sandbox.greenlet_bridge import wait


def after_hooks(library: str, response: Any, settings: Mapping[str, Any], kwargs: Mapping[str, Any]) -> Any:
    """Return the response as the caller gets it. `settings` are the client's, and `kwargs` the call's."""
    if library == "requests":
        # The hooks of a request replace those of its session, and each may replace the response.
        for hook in list(_on_response(kwargs.get("hooks"))) or _on_response(settings.get("hooks")):
            replaced = hook(response, timeout=kwargs.get("timeout"))
            response = response if replaced is None else replaced
        return response
    hooks = list(_on_response(settings.get("event_hooks")))
    if library == "aiohttp":
        check = kwargs.get("raise_for_status")
        check = settings.get("raise_for_status") if check is None else check
        hooks = [check if callable(check) else type(response).raise_for_status] if check else []
    for hook in hooks:
        if inspect.iscoroutine(result := hook(response)):
            wait(result)
    return response


def _on_response(hooks: object) -> Iterator[Any]:
    found = hooks.get("response") if isinstance(hooks, dict) else None
    yield from [found] if callable(found) else found or ()
