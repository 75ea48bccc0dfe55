"""Validate the declaration of an operation when its class is created."""

import inspect
from collections.abc import Mapping

from sagaproof._model.operation import MEANWHILE, Operation
from sagaproof._signatures import signature_of
from sagaproof.errors import UsageError, suggest

Types = Mapping[str, tuple[type, ...]]
"""For each parameter, the Python types that a JSON value may have; empty where anything may come."""


def check_sound(operation: Operation, types: Types, required: frozenset[str], owner: type) -> None:
    """Raise `UsageError` if an operation refers to something that does not exist, or cannot be undone."""
    _check_undoes(operation, required)
    _check_bulk(operation, types)
    for kind, method in operation.meanwhile:
        _check_meanwhile(operation, kind, method, owner)


def _check_undoes(operation: Operation, required: frozenset[str]) -> None:
    if operation.undoes and not operation.ref:
        raise UsageError(
            f"{operation.full} undoes {', '.join(operation.undoes)} but has no ref",
            advice="Set ref= to the parameter that identifies what to undo.",
        )
    if operation.undoes and required - {operation.ref}:
        more = min(required - {operation.ref})
        raise UsageError(
            f"{operation.full} is an undo but cannot run without {more!r}",
            advice=f"An undo must need only its ref. Give {more!r} a default that undoes the whole effect.",
        )


def _check_bulk(operation: Operation, types: Types) -> None:
    name = operation.bulk
    if name is None:
        return
    if name not in types:
        raise UsageError(
            f"{operation.full} has bulk={name!r}, which is not one of its parameters",
            advice=suggest(name, types) or "Name the parameter that holds the list of items.",
        )
    if types[name] and list not in types[name]:
        raise UsageError(
            f"{operation.full} has bulk={name!r}, which is not a list",
            advice="Name a parameter that holds a list; its items are applied one by one.",
        )
    if not operation.writes:
        raise UsageError(
            f"{operation.full} has bulk={name!r}, but is a read",
            advice="Remove bulk=; only a write can be partly applied.",
        )


def _check_meanwhile(operation: Operation, kind: str, method: str, owner: type) -> None:
    if kind not in MEANWHILE:
        raise UsageError(
            f"{operation.full} has meanwhile={{{kind!r}: ...}}, which is not a known kind of change",
            advice=suggest(kind, MEANWHILE),
        )
    if not operation.writes:
        raise UsageError(
            f"{operation.full} has meanwhile={{{kind!r}: ...}}, but is a read",
            advice="Remove it; another writer can only change what a call has written.",
        )
    fn = getattr(owner, method, None)
    if not callable(fn):
        raise UsageError(
            f"{operation.full} has meanwhile={{{kind!r}: {method!r}}}, which is not a method of "
            f"{owner.__name__}",
            advice=suggest(method, _methods(owner)) or "Name a method that takes the Effect of the call.",
        )
    if not _takes_one(fn):
        raise UsageError(
            f"{owner.__name__}.{method}, which {operation.full} has for {kind!r}, does not take one argument",
            advice="It is called with the Effect of the call as its only argument.",
        )


def _methods(owner: type) -> list[str]:
    return [name for name, _ in inspect.getmembers(owner, inspect.isfunction) if not name.startswith("__")]


def _takes_one(fn: object) -> bool:
    """Return whether a method accepts one argument besides `self`."""
    assert callable(fn)
    try:
        signature_of(fn).bind(None, None)
    except TypeError:
        return False
    return True
