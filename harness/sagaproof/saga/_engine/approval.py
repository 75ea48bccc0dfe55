"""Hold an irreversible call until a person approves exactly that call, for one use."""

from typing import Any

from sagaproof.saga._cases.case import Case
from sagaproof.saga._cases.steps import shortened
from sagaproof.saga._engine.core import Core, json_copy
from sagaproof.saga._engine.escalation import send_to_desk
from sagaproof.saga._engine.pivot import pivot_view
from sagaproof.saga._engine.summary import steps_of
from sagaproof.saga._journal.keys import desk_key_field, join_key, keys_of_write
from sagaproof.saga._journal.spent_keys import retired_keys
from sagaproof.saga._journal.state import Question, question_name
from sagaproof.saga._tools.result import Outcome, Result, refused
from sagaproof.saga.journal import to_text
from sagaproof.saga.tool import Tool


def approval_package(core: Core, tool: Tool, args: dict[str, Any], call_id: str, key: str) -> dict[str, Any]:
    """Build the case for an approval request. An approval is bound to its tool, arguments and key."""
    state, redactor = core.state, core.redactor
    args = redactor.data(args)
    given = shortened(", ".join(f"{name}={to_text(value)}" for name, value in args.items()))
    what = f"{call_id}: approve or reject {tool.name}({given}) (key {key}). It is irreversible."
    question = {"call_id": call_id, "tool": tool.name, "args": args, "key": key}
    return Case(
        saga=state.id,
        goal=redactor.data(state.goal),
        cause=None,
        gave_up=False,
        pivot=None if state.pivot is None else state.pivot.call_id,
        steps=redactor.steps(steps_of(core)),
        todo=(what,),
        kind="approval",
        question=question,
    ).to_json()


async def require_approval(core: Core, tool: Tool, args: dict[str, Any], call_id: str) -> str | Result:
    """Return the id under which the call may be made, or the result to report while it is unapproved.

    A call that is repeated under another id keeps its first id, and so the key that was approved.
    """
    if not await _needs_approval(core, tool, args):
        return call_id
    async with core.mutex:
        found = await _find_or_ask(core, tool, args, call_id)
        if isinstance(found, Result):
            return found
        if found.is_granted(core.config.clock()):
            if found.call_id != call_id:
                await core.write("note", {"call_id": call_id, "same_as": found.call_id})
            return found.call_id
        if found.decision is not None:
            return refused(f"{tool.name} was not sent: {found.decision.line}")
    await send_questions(core)
    progress = "approval was requested" if found.is_sent else "the request for approval is not delivered yet"
    text = (
        f"{tool.name} ({found.call_id}) waits for approval and was not sent: {progress}. Repeat the call "
        "later with the same arguments"
    )
    return Result(Outcome.FAILED, error=text, waits=True)


def approval_fields(core: Core, call_id: str) -> dict[str, Any]:
    """Return the intent fields that consume the call's approval. The caller must hold the mutex."""
    now = core.config.clock()
    for index, question in enumerate(core.state.questions):
        if question.call_id == call_id and question.is_granted(now):
            return {"approval": index}
    return {}


def awaits_approval(core: Core) -> bool:
    """Return whether a running saga has a call that was held back for approval and may still be made."""
    now = core.config.clock()
    return not core.is_over and any(q.is_open or q.is_granted(now) for q in core.state.questions)


async def send_questions(core: Core) -> bool:
    """Send the open, unsent approval requests. Return False if the desk could not be reached."""
    is_sent = True
    for index, question in enumerate(core.state.questions):
        if question.is_open and not question.is_sent and not core.is_over:
            is_sent = await _send_question(core, index, question) and is_sent
    return is_sent


async def _send_question(core: Core, index: int, question: Question) -> bool:
    key = question.key or join_key(core.state.id, question.desk_key)
    receipt = await send_to_desk(core, question.package, key, f"approval request {key}")
    if receipt is None:
        return False
    async with core.mutex:
        if not question.is_sent:
            await core.write("question-sent", {"question": index, **receipt})
    return True


async def _needs_approval(core: Core, tool: Tool, args: dict[str, Any]) -> bool:
    if tool.approval is not None:
        return tool.approval
    asks = core.config.approval
    if not callable(asks):
        return asks
    try:
        return bool(await core.config.port.call(asks, pivot_view(core, tool, args)))
    except Exception:  # noqa: BLE001 - if the callback fails, require approval
        core.log_error(
            f"the approval= callback raised for {tool.name}, so the call requires approval", trace=True
        )
        return True


async def _find_or_ask(core: Core, tool: Tool, args: dict[str, Any], call_id: str) -> Question | Result:
    """Return the approval request for exactly this call, creating it if necessary."""
    await _read_new_decisions(core)
    now = core.config.clock()
    unused = [q for q in core.state.questions if not q.is_used and not q.is_over(now)]
    for question in unused:
        if question.tool == tool.name and question.args == args:
            return question
    if other := next((q for q in unused if q.call_id == call_id), None):
        earlier_call = f"for {other.tool} with {other.args}, which was not sent"
        return refused(f"call id {call_id!r} was used before, {earlier_call}. Use a unique id for each call")
    number = 1 + sum(question.call_id == call_id for question in core.state.questions)
    spent = await core.spent_keys()
    key, _ = keys_of_write(core.state.id, call_id, retired_keys(spent))
    package = approval_package(core, tool, args, call_id, key)
    body = {"call_id": call_id, "tool": tool.name, "args": json_copy(args), "number": number, "at": now}
    body |= desk_key_field(core.state.id, question_name(call_id, number), spent)
    await core.write("question", {**body, "package": package, "lifetime_s": core.config.approval_lifetime_s})
    return core.state.questions[-1]


async def _read_new_decisions(core: Core) -> None:
    """Apply decisions that another process has journalled, if they are the only new records."""
    state = core.state
    if not any(question.is_open for question in state.questions):
        return
    records = await core.config.access.run(core.config.journal.read, state.id)
    news = records[state.number :]
    if all(record.kind == "decision" for record in news):
        for record in news:
            state.apply(record)
