"""A saga with two bugs: an undo is registered only after its step succeeds, and is tried only once.

A step that raised may still have been applied, and is then never compensated. A single failure of an undo
ends the workflow with the status ERROR, which DBOS does not recover.
"""

from dbos import DBOS

from sagaproof_scenarios.order_on_dbos.attempt import attempt, is_retryable
from sagaproof_scenarios.order_on_dbos.correct import mail_step, reversible_steps
from sagaproof_scenarios.order_on_dbos.steps import Step, do, now, read


@DBOS.step(should_retry=is_retryable)
def undo_once(step: Step) -> None:
    """Undo a step, without retries."""
    attempt("POST", step.undo_url)


@DBOS.workflow()
def confirm_naively(order: str) -> str:
    """Confirm an order, or compensate the steps that succeeded."""
    since = now()
    row = read("crm", f"/orders/{order}")
    contact = read("crm", f"/contacts/{row['contact']}")
    done: list[Step] = []
    try:
        for step in [*reversible_steps(order, row, since), mail_step(order, contact["email"], since)]:
            do(step)
            done.append(step)
    except Exception:  # noqa: BLE001  # any failure triggers compensation
        for step in reversed(done):
            undo_once(step)
        return "compensated"
    return "completed"
