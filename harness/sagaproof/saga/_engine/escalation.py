"""Journal cases and deliver them to the desk, report parked sagas, and close sagas."""

from dataclasses import replace
from functools import partial
from typing import Any

from sagaproof.saga._cases.case import Case, build_case
from sagaproof.saga._engine.attempts import Attempts
from sagaproof.saga._engine.core import Config, Core, describe_error
from sagaproof.saga._engine.summary import case_of
from sagaproof.saga._engine.telemetry import Attempt
from sagaproof.saga._journal.keys import desk_key_field, join_key
from sagaproof.saga._journal.state import SagaState, case_name
from sagaproof.saga._tools.classify import Verdict, classify
from sagaproof.saga._tools.returned import require_done
from sagaproof.saga.errors import NotApplied


async def escalate(core: Core, cause: str | None = None) -> None:
    """End the saga as escalated. The case is journalled before it is sent, so that it can be sent again.

    A decision that could not be carried out opens a new case.
    """
    async with core.mutex:
        if core.state.case is None or core.state.decision is not None:
            cause = cause or core.state.cause
            key = desk_key_field(
                core.state.id, case_name(core.state.case_number + 1), await core.spent_keys()
            )
            await core.write("case", {"package": case_of(core, cause).to_json(), "cause": cause, **key})
        if core.state.status is None:
            await core.write("ended", {"status": "escalated"})
    await send_case(core)


async def send_case(core: Core) -> bool:
    """Send the saga's case, always with the same key. Return False if the desk could not be reached."""
    state = core.state
    assert state.case is not None
    if not state.case_sent and not state.settled:
        number = state.case_number
        key = state.case_key or join_key(state.id, case_name(number))
        receipt = await send_to_desk(core, state.case, key, f"case {key}")
        if receipt is None:
            return False
        async with core.mutex:
            if number == state.case_number:
                await core.write("case-sent", receipt)
    async with core.mutex:
        # A person may have decided while the case was sent.
        if not state.is_closed and state.decision is None:
            await core.write("closed", {})
    return True


async def send_to_desk(core: Core, package: dict[str, Any], key: str, what: str) -> dict[str, Any] | None:
    """Redact a journalled case and send it, with retries. Return the fields to journal; None if it failed.

    A case that the desk has rejected is not sent again by each request that resumes its saga.
    """
    config = core.config
    if key in config.rejected_by_desk:
        return None
    attempt = partial(core.send_write, config.desk.open, core.redactor.case(package), key)
    classifier = core.lease.guard(classify_desk_error)
    attempts = await core.run(Attempts(attempt, config.desk_retry, classifier, config.clock), "desk")
    if attempts.error is None:
        return {"ref": None if attempts.response is None else str(attempts.response)}
    if attempts.verdict is Verdict.DEFINITE:
        config.rejected_by_desk.add(key)
    core.log_error(
        f"{what} could not be sent and is still pending, so an operator may not have seen it. Check the "
        f"desk: {describe_error(attempts.error)}"
    )
    return None


def classify_desk_error(error: Exception) -> Verdict:
    """Classify an error of the desk. `NotApplied` is transient here: a later attempt may succeed."""
    return Verdict.TRANSIENT if isinstance(error, NotApplied) else classify(error)


async def close_saga(core: Core, status: str, settled: str = "") -> None:
    """End and close a saga that has no open case. `settled` says how a person's decision settled it."""
    ended = {"status": status}
    async with core.mutex:
        if core.state.decision is not None:
            ended["settled"] = settled or status
        await core.write("ended", ended)
        await core.write("closed", {})


async def report_parked(config: Config, state: SagaState, reason: str, key: str) -> bool:
    """Send the case of a parked saga. Return False if the desk could not be reached."""
    core = Core(config, state)
    reason = core.redactor.text(reason)
    case = case_of(core, f"parked, so recovery skips this saga: {reason}")
    first = f"fix the cause, then resume the saga with retry({state.id!r}): {reason}"
    return await _send_unjournalled(core, replace(case, kind="parked", todo=(first, *case.todo)), key)


async def report_unreadable_journal(config: Config, error: Exception) -> bool:
    """Report that no saga can be recovered. The journal cannot record that this was sent."""
    case = build_case(
        saga="(all)",
        goal="recover the open sagas",
        cause=f"the journal cannot be read: {describe_error(error)}",
        gave_up=False,
        steps=(),
        pivot=None,
        notes=["The open sagas cannot be listed or recovered. Restore the journal, then run recover()."],
    )
    return await _send_unjournalled(Core(config, SagaState(case.saga)), case, "journal/unreadable")


async def _send_unjournalled(core: Core, case: Case, key: str) -> bool:
    config = core.config

    async def attempt() -> object:
        return require_done(await config.port.call(config.desk.open, case, key))

    attempts = Attempts(attempt, config.desk_retry, classify_desk_error, config.clock)
    await attempts.run(config.port, Attempt(core.state.id, "desk"))
    if attempts.error is not None:
        core.log_error(
            f"case {key} could not be sent to the desk, so notify an operator: "
            f"{describe_error(attempts.error)}"
        )
    return attempts.error is None
