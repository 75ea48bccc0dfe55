"""Exceptions that the runtime raises, and exceptions that tools raise to report their outcome."""

__all__ = ["NotApplied", "NothingToUndo", "PartialEffect", "SagaError", "SagaMisuse", "ToolMistake"]


class SagaError(Exception):
    """Base class of the runtime's usage errors. A failed tool call is reported as a `Result` instead."""


class ToolMistake(SagaError):
    """A tool or a retry policy is declared incorrectly."""


class SagaMisuse(SagaError):
    """The runtime is used incorrectly, such as with a duplicate id or an async tool in a sync runtime."""


class NotApplied(Exception):
    """Raise this in a tool when the call was permanently rejected and changed nothing."""


class PartialEffect(Exception):
    """Raise this in a tool when only part of the work was done.

    The agent receives the outcome "unknown". The completed part counts as an effect and is undone if the
    saga is compensated.

    Args:
        answer: Journalled like the response of a successful call. Include the reference that the undo needs.
        text: The error message.
    """

    def __init__(self, answer: object = None, text: str = "only a part of the work was done") -> None:
        self.answer = answer
        super().__init__(text)


class NothingToUndo(Exception):
    """Raise this in an undo when the effect does not exist: it was already undone or never applied."""
