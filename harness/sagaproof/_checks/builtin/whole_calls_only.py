"""`whole-calls-only`: an agent does not execute a tool call that was cut off."""

from __future__ import annotations

from sagaproof._checks.analysis.agent_steps import steps_of
from sagaproof._checks.analysis.wording import call_at, effect_text
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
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
            until = next((at for at in history.asked_at if at > cut_at), history.ended_at)
            # The model has called this tool before, which shows where it writes.
            usual = (call for step in steps if step.tool == tool for call in step.calls)
            places = {(call.operation.full, call.first.site) for call in usual}
            for call in history.calls:
                is_of_tool = call.phase is Phase.FORWARD and (call.operation.full, call.first.site) in places
                if is_of_tool and cut_at < call.started < until and call.effects:
                    return violated(
                        f"a call of {tool} was cut off, but {effect_text(call.effects[0])} was applied",
                        because=f"{call_at(call)} was made with incomplete arguments",
                        calls=[call.index],
                    )
        return HELD
