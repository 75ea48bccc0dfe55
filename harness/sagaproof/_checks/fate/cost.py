"""Tell which effects do the most harm if they stay: those that move money, and irreversible ones."""

from collections.abc import Mapping, Sequence

from sagaproof._checks.fate.record import Fate
from sagaproof._model.history import History
from sagaproof._model.operation import EffectClass, Operation
from sagaproof._words import is_money_field


def names_money(value: object) -> bool:
    """Return whether a request has a field that is named like a sum of money."""
    if isinstance(value, Mapping):
        return any(is_money_field(str(name)) or names_money(inner) for name, inner in value.items())
    return isinstance(value, list | tuple) and any(map(names_money, value))


def is_declared_costly(operation: Operation) -> bool:
    """Return whether an operation is declared as irreversible, or with an amount."""
    return operation.cls is EffectClass.IRREVERSIBLE or operation.amount is not None


def costliest(history: History, fates: Sequence[Fate]) -> Fate:
    """Return the fate that a report names for the first one, and for all that stay for the same reason.

    If a saga undoes neither a note nor the charge after it, that is the charge.
    """
    for fate in fates:
        call = history.calls[fate.effect.call]
        is_costly = is_declared_costly(call.operation) or names_money(call.first.args)
        if is_costly and fate.reason is fates[0].reason:
            return fate
    return fates[0]
