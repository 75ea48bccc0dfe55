"""Vary what the model does after a turn in which a fault occurs: give up, go on, or call the tool again."""

from dataclasses import replace
from typing import NamedTuple

from sagaproof._model.script import AfterRestart, IfFailed, Script, ToolCall, Turn, calls_of


class Reactions(NamedTuple):
    """The actions that a machine's rules allow. A user can disable a rule, or replace `call_tool`."""

    calls_any_tool: bool
    gives_up: bool
    finishes: bool
    retries: bool
    repeats: bool
    varies_arguments: bool
    crashes: bool
    calls_after_end: bool

    def giving_up(self, script: Script, turn: int) -> Script:
        """Return the script that is given up after a turn, even if that succeeds."""
        calls = script.calls[: turn + 1]
        return replace(
            script, calls=calls, give_up_after=len(calls) if self.gives_up else None, afterwards=()
        )

    def going_on(self, script: Script, turn: int) -> Script | None:
        """Return the script that ignores a failure of a turn, plays the next one, and finishes."""
        later = script.calls[turn + 1 : turn + 2] if self.calls_any_tool else ()
        if later and _requests(later[0]) == _requests(script.calls[turn]):
            later = ()  # that would be a retry
        if not later and not self.finishes:
            return None
        calls = (*script.calls[:turn], _tolerant(script.calls[turn]), *later)
        return replace(script, calls=calls, give_up_after=None, afterwards=())

    def retrying(self, script: Script, turn: int, turns_max: int | None) -> Script | None:
        """Return the script that requests the call of a turn again if it fails, and finishes."""
        call = script.calls[turn]
        if not self.retries or not isinstance(call, ToolCall):
            return None
        if isinstance(call.if_failed, tuple) and _requests(call.if_failed) != _requests(call):
            return None  # the model tries something else
        cut = replace(script, calls=script.calls[: turn + 1], give_up_after=None, afterwards=())
        retried = with_retry(cut)
        is_within_limit = turns_max is None or len(list(retried.every_call())) <= turns_max
        return retried if is_within_limit else None

    def repeating(self, script: Script, turn: int) -> Script | None:
        """Return the script that requests the call of a turn a second time, and finishes."""
        call = script.calls[turn]
        if not self.repeats or not isinstance(call, ToolCall):
            return None
        again = call._replace(call_id=f"{call.call_id}_again")
        return replace(script, calls=(*script.calls[: turn + 1], again), give_up_after=None, afterwards=())

    def giving_up_after_crash(self, script: Script) -> Script | None:
        """Return the script whose model gives up after a restart, instead of repeating its calls."""
        if not self.crashes or script.after_restart is not AfterRestart.GO_ON:
            return None
        return replace(script, after_restart=AfterRestart.GIVE_UP)


def with_retry(script: Script) -> Script:
    """Return a script whose last call is requested again if it fails."""
    (last,) = calls_of(script.calls[-1])
    retry = last._replace(call_id=f"{last.call_id}_retry", if_failed=IfFailed.GIVE_UP)
    return replace(script, calls=(*script.calls[:-1], last._replace(if_failed=(retry,))))


def _requests(turn: Turn) -> list[object]:
    return [(call.tool, call.args) for call in calls_of(turn)]


def _tolerant(turn: Turn) -> Turn:
    calls = tuple(
        call if call.tolerates else call._replace(if_failed=IfFailed.GO_ON) for call in calls_of(turn)
    )
    return calls[0] if len(calls) == 1 else calls
