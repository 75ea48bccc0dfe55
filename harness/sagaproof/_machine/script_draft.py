"""The script of a live run, which grows by one turn at a time."""

from collections.abc import Mapping
from dataclasses import replace
from itertools import count
from typing import Any, Final

from sagaproof._model.script import AfterRestart, IfFailed, Script, ToolCall, Turn, calls_of

_NAME: Final = "found"


class Draft:
    """Holds the script so far. Once it `has_ending`, only calls after the end can be added."""

    def __init__(self) -> None:
        self.script = Script(_NAME)
        self.has_ending = False
        self._numbers = count(1)

    @property
    def calls(self) -> list[ToolCall]:
        """The calls of all turns, without fallbacks."""
        return [call for turn in self.script.calls for call in calls_of(turn)]

    def new_call(self, tool: str, args: Mapping[str, Any], *, tolerant: bool = False) -> ToolCall:
        """Return a call with an unused id."""
        used = {call.call_id for call in self.script.every_call()}
        call_id = next(one for n in self._numbers if (one := f"c{n}") not in used)
        return ToolCall(tool, dict(args), call_id, IfFailed.GO_ON if tolerant else IfFailed.GIVE_UP)

    def append(self, turn: Turn) -> None:
        """Add a turn."""
        self.script = replace(self.script, calls=(*self.script.calls, turn))

    def append_afterwards(self, call: ToolCall) -> None:
        """Add a call after the end."""
        self.script = replace(self.script, afterwards=(*self.script.afterwards, call))

    def if_last_turn_fails(self, reaction: IfFailed | tuple[ToolCall, ...]) -> None:
        """Set the reaction to a failure of each call of the last turn that has none."""
        *earlier, last = self.script.calls
        calls = tuple(one if one.tolerates else one._replace(if_failed=reaction) for one in calls_of(last))
        self.script = replace(self.script, calls=(*earlier, calls[0] if len(calls) == 1 else calls))

    def give_up(self) -> None:
        """Give up after the last turn, even if it succeeds."""
        self.script = replace(self.script, give_up_after=len(self.script.calls))

    def after_restart(self, reaction: AfterRestart | tuple[ToolCall, ...]) -> None:
        """Set what the agent does after a crash."""
        self.script = replace(self.script, after_restart=reaction)
