"""Build an instance of an exception class that sagaproof has never seen."""

from collections.abc import Callable
from contextlib import suppress
from types import SimpleNamespace
from typing import Any

from sagaproof._intercept.failures.failed_call import FailedCall
from sagaproof._intercept.failures.libraries import Library
from sagaproof._signatures import signature_of
from sagaproof._words import part_of_error


def construct(kind: type[Exception], failed: FailedCall, transport: Library | None = None) -> Exception:
    """Return an instance that can be printed. `transport` is the HTTP library whose response it may carry."""
    attempts: list[Callable[[], Exception]] = [
        lambda: _by_signature(kind, failed, transport),
        lambda: kind(failed.message),
        kind,
    ]
    for attempt in attempts:
        with suppress(Exception):  # the constructor and `__str__` are arbitrary code
            error = attempt()
            str(error)
            return error
    return _without_constructor(kind, failed, transport)


def _by_signature(kind: type[Exception], failed: FailedCall, transport: Library | None) -> Exception:
    """Pass a fitting value for each required parameter, and for the optional ones that handlers read."""
    args: list[Any] = []
    kwargs: dict[str, Any] = {}
    for name, parameter in signature_of(kind).parameters.items():
        if parameter.kind is parameter.VAR_KEYWORD:
            continue
        if parameter.kind is parameter.VAR_POSITIONAL:
            if not args and not kwargs:
                args.append(failed.message)
            continue
        part = part_of_error(name)
        is_known = part == "message" or (failed.failure is None and part in {"status", "response"})
        if parameter.default is not parameter.empty and not is_known:
            continue
        value = _value(name, failed, transport)
        if parameter.kind is parameter.POSITIONAL_ONLY:
            args.append(value)
        else:
            kwargs[name] = value
    return kind(*args, **kwargs)


def _value(name: str, failed: FailedCall, transport: Library | None) -> Any:
    part = part_of_error(name)
    if part == "status" or name == "code":
        return failed.status
    if part == "response":
        return _response(failed, transport)
    if name == "request":
        return getattr(_response(failed, transport), "request", None)
    if name == "headers":
        return failed.headers
    if part == "body":
        return failed.response.decoded() or {}
    return failed.message


def _response(failed: FailedCall, transport: Library | None) -> Any:
    if transport is not None and transport.response is not None:
        return transport.response(failed.response, failed.target)
    return SimpleNamespace(
        status=failed.status,
        status_code=failed.status,
        ok=False,
        reason=failed.response.reason,
        headers=failed.headers,
        url=failed.url,
        content=failed.response.body,
        text=failed.response.body.decode("utf-8", "replace"),
        json=lambda: failed.response.decoded() or {},
        request=SimpleNamespace(method=failed.target.method or "POST", url=failed.url),
    )


def _without_constructor(kind: type[Exception], failed: FailedCall, transport: Library | None) -> Exception:
    """Return an instance of a subclass that skips the constructor and makes up the attributes it sets."""

    def made_up(_error: Exception, name: str) -> Any:
        if name.startswith(("_", "sagaproof")):
            raise AttributeError(name)
        return _value(name, failed, transport)

    builtin = next(base for base in kind.__mro__ if base.__module__ == "builtins")
    members = {
        "__module__": kind.__module__,
        "__new__": builtin.__new__,
        "__init__": Exception.__init__,
        "__str__": Exception.__str__,
        "__repr__": Exception.__repr__,
        "__getattr__": made_up,
    }
    try:
        error: Exception = type(kind.__name__, (kind,), members)(failed.message)
    except Exception:  # noqa: BLE001  # the class refuses subclasses
        error = Exception.__new__(kind)
    return error
