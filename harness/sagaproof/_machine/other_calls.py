"""Vary the last call of a script in the arguments that may send its tool down another path."""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from itertools import chain, islice
from typing import Any, Final

from sagaproof._machine.arguments import UNKNOWN, Argument, ResultField, Signature
from sagaproof._model.script import Answer, Script, calls_of

_CALLS_MAX: Final = 32
_CHOICES_MAX: Final = 8


def other_calls(script: Script, signature: Signature, known: Iterable[Script]) -> Iterator[Script]:
    """Yield the script with other arguments in its last call.

    First come those of the user's `known` scripts. Then each optional argument is added, and each other value
    of a choice or a flag is tried.
    """
    (last,) = calls_of(script.calls[-1])
    scripted = (
        {name: value for name, value in call.args.items() if not isinstance(value, Answer)}
        for one in known
        for call in one.every_call()
        if call.tool == last.tool
    )
    single = (
        {name: value}
        for name, argument in signature.items()
        for value in _values_to_try(argument, is_passed=name in last.args)
    )
    arguments = ({**last.args, **change} for change in chain(scripted, single))
    for args in islice((args for args in arguments if args != last.args), _CALLS_MAX):
        yield replace(script, calls=(*script.calls[:-1], last._replace(args=args)))


def _values_to_try(argument: Argument, *, is_passed: bool) -> list[Any]:
    values = [
        one for one in argument.values if not isinstance(one, ResultField) and one not in (UNKNOWN, None)
    ]
    if argument.is_listed or argument.type == "boolean":
        return values[:_CHOICES_MAX]
    # An empty default, such as "" or 0, is like leaving the argument out.
    return [] if is_passed else [value for value in values if value][:1]
