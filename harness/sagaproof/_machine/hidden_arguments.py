"""Replace the credentials among the arguments of a script, before it is written as a test."""

import os
import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any, Final, NamedTuple

from sagaproof._model.script import Answer, OtherWrite, Script, ToolCall

_DISTINCT_LENGTH: Final = 8
"""A shorter value, such as "1", may equal that of an unrelated environment variable."""


class FromEnvironment(NamedTuple):
    """A value that a test reads from a variable. Anything but text is given as a Python literal."""

    variable: str
    is_text: bool

    def __repr__(self) -> str:
        text = f"os.environ[{self.variable!r}]"
        return text if self.is_text else f"ast.literal_eval({text})"

    @property
    def imports(self) -> list[str]:
        """The import lines that its expression needs."""
        return ["import os"] if self.is_text else ["import ast", "import os"]


def with_arguments(script: Script, change: Callable[[dict[str, Any]], Mapping[str, Any]]) -> Script:
    """Return a script in which the arguments of each call are changed, except results of earlier calls."""

    def changed(turn: Any) -> Any:
        if isinstance(turn, ToolCall):
            turn = turn._replace(if_failed=changed(turn.if_failed))
        if isinstance(turn, ToolCall | OtherWrite):
            given = {name: value for name, value in turn.args.items() if not isinstance(value, Answer)}
            return turn._replace(args={**turn.args, **change(given)})
        return tuple(map(changed, turn)) if type(turn) is tuple else turn

    names = ("calls", "after_restart", "afterwards")
    return replace(script, **{name: changed(getattr(script, name)) for name in names})


class Variables:
    """Chooses an environment variable for each credential of one test.

    That is the variable which has the value now. Otherwise it is named after the argument, as in
    `SAGAPROOF_PASSWORD`, or with `keeps_literals` the value stays.
    """

    def __init__(self, *, keeps_literals: bool) -> None:
        self._keeps_literals = keeps_literals
        self._values: dict[str, Any] = {}

    def replaced(self, value: Any, redacted: Any, name: object = "") -> Any:
        """Return a value with a variable for each part that its redacted copy hides."""
        if redacted is value:
            return value
        if isinstance(value, Mapping) and isinstance(redacted, Mapping):
            return {key: self.replaced(inner, redacted[key], key) for key, inner in value.items()}
        if type(value) is list and type(redacted) is list:
            return [self.replaced(one, other, name) for one, other in zip(value, redacted, strict=True)]
        if isinstance(value, str) and len(value) >= _DISTINCT_LENGTH:
            holders = [variable for variable, text in os.environ.items() if text == value]
            if holders:
                return FromEnvironment(min(holders), is_text=True)
        if self._keeps_literals:
            return value
        return FromEnvironment(self._variable_for(value, str(name)), is_text=isinstance(value, str))

    def _variable_for(self, value: Any, name: str) -> str:
        variable = first = "SAGAPROOF_" + re.sub(r"[^A-Z\d]+", "_", name.upper())
        number = 1
        while self._values.setdefault(variable, value) is not value and self._values[variable] != value:
            number += 1
            variable = f"{first}_{number}"
        return variable
