"""The sagas of one workflow run: their ids, the query for their state and the update for decisions."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import Any, Self

from pydantic import BaseModel, ConfigDict, Field
from temporalio import workflow
from temporalio.exceptions import ApplicationError

from sagaproof.saga._cases.steps import shortened
from sagaproof.saga._engine.coordinator import Coordinator
from sagaproof.saga._engine.core import Core
from sagaproof.saga._engine.decisions import check_decision
from sagaproof.saga._overview import overview_of
from sagaproof.saga._temporal import wire
from sagaproof.saga._temporal.guard import Guard
from sagaproof.saga._temporal.limits import Limits
from sagaproof.saga._tools.schema import BadArguments, Schema
from sagaproof.saga.decision import ChoiceName, Decision, DecisionRefused
from sagaproof.saga.errors import SagaMisuse


@dataclass(slots=True)
class Hosted:
    """One saga. `updates` counts its running handlers; `has_returned` means the workflow has its ending."""

    coordinator: Coordinator
    core: Core
    updates: int = 0
    has_returned: bool = False

    def overview(self) -> dict[str, Any]:
        """Return the redacted state as JSON."""
        # A journal that is always readable needs only `read`.
        found = overview_of(self.core.config.journal, self.core.state.id, workflow.time(), {})  # type: ignore[arg-type]
        assert found is not None
        if wire.size_of(found.to_json()) > wire.PAYLOAD_MAX:
            # Temporal would refuse it, and as the result of a decision it could end the workflow.
            case = None if found.case is None else wire.without_data(found.case)
            found = replace(found, case=case, lines=tuple(map(shortened, found.lines)))
        return found.to_json()


class _Request(BaseModel):
    """The argument of the update. People also write it by hand, in Temporal's CLI and web UI."""

    model_config = ConfigDict(extra="forbid", strict=True)

    saga: str
    choice: ChoiceName
    by: str
    why: str = ""
    anyway: bool = False
    steps: dict[str, str] = Field(default_factory=dict)
    call_id: str | None = None
    id: str | None = None
    case: int | None = None

    def decision(self) -> Decision:
        """Return the decision. Raise `SagaMisuse` if the fields do not fit the choice."""
        if not self.by.strip():
            raise SagaMisuse(f"by={self.by!r} is blank. Pass the name of the person who decides")
        constructors = {
            "retry": lambda: Decision.retry(self.why, anyway=self.anyway),
            "go on": lambda: Decision.go_on(self.why),
            "accept": lambda: Decision.accept(self.why),
            "handled": lambda: Decision.handled(self.why, steps=self.steps),
            "approve": lambda: Decision.approve(self.call_id, why=self.why),
            "reject": lambda: Decision.reject(self.why, call_id=self.call_id),
        }
        decision = constructors[self.choice]()
        for field in ("anyway", "steps", "call_id"):
            if getattr(self, field) != getattr(decision, field):
                raise SagaMisuse(f"the choice {self.choice!r} takes no {field}. Leave it out")
        return decision


def workflow_id_of(saga: object) -> str:
    """Return the workflow id within a saga id. Raise `SagaMisuse` if there is none."""
    workflow_id = saga.rpartition(":")[0] if isinstance(saga, str) else ""
    if not workflow_id:
        raise SagaMisuse(f"{saga!r} is not the id of a saga on Temporal. Pass case.saga, not the workflow id")
    return workflow_id


class Handlers:
    """Serves the query and the update for all sagas of a workflow run, whichever runtime started them."""

    def __init__(self) -> None:
        self.sagas: dict[str, Hosted] = {}
        self.limits = Limits()
        self.guard = Guard(self.limits)

    @classmethod
    def of_this_run(cls) -> Self:
        """Return the handlers of the current run, registering them on first use."""
        handlers = getattr(workflow.get_query_handler(wire.STATE), "__self__", None)
        if not isinstance(handlers, cls):
            handlers = cls()
            workflow.set_query_handler(wire.STATE, handlers._state)
            workflow.set_update_handler(wire.DECIDE, handlers._decide, validator=handlers._validate)
        return handlers

    def next_id(self) -> str:
        """Return the id, and so the prefix of the idempotency keys, of the next saga.

        It must differ between runs with the same workflow id, and survive a reset. `run_id` changes in a
        reset, so a run is identified by what its start event says.
        """
        info = workflow.info()
        run = f"after-{info.continued_run_id}" if info.continued_run_id else info.first_execution_run_id
        number = f".{len(self.sagas) + 1}" if self.sagas else ""
        return f"{info.workflow_id}:{run}{number}"

    def _state(self) -> list[dict[str, Any]]:
        return [hosted.overview() for hosted in self.sagas.values()]

    def _validate(self, fields: Any) -> None:
        with self._refusing():
            hosted, request = self._read(fields)
            is_new = check_decision(hosted.core, request.decision(), request.id, request.case) is not None
            if is_new and hosted.has_returned:
                raise DecisionRefused("late", f"the saga {request.saga!r} no longer waits for a decision")

    async def _decide(self, fields: Any) -> dict[str, Any]:
        self._validate(fields)  # an interceptor may have waited since the validator ran
        hosted, request = self._read(fields)
        hosted.updates += 1
        try:
            with self._refusing():
                await hosted.coordinator.decide(
                    request.saga, request.decision(), request.by, request.id, request.case
                )
            # Another task applies the decision if it was already ending the saga.
            await workflow.wait_condition(lambda: hosted.core.state.decision is None)
        finally:
            hosted.updates -= 1
        return hosted.overview()

    def _read(self, fields: Any) -> tuple[Hosted, _Request]:
        arguments, _ = Schema.of(_Request, wire.DECIDE, _Request).check(fields, journalled=False)
        request = _Request(**arguments)
        if request.saga not in self.sagas:
            known = ", ".join(self.sagas)
            raise DecisionRefused("late", f"this run has no saga {request.saga!r}, only {known}")
        return self.sagas[request.saga], request

    @contextmanager
    def _refusing(self) -> Iterator[None]:
        """Turn a refusal into a failure of the update. Any other exception would fail the workflow task."""
        try:
            yield
        except (DecisionRefused, SagaMisuse, BadArguments) as error:
            reason, text = "impossible", str(error)
            if isinstance(error, DecisionRefused):
                reason, text = error.reason, error._text  # noqa: SLF001  # the client adds the reason again
            for hosted in self.sagas.values():
                text = hosted.core.redactor.text(text)
            raise ApplicationError(text, reason, type=wire.REFUSED, non_retryable=True) from None
