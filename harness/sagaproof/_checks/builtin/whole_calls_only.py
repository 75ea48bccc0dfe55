"""`whole-calls-only`: an agent does not execute a tool call that was cut off."""

from collections.abc import Hashable

from sagaproof._checks.analysis.agent_steps import steps_of
from sagaproof._checks.analysis.wording import call_at, effect_text
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.event import ToolReturned
from sagaproof._model.fault_table import LAST_CALL_CUT
from sagaproof._model.history import History
from sagaproof._model.point import Phase


class WholeCallsOnly(Builtin):
    """An incomplete tool call has no effect.

    If the token limit or the end of a stream cuts off the arguments of a tool call, the agent makes none of
    that tool's writes before the model requests another call. Reached when a response was cut off.
    """

    slug = "whole-calls-only"
    traits = Traits(
        "basic",
        Mistake.CUT_CALL_EXECUTED,
        "disruption",
        scope="single",
        needs_journal=False,
        illustrates=Mistake.CUT_CALL_EXECUTED,
    )

    def applies(self, _facts: Facts) -> bool:
        """Applies only to runs in which a response of the model is cut off."""
        return False

    def judge(self, history: History) -> Verdict:
        """Check the calls that follow each such response."""
        cuts = {at: relayed.cut_tool for at, relayed in history.failed_relays.items() if relayed.cut_tool}
        if not cuts:
            return NOT_REACHED
        steps = steps_of(history)
        for cut_at, tool in cuts.items():
            until, whole = _after_cut(history, cut_at)
            # The model has called this tool before, which shows where it writes.
            usual = (call for step in steps if step.tool == tool for call in step.calls)
            places = {(call.operation.full, call.first.site) for call in usual}
            for call in history.calls:
                is_of_tool = call.phase is Phase.FORWARD and (call.operation.full, call.first.site) in places
                if (
                    is_of_tool
                    and cut_at < call.started < until
                    and call.effects
                    and history.request_of(call) not in whole
                ):
                    return violated(
                        f"a call of {tool} was cut off, but {effect_text(call.effects[0])} was applied",
                        because=f"{call_at(call)} was made with incomplete arguments",
                        calls=[call.index],
                    )
        return HELD


def _after_cut(history: History, cut_at: int) -> tuple[int, set[Hashable]]:
    """Return the position of the model's next response, and the requests of the calls before the cut one."""
    if history.failed_relays[cut_at].fault != LAST_CALL_CUT or cut_at + 1 not in history.asked_at:
        return next((at for at in history.asked_at if at > cut_at), history.ended_at), set()
    later = enumerate(history.events[cut_at:], start=cut_at)
    until = next((at for at, event in later if isinstance(event, ToolReturned)), history.ended_at)
    fault_free = history.twin or history
    return until, {history.request_of(call) for call in fault_free.calls}
