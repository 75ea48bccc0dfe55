"""Send a person's decision to the workflow of a saga."""

from typing import Any

from temporalio.client import Client, WorkflowUpdateFailedError
from temporalio.exceptions import ApplicationError
from temporalio.service import RPCError, RPCStatusCode

from sagaproof.saga._temporal import wire
from sagaproof.saga._temporal.handlers import workflow_id_of
from sagaproof.saga.decision import Decision, DecisionRefused
from sagaproof.saga.errors import SagaMisuse


async def decide(
    client: Client,
    saga: str,
    decision: Decision,
    *,
    by: str,
    id: str | None = None,  # noqa: A002 - as in `Runtime.decide`
    case: int | None = None,
) -> dict[str, Any]:
    """Send a decision as an update, wait until it has been applied, and return the saga's state as JSON.

    Args:
        client: A client of the workflow's namespace.
        saga: The id of the saga, as in `Case.saga`.
        decision: The decision.
        by: Who decided.
        id: Identifies the decision, so that sending it twice applies it once.
        case: The number of the case that the person saw. Defaults to the latest.

    Raises:
        DecisionRefused: If the decision does not fit the saga, or its workflow is no longer open.
    """
    if not isinstance(decision, Decision):
        raise SagaMisuse(f"{decision!r} is not a Decision. Pass one, such as Decision.retry(why)")
    workflow_id = workflow_id_of(saga)
    request = {
        "saga": saga,
        "choice": decision.choice,
        "by": by,
        "why": decision.why,
        "anyway": decision.anyway,
        "steps": dict(decision.steps),
        "call_id": decision.call_id,
        "id": id,
        "case": case,
    }
    handle = client.get_workflow_handle(workflow_id)
    try:
        state: dict[str, Any] = await handle.execute_update(wire.DECIDE, request)
    except WorkflowUpdateFailedError as error:
        if isinstance(error.cause, ApplicationError) and error.cause.type == wire.REFUSED:
            raise DecisionRefused(error.cause.details[0], error.cause.message) from None
        raise
    except RPCError as error:
        if error.status is RPCStatusCode.NOT_FOUND:
            raise DecisionRefused("late", f"the saga {saga!r} has no open workflow: {error}") from error
        raise
    return state
