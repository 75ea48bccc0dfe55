"""Read what `ref=` and `amount=` of an operation name, from the arguments of a call or from its result."""

from collections.abc import Mapping
from typing import Any
from uuid import UUID

from sagaproof._model.field_paths import field_paths, read_path
from sagaproof._model.operation import Operation
from sagaproof.errors import UsageError


def reference_of(operation: Operation, args: Mapping[str, Any], result: Any) -> Any:
    """Return the reference of a call's object, or None. A result that is just an id is the reference."""
    if operation.ref is None:
        return None
    found = read_path(args, operation.ref)
    if found is not None:
        return found
    is_id = isinstance(result, str | int | UUID) and not isinstance(result, bool)
    return result if is_id else read_path(result, operation.ref)


def amount_of(operation: Operation, args: Mapping[str, Any], result: Any) -> Any:
    """Return the amount of a call, or None."""
    if operation.amount is None:
        return None
    found = read_path(args, operation.amount)
    return read_path(result, operation.amount) if found is None else found


def unread_declaration(operation: Operation, args: Mapping[str, Any], result: Any) -> UsageError | None:
    """Return the error for a `ref=` or `amount=` that is no parameter and reads nothing in the result."""
    for option, path, read in (("ref", operation.ref, reference_of), ("amount", operation.amount, amount_of)):
        if path is None or path in operation.params or read(operation, args, result) is not None:
            continue
        fields = ", ".join([*field_paths(result)][:12]) or "no fields"
        return UsageError(
            f"{option}={path!r} of {operation.full} matches nothing",
            advice=f"Name a parameter ({', '.join(operation.params) or 'there is none'}) or a field of the "
            f"result ({fields}).",
        )
    return None
