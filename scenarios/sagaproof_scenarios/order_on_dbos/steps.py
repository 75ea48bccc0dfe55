"""The DBOS steps of the correct saga. Undos and escalations get more attempts than forward calls."""

import time
from typing import Any, Final, NamedTuple

from dbos import DBOS, error

from sagaproof_scenarios.order_on_dbos.attempt import OutcomeUnknown, Refused, attempt, is_retryable

FAILED: Final = (Refused, OutcomeUnknown, error.DBOSMaxStepRetriesExceeded)
"""The exceptions of a failed step. Others, such as internal DBOS errors, must not trigger compensation."""


class Step(NamedTuple):
    """A write, with the data that its undo needs. `operation` is its name in the service."""

    system: str
    operation: str
    method: str
    path: str
    body: dict[str, Any]
    key: str
    since: float

    @property
    def undo_url(self) -> str:
        """The URL that undoes the call by key, or fences it if it has not arrived."""
        return f"https://{self.system}.test/operations/{self.operation}/{self.key}/undo"


@DBOS.step()
def now() -> float:
    """Read the clock in a step, so that a replayed workflow sees the same time."""
    return time.time()


@DBOS.step(retries_allowed=True, max_attempts=4, should_retry=is_retryable)
def read(system: str, path: str) -> dict[str, Any]:
    """Read a resource."""
    return attempt("GET", f"https://{system}.test{path}")


@DBOS.step(retries_allowed=True, max_attempts=4, should_retry=is_retryable)
def do(step: Step) -> dict[str, Any]:
    """Make the call of a step."""
    return attempt(step.method, f"https://{step.system}.test{step.path}", step.body, step.key, step.since)


@DBOS.step(retries_allowed=True, max_attempts=6, should_retry=is_retryable)
def undo(step: Step) -> None:
    """Undo a step, or fence it if it has not arrived. This is idempotent."""
    try:
        attempt("POST", step.undo_url, since=step.since)
    except Refused as refused:
        if not refused.code.startswith("already_"):
            raise


@DBOS.step(retries_allowed=True, max_attempts=4, should_retry=is_retryable)
def fence(step: Step) -> bool:
    """Stop an irreversible call from being applied later. Return False if it already was."""
    try:
        attempt("POST", step.undo_url, since=step.since)
    except Refused as refused:
        if refused.code != "irreversible":
            raise
        return False
    return True


@DBOS.step(retries_allowed=True, max_attempts=8, should_retry=is_retryable)
def open_case(title: str, package: dict[str, Any], key: str) -> str:
    """Escalate to an operator. The key prevents a duplicate case."""
    return str(attempt("POST", "https://desk.test/cases", {"title": title, "package": package}, key)["id"])
