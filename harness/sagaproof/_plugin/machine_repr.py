"""What a machine fails with, as pytest prints it: the findings alone, without the way through Hypothesis."""

from __future__ import annotations

import pytest
from _pytest._code.code import ReprExceptionInfo

from sagaproof._machine.trials import Found
from sagaproof._plugin.failure_repr import as_it_is
from sagaproof._report.check_docs import explain_command
from sagaproof.errors import SagaproofError
from sagaproof.saga.redaction import redact_text

__all__ = ["short"]


def short(error: BaseException, item: pytest.Item) -> ReprExceptionInfo | None:
    """The findings or the harness error; None for anything else, whose traceback is wanted."""
    text = _text(error)
    return None if text is None else as_it_is(text, item.location[0], (item.location[1] or 0) + 1)


def _text(error: BaseException) -> str | None:
    if isinstance(error, SagaproofError):
        return (
            f"harness error: {error.slug}: {redact_text(str(error))}\n explain {explain_command(error.slug)}"
        )
    found = error.exceptions if isinstance(error, ExceptionGroup) else (error,)
    if not all(isinstance(one, Found) for one in found):
        return None
    if len(found) == 1:
        return str(found[0])
    rule = "\n" + "-" * 60 + "\n"
    return f"{len(found)} findings\n\n" + rule.join(str(one) for one in found)
