"""HTTP clients for services that can look up, undo and fence a call by its idempotency key."""

from typing import Any
from urllib.parse import quote

import httpx
from httpx import codes

from sagaproof.saga import ABSENT, IN_FLIGHT, Case, Found, NotApplied, NothingToUndo, Step, Unseen

__all__ = ["AsyncKeyedApi", "KeyedApi"]

_HOST = "https://{system}.test"


class KeyedApi:
    """A JSON client. It raises for an error status, and for an error in the body of a 2xx response."""

    def __init__(self) -> None:
        self._http = httpx.Client(timeout=5.0)

    def get(self, system: str, path: str) -> dict[str, Any]:
        """Read a resource."""
        return self.send("GET", system, path)

    def send(
        self, method: str, system: str, path: str, body: dict[str, Any] | None = None, key: str | None = None
    ) -> dict[str, Any]:
        """Send one request. The service deduplicates requests with the same key."""
        headers = {} if key is None else {"Idempotency-Key": key}
        url = _HOST.format(system=system) + path
        response = self._http.request(method, url, json=body, headers=headers)
        response.raise_for_status()
        return _parse_body(response)

    def undo_options(self, system: str, operation: str) -> dict[str, Any]:
        """Return the `@tool` options for an operation that is looked up and undone by key."""
        return {
            "undo": lambda step: self.undo(system, operation, step),
            "undo_by_key": True,
            "lookup": lambda step: self.lookup(system, operation, step),
        }

    def fence_options(self, system: str, operation: str) -> dict[str, Any]:
        """Return the `@tool` options for an irreversible operation that is looked up and fenced by key."""
        return {
            "lookup": lambda step: self.lookup(system, operation, step),
            "fence": lambda step: self.fence(system, operation, step),
        }

    def lookup(self, system: str, operation: str, step: Step) -> Found | Unseen:
        """Ask the service whether a step was applied."""
        return _lookup_result(self.get(system, _path(operation, step)))

    def undo(self, system: str, operation: str, step: Step) -> None:
        """Undo a step, or fence it if it has not arrived."""
        try:
            self.send("POST", system, _undo_path(operation, step))
        except httpx.HTTPStatusError as error:
            if _error_code(error).startswith("already_"):
                raise NothingToUndo(str(error)) from error
            raise

    def fence(self, system: str, operation: str, step: Step) -> Found | None:
        """Stop an irreversible call from being applied later. Return its response if it already was."""
        try:
            self.send("POST", system, _undo_path(operation, step))
        except httpx.HTTPStatusError as error:
            if _error_code(error) != "irreversible":
                raise
            result = self.lookup(system, operation, step)
            if isinstance(result, Found):
                return result
            raise
        return None

    def open_case(self, case: Case, key: str) -> str:
        """Escalate to an operator, and return the id of the case."""
        body = {"title": f"Saga {case.saga} needs a person", "package": case.to_json()}
        return str(self.send("POST", "desk", "/cases", body, key)["id"])


class AsyncKeyedApi:
    """The async version of `KeyedApi`."""

    def __init__(self) -> None:
        self._http = httpx.AsyncClient(timeout=5.0)

    async def send(
        self, method: str, system: str, path: str, body: dict[str, Any] | None = None, key: str | None = None
    ) -> dict[str, Any]:
        """Send one request. The service deduplicates requests with the same key."""
        headers = {} if key is None else {"Idempotency-Key": key}
        url = _HOST.format(system=system) + path
        response = await self._http.request(method, url, json=body, headers=headers)
        response.raise_for_status()
        return _parse_body(response)

    def undo_options(self, system: str, operation: str) -> dict[str, Any]:
        """Return the `@tool` options for an operation that is looked up and undone by key."""

        async def undo(step: Step) -> None:
            await self._undo(system, operation, step)

        async def lookup(step: Step) -> Found | Unseen:
            return await self.lookup(system, operation, step)

        return {"undo": undo, "undo_by_key": True, "lookup": lookup}

    def fence_options(self, system: str, operation: str) -> dict[str, Any]:
        """Return the `@tool` options for an irreversible operation that is looked up and fenced by key."""

        async def lookup(step: Step) -> Found | Unseen:
            return await self.lookup(system, operation, step)

        async def fence(step: Step) -> Found | None:
            return await self.fence(system, operation, step)

        return {"lookup": lookup, "fence": fence}

    async def lookup(self, system: str, operation: str, step: Step) -> Found | Unseen:
        """Ask the service whether a step was applied."""
        return _lookup_result(await self.send("GET", system, _path(operation, step)))

    async def _undo(self, system: str, operation: str, step: Step) -> None:
        try:
            await self.send("POST", system, _undo_path(operation, step))
        except httpx.HTTPStatusError as error:
            if _error_code(error).startswith("already_"):
                raise NothingToUndo(str(error)) from error
            raise

    async def fence(self, system: str, operation: str, step: Step) -> Found | None:
        """Stop an irreversible call from being applied later. Return its response if it already was."""
        try:
            await self.send("POST", system, _undo_path(operation, step))
        except httpx.HTTPStatusError as error:
            if _error_code(error) != "irreversible":
                raise
            result = await self.lookup(system, operation, step)
            if isinstance(result, Found):
                return result
            raise
        return None

    async def open_case(self, case: Case, key: str) -> str:
        """Escalate to an operator, and return the id of the case."""
        body = {"title": f"Saga {case.saga} needs a person", "package": case.to_json()}
        return str((await self.send("POST", "desk", "/cases", body, key))["id"])


def _path(operation: str, step: Step) -> str:
    """Return the lookup path of a step. The key is quoted because it contains slashes."""
    return f"/operations/{operation}/{quote(step.key, safe='')}"


def _undo_path(operation: str, step: Step) -> str:
    return f"{_path(operation, step)}/undo"


class NotDoneYet(Exception):
    """The service has accepted a call, but has not confirmed that it was applied."""


def _parse_body(response: httpx.Response) -> dict[str, Any]:
    """Return the JSON body. Raise `NotApplied` if it holds an error, and `NotDoneYet` for a 202."""
    if response.status_code == codes.ACCEPTED:
        raise NotDoneYet(f"{response.request.url} has only accepted the call: it may be done later, or never")
    body = response.json()
    if not isinstance(body, dict):
        raise TypeError(f"the response is not a JSON object: {body!r}")
    if "error" in body:
        raise NotApplied(f"{response.request.url} returned {body['error']}")
    return body


def _lookup_result(result: dict[str, Any]) -> Found | Unseen:
    """Convert the response of a lookup for the runtime. A call that failed counts as absent."""
    if result["state"] == "applied":
        return Found(result["answer"])
    return IN_FLIGHT if result["state"] == "in-flight" else ABSENT


def _error_code(error: httpx.HTTPStatusError) -> str:
    """Return the code in an error response, or an empty string."""
    try:
        return str(error.response.json()["error"]["code"])
    except ValueError, KeyError, TypeError:
        return ""
