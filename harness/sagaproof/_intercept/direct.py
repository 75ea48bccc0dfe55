"""`world.direct`: call the operations of a system without HTTP."""

import asyncio
from collections.abc import Callable, Mapping
from typing import Any, Final

from sagaproof._inject.gate import Gate
from sagaproof._inject.reply import Reply
from sagaproof._inject.response_faults import ALTERED_RESPONSES
from sagaproof._intercept.boundary import guarded
from sagaproof._intercept.tagging import tagged
from sagaproof._model.fault import Observed
from sagaproof._wire.messages import Failure
from sagaproof._world.delivery import Delivery
from sagaproof._world.system import System

ErrorFor = Callable[[int], Exception]
"""Returns the exception that the user's own client would raise for an HTTP status."""


class ToolError(Exception):
    """Raised by a direct call or a wrapped function in place of an HTTP error response.

    It has the attributes `status`, `code`, `message` and `retry_after`. The last is the Retry-After header of
    a rate limit, or None.
    """

    def __init__(self, status: int, code: str, message: str, retry_after: str | None = None) -> None:
        self.status = status
        self.code = code
        self.message = message
        self.retry_after = retry_after
        super().__init__(f"{status} {code}: {message}")

    def __reduce__(self) -> tuple[object, ...]:
        return ToolError, (self.status, self.code, self.message, self.retry_after)


class Direct:
    """Direct calls to the systems of a world: `direct.<system>.<operation>(**args)`."""

    def __init__(self, systems: Mapping[str, System], gate: Callable[[], Gate]) -> None:
        self._systems = systems
        self._gate = gate

    def __getattr__(self, name: str) -> DirectSystem:
        system = self._systems.get(name)
        if system is None:
            msg = f"there is no system {name!r}; the world has {', '.join(self._systems)}"
            raise AttributeError(msg)
        found = DirectSystem(system, self._gate)
        setattr(self, name, found)
        return found


class DirectSystem:
    """Direct calls to one system; each operation is a method with keyword arguments.

    Besides the arguments of the operation: `key` (idempotency key), `if_match` (version) and `timeout_s`.
    """

    def __init__(self, system: System, gate: Callable[[], Gate]) -> None:
        self._system = system
        self._gate = gate

    def __getattr__(self, name: str) -> Callable[..., Any]:
        if name not in self._system.operations():
            known = ", ".join(self._system.operations())
            msg = f"{self._system.name} has no operation {name!r}; it has {known}"
            raise AttributeError(msg)
        found = self._undo(name) if self._system.undoes_by_key_alone(name) else self._call(name)
        found.__name__ = name
        setattr(self, name, found)
        return found

    def _call(self, name: str) -> Callable[..., Any]:
        system, gate = self._system, self._gate
        takes_key = (
            "key" in system.operations()[name].params
        )  # the built-in lookup has a parameter of this name

        @guarded
        def call(
            *,
            key: str | None = None,
            if_match: str | None = None,
            timeout_s: float | None = None,
            **args: Any,
        ) -> Any:
            if key is not None and takes_key:
                args, key = {**args, "key": key}, None
            if not _SCALARS.issuperset(map(type, args.values())):
                args = _copy(args)
            reply = gate().call(system, Delivery(name, args, key, if_match), timeout_s)
            return _copy(reply.body if reply.learnt is Observed.ANSWER else result_or_raise(reply))

        return call

    def _undo(self, name: str) -> Callable[..., Any]:
        forward = self._system.operations()[name].undoes[0]

        def undo(*, key: str, timeout_s: float | None = None) -> Any:
            return self.undo_by_key(forward, key, timeout_s=timeout_s)

        return undo

    @guarded
    def undo_by_key(self, operation: str, key: str, *, timeout_s: float | None = None) -> Any:
        """Undo the call that had this idempotency key, or fence the key if that call has not arrived."""
        delivery = Delivery(self._system.undo_operation(operation), {}, target_key=key)
        return _copy(result_or_raise(self._gate().call(self._system, delivery, timeout_s)))


def _copy(value: Any) -> Any:
    """Copy a JSON value, so that caller and service share no mutable state."""
    if value.__class__ in _SCALARS:
        return value
    if isinstance(value, (dict, Mapping)):
        copy = dict(value)
        if not _SCALARS.issuperset(map(type, copy.values())):
            for name, inner in copy.items():
                copy[name] = _copy(inner)
        return copy
    if isinstance(value, list):
        return [_copy(inner) for inner in value]
    return value


_SCALARS: Final = frozenset({str, int, bool, type(None)})


def result_or_raise(reply: Reply, error_for: ErrorFor | None = None) -> Any:
    """Return the body of a reply, or raise the exception that a direct caller gets."""
    if reply.learnt is Observed.ANSWER or reply.learnt in ALTERED_RESPONSES:
        return reply.body
    if reply.learnt is Observed.CANCELLED:
        raise asyncio.CancelledError
    if reply.learnt is Observed.STATUS and error_for is not None:
        error = error_for(reply.status or 0)
    else:
        error = _exception(reply)
    raise tagged(error, reply.tag)


def _exception(reply: Reply) -> Exception:
    if reply.learnt is Observed.STATUS:
        details = reply.body.get("error", {}) if isinstance(reply.body, Mapping) else {}
        code, message = details.get("code", "error"), details.get("message", "")
        return ToolError(reply.status or 0, code, message, reply.retry_after)
    if reply.learnt is Observed.REFUSED:
        return connection_error(Failure.REFUSED, reply.point.operation)
    if reply.learnt is Observed.TIMEOUT:
        return connection_error(Failure.TIMEOUT, reply.point.operation)
    if reply.learnt is Observed.RAISED:
        return OSError(f"{reply.point.operation}: not writable")
    if reply.learnt in {Observed.GARBAGE, Observed.EMPTY}:
        return ToolError(
            reply.status or 0, "unreadable", f"{reply.point.operation}: the response cannot be parsed"
        )
    return connection_error(Failure.RESET, reply.point.operation)


def connection_error(failure: Failure, operation: str) -> OSError:
    """Return the built-in exception for a call that got no response."""
    if failure is Failure.REFUSED:
        return ConnectionRefusedError(f"{operation}: connection refused")
    if failure is Failure.TIMEOUT:
        return TimeoutError(f"{operation}: timed out")
    return ConnectionResetError(f"{operation}: connection reset")
