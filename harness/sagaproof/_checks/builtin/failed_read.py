"""`failed-read`: a tool does not take the failure of a read for an answer."""

from sagaproof._checks.analysis.failed_tool_call import failed_tool_call, is_taken_back, subject_of
from sagaproof._checks.analysis.wording import call_at
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import Call, History
from sagaproof._model.operation import EffectClass


class FailedRead(Builtin):
    """An outage of a read does not decide what a tool writes.

    If a read fails with a 503, a timeout or a refused connection, and the tool still reports success, it
    neither removes anything nor creates what it was looking for, unless it also does so without the fault.
    A tool that undoes its earlier writes is exempt. Reached when the only fault of a run made a read of the
    last tool call fail in such a way.
    """

    slug = "failed-read"
    traits = Traits(
        "basic", Mistake.IGNORED_FAILURE, "suspicion", scope="run", needs_journal=False, best_effort="step"
    )

    def applies(self, _facts: Facts) -> bool:
        """Applies only to runs of an agent that has no rollback."""
        return False

    def judge(self, history: History) -> Verdict:
        """Check the writes that only the failure brings about."""
        tool = failed_tool_call(history)
        if tool is None or tool.failed.operation.writes:
            return NOT_REACHED
        if FAULTS[history.plan[0].fault].family == "rejection":
            return NOT_REACHED  # it may be the service's way to say that there is no such object
        if not tool.is_ok or any(is_taken_back(history, call, tool.ended_at) for call in tool.before):
            return HELD
        read = tool.failed
        for write in tool.unusual:
            if write.operation.undoes:
                conclusion = ", which it otherwise does not"
            elif _creates_what_is_read(write, read):
                conclusion = " as if it had found nothing"
            else:
                continue
            return violated(
                f"{read.operation.full} fails, and the code then calls {write.operation.full}{conclusion}",
                because=f"{call_at(write)} is not made in the fault-free run",
                calls=[read.index, write.index],
            )
        return HELD


def _creates_what_is_read(write: Call, read: Call) -> bool:
    operation = write.operation
    if operation.is_commit or operation.is_update or operation.ref is None:
        return False
    if operation.cls in {EffectClass.CONVERGENT, EffectClass.IRREVERSIBLE}:
        return False
    return operation.system == read.operation.system and bool(subject_of(write) & subject_of(read))
