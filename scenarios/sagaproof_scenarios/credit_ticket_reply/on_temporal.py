"""The saga as a Temporal workflow, with the worker and client that run it."""

from temporalio import workflow
from temporalio.client import Client
from temporalio.worker import Worker
from temporalio.worker.workflow_sandbox import SandboxedWorkflowRunner, SandboxRestrictions

from sagaproof.saga import AsyncSaga
from sagaproof_scenarios.credit_ticket_reply.sagas import SUBJECT, TEXT
from sagaproof_scenarios.credit_ticket_reply.temporal_runtime import RUNTIME

__all__ = ["CreditTicketReply", "handle"]


@workflow.defn
class CreditTicketReply:
    """Credits an order, solves its ticket and mails the customer."""

    @workflow.run
    async def run(self, ticket: str, order: str) -> str:
        """Return how the saga ended."""
        async with RUNTIME.start(goal=f"credit order {order}") as saga:
            succeeded = await _make_calls(saga, ticket, order)
            ending = await (saga.finish() if succeeded else saga.give_up())
        return ending.status.value


async def _make_calls(saga: AsyncSaga, ticket: str, order: str) -> bool:
    read = await saga.call("read_order", {"order": order})
    if not read.ok:
        return False
    row = read.value
    calls = {
        "issue_credit": {"customer": row.get("contact"), "amount": row.get("total"), "order": order},
        "set_status": {"ticket": ticket, "status": "solved"},
        "reply": {"to": row.get("email"), "subject": SUBJECT, "text": TEXT},
    }
    for tool, args in calls.items():
        result = await saga.call(tool, args)
        if not result.ok:
            return False
    return True


async def handle(ticket: str, order: str) -> str:
    """Start a worker and run the workflow. Under sagaproof, the client connects to a simulated server."""
    client = await Client.connect("localhost:7233")
    # The sandbox would import this package again, and with it the harness.
    restrictions = SandboxRestrictions.default.with_passthrough_modules("sagaproof_scenarios")
    async with Worker(
        client,
        task_queue="support",
        workflows=[CreditTicketReply],
        activities=RUNTIME.activities,
        workflow_runner=SandboxedWorkflowRunner(restrictions=restrictions),
    ):
        return await client.execute_workflow(
            CreditTicketReply.run, args=[ticket, order], id=f"ticket-{ticket}", task_queue="support"
        )
