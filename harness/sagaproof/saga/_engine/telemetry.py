"""Report each attempt of a call, hook or compensation as a log record and an OpenTelemetry span.

Only ids, names and the class of an error are reported. Arguments, results and error texts may hold secrets
that no redaction knows of.
"""

import logging
import sys
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass
from typing import Any, Final

_LOG: Final = logging.getLogger("sagaproof.saga.calls")


@dataclass(slots=True)
class Attempt:
    """One attempt. The engine sets `outcome` and `error_type` before the observing context ends."""

    saga: str
    operation: str
    tool: str = ""
    call_id: str = ""
    number: int = 1
    outcome: str = "interrupted"
    error_type: str = ""

    @property
    def name(self) -> str:
        """The name of the attempted operation, such as "undo charge"."""
        return f"{self.operation} {self.tool}".rstrip()

    def fields(self, prefix: str) -> dict[str, str | int]:
        """Return the attributes of a record or span."""
        return {
            f"{prefix}id": self.saga,
            f"{prefix}operation": self.operation,
            f"{prefix}tool": self.tool,
            f"{prefix}call_id": self.call_id,
            f"{prefix}attempt": self.number,
            f"{prefix}outcome": self.outcome,
            f"{prefix}error_type": self.error_type,
        }


def observed(attempt: Attempt) -> AbstractContextManager[None]:
    """Return a context that logs and traces the attempt made inside it."""
    record = logged(attempt, _LOG) if _LOG.isEnabledFor(logging.INFO) else nullcontext()
    # A program that collects spans has imported the API. The others need not pay for the import.
    trace: Any = sys.modules.get("opentelemetry.trace")
    if not hasattr(trace, "get_tracer_provider"):
        return record
    if isinstance(trace.get_tracer_provider(), trace.ProxyTracerProvider):
        return record
    return _traced(attempt, trace, record)


@contextmanager
def logged(attempt: Attempt, logger: logging.Logger | logging.LoggerAdapter[Any]) -> Iterator[None]:
    """Log an attempt when it ends. Failures are INFO too, since the runtime handles or escalates them."""
    try:
        yield
    finally:
        call = f" ({attempt.call_id!r})" if attempt.call_id else ""
        error = f" ({attempt.error_type})" if attempt.error_type else ""
        details = (attempt.saga, attempt.name + call, attempt.number, attempt.outcome + error)
        # The application's record factory may set `saga_id` itself, and `extra` must not repeat a name.
        logger.info("saga %r: %s, attempt %d: %s", *details, extra={"sagaproof": attempt.fields("")})


@contextmanager
def _traced(attempt: Attempt, trace: Any, record: AbstractContextManager[None]) -> Iterator[None]:
    current = trace.get_tracer("sagaproof.saga").start_as_current_span(
        attempt.name, record_exception=False, set_status_on_exception=False
    )
    with current as span, record:
        try:
            yield
        finally:
            span.set_attributes(attempt.fields("saga."))
            if attempt.error_type:
                span.set_status(trace.Status(trace.StatusCode.ERROR, attempt.error_type))
