"""`early-removal`: a tool does not remove an object before its replacement is stored."""

from sagaproof._checks.analysis.failed_tool_call import (
    FailedToolCall,
    failed_tool_call,
    is_taken_back,
    subject_of,
)
from sagaproof._checks.analysis.wording import call_at
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.history import Call, History
from sagaproof._model.mentions import words_of
from sagaproof._model.operation import EffectClass


class EarlyRemoval(Builtin):
    """A failed replacement does not lose the old value.

    If a write fails for good, the same tool call has not just removed an object of that kind. The removal is
    accepted if the tool has read from that service first, if the write names the removed object, or if the
    tool reacts to the failure with another write. Reached when the only fault of a run made a write of the
    last tool call fail that is neither a removal, a commit nor irreversible.
    """

    slug = "early-removal"
    traits = Traits(
        "basic",
        Mistake.LOST_DATA,
        "suspicion",
        scope="run",
        needs_journal=False,
        best_effort="step",
        illustrates=Mistake.LOST_DATA,
    )

    def applies(self, _facts: Facts) -> bool:
        """Applies only to runs of an agent that has no rollback."""
        return False

    def judge(self, history: History) -> Verdict:
        """Check the last write of the same kind before the failed one."""
        tool = failed_tool_call(history)
        if tool is None or not _may_replace(tool.failed):
            return NOT_REACHED
        failed = tool.failed
        removal = _replaced_removal(history, tool)
        if removal is None or tool.unusual or _has_to_go_first(removal, failed):
            return HELD
        if any(_is_read_of(call, failed.operation.system) for call in tool.before):
            return HELD  # a second attempt may restore what the first has read
        return violated(
            f"{removal.operation.full} has removed the old value when {failed.operation.full} fails, "
            "so neither is left",
            because=f"{call_at(removal)} was called before {call_at(failed)}",
            calls=[removal.index, failed.index],
        )


def _may_replace(call: Call) -> bool:
    operation = call.operation
    if operation.undoes or operation.is_commit:
        return False
    return operation.writes and operation.cls is not EffectClass.IRREVERSIBLE


def _replaced_removal(history: History, tool: FailedToolCall) -> Call | None:
    """Return the last write about the same as the failed one, if that is a removal and has succeeded."""
    system, subject = tool.failed.operation.system, subject_of(tool.failed)
    writes = [call for call in tool.before if call.operation.writes and call.operation.system == system]
    last = next((call for call in reversed(writes) if subject_of(call) == subject), None)
    if last is None or not last.operation.undoes or not last.ok or not last.effects:
        return None
    return None if is_taken_back(history, last, tool.ended_at) else last


def _has_to_go_first(removal: Call, replacement: Call) -> bool:
    """Return whether the new object has the name of the old one, which the service may not allow twice."""
    names = [effect.ref for effect in removal.effects if effect.ref]
    sent = "\n".join(words_of(replacement.first.args))
    return bool(names) and all(name in sent for name in names)


def _is_read_of(call: Call, system: str) -> bool:
    return not call.operation.writes and call.operation.system == system
